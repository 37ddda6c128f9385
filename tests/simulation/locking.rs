//! The effect of locks in the ledger on other devices' writes.
//!
//! The holder can sign arbitrary events. Except in `voters` and `automatic`, the first owner is the only lock voter.

mod automatic;
mod directories;
mod documents;
mod leases;
mod others;
mod policy;
mod voters;

use std::time::Duration;

use ed25519_dalek::SigningKey;
use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandError, Cut, LockCommand, LockReply, OwnLogSize, Reply, StateView,
};
use p2p_sync_core::ids::{ContentHash, Dot};
use p2p_sync_core::ledger::{EndReason, EventKind, Item, LockBreak, LockEnd, LockGrant, Put, PutFlags};
use p2p_sync_core::lock::{LockError, Nonce, Resource, Token, Vote};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;

use crate::test_group::{EPOCH_MS, File, TestGroup};

const VOTER: usize = 0;
const HOLDER: usize = 1;
const OTHER: usize = 2;

fn path(text: &str) -> RelPath {
    RelPath::parse(text).expect("well-formed")
}

fn file(number: u64) -> Option<File> {
    Some(File {
        ino: number,
        content: number,
    })
}

fn entry(number: u64) -> Entry {
    file(number).expect("a file").observed().entry
}

impl TestGroup {
    /// Three devices with a file `a` that everybody has.
    fn locked(role: Role) -> Self {
        let mut peers = Self::three(role, Role::Editor);
        peers.report(OTHER, &[(path("a"), file(1))]);
        peers.pass(20_000);
        peers
    }

    fn next_dot(&self, by: usize, item: u32) -> Dot {
        Dot {
            device: self.devices[by].id().short(),
            seq: self.log(usize::from(by == 0), by).size(),
            item,
        }
    }

    fn grant(&self, what: &str, n: u64, voter: usize, durable: bool) -> Item {
        let mut grant = LockGrant {
            token: Token { epoch: 0, n },
            nonce: Nonce([1; 16]),
            ttl: Duration::from_mins(1),
            durable,
            resources: vec![Resource::parse(what.as_bytes()).expect("a resource")],
            votes: Vec::new(),
            until_ms: None,
            note: String::new(),
        };
        let claim = grant.certificate(self.devices[HOLDER].id()).claim;
        let key = SigningKey::from_bytes(&self.devices[voter].secret());
        let group = self.devices[VOTER].group().expect("a group");
        grant.votes = vec![Vote::sign(&key, &group, &claim)];
        Item::LockGrant(grant)
    }

    /// The holder says something, and everybody hears of it.
    fn say(&mut self, items: Vec<Item>) {
        self.say_as(HOLDER, items, &[VOTER, OTHER]);
    }

    fn say_as(&mut self, by: usize, items: Vec<Item>, to: &[usize]) {
        self.forge(by, EventKind::Work, items, None, to);
        self.connect(VOTER, OTHER);
        self.pass(20_000);
    }

    fn lock(&mut self, what: &str, n: u64) -> Dot {
        let dot = self.next_dot(HOLDER, 0);
        let grant = self.grant(what, n, VOTER, true);
        self.say(vec![grant]);
        dot
    }

    fn edit(&mut self, at: &str, number: u64) {
        self.report(OTHER, &[(path(at), file(number))]);
        self.pass(20_000);
    }

    /// The holder's write, naming what stands there.
    fn put(&self, at: &str, number: u64) -> Item {
        let base = self.dots(at);
        Item::Put(Put {
            path: path(at),
            entry: entry(number),
            base,
            flags: PutFlags::default(),
            moved_from: None,
        })
    }

    fn dots(&self, at: &str) -> Vec<Dot> {
        let state = self.devices[VOTER].store.durable().path_state(&path(at));
        state
            .iter()
            .flat_map(|state| &state.heads)
            .map(|head| head.dot)
            .collect()
    }

