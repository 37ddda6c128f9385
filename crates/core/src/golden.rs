//! Golden vectors: bytes that every later version must produce, and decode to the same values. They change only together with
//! their format number.

use std::collections::BTreeMap;
use std::time::Duration;

use data_encoding::HEXLOWER;
use ed25519_dalek::SigningKey;

use crate::access::{GrantFlags, Role, Scopes};
use crate::encoding;
use crate::ids::{ContentHash, DeviceId, Dot, GroupId, ShortId};
use crate::ledger::{
    Body, Byline, EndReason, EventKind, Genesis, Grant, GrantVia, Header, Invite, Item, Keep, LockBreak,
    LockEnd, LockGrant, LogHead, Person, Policy, Put, PutFlags, Revoke, Seen, SignedEvent, Voters,
};
use crate::lock::reconfiguration::{Next, Report, Seal};
use crate::lock::{Certificate, Claim, Nonce, Resource, Sealed, Slot, Token, Vote, VoterState};
use crate::rel_path::RelPath;
use crate::signature;
use crate::ticket::Ticket;
use crate::time::Hlc;
use crate::tree::{Entry, Node};

/// The vectors as lines `name hex`; comments start with `#`.
const VECTORS: &str = include_str!("golden/vectors.txt");
/// The same for data that only this device reads: the settings of the engine in the store.
const SETTINGS: &str = include_str!("golden/settings.txt");
const GROUP: GroupId = GroupId::new([9; 32]);

fn key(n: u8) -> SigningKey {
    signature::key_pair(&[n; 32])
}

fn device(n: u8) -> DeviceId {
    DeviceId::new(key(n).verifying_key().to_bytes())
}

fn dot(seq: u64) -> Dot {
    Dot {
        device: ShortId::new([2; 8]),
        seq,
        item: 1,
    }
}

fn path(text: &str) -> RelPath {
    RelPath::parse(text).unwrap()
}

fn claim() -> Claim {
    Claim {
        token: Token { epoch: 1, n: 57 },
        holder: device(2),
        nonce: Nonce([3; 16]),
        ttl: Duration::from_mins(1),
        durable: true,
        resources: ["docs/", "plan.odt"]
            .map(|text| Resource::parse(text.as_bytes()).unwrap())
            .to_vec(),
    }
}

fn slot() -> Slot {
    Slot {
        claim: claim(),
        durable: true,
    }
}

fn next() -> Next {
    let mut voters = [1, 2, 3].map(device).to_vec();
    voters.sort_unstable();
    Next {
        epoch: 2,
        voters,
        owner: device(1),
        nonce: Nonce([4; 16]),
    }
}

fn seal() -> Seal {
    let report = Report {
        epoch: 1,
        next: next().hash(&GROUP),
        slots: [(claim().id(), slot())].into(),
    };
    Seal::sign(&key(1), &GROUP, report)
}

/// Returns one item of each kind, and in each variant of its fields.
fn items() -> Vec<(&'static str, Item)> {
    let mut all = admin_items();
    all.extend(file_items());
    all.extend(lock_items());
    all
}

fn admin_items() -> Vec<(&'static str, Item)> {
    let scopes = || Scopes::new(vec![path("docs"), path("src")]).unwrap();
    let ann = || Person::parse("Ann").ok();
    let plain = Grant {
        device: device(2),
        role: Role::Editor,
        name: "laptop".into(),
        via: GrantVia::Author,
        scopes: Scopes::whole(),
        flags: GrantFlags::default(),
        person: None,
    };
    let redeemed = Grant {
        via: GrantVia::Invite {
            key: [5; 32],
            sig: [6; 64],
        },
        scopes: scopes(),
        flags: GrantFlags {
            admit: true,
            ..GrantFlags::default()
        },
        person: ann(),
        ..plain.clone()
    };
    let open = Invite {
        key: [5; 32],
        role: Role::Viewer,
        expires_ms: None,
        max_uses: 1,
        scopes: Scopes::whole(),
        person: None,
    };
    let bound = Invite {
        expires_ms: Some(1_750_000_000_000),
        max_uses: 3,
        scopes: scopes(),
        person: ann(),
        ..open.clone()
    };
    let revoke = |keep| {
        Item::Revoke(Revoke {
            device: device(2),
            keep,
            reason: "Lost".into(),
        })
    };
    let head = LogHead {
        size: 7,
        root: [8; 32],
    };
    let genesis = Genesis {
        name: "home".into(),
        recovery: [6; 32],
    };
    let person = |person| Item::Person {
        device: device(2),
        person,
    };
    let policy = |path, policy| Item::Policy { path, policy };
    vec![
        ("genesis", Item::Genesis(genesis)),
        ("grant", Item::Grant(plain)),
        ("grant.redeemed", Item::Grant(redeemed)),
        ("invite", Item::Invite(open)),
        ("invite.bound", Item::Invite(bound)),
        ("revoke.until_seen", revoke(Keep::UntilSeen)),
        ("revoke.heads", revoke(Keep::Heads(vec![head]))),
        ("cancel", Item::Cancel { key: [5; 32] }),
        ("name", Item::Name("laptop".into())),
        ("person", person(ann())),
        ("person.nobody", person(None)),
        ("voters", Item::Voters(Voters::new(next(), Some(vec![seal()])))),
        ("voters.forced", Item::Voters(Voters::new(next(), None))),
        ("policy", policy(Some(path("docs")), Policy::Required)),
        ("policy.whole", policy(None, Policy::Off)),
    ]
}

