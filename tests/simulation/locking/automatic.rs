//! Automatic voters (I38), and the reports about unavailable and broken locks.

use std::time::Duration;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Command, CommandError, Input, LockCommand, LockStatus, Request, VotersError};
use p2p_sync_core::lock::{self, LockError, Resource, Voter};

use crate::test_group::TestGroup;

const PROBATION: Duration = Duration::from_secs(90);
const MINUTE: u64 = 60_000;
const HOUR: u64 = 60 * MINUTE;

impl TestGroup {
    /// Returns a fully connected group with a founder and members in these roles, all managing the voters.
    fn automatic(roles: &[Role]) -> Self {
        let count = roles.len() + 1;
        let mut peers = Self::new(u8::try_from(count).expect("few"), false);
        for index in 0..count {
            peers.restart_with(index, |config| config.voter_probation = Some(PROBATION));
        }
        for (index, role) in (1..).zip(roles) {
            let ticket = peers.invite(0, *role);
            peers.connect(0, index);
            peers.command(index, Command::Join { ticket });
            peers.pass(2_000);
            (1..index).for_each(|other| peers.connect(index, other));
        }
        peers.pass(10_000);
        peers
    }

    fn switch(&mut self, index: usize, is_on: bool) {
        for other in (0..self.devices.len()).filter(|other| *other != index) {
            if is_on {
                self.connect(index, other);
            } else {
                self.disconnect(index, other);
            }
        }
    }

    pub(crate) fn lock_status(&self, by: usize) -> LockStatus {
        self.devices[by].engine.lock_status(self.now().wall_ms)
    }

    pub(crate) fn voter_indices(&self, by: usize) -> Vec<usize> {
        let voters = self.lock_status(by).voters;
        let is_voter = |index: &usize| {
            voters
                .iter()
                .any(|voter| voter.device == self.devices[*index].id())
        };
        (0..self.devices.len()).filter(is_voter).collect()
    }

    fn event_count(&self) -> u64 {
        self.devices[0].engine.status().events
    }
}

#[test]
fn three_devices_get_three_voters_keep_their_locks_and_then_stay_silent() {
    let mut peers = TestGroup::automatic(&[Role::Editor; 2]);
    peers.acquire(1, "a").expect("free");
    assert_eq!(peers.voter_indices(1), [0], "still on probation");
    peers.pass(3 * MINUTE);
    assert_eq!(peers.voter_indices(1), [0, 1, 2]);
    assert!(peers.lock_status(1).is_automatic);
    let (events, settings) = (
        peers.event_count(),
        peers.devices[0].store.durable().settings.clone(),
    );
    peers.pass(100 * HOUR);
    assert_eq!(peers.event_count(), events);
    assert_eq!(peers.devices[0].store.durable().settings, settings);
    peers.switch(0, false);
    assert!(matches!(peers.acquire(2, "a"), Err(CommandError::Locked(_))));
    peers.acquire(2, "b").expect("the founder is not needed");
}

#[test]
fn viewers_and_older_releases_are_not_made_voters() {
    let mut peers = TestGroup::automatic(&[Role::Editor, Role::Viewer]);
    peers.pass(HOUR);
    assert_eq!(peers.voter_indices(0), [0]);

    let mut mixed = TestGroup::new(3, false);
    mixed.restart_with(0, |config| config.voter_probation = Some(PROBATION));
    mixed.restart_with(2, |config| config.emulated_release = Some(Vec::from([])));
    for index in [1, 2] {
        let ticket = mixed.invite(0, Role::Editor);
        mixed.connect(0, index);
        mixed.command(index, Command::Join { ticket });
    }
    mixed.pass(HOUR);
    assert_eq!(mixed.voter_indices(0), [0]);
    mixed.restart(2);
    mixed.connect(0, 2);
    mixed.pass(3 * MINUTE);
    assert_eq!(mixed.voter_indices(0), [0, 1, 2]);
}

#[test]
fn an_owners_choice_stays_until_it_returns_to_automatic() {
    let mut peers = TestGroup::automatic(&[Role::Editor; 2]);
    assert_eq!(peers.set_voters(0, &[0], false), Ok(1));
    assert_eq!(
        peers.set_voters(0, &[0], false),
        Err(CommandError::Voters(VotersError::Same))
    );
    peers.pass(HOUR);
    assert!(peers.voter_indices(2) == [0] && !peers.lock_status(2).is_automatic);
    for (by, is_allowed) in [(1, false), (0, true), (0, true)] {
        peers.command(by, Command::AutomateVoters { is_forced: false });
        assert_eq!(
            peers.devices[by].replies.pop().expect("a reply").is_ok(),
            is_allowed
        );
    }
    assert!(peers.voter_indices(2) == [0, 1, 2] && peers.lock_status(2).is_automatic);
    assert_eq!(peers.voters(0).epoch, 2);
}

#[test]
fn a_removed_voter_is_replaced_and_two_devices_return_to_one_voter() {
    let mut peers = TestGroup::automatic(&[Role::Editor; 3]);
    peers.pass(4 * MINUTE);
    assert_eq!(peers.voter_indices(0), [0, 1, 2]);
    peers.remove(0, 1, None).expect("removed");
    peers.pass(1_000);
    assert_eq!(peers.voter_indices(3), [0, 2, 3]);
    peers.remove(0, 2, None).expect("removed");
    peers.pass(1_000);
    assert_eq!(peers.voter_indices(3).len(), 1);
    peers.acquire(3, "a").expect("locks work");
}