    /// What stands at a path, and what is shown beside it: the same on both.
    #[track_caller]
    fn expect(&self, at: &str, stands: Option<u64>, beside: &[u64]) {
        let content = |number: u64| entry(number).node.content().expect("a file");
        for index in [VOTER, OTHER] {
            let state = self.devices[index].store.durable().path_state(&path(at));
            let state = state.unwrap_or_default();
            let here = state.winner().and_then(|winner| winner.node()?.content());
            assert_eq!(here, stands.map(content), "device {index}: {state:?}");
            let copies = state
                .copies()
                .into_iter()
                .filter_map(|copy| copy.node()?.content());
            let expected: Vec<ContentHash> = beside.iter().copied().map(content).collect();
            assert_eq!(copies.collect::<Vec<_>>(), expected, "device {index}: {state:?}");
            assert_eq!(state.shown.len(), beside.len(), "device {index}: {state:?}");
        }
    }
}

#[test]
fn while_somebody_holds_a_lock_only_his_writes_become_the_file() {
    let mut peers = TestGroup::locked(Role::Editor);
    let lock = peers.lock("a", 1);
    peers.edit("a", 2);
    peers.expect("a", Some(1), &[2]);
    let write = peers.put("a", 3);
    peers.say(vec![write]);
    peers.expect("a", Some(3), &[2]);
    let last = peers.put("a", 4);
    let end = Item::LockEnd(LockEnd {
        grant: lock,
        reason: EndReason::Released,
    });
    // The last write is still the holder's, since it comes before the end.
    peers.say(vec![last, end]);
    peers.expect("a", Some(4), &[2]);
    peers.edit("a", 5);
    peers.expect("a", Some(5), &[2]);
}

#[test]
fn a_lock_fences_what_its_holder_had_not_heard_of() {
    let mut peers = TestGroup::locked(Role::Editor);
    let dot = peers.next_dot(HOLDER, 0);
    let grant = peers.grant("a", 1, VOTER, true);
    // It reaches the voter alone; the other edits meanwhile.
    peers.forge(HOLDER, EventKind::Work, vec![grant], None, &[VOTER]);
    peers.disconnect(VOTER, OTHER);
    peers.edit("a", 2);
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    peers.expect("a", Some(1), &[2]);
    peers.restart(OTHER);
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    peers.edit("a", 3);
    peers.expect("a", Some(1), &[2, 3]);
    let broken = Item::LockBreak(LockBreak {
        grant: dot,
        reason: "Away.".into(),
    });
    peers.say_as(VOTER, vec![broken], &[OTHER]);
    peers.pass(20_000);
    peers.edit("a", 4);
    peers.expect("a", Some(4), &[2, 3]);
}

#[test]
fn what_no_voter_granted_or_its_author_may_not_have_is_no_lock() {
    for (role, voter, n) in [(Role::Editor, OTHER, 1), (Role::Viewer, VOTER, 1)] {
        let mut peers = TestGroup::locked(role);
        let grant = peers.grant("a", n, voter, true);
        peers.say(vec![grant]);
        peers.edit("a", 2);
        peers.expect("a", Some(2), &[]);
    }
}

#[test]
fn who_may_write_may_say_that_a_lease_lapsed_and_only_an_admin_breaks_what_lasts() {
    for durable in [false, true] {
        let mut peers = TestGroup::locked(Role::Editor);
        let dot = peers.next_dot(HOLDER, 0);
        let grant = peers.grant("a", 1, VOTER, durable);
        peers.say(vec![grant]);
        let lapsed = Item::LockEnd(LockEnd {
            grant: dot,
            reason: EndReason::Lapsed,
        });
        let broken = Item::LockBreak(LockBreak {
            grant: dot,
            reason: String::new(),
        });
        let write = peers.put("a", 2);
        // One event: what comes after the end knows of it.
        peers.say_as(OTHER, vec![broken, lapsed, write], &[VOTER]);
        peers.pass(20_000);
        let state = peers.devices[VOTER]
            .store
            .durable()
            .path_state(&path("a"))
            .expect("known");
        assert_eq!(state.fenced.len(), usize::from(durable), "{state:?}");
    }
}