fn file_items() -> Vec<(&'static str, Item)> {
    let put = |node, mode, flags, moved_from| {
        Item::Put(Put {
            path: path("docs/plan.odt"),
            entry: Entry {
                node,
                mode,
                mtime_ns: -1_700_000_000_123_456_789,
            },
            base: vec![dot(3), dot(300)],
            flags,
            moved_from,
        })
    };
    let file = Node::File {
        content: ContentHash::of(b"plan"),
        size: 4,
    };
    let link = Node::Link {
        target: b"../else".to_vec(),
    };
    let (import, metadata) = (true, true);
    let imported = PutFlags {
        import,
        ..PutFlags::default()
    };
    let touched = PutFlags {
        metadata,
        ..PutFlags::default()
    };
    let del = |moved_to| Item::Del {
        path: path("docs/plan.odt"),
        base: vec![dot(3)],
        moved_to,
    };
    let discard = Item::Discard {
        path: path("docs/plan.odt"),
        drop: vec![dot(3)],
    };
    vec![
        (
            "put.file",
            put(file, 0o644, PutFlags::default(), Some(path("plan.odt"))),
        ),
        ("put.directory", put(Node::Dir, 0o755, touched, None)),
        ("put.link", put(link, 0o777, imported, None)),
        ("del", del(None)),
        ("del.moved", del(Some(path("old/plan.odt")))),
        ("discard", discard),
    ]
}

fn lock_items() -> Vec<(&'static str, Item)> {
    let certificate = || Certificate {
        claim: claim(),
        votes: [1, 3].map(|n| Vote::sign(&key(n), &GROUP, &claim())).to_vec(),
    };
    let until = LockGrant::new(certificate(), Some(1_750_000_000_000), "Figures".into());
    let open = LockGrant::new(certificate(), None, String::new());
    let end = |reason| {
        Item::LockEnd(LockEnd {
            grant: dot(300),
            reason,
        })
    };
    let broken = LockBreak {
        grant: dot(300),
        reason: "He left".into(),
    };
    vec![
        ("lock_grant", Item::LockGrant(until)),
        ("lock_grant.open", Item::LockGrant(open)),
        ("lock_end.released", end(EndReason::Released)),
        ("lock_end.lapsed", end(EndReason::Lapsed)),
        ("lock_break", Item::LockBreak(broken)),
        (
            "reviewed",
            Item::Reviewed {
                device: device(2),
                size: 300,
                restore: true,
            },
        ),
        (
            "byline",
            Item::Byline(Byline {
                name: "laptop".into(),
                utc_offset: 60,
            }),
        ),
    ]
}

fn event() -> SignedEvent {
    let header = Header {
        author: device(1),
        seq: 3,
        prev_root: [7; 32],
        hlc: Hlc::from_bits(99),
        wall_ms: 1_700_000_000_000,
        seen: vec![Seen {
            device: ShortId::new([2; 8]),
            next_seq: 4,
            id16: [5; 16],
        }],
        kind: EventKind::Work,
        n_items: 0,
        body_len: 0,
        body_root: [0; 32],
    };
    let items = file_items().into_iter().map(|(_, item)| item).collect();
    let body = Body { seed: [3; 16], items };
    SignedEvent::sign(&key(1), &GROUP, header, &body).0
}

