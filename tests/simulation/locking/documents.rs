//! Locks on documents that an office program has open.

use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    CommandError, Editor, Fact, Input, LockCommand, LockReply, LockReport, StateView as _,
};
use p2p_sync_core::ledger::Policy;

use super::{OTHER, VOTER, path, resource};
use crate::test_group::{EPOCH_MS, TestGroup};

const HOURS_12: u64 = 12 * 3_600_000;

impl TestGroup {
    /// Three devices with the file `a`, of which one opens documents.
    fn with_office() -> Self {
        let mut peers = Self::locked(Role::Editor);
        peers.connect(VOTER, OTHER);
        peers.pass(20_000);
        peers
    }

    fn opened(&mut self, by: usize, at: &str) -> Result<LockReport, CommandError> {
        let command = LockCommand::DocumentOpened {
            path: path(at),
            until_ms: EPOCH_MS + self.now_ms() + HOURS_12,
        };
        match self.lock_command(by, command)? {
            LockReply::Held(lock) => Ok(lock),
            other => panic!("{other:?}"),
        }
    }

    fn closed(&mut self, by: usize, at: &str) -> Result<LockReply, CommandError> {
        self.lock_command(by, LockCommand::DocumentClosed { path: path(at) })
    }

    fn is_locked(&mut self, at: &str) -> bool {
        self.known_locks(VOTER).iter().any(|(what, ..)| what == at)
    }
}

#[test]
fn a_document_is_locked_while_it_is_open_and_only_once() {
    let mut peers = TestGroup::with_office();
    let lock = peers.opened(OTHER, "a").expect("it is free");
    assert!(lock.is_of_document() && lock.durable);
    assert_eq!(peers.opened(OTHER, "a").map(|again| again.place), Ok(lock.place));
    assert!(peers.is_locked("a"));
    peers.closed(OTHER, "a").expect("it was held");
    assert!(!peers.is_locked("a"));
    assert_eq!(peers.closed(OTHER, "a"), Err(CommandError::NoLock));
}

#[test]
fn a_lock_that_the_user_took_is_returned_for_an_open_document_and_not_released_with_it() {
    let mut peers = TestGroup::with_office();
    let command = LockCommand::Acquire {
        resource: resource("a"),
        until_ms: None,
        note: "[open in an office program]".to_owned(),
        wait: Duration::ZERO,
    };
    peers.lock_command(OTHER, command).expect("it is free");
    let lock = peers.opened(OTHER, "a").expect("it is its own");
    assert_eq!(lock.note, "open in an office program");
    assert!(!lock.is_of_document());
    assert_eq!(peers.closed(OTHER, "a"), Err(CommandError::NoLock));
    assert!(peers.is_locked("a"));
}

#[test]
fn the_lock_of_an_open_document_gives_way_to_one_that_its_user_takes() {
    for what in ["a", "a/"] {
        let mut peers = TestGroup::with_office();
        peers.opened(OTHER, "a").expect("it is free");
        let Ok(LockReply::Held(lock)) = peers.acquire(OTHER, what) else {
            panic!("{what} is not locked");
        };
        assert_eq!(
            (lock.resources, lock.note.as_str()),
            (vec![resource(what)], "Figures")
        );
        assert_eq!(peers.closed(OTHER, "a"), Err(CommandError::NoLock));
        assert_eq!(peers.known_locks(VOTER).len(), 1);
    }
    let mut peers = TestGroup::with_office();
    peers.opened(OTHER, "a").expect("it is free");
    let refused = peers.acquire(VOTER, "a");
    assert!(matches!(refused, Err(CommandError::Locked(_))), "{refused:?}");
}

#[test]
fn an_open_document_is_not_locked_where_that_is_of_no_use_or_not_wanted() {
    let mut peers = TestGroup::with_office();
    let refused = |peers: &mut TestGroup, by, at| peers.opened(by, at).map(|lock| lock.place).unwrap_err();
    assert!(matches!(
        refused(&mut peers, OTHER, "unknown"),
        CommandError::Invalid(_)
    ));
    assert_eq!(peers.rule(VOTER, "a", Policy::Off), Ok(1));
    peers.pass(1_000);
    assert!(matches!(
        refused(&mut peers, OTHER, "a"),
        CommandError::Invalid(_)
    ));
    assert_eq!(peers.rule(VOTER, "a", Policy::Required), Ok(1));
    peers.pass(1_000);
    peers
        .opened(OTHER, "a")
        .expect("opening it is what makes it writable");
    peers.closed(OTHER, "a").expect("it was held");
}

#[test]
fn on_a_file_server_each_fenced_save_stays_under_its_users_name() {
    let mut peers = TestGroup::with_office();
    peers.lock("a", 1);
    for (user, number) in [("anna", 2), ("ben", 3)] {
        let editor = Editor {
            user: Some(user.to_owned()),
            ..Editor::default()
        };
        peers.tell(
            OTHER,
            Input::Fact(Fact::Editors(Some([(path("a"), editor)].into()))),
        );
        peers.edit("a", number);
    }
    peers.expect("a", Some(1), &[2, 3]);
    let state = peers.devices[VOTER]
        .store
        .durable()
        .path_state(&path("a"))
        .expect("it exists");
    for ((copy, _), start) in state.shown.iter().zip(["a (conflict anna@", "a (conflict ben@"]) {
        assert!(copy.to_string().starts_with(start), "{copy}");
    }
}