#[test]
fn a_lock_of_one_who_was_removed_before_he_took_it_fences_nothing() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.lock("a", 1);
    peers.edit("a", 2);
    peers.expect("a", Some(1), &[2]);
    let before = peers.log(VOTER, HOLDER).size() - 1;
    peers
        .remove(VOTER, HOLDER, Some(Cut::Number(before)))
        .expect("removed");
    peers.pass(20_000);
    peers.expect("a", Some(2), &[]);
}

#[test]
fn a_release_that_a_removal_cuts_off_fences_no_later_write() {
    for remover_has_release in [false, true] {
        let mut peers = TestGroup::locked(Role::Editor);
        peers.acquire(HOLDER, "a").expect("it is free");
        let cut = Cut::Number(peers.log(VOTER, HOLDER).size());
        if !remover_has_release {
            peers.disconnect(VOTER, HOLDER);
            peers.disconnect(VOTER, OTHER);
        }
        peers.release(HOLDER, "a").expect("released");
        peers.edit("a", 2);
        peers.remove(VOTER, HOLDER, Some(cut)).expect("removed");
        peers.connect(VOTER, OTHER);
        peers.pass(60_000);
        peers.expect("a", Some(2), &[]);
        peers.report(VOTER, &[(path("a"), file(3))]);
        peers.pass(20_000);
        peers.expect("a", Some(3), &[]);
        // A member that never receives the release needs the break.
        let events = peers.devices[OTHER].store.durable().events.values();
        let items = events.flat_map(|stored| stored.event.read_stored().expect("readable").body.items);
        assert_eq!(items.filter(|item| matches!(item, Item::LockBreak(_))).count(), 1);
    }
}

fn resource(text: &str) -> Resource {
    Resource::parse(text.as_bytes()).expect("a resource")
}

impl TestGroup {
    /// A user asks something about locks, and is answered within half a minute.
    #[track_caller]
    fn lock_command(&mut self, by: usize, command: LockCommand) -> Result<LockReply, CommandError> {
        self.devices[by].replies.clear();
        self.command(by, Command::Lock(command));
        self.pass(30_000);
        match self.devices[by].replies.pop().expect("an answer") {
            Ok(Reply::Lock(reply)) => Ok(*reply),
            Ok(other) => panic!("{other:?}"),
            Err(error) => Err(error),
        }
    }

    #[track_caller]
    pub(crate) fn acquire(&mut self, by: usize, what: &str) -> Result<LockReply, CommandError> {
        let command = LockCommand::Acquire {
            resource: resource(what),
            until_ms: None,
            note: "Figures".to_owned(),
            wait: Duration::ZERO,
        };
        self.lock_command(by, command)
    }

    #[track_caller]
    pub(crate) fn release(&mut self, by: usize, what: &str) -> Result<LockReply, CommandError> {
        let resource = resource(what);
        self.lock_command(by, LockCommand::Release { resource })
    }

    /// The locks that a device knows of: on what, whose, and whether it is its own and confirmed.
    fn known_locks(&mut self, by: usize) -> Vec<(String, usize, bool)> {
        let Ok(LockReply::List { locks, .. }) = self.lock_command(by, LockCommand::List) else {
            panic!("no list");
        };
        let holder = |id| {
            self.devices
                .iter()
                .position(|device| device.id() == id)
                .expect("a device")
        };
        let told = locks.into_iter().map(|lock| {
            (
                lock.resources[0].to_string(),
                holder(lock.holder),
                lock.is_confirmed,
            )
        });
        told.collect()
    }
}