fn voter() -> VoterState {
    VoterState {
        set: next().hash(&GROUP),
        stands: vec![[1; 32]],
        sealed: Some(Sealed {
            next: [2; 32],
            by: device(1),
        }),
        unsealed: vec![[3; 32]],
        floor: 56,
        ..VoterState::new(1, [(claim().id(), slot())].into())
    }
}

fn ticket() -> Ticket {
    let addresses = ["/ip4/192.0.2.1/udp/22000/quic-v1"; 2].map(str::to_owned);
    Ticket::new(GROUP, [7; 32], addresses)
}

fn short_ticket() -> Ticket {
    let hosts = ["ip4/192.0.2.1", "ip6/2001:db8::1", "dns/nas"];
    let peer = "12D3KooWAHoEkEqnKzM5PXFygh2movVBCSX3k8tDsT2cneU68Gyt";
    let addresses = hosts.map(|host| format!("/{host}/tcp/22010/p2p/{peer}"));
    Ticket::new(GROUP, [7; 32], addresses.into_iter().chain(ticket().addresses))
}

/// Checks that a setting has the same encoding as in earlier versions.
pub(crate) fn assert_setting(name: &str, bytes: &[u8]) {
    let written = format!("{name} {}", HEXLOWER.encode(bytes));
    assert!(
        SETTINGS.lines().any(|line| line == written),
        "A store of an earlier version has something else than\n{written}"
    );
}

/// Returns all values, encoded by this version.
fn written() -> Vec<(String, Vec<u8>)> {
    let mut all: Vec<(String, Vec<u8>)> = items()
        .iter()
        .map(|(name, item)| (format!("item.{name}"), item.to_bytes()))
        .collect();
    let mut add = |name: &str, bytes: Vec<u8>| all.push((name.to_owned(), bytes));
    let event = event();
    add("event.header", event.header.to_vec());
    add("event.body", event.body.to_vec());
    add("event.signature", event.signature.to_vec());
    add("event.id", event.id().as_bytes().to_vec());
    add("lock.claim", claim().to_bytes());
    add("lock.vote_message", claim().vote_message(&GROUP));
    add("lock.next", next().hash(&GROUP).to_vec());
    add("lock.report_message", seal().report.message(&GROUP));
    add("lock.voter_state", voter().to_bytes());
    add("ticket", ticket().to_string().into_bytes());
    add("ticket.short", short_ticket().to_short().into_bytes());
    all
}

#[test]
fn what_is_written_does_not_change() {
    let lines = VECTORS.lines().filter(|line| !line.starts_with('#'));
    let known: Vec<&str> = lines.collect();
    let written = written().into_iter();
    let written: Vec<String> = written
        .map(|(name, bytes)| format!("{name} {}", HEXLOWER.encode(&bytes)))
        .collect();
    for line in written.iter().filter(|line| !known.contains(&line.as_str())) {
        println!("{line}");
    }
    assert!(
        written == known,
        "With another format number the lines above go into vectors.txt; without one this is a fault"
    );
}

#[test]
fn what_was_written_is_read_as_it_was_meant() {
    let lines = VECTORS.lines().filter(|line| !line.starts_with('#'));
    let known: BTreeMap<&str, Vec<u8>> = lines
        .map(|line| line.split_once(' ').unwrap())
        .map(|(name, hex)| (name, HEXLOWER.decode(hex.as_bytes()).unwrap()))
        .collect();
    for (name, item) in items() {
        let bytes = &known[format!("item.{name}").as_str()];
        assert_eq!(encoding::check(bytes), Ok(()), "{name}");
        assert_eq!(Item::from_bytes(bytes).ok(), Some(item), "{name}");
    }
    let event = SignedEvent {
        header: known["event.header"].clone().into(),
        signature: known["event.signature"].as_slice().try_into().unwrap(),
        body: known["event.body"].clone().into(),
    };
    let read = event.verify(&GROUP).unwrap();
    assert_eq!(read.id.as_bytes().as_slice(), known["event.id"]);
    assert_eq!(read.body.items.len(), file_items().len());
    assert_eq!(Claim::from_bytes(&known["lock.claim"]).ok(), Some(claim()));
    assert_eq!(
        VoterState::from_bytes(&known["lock.voter_state"]).ok(),
        Some(voter())
    );
    let text = String::from_utf8(known["ticket"].clone()).unwrap();
    assert_eq!(Ticket::parse(&text), Ok(ticket()));
    let text = String::from_utf8(known["ticket.short"].clone()).unwrap();
    assert_eq!(Ticket::parse(&text), Ok(short_ticket()));
}
