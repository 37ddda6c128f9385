//! Policies that require a lock.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Cause, CommandError, LockCommand, LockReply, StateView as _};
use p2p_sync_core::ledger::{EventKind, Item, Policy};

use super::{HOLDER, OTHER, VOTER, file, path};
use crate::explaining::why;
use crate::test_group::TestGroup;

impl TestGroup {
    /// Says what holds at a path; how many rules there are then.
    #[track_caller]
    pub(super) fn rule(&mut self, by: usize, at: &str, policy: Policy) -> Result<usize, CommandError> {
        let path = Some(path(at));
        match self.lock_command(by, LockCommand::SetPolicy { path, policy })? {
            LockReply::Policies(policies) => Ok(policies.len()),
            other => panic!("{other:?}"),
        }
    }

    /// Three devices that know each other, with the file `docs/a`, which needs a lock.
    fn ruled() -> Self {
        let mut peers = Self::locked(Role::Editor);
        peers.connect(VOTER, OTHER);
        peers.report_dirs(OTHER, &[path("docs")]);
        peers.edit("docs/a", 2);
        assert_eq!(peers.rule(VOTER, "docs", Policy::Required), Ok(1));
        peers.pass(1_000);
        peers
    }

    fn mode(&self, index: usize, at: &str) -> u32 {
        let row = self.devices[index].store.durable().installed(&path(at));
        row.expect("it is there").entry.mode
    }
}

#[test]
fn a_change_without_the_lock_that_is_required_waits_for_it_and_a_new_file_needs_none() {
    let mut peers = TestGroup::ruled();
    peers.edit("docs/a", 3);
    peers.expect("docs/a", Some(2), &[]);
    assert_eq!(why(&mut peers, OTHER, "docs/a").cause, Cause::NeedsLock);
    peers.edit("docs/new", 5);
    peers.expect("docs/new", Some(5), &[]);
    peers.edit("a", 6);
    peers.expect("a", Some(6), &[]);
    peers.report(OTHER, &[(path("docs/new"), None)]);
    peers.pass(20_000);
    peers.expect("docs/new", Some(5), &[]);
    // Its user takes the lock: that was what he wanted.
    peers.acquire(OTHER, "docs/").expect("it is free");
    // The mode of what was read-only could not be set: it is another file by now, which is looked at once more.
    peers.report(OTHER, &[(path("docs/a"), file(3)), (path("docs/new"), None)]);
    peers.pass(1_000);
    peers.expect("docs/a", Some(3), &[]);
    peers.expect("docs/new", None, &[]);
    peers.release(OTHER, "docs/").expect("it was held");
    peers.edit("docs/a", 7);
    peers.expect("docs/a", Some(3), &[]);
    assert_eq!(peers.rule(VOTER, "docs", Policy::Auto), Ok(1));
    peers.pass(1_000);
    peers.expect("docs/a", Some(7), &[]);
}

#[test]
fn what_was_changed_without_the_lock_is_a_copy_once_somebody_changes_the_file_under_it() {
    let mut peers = TestGroup::ruled();
    peers.connect(HOLDER, OTHER);
    peers.edit("docs/a", 3);
    peers.acquire(HOLDER, "docs/a").expect("it is free");
    peers.report(HOLDER, &[(path("docs/a"), file(4))]);
    peers.pass(20_000);
    peers.expect("docs/a", Some(4), &[3]);
    // One who does not keep to it changes nothing.
    let write = peers.put("docs/a", 5);
    peers.release(HOLDER, "docs/a").expect("it was held");
    peers.say_as(OTHER, vec![write], &[VOTER]);
    peers.pass(20_000);
    peers.expect("docs/a", Some(4), &[3, 5]);
}

#[test]
fn files_that_need_a_lock_are_read_only_until_this_device_has_it() {
    let mut peers = TestGroup::ruled();
    let modes = |peers: &TestGroup, at| [0, 1, 2].map(|index| peers.mode(index, at));
    assert_eq!(modes(&peers, "docs/a"), [0o444; 3]);
    assert_eq!(modes(&peers, "a"), [0o644; 3]);
    peers.acquire(HOLDER, "docs/a").expect("it is free");
    peers.pass(1_000);
    assert_eq!(modes(&peers, "docs/a"), [0o444, 0o644, 0o444]);
    peers.release(HOLDER, "docs/a").expect("it was held");
    peers.pass(1_000);
    assert_eq!(modes(&peers, "docs/a"), [0o444; 3]);
    peers.rule(VOTER, "docs", Policy::Off).expect("an owner");
    peers.pass(1_000);
    assert_eq!(modes(&peers, "docs/a"), [0o644; 3]);
    let state = peers.devices[VOTER].store.durable().path_state(&path("docs/a"));
    assert_eq!(state.expect("known").heads.len(), 1, "no mode was published");
}

#[test]
fn who_had_not_heard_that_a_lock_is_required_needed_none() {
    let mut peers = TestGroup::ruled();
    peers.rule(VOTER, "docs", Policy::Off).expect("an owner");
    peers.pass(1_000);
    peers.disconnect(VOTER, OTHER);
    peers.disconnect(HOLDER, OTHER);
    peers.rule(VOTER, "docs", Policy::Required).expect("an owner");
    peers.edit("docs/a", 3);
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    peers.expect("docs/a", Some(3), &[]);
    peers.edit("docs/a", 4);
    peers.expect("docs/a", Some(3), &[]);
}

#[test]
fn only_an_owner_says_where_locks_are_required() {
    let mut peers = TestGroup::ruled();
    assert_eq!(
        peers.rule(OTHER, "docs", Policy::Off),
        Err(CommandError::NotAllowed)
    );
    let forged = Item::Policy {
        path: Some(path("docs")),
        policy: Policy::Off,
    };
    peers.forge(HOLDER, EventKind::Admin, vec![forged], None, &[VOTER, OTHER]);
    peers.pass(20_000);
    peers.edit("docs/a", 3);
    peers.expect("docs/a", Some(2), &[]);
}