#[test]
fn a_lock_that_was_asked_for_is_known_to_all_and_keeps_others_writes_out_until_it_is_released() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    let Ok(LockReply::Held(lock)) = peers.acquire(OTHER, "a") else {
        panic!("not held");
    };
    assert_eq!(
        (lock.token.n, lock.note.as_str(), lock.is_confirmed),
        (1, "Figures", true)
    );
    assert_eq!(peers.known_locks(OTHER), [("a".to_owned(), OTHER, true)]);
    assert_eq!(peers.known_locks(VOTER), [("a".to_owned(), OTHER, false)]);
    peers.report(VOTER, &[(path("a"), file(7))]);
    peers.pass(20_000);
    peers.expect("a", Some(1), &[7]);
    peers.edit("a", 2);
    peers.expect("a", Some(2), &[7]);
    let Ok(LockReply::Ended { by_majority, .. }) = peers.release(OTHER, "a") else {
        panic!("not released");
    };
    assert!(by_majority);
    assert!(peers.known_locks(VOTER).is_empty());
    peers.report(VOTER, &[(path("a"), file(8))]);
    peers.pass(20_000);
    peers.expect("a", Some(8), &[7]);
}

#[test]
fn the_second_who_asks_hears_who_holds_it() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is free");
    for what in ["a", "a/"] {
        let Err(CommandError::Locked(lock)) = peers.acquire(VOTER, what) else {
            panic!("{what} is not locked");
        };
        assert_eq!(
            (lock.holder, lock.note.as_str()),
            (peers.devices[OTHER].id(), "Figures")
        );
    }
    assert_eq!(
        peers.release(VOTER, "a").map(|_| ()),
        Err(CommandError::Locked(Box::new(lock_of(&mut peers))))
    );
    peers.acquire(VOTER, "b").expect("another path");
}

/// The lock on `a`, as the voter knows it.
fn lock_of(peers: &mut TestGroup) -> p2p_sync_core::engine::LockReport {
    let Ok(LockReply::List { locks, .. }) = peers.lock_command(VOTER, LockCommand::List) else {
        panic!("no list");
    };
    locks
        .into_iter()
        .find(|lock| lock.resources == [resource("a")])
        .expect("it is held")
}

#[test]
fn a_lock_outlasts_restarts_of_its_holder_and_its_voter() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is free");
    peers.restart(OTHER);
    peers.restart(VOTER);
    peers.connect(VOTER, OTHER);
    peers.pass(3_600_000);
    assert_eq!(peers.known_locks(OTHER), [("a".to_owned(), OTHER, true)]);
    assert!(matches!(peers.acquire(VOTER, "a"), Err(CommandError::Locked(_))));
    peers.release(OTHER, "a").expect("it is its own");
    peers.acquire(VOTER, "a").expect("it is free again");
}

#[test]
fn without_a_voter_there_is_no_lock_but_who_holds_one_keeps_it() {
    let mut peers = TestGroup::locked(Role::Editor);
    let nobody = LockError::NoQuorum {
        reached: 0,
        needed: 1,
    };
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is free");
    peers.disconnect(HOLDER, OTHER);
    peers.disconnect(VOTER, OTHER);
    assert_eq!(
        peers.acquire(OTHER, "b").map(|_| ()),
        Err(CommandError::Lock(nobody))
    );
    assert_eq!(peers.known_locks(OTHER), [("a".to_owned(), OTHER, true)]);
    let Ok(LockReply::Ended { by_majority, .. }) = peers.release(OTHER, "a") else {
        panic!("not released");
    };
    assert!(!by_majority, "nobody could be told");
    assert!(
        matches!(peers.acquire(VOTER, "a"), Err(CommandError::Locked(_))),
        "it has not heard of the end"
    );
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    peers.acquire(VOTER, "a").expect("it is free again");
}

#[test]
fn who_lacks_the_newest_version_gets_no_lock_until_it_is_here() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.disconnect(VOTER, OTHER);
    peers.report(VOTER, &[(path("a"), file(5))]);
    peers.pass(1_000);
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is fetched first");
    peers.expect("a", Some(5), &[]);
    let installed = peers.devices[OTHER].store.durable().installed(&path("a"));
    assert_eq!(installed.expect("it stands there").entry, entry(5));
}

