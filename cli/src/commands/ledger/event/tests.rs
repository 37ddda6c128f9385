use p2p_sync_proto::v1;
use p2p_sync_proto::v1::event_item::What;

use super::*;

fn item(what: What) -> v1::EventItem {
    v1::EventItem {
        index: 0,
        what: Some(what),
        void: false,
    }
}

#[test]
fn items_are_short_and_names_are_escaped() {
    let put = v1::PutItem {
        path: b"a\nb".to_vec(),
        kind: v1::VersionKind::File.into(),
        size: 2048,
        moved_from: b"c".to_vec(),
        ..Default::default()
    };
    let grant = v1::GrantItem {
        device: Some(v1::Device {
            name: "n\x1bas".into(),
            ..Default::default()
        }),
        role: v1::Role::Admin.into(),
        invite_key: vec![1],
        scopes: vec![b"docs".to_vec()],
    };
    let del = v1::DelItem {
        path: b"x".to_vec(),
        ..Default::default()
    };
    let person = |person: &str| {
        What::Person(v1::PersonItem {
            device: Some(v1::Device {
                name: "nas".into(),
                person: person.into(),
                ..Default::default()
            }),
        })
    };
    let lock = v1::LockGrantItem {
        epoch: 1,
        number: 57,
        resources: vec![b"a\n/".to_vec()],
        note: "Fig\x1bures".into(),
        ..Default::default()
    };
    let end = v1::LockEndItem {
        grant: "0a0a0a0a-1-0".into(),
        has_lapsed: true,
    };
    let voters = |forced| {
        What::Voters(v1::VotersItem {
            epoch: 2,
            voters: vec!["0a".repeat(32), "0b".repeat(32)],
            is_forced: forced,
            ..Default::default()
        })
    };
    let broken = v1::LockBreakItem {
        grant: "0a0a0a0a-1-0".into(),
        reason: "left".into(),
    };
    for (what, expected) in [
        (person("An\x1bna"), ["person", "nas (An\\x1bna)", ""]),
        (person(""), ["person", "nas", "cleared"]),
        (What::Put(put), ["write", "a\\x0ab", "2.0 KiB, moved from c"]),
        (
            What::Grant(grant),
            ["grant", "n\\x1bas", "admin for docs, by invite"],
        ),
        (What::Del(del), ["delete", "x", ""]),
        (
            What::LockGrant(lock),
            ["lock", "a\\x0a/", "token 1.57, Fig\\x1bures"],
        ),
        (What::LockEnd(end), ["unlock", "0a0a0a0a-1-0", "expired"]),
        (
            What::Policy(v1::PathPolicy {
                path: b"a\x1b".to_vec(),
                policy: v1::LockPolicy::Required.into(),
            }),
            ["policy", "a\\x1b", "required"],
        ),
        (voters(false), ["voters", "0a0a0a0a, 0b0b0b0b", "epoch 2"]),
        (voters(true), ["voters", "0a0a0a0a, 0b0b0b0b", "epoch 2, forced"]),
        (What::LockBreak(broken), ["break lock", "0a0a0a0a-1-0", "left"]),
        (
            What::Other(v1::OtherItem {
                tag: 40,
                ..Default::default()
            }),
            ["item", "of kind 40", ""],
        ),
    ] {
        assert_eq!(render(&item(what)), expected);
    }
}

#[test]
fn an_event_as_json_leaves_no_key_out() {
    let del = What::Del(v1::DelItem {
        path: b"x".to_vec(),
        base: vec!["0a0a0a0a-1-0".into()],
        ..Default::default()
    });
    let event = v1::Event {
        id: "ab".into(),
        seq: 3,
        hlc: 1 << 60,
        kind: v1::EventKind::Work.into(),
        items_total: 1,
        items: vec![v1::EventItem {
            void: true,
            ..item(del)
        }],
        arrival: 9,
        role_then: v1::Role::Viewer.into(),
        void: true,
        ..Default::default()
    };
    assert_eq!(
        lines(&event, true),
        [["ab", "", "", "viewer", "delete x (unauthorized)"]]
    );
    assert_eq!(
        serde_json::to_string(&EventJson::of(&event)).unwrap(),
        r#"{"id":"ab","author":{"id":null,"name":"","peer_id":null,"person":null},"author_role":null,"role_then":"viewer","void":true,"seq":3,"time":null,"hlc":"1152921504606846976","kind":"work","items_total":1,"items":[{"index":0,"type":"del","path":"x","path_hex":null,"base":["0a0a0a0a-1-0"],"moved_to":null,"void":true}],"arrival":9}"#
    );
}

#[test]
fn an_annotation_is_worded_from_its_data_and_not_from_its_description() {
    use v1::other_item::Annotation;
    let purge = Annotation::Purge(v1::PurgeAnnotation {
        path: b"a\x1b".to_vec(),
    });
    for (annotation, expected) in [
        (purge, ["ordered", "a purge of a\\x1b", ""]),
        (
            Annotation::Marker(v1::Marker::PurgeDone.into()),
            ["confirmed", "a purge", ""],
        ),
        (Annotation::Marker(999), ["item", "of kind 40", ""]),
    ] {
        let other = v1::OtherItem {
            tag: 40,
            description: "did something".to_owned(),
            annotation: Some(annotation),
        };
        assert_eq!(render(&item(What::Other(other))), expected);
    }
}