#[test]
fn a_voter_is_replaced_after_three_days_of_absence_even_across_restarts() {
    let mut peers = TestGroup::automatic(&[Role::Editor; 3]);
    peers.pass(200 * HOUR);
    peers.switch(1, false);
    peers.pass(64 * HOUR);
    assert_eq!(peers.voter_indices(0), [0, 1, 2], "a weekend");
    peers.tell(0, Input::Stop);
    peers.restart_with(0, |config| config.voter_probation = Some(PROBATION));
    peers.connect(0, 2);
    peers.connect(0, 3);
    peers.pass(10 * HOUR);
    assert_eq!(peers.voter_indices(0), [0, 2, 3]);
    peers.switch(1, true);
    peers.pass(100 * HOUR);
    assert_eq!(peers.voters(0).epoch, 2, "its return changes nothing");
}

#[test]
fn a_laptop_gives_way_to_a_server_once_although_there_are_two_owners() {
    let mut peers = TestGroup::automatic(&[Role::Editor; 3]);
    peers.change_role(0, 1, Role::Owner, false).expect("an owner");
    for _ in 0..10 {
        peers.pass(6 * HOUR);
        peers.switch(1, false);
        peers.pass(18 * HOUR);
        peers.switch(1, true);
    }
    peers.pass(MINUTE);
    assert_eq!(peers.voter_indices(1), [0, 2, 3]);
    assert_eq!(peers.voters(1).epoch, 2);
}

#[test]
fn failed_attempts_become_rare_and_are_never_forced() {
    let mut peers = TestGroup::automatic(&[Role::Editor; 2]);
    let sets = std::rc::Rc::new(std::cell::RefCell::new(std::collections::BTreeSet::new()));
    let seen = sets.clone();
    peers.loses_question = Box::new(move |_, _, request| {
        let Request::Lock(lock::Request::Stand { next }) = request else {
            return false;
        };
        seen.borrow_mut().insert(*next);
        true
    });
    peers.pass(5 * HOUR);
    assert_eq!((sets.borrow().len(), peers.voter_indices(0)), (3, vec![0]));
    peers.acquire(1, "a").expect("the founder still votes");
    peers.loses_question = Box::new(|_, _, _| false);
    peers.pass(2 * HOUR);
    assert_eq!(peers.voter_indices(0), [0, 1, 2]);
}

#[test]
fn status_reports_a_missing_majority_to_devices_that_can_lock() {
    let mut peers = TestGroup::three(Role::Editor, Role::Viewer);
    assert!(!peers.lock_status(1).lacks_quorum);
    peers.switch(0, false);
    let status = peers.lock_status(1);
    assert!(status.lacks_quorum && !peers.lock_status(2).lacks_quorum);
    assert_eq!(
        (&status.voters[0].name, status.voters[0].is_online),
        (&peers.name(0), false)
    );
    // After a forced leave the voter is connected, but refuses every request.
    peers.command(0, Command::Leave);
    peers.switch(0, true);
    peers.pass(10_000);
    assert!(peers.lock_status(1).lacks_quorum && !peers.voters(1).voters[0].is_reached);
}

#[test]
fn a_broken_lock_is_reported_to_its_holder_until_it_locks_again_or_days_pass() {
    let mut peers = TestGroup::pair();
    for name in ["a", "b"] {
        peers.acquire(1, name).expect("free");
    }
    peers.switch(1, false);
    for name in ["a", "b"] {
        let resource = Resource::parse(name.as_bytes()).expect("a resource");
        let reason = "holiday".to_owned();
        peers.command(0, Command::Lock(LockCommand::Break { resource, reason }));
    }
    peers.pass(200 * HOUR);
    peers.switch(1, true);
    peers.pass(10_000);
    peers.restart(1);
    peers.switch(1, true);
    peers.acquire(1, "a").expect("free");
    let [broken] = &peers.lock_status(1).broken[..] else {
        panic!("{:?}", peers.lock_status(1));
    };
    assert_eq!(broken.resource.to_string(), "b");
    assert_eq!((&broken.by, broken.reason.as_str()), (&peers.name(0), "holiday"));
    assert_eq!(peers.lock_status(0).broken, []);
    peers.pass(73 * HOUR);
    assert_eq!(peers.lock_status(1).broken, []);
}

#[test]
fn a_lock_beyond_the_limit_is_refused_with_that_reason() {
    let mut peers = TestGroup::pair();
    // Requests count as well, and these wait for the voter.
    peers.switch(0, false);
    for number in 0..=Voter::MAX_DURABLE {
        let command = LockCommand::Acquire {
            resource: Resource::parse(number.to_string().as_bytes()).expect("a resource"),
            until_ms: None,
            note: String::new(),
            wait: Duration::from_hours(1),
        };
        peers.devices[1].replies.clear();
        peers.command(1, Command::Lock(command));
        let expected = (number == Voter::MAX_DURABLE).then_some(Err(CommandError::Lock(LockError::TooMany)));
        assert_eq!(peers.devices[1].replies.pop(), expected);
    }
}
