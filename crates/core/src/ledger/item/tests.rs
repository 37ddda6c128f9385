//! Items are encoded as documented and read back.

use super::*;
use crate::access::{GrantFlags, Role, Scopes};
use crate::ids::DeviceId;

fn path(s: &str) -> RelPath {
    RelPath::parse(s).unwrap()
}

fn invite(person: Option<&str>) -> Invite {
    Invite {
        key: [5; 32],
        role: Role::Admin,
        expires_ms: None,
        max_uses: 1,
        scopes: Scopes::whole(),
        person: person.and_then(|person| Person::parse(person).ok()),
    }
}

fn samples() -> Vec<Item> {
    let dot = Dot {
        device: ShortId::new([1; 8]),
        seq: 300,
        item: 2,
    };
    let entry = |node| Entry {
        node,
        mode: 0o644,
        mtime_ns: -5,
    };
    vec![
        Item::Genesis(Genesis {
            name: "g".into(),
            recovery: [9; 32],
        }),
        Item::Grant(Grant {
            device: DeviceId::new([2; 32]),
            role: Role::Editor,
            name: "nas".into(),
            via: GrantVia::Invite {
                key: [3; 32],
                sig: [4; 64],
            },
            scopes: Scopes::new(vec![path("docs"), path("src/a")]).unwrap(),
            flags: GrantFlags {
                admit: true,
                ..GrantFlags::default()
            },
            person: Person::parse("Anna").ok(),
        }),
        Item::Grant(Grant {
            device: DeviceId::new([2; 32]),
            role: Role::Viewer,
            name: String::new(),
            via: GrantVia::Author,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
            person: None,
        }),
        Item::Invite(invite(None)),
        Item::Invite(invite(Some("Anna"))),
        Item::Person {
            device: DeviceId::new([2; 32]),
            person: Person::parse("Anna").ok(),
        },
        Item::Person {
            device: DeviceId::new([2; 32]),
            person: None,
        },
        Item::Revoke(Revoke {
            device: DeviceId::new([2; 32]),
            keep: Keep::UntilSeen,
            reason: "left".into(),
        }),
        Item::Revoke(Revoke {
            device: DeviceId::new([2; 32]),
            keep: Keep::Heads(vec![LogHead {
                size: 7,
                root: [6; 32],
            }]),
            reason: String::new(),
        }),
        Item::Cancel { key: [5; 32] },
        Item::Name("attic".into()),
        Item::Put(Put {
            path: path("a/b"),
            entry: entry(Node::File {
                content: ContentHash::of(b"x"),
                size: 1,
            }),
            base: vec![dot],
            flags: PutFlags {
                import: true,
                metadata: false,
            },
            moved_from: Some(path("c")),
        }),
        Item::Put(Put {
            path: path("d"),
            entry: entry(Node::Link {
                target: b"../x".to_vec(),
            }),
            base: vec![],
            flags: PutFlags::default(),
            moved_from: None,
        }),
        Item::Del {
            path: path("a"),
            base: vec![dot, dot],
            moved_to: None,
        },
        Item::Discard {
            path: path("a"),
            drop: vec![dot],
        },
        Item::Reviewed {
            device: DeviceId::new([2; 32]),
            size: 300,
            restore: true,
        },
        Item::Byline(Byline {
            name: "laptop".into(),
            utc_offset: -210,
        }),
    ]
}

#[test]
fn items_are_read_back_from_deterministic_bytes() {
    for item in samples() {
        let bytes = item.to_bytes();
        assert_eq!(encoding::check(&bytes), Ok(()), "{item:?}");
        assert_eq!(Item::from_bytes(&bytes).unwrap(), item);
    }
}

#[test]
fn the_encoding_of_a_deletion_is_as_written_down() {
    let dot = Dot {
        device: ShortId::new([1; 8]),
        seq: 300,
        item: 2,
    };
    let bytes = Item::Del {
        path: path("a"),
        base: vec![dot],
        moved_to: None,
    }
    .to_bytes();
    let expected = "84114161818348010101010101010119012c02f6";
    assert_eq!(data_encoding::HEXLOWER.encode(&bytes), expected);
}

#[test]
fn a_person_is_the_last_field_where_there_is_one_and_no_field_where_there_is_none() {
    let hex = |item: &Item| data_encoding::HEXLOWER.encode(&item.to_bytes());
    let key = "05".repeat(32);
    let plain = format!("{key}01f60180");
    assert_eq!(hex(&Item::Invite(invite(None))), format!("86025820{plain}"));
    let tagged = hex(&Item::Invite(invite(Some("Anna"))));
    assert_eq!(tagged, format!("87025820{plain}64416e6e61"));
    let device = DeviceId::new([5; 32]);
    let nobodys = Item::Person { device, person: None };
    assert_eq!(hex(&nobodys), format!("83095820{key}f6"));
    // The optional field must be a valid tag of a person: no null, no empty text, no line break.
    for bad in ["f6", "60", "610a"] {
        let bytes = data_encoding::HEXLOWER.decode(format!("87025820{plain}{bad}").as_bytes());
        assert!(Item::from_bytes(&bytes.unwrap()).is_err(), "{bad}");
    }
}

#[test]
fn paths_of_the_daemons_own_directory_are_refused() {
    let own = RelPath::parse(".p2p-sync/journal").unwrap();
    let bytes = Item::Del {
        path: own,
        base: vec![],
        moved_to: None,
    }
    .to_bytes();
    assert!(Item::from_bytes(&bytes).is_err());
}

#[test]
fn unknown_items_are_kept_and_critical_ones_seen() {
    let harmless = encoding::to_vec(|e| header(e, 127, 0));
    let critical = encoding::to_vec(|e| header(e, 128, 0));
    assert!(!Item::from_bytes(&harmless).unwrap().is_unknown_critical());
    assert!(Item::from_bytes(&critical).unwrap().is_unknown_critical());
}

#[test]
fn setuid_bits_are_refused() {
    let mut samples = samples().into_iter();
    let mut item = samples.find(|item| matches!(item, Item::Put(_))).unwrap();
    let Item::Put(put) = &mut item else {
        unreachable!("it was looked for")
    };
    put.entry.mode = 0o4755;
    assert!(Item::from_bytes(&item.to_bytes()).is_err());
}

#[test]
fn malformed_items_that_earlier_releases_do_not_know_are_ignored_as_there() {
    for (hex, tag) in [("8116", 22), ("83176161f6", 23), ("8217f6", 23)] {
        let bytes = data_encoding::HEXLOWER.decode(hex.as_bytes()).unwrap();
        assert_eq!(
            Item::from_bytes(&bytes).ok(),
            Some(Item::Unknown { tag }),
            "{hex}"
        );
    }
    let bytes = data_encoding::HEXLOWER.decode(b"8107").unwrap();
    assert!(Item::from_bytes(&bytes).is_err());
}
