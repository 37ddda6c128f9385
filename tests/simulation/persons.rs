//! Person tags: setting them, the permission to do so, and convergence.

use ed25519_dalek::{Signer as _, SigningKey};
use p2p_sync_core::access::{GrantFlags, Role, Scopes};
use p2p_sync_core::engine::{Command, CommandError, MembersCommand, MembersReply, Reply};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::{EventKind, Grant, GrantVia, Item, Person};
use p2p_sync_core::ticket::Ticket;

use crate::test_group::TestGroup;

fn person(text: &str) -> Option<Person> {
    Some(Person::parse(text).expect("a tag"))
}

impl TestGroup {
    fn set_person(&mut self, by: usize, of: usize, person: Option<Person>) -> Result<Reply, CommandError> {
        let device = self.devices[of].id();
        self.members(by, MembersCommand::SetPerson { device, person })
    }

    /// Whose device one is, as each device says; all of them say the same.
    fn person_of(&mut self, device: DeviceId) -> Option<Person> {
        let mut said: Vec<Option<Person>> = Vec::new();
        for on in 0..self.devices.len() {
            let Ok(Reply::Members(MembersReply::Members(members))) = self.members(on, MembersCommand::List)
            else {
                panic!("no list");
            };
            let found = members.into_iter().find(|member| member.device == device);
            said.push(found.and_then(|member| member.person));
        }
        said.dedup();
        assert_eq!(said.len(), 1, "{said:?}");
        said.pop().flatten()
    }

    fn person_at(&mut self, of: usize) -> Option<Person> {
        let device = self.devices[of].id();
        self.person_of(device)
    }
}

/// The founder, and a device that came with an invite for Anna's.
fn invited() -> TestGroup {
    let mut peers = TestGroup::new(2, false);
    let ticket = peers.invite_person(0, Role::Editor, Scopes::whole(), person("Anna"));
    peers.connect(0, 1);
    peers.command(1, Command::Join { ticket });
    peers.pass(10_000);
    peers
}

#[test]
fn who_comes_with_an_invite_for_a_persons_device_is_that_persons() {
    let mut peers = invited();
    assert_eq!((peers.person_at(0), peers.person_at(1)), (None, person("Anna")));
    let Ok(Reply::Members(MembersReply::Invites(invites))) = peers.members(0, MembersCommand::ListInvites)
    else {
        panic!("no list");
    };
    assert_eq!(invites[0].person, person("Anna"));
    // Another role is no other person.
    peers.change_role(0, 1, Role::Viewer, true).expect("lowered");
    peers.change_role(0, 1, Role::Admin, false).expect("raised");
    peers.pass(10_000);
    assert_eq!(peers.person_at(1), person("Anna"));
    for device in 0..2 {
        peers.restart(device);
    }
    assert_eq!(peers.person_at(1), person("Anna"));
}

#[test]
fn what_was_said_last_counts_and_saying_it_again_says_nothing() {
    let mut peers = invited();
    for said in [person("Ben"), None, person("Anna"), None] {
        assert_eq!(peers.set_person(0, 1, said.clone()), Ok(Reply::Done));
        peers.pass(10_000);
        assert_eq!(peers.person_at(1), said);
        let events = peers.devices[0].engine.status().events;
        assert_eq!(peers.set_person(0, 1, said.clone()), Ok(Reply::Done));
        assert_eq!(peers.devices[0].engine.status().events, events, "{said:?}");
    }
    // The owner's own, too.
    assert_eq!(peers.set_person(0, 0, person("Zoe")), Ok(Reply::Done));
    peers.pass(10_000);
    assert_eq!((peers.person_at(0), peers.person_at(1)), (person("Zoe"), None));
}

#[test]
fn of_what_two_say_at_the_same_time_the_same_counts_everywhere() {
    let mut peers = TestGroup::three(Role::Admin, Role::Editor);
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        peers.disconnect(one, other);
    }
    assert_eq!(peers.set_person(0, 2, person("Anna")), Ok(Reply::Done));
    assert_eq!(peers.set_person(1, 2, person("Ben")), Ok(Reply::Done));
    peers.connect(1, 2);
    peers.pass(10_000);
    peers.connect(0, 2);
    peers.pass(20_000);
    let said = peers.person_at(2);
    assert!(said == person("Anna") || said == person("Ben"), "{said:?}");
}

#[test]
fn only_owners_and_admins_say_whose_devices_are_whose_and_admins_not_of_their_seniors() {
    let mut peers = TestGroup::three(Role::Admin, Role::Editor);
    assert_eq!(
        peers.set_person(2, 2, person("Ben")),
        Err(CommandError::NotAllowed)
    );
    assert_eq!(
        peers.set_person(1, 0, person("Ben")),
        Err(CommandError::Outranked)
    );
    let founder = peers.devices[0].id();
    let forged = |device| Item::Person {
        device,
        person: person("Ben"),
    };
    let editor = peers.devices[2].id();
    for (by, device, to) in [(1, founder, [0, 2]), (2, editor, [0, 1]), (2, founder, [0, 1])] {
        peers.forge(by, EventKind::Admin, vec![forged(device)], None, &to);
    }
    // In an event of another kind nobody says it.
    peers.forge(1, EventKind::Work, vec![forged(editor)], None, &[0, 2]);
    for (one, other) in [(0, 1), (0, 2), (1, 2)] {
        peers.connect(one, other);
    }
    peers.pass(30_000);
    for device in 0..3 {
        assert_eq!(peers.person_at(device), None, "of {device}");
    }
    assert_eq!(peers.set_person(1, 2, person("Ben")), Ok(Reply::Done));
    assert_eq!(peers.set_person(1, 1, person("Ben")), Ok(Reply::Done));
    peers.pass(10_000);
    let all = [0, 1, 2].map(|device| peers.person_at(device));
    assert_eq!(all, [None, person("Ben"), person("Ben")]);
}

#[test]
fn who_redeems_an_invite_says_of_the_newcomer_what_the_invite_says() {
    for (says, counts) in [("Anna", true), ("Ben", false)] {
        let mut peers = TestGroup::three(Role::Admin, Role::Editor);
        let ticket = peers.invite_person(0, Role::Editor, Scopes::whole(), person("Anna"));
        peers.pass(10_000);
        let key = SigningKey::from_bytes(&Ticket::parse(&ticket).expect("a ticket").secret);
        let device = DeviceId::new(SigningKey::from_bytes(&[77; 32]).verifying_key().to_bytes());
        let group = peers.devices[0].group().expect("a group");
        let message = [b"p2p-sync/grant/1\0", &group.as_bytes()[..], device.as_bytes()].concat();
        let via = GrantVia::Invite {
            key: key.verifying_key().to_bytes(),
            sig: key.sign(&message).to_bytes(),
        };
        let grant = Item::Grant(Grant {
            device,
            role: Role::Editor,
            name: String::new(),
            via,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
            person: person(says),
        });
        peers.forge(1, EventKind::Admin, vec![grant], None, &[0, 2]);
        peers.connect(0, 1);
        peers.connect(1, 2);
        peers.pass(30_000);
        let role = |peers: &TestGroup| {
            let peers = peers.devices[0].engine.status().peers;
            peers.into_iter().find(|peer| peer.device == device)?.role
        };
        assert_eq!(role(&peers), Some(Role::Editor));
        let said = peers.person_of(device);
        assert_eq!(said, person(says).filter(|_| counts));
    }
}