#[test]
fn an_admin_breaks_a_lock_and_its_holder_knows() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is free");
    let lost = LockCommand::Break {
        resource: resource("a"),
        reason: "On holiday".to_owned(),
    };
    peers.lock_command(VOTER, lost.clone()).expect("it is an owner");
    peers.pass(20_000);
    assert!(peers.known_locks(OTHER).is_empty());
    peers.acquire(VOTER, "a").expect("it is free");
    assert_eq!(
        peers.lock_command(OTHER, lost).map(|_| ()),
        Err(CommandError::NotAllowed)
    );
}

#[test]
fn who_is_removed_holds_no_lock_any_more() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.connect(VOTER, HOLDER);
    peers.acquire(OTHER, "a").expect("it is free");
    peers.remove(VOTER, OTHER, None).expect("removed");
    peers.pass(20_000);
    for device in [VOTER, HOLDER] {
        assert!(peers.known_locks(device).is_empty());
    }
    peers.acquire(HOLDER, "a").expect("it is free");
}

#[test]
fn a_lock_for_a_time_is_released_when_it_is_over() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    let command = LockCommand::Acquire {
        resource: resource("a"),
        until_ms: Some(EPOCH_MS + peers.now_ms() + 600_000),
        note: String::new(),
        wait: Duration::ZERO,
    };
    peers.lock_command(OTHER, command).expect("it is free");
    peers.pass(500_000);
    assert_eq!(peers.known_locks(OTHER).len(), 1);
    peers.pass(200_000);
    assert!(peers.known_locks(OTHER).is_empty());
    peers.acquire(VOTER, "a").expect("it is free again");
}

#[test]
fn who_waits_gets_the_lock_when_it_is_released() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is free");
    peers.devices[VOTER].replies.clear();
    let command = LockCommand::Acquire {
        resource: resource("a"),
        until_ms: None,
        note: String::new(),
        wait: Duration::from_mins(10),
    };
    peers.command(VOTER, Command::Lock(command));
    peers.pass(60_000);
    assert!(peers.devices[VOTER].replies.is_empty(), "it waits");
    peers.release(OTHER, "a").expect("it is its own");
    peers.pass(20_000);
    assert!(matches!(
        peers.devices[VOTER].replies.pop(),
        Some(Ok(Reply::Lock(_)))
    ));
}

#[test]
fn a_voter_that_lost_its_state_grants_nothing_even_after_a_restart() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.acquire(OTHER, "a").expect("it is free");
    peers.restart_expecting(
        VOTER,
        OwnLogSize {
            events: 1_000,
            members: 3,
            votes: 0,
        },
    );
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    let refused = peers.acquire(OTHER, "b").map(|_| ());
    assert_eq!(refused, Err(CommandError::Lock(LockError::Unfit)));
    peers.restart(VOTER);
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    let refused = peers.acquire(OTHER, "b").map(|_| ());
    assert_eq!(refused, Err(CommandError::Lock(LockError::Unfit)));
}

#[test]
fn who_waits_for_a_lock_hears_of_it_when_the_group_is_left() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.connect(VOTER, OTHER);
    peers.acquire(VOTER, "a").expect("it is free");
    peers.devices[OTHER].replies.clear();
    let command = LockCommand::Acquire {
        resource: resource("a"),
        until_ms: None,
        note: String::new(),
        wait: Duration::from_mins(10),
    };
    peers.command(OTHER, Command::Lock(command));
    peers.pass(10_000);
    peers.command(OTHER, Command::Leave);
    peers.pass(10_000);
    let replies = &peers.devices[OTHER].replies;
    assert!(replies.contains(&Err(CommandError::NoGroup)), "{replies:?}");
    peers
        .acquire(OTHER, "a")
        .expect("it is alone in a group of its own");
    peers.restart(OTHER);
    peers.acquire(OTHER, "b").expect("it is the voter there");
}
