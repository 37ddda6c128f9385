//! Changing the lock voters preserves the locks already granted.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{
    Command, CommandError, LockCommand, LockReply, OwnLogSize, Request, Response, StateView, VotersError,
    VotersReport,
};
use p2p_sync_core::lock::{Answer, LockError, Token};

use super::{HOLDER, OTHER, VOTER, file, path};
use crate::test_group::TestGroup;

impl TestGroup {
    fn choose(&self, voters: &[usize], is_forced: bool) -> LockCommand {
        LockCommand::SetVoters {
            voters: voters.iter().map(|device| self.devices[*device].id()).collect(),
            is_forced,
        }
    }

    #[track_caller]
    pub(crate) fn set_voters(
        &mut self,
        by: usize,
        voters: &[usize],
        is_forced: bool,
    ) -> Result<u64, CommandError> {
        let command = self.choose(voters, is_forced);
        match self.lock_command(by, command)? {
            LockReply::Voters(report) => Ok(report.epoch),
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    pub(crate) fn voters(&mut self, by: usize) -> VotersReport {
        match self.lock_command(by, LockCommand::ListVoters) {
            Ok(LockReply::Voters(report)) => report,
            other => panic!("{other:?}"),
        }
    }

    #[track_caller]
    fn token(&mut self, by: usize, what: &str) -> Token {
        match self.acquire(by, what) {
            Ok(LockReply::Held(lock)) => lock.token,
            other => panic!("{other:?}"),
        }
    }
}

fn all_connected(role: Role) -> TestGroup {
    let mut peers = TestGroup::locked(role.min(Role::Admin));
    peers.connect(VOTER, OTHER);
    peers.connect(HOLDER, OTHER);
    peers.connect(VOTER, HOLDER);
    peers.pass(20_000);
    if role == Role::Owner {
        let made = peers.change_role(VOTER, HOLDER, role, false);
        made.expect("it is an owner");
        peers.pass(20_000);
    }
    peers
}

#[test]
fn three_voters_take_over_what_is_locked_and_one_of_them_may_be_gone() {
    let mut peers = all_connected(Role::Editor);
    peers.acquire(OTHER, "a").expect("it is free");
    assert_eq!(peers.set_voters(VOTER, &[OTHER, VOTER, HOLDER], false), Ok(1));
    peers.pass(20_000);
    for device in [VOTER, HOLDER, OTHER] {
        let report = peers.voters(device);
        let founder = peers.devices[VOTER].id();
        assert_eq!(
            (report.epoch, report.chosen_by, report.is_forced),
            (1, Some(founder), false)
        );
        assert_eq!(report.voters.len(), 3);
        assert!(
            report
                .voters
                .iter()
                .all(|voter| voter.is_reached && voter.is_member)
        );
    }
    assert_eq!(peers.known_locks(OTHER), [("a".to_owned(), OTHER, true)]);
    assert!(matches!(peers.acquire(HOLDER, "a"), Err(CommandError::Locked(_))));
    peers.disconnect(VOTER, OTHER);
    peers.disconnect(VOTER, HOLDER);
    peers.restart(OTHER);
    peers.connect(HOLDER, OTHER);
    peers.pass(20_000);
    let confirmed = [("a".to_owned(), OTHER, true)];
    assert_eq!(peers.known_locks(OTHER), confirmed, "the new voters know of it");
    let Ok(LockReply::Ended { by_majority, .. }) = peers.release(OTHER, "a") else {
        panic!("not released");
    };
    assert!(by_majority, "two of three were told");
    assert_eq!(peers.token(HOLDER, "a"), Token { epoch: 1, n: 1 });
    peers.disconnect(HOLDER, OTHER);
    let refused = peers.acquire(OTHER, "b");
    let few = matches!(
        refused,
        Err(CommandError::Lock(LockError::NoQuorum { needed: 2, .. }))
    );
    assert!(few, "{refused:?}");
}

#[test]
fn new_voters_know_what_was_written_under_those_before() {
    let mut peers = all_connected(Role::Editor);
    assert_eq!(peers.set_voters(VOTER, &[HOLDER], false), Ok(1));
    peers.pass(20_000);
    peers.disconnect(VOTER, OTHER);
    peers.disconnect(VOTER, HOLDER);
    peers.report(OTHER, &[(path("a"), file(2))]);
    peers.pass(20_000);
    // The owner can ask the voter, and hears of no events.
    peers.loses_question =
        Box::new(|_, _, request| matches!(request, Request::Pull { .. } | Request::Push { .. }));
    peers.connect(VOTER, HOLDER);
    let command = peers.choose(&[VOTER], false);
    peers.devices[VOTER].replies.clear();
    peers.command(VOTER, Command::Lock(command));
    peers.pass(3_000);
    assert!(peers.devices[VOTER].replies.is_empty());
    peers.loses_question = Box::new(|_, _, _| false);
    peers.pass(20_000);
    assert!(peers.devices[VOTER].replies[0].is_ok());
    let told = peers.log(VOTER, VOTER).size() - 1;
    let event = peers.devices[VOTER]
        .store
        .durable()
        .event(peers.devices[VOTER].id().short(), told);
    let seen = event
        .expect("the new voters")
        .event
        .read_stored()
        .expect("an event")
        .header
        .seen;
    let other = peers.devices[OTHER].id().short();
    assert!(seen.iter().any(|head| head.device == other), "{seen:?}");
}

#[test]
fn only_an_owner_chooses_one_three_or_five_members_who_are_there() {
    let mut peers = all_connected(Role::Admin);
    let choose = |error| Err(CommandError::Voters(error));
    assert_eq!(
        peers.set_voters(HOLDER, &[HOLDER], false),
        Err(CommandError::NotAllowed)
    );
    assert_eq!(
        peers.set_voters(VOTER, &[VOTER, HOLDER], false),
        choose(VotersError::Count)
    );
    assert_eq!(
        peers.set_voters(VOTER, &[VOTER, HOLDER, HOLDER], false),
        choose(VotersError::Count)
    );
    peers.disconnect(VOTER, OTHER);
    let other = peers.devices[OTHER].id();
    let gone = choose(VotersError::Unreachable(other));
    assert_eq!(peers.set_voters(VOTER, &[VOTER, HOLDER, OTHER], false), gone);
    assert_eq!(peers.voters(VOTER).epoch, 0);
    peers.acquire(HOLDER, "a").expect("nobody made room");
}

#[test]
fn a_try_that_a_crash_cuts_short_is_called_off() {
    let mut peers = all_connected(Role::Editor);
    assert_eq!(peers.set_voters(VOTER, &[VOTER, HOLDER, OTHER], false), Ok(1));
    peers.pass(20_000);
    // A restart at each step: of the new voters standing, of the old ones making room.
    for delay in [0, 1, 2, 5, 10, 20, 50, 100, 200, 500] {
        let before = peers.voters(VOTER).epoch;
        let wanted = if before % 2 == 1 {
            vec![HOLDER]
        } else {
            vec![VOTER, HOLDER, OTHER]
        };
        let command = peers.choose(&wanted, false);
        peers.command(VOTER, Command::Lock(command));
        peers.pass(delay);
        peers.restart(VOTER);
        peers.connect(VOTER, OTHER);
        peers.connect(VOTER, HOLDER);
        peers.pass(20_000);
        let after = peers.voters(OTHER).epoch;
        assert!(
            after == before || after == before + 1,
            "{delay}: {before} to {after}"
        );
        assert_eq!(peers.token(OTHER, "b").epoch, after, "{delay}");
        peers.release(OTHER, "b").expect("it is its own");
    }
}

#[test]
fn an_old_copy_of_the_state_votes_in_no_set_that_it_stood_for() {
    let mut peers = all_connected(Role::Editor);
    assert_eq!(peers.set_voters(VOTER, &[VOTER, HOLDER, OTHER], false), Ok(1));
    peers.pass(20_000);
    peers.disconnect(VOTER, HOLDER);
    peers.disconnect(VOTER, OTHER);
    let own = OwnLogSize {
        events: 1_000,
        members: 3,
        votes: 0,
    };
    peers.restart_expecting(OTHER, own);
    peers.connect(HOLDER, OTHER);
    peers.pass(20_000);
    let unfit = Err(CommandError::Lock(LockError::Unfit));
    assert_eq!(peers.acquire(HOLDER, "b").map(|_| ()), unfit);
}

#[test]
fn an_old_copy_of_the_state_that_lacks_votes_alone_votes_no_more() {
    for votes_since in [0, 1] {
        let mut peers = TestGroup::locked(Role::Editor);
        peers.connect(VOTER, OTHER);
        peers.acquire(OTHER, "a").expect("it is free");
        let size = peers.devices[VOTER].engine.own_log_size();
        let made = OwnLogSize {
            votes: size.votes + votes_since,
            ..size
        };
        for what in ["b", "c"] {
            peers.restart_expecting(VOTER, made);
            peers.connect(VOTER, OTHER);
            peers.pass(20_000);
            let unfit = Err(CommandError::Lock(LockError::Unfit));
            let acquired = peers.acquire(OTHER, what).map(|_| ());
            assert_eq!(acquired, if votes_since == 0 { Ok(()) } else { unfit });
        }
    }
}

#[test]
fn who_made_room_for_nothing_grants_locks_again() {
    for crashes in [false, true] {
        let mut peers = all_connected(Role::Editor);
        assert_eq!(peers.set_voters(VOTER, &[VOTER, HOLDER, OTHER], false), Ok(1));
        peers.pass(20_000);
        // All make room, and nobody hears of it.
        peers.loses_answer = Box::new(|_, response| match response {
            Response::Lock(voted) => matches!(voted.answer, Answer::Reported(_)),
            _ => false,
        });
        let command = peers.choose(&[VOTER], false);
        peers.devices[VOTER].replies.clear();
        peers.command(VOTER, Command::Lock(command));
        peers.pass(1_000);
        if crashes {
            peers.restart(VOTER);
            peers.connect(VOTER, HOLDER);
            peers.connect(VOTER, OTHER);
        } else {
            let refused = peers.acquire(OTHER, "b").map(|_| ());
            assert_eq!(refused, Err(CommandError::Lock(LockError::Sealed)));
        }
        peers.pass(30_000);
        if !crashes {
            let reply = peers.devices[VOTER].replies.pop();
            let few = matches!(reply, Some(Err(CommandError::Lock(LockError::NoQuorum { .. }))));
            assert!(few, "{reply:?}");
        }
        assert_eq!(peers.voters(OTHER).epoch, 1);
        peers.acquire(OTHER, "a").expect("they grant locks again");
    }
}

#[test]
fn two_owners_who_choose_at_once_do_not_both_succeed_and_locks_go_on() {
    let mut peers = all_connected(Role::Owner);
    assert_eq!(peers.set_voters(VOTER, &[VOTER, HOLDER, OTHER], false), Ok(1));
    peers.pass(20_000);
    let (one, two) = (peers.choose(&[VOTER], false), peers.choose(&[HOLDER], false));
    peers.command(VOTER, Command::Lock(one));
    peers.command(HOLDER, Command::Lock(two));
    peers.pass(40_000);
    let reports = [VOTER, HOLDER, OTHER].map(|device| peers.voters(device));
    let first = &reports[0];
    assert!(reports.iter().all(|report| report.epoch == first.epoch));
    assert!(
        first.epoch == 1 || first.epoch == 2 || first.epoch == 3,
        "{first:?}"
    );
    let epoch = first.epoch;
    assert_eq!(peers.token(OTHER, "b").epoch, epoch);
}

#[test]
fn without_the_voters_an_owner_takes_over_by_force_and_what_the_ledger_shows_stays() {
    let mut peers = all_connected(Role::Owner);
    peers.acquire(OTHER, "a").expect("it is free");
    peers.disconnect(VOTER, OTHER);
    peers.disconnect(VOTER, HOLDER);
    let nobody = LockError::NoQuorum {
        reached: 0,
        needed: 1,
    };
    assert_eq!(
        peers.set_voters(HOLDER, &[HOLDER], false),
        Err(CommandError::Lock(nobody))
    );
    assert_eq!(peers.set_voters(HOLDER, &[HOLDER], true), Ok(1));
    peers.pass(20_000);
    assert_eq!(peers.known_locks(OTHER), [("a".to_owned(), OTHER, true)]);
    assert!(matches!(peers.acquire(HOLDER, "a"), Err(CommandError::Locked(_))));
    peers.restart(OTHER);
    peers.connect(HOLDER, OTHER);
    peers.pass(20_000);
    let confirmed = [("a".to_owned(), OTHER, true)];
    assert_eq!(peers.known_locks(OTHER), confirmed, "the new voter knows of it");
    peers.release(OTHER, "a").expect("it is its own");
    assert_eq!(peers.token(HOLDER, "a").epoch, 1);
    peers.connect(VOTER, HOLDER);
    peers.connect(VOTER, OTHER);
    peers.pass(20_000);
    let report = peers.voters(VOTER);
    assert!(report.is_forced && report.epoch == 1, "{report:?}");
    assert!(matches!(peers.acquire(VOTER, "a"), Err(CommandError::Locked(_))));
    assert_eq!(peers.token(VOTER, "c").epoch, 1);
}

#[test]
fn of_two_who_take_over_by_force_the_senior_owners_voters_count_and_no_others_locks() {
    let mut peers = all_connected(Role::Owner);
    peers.disconnect(VOTER, OTHER);
    peers.disconnect(VOTER, HOLDER);
    assert_eq!(peers.set_voters(HOLDER, &[HOLDER], true), Ok(1));
    peers
        .acquire(OTHER, "a")
        .expect("granted by the junior owner's voters");
    assert_eq!(peers.set_voters(VOTER, &[VOTER], true), Ok(1));
    peers
        .acquire(VOTER, "b")
        .expect("granted by the senior owner's voters");
    peers.connect(VOTER, HOLDER);
    peers.connect(VOTER, OTHER);
    peers.pass(40_000);
    let founder = peers.devices[VOTER].id();
    for device in [VOTER, HOLDER, OTHER] {
        assert_eq!(peers.voters(device).chosen_by, Some(founder));
        let locks = peers.known_locks(device);
        assert_eq!(locks, [("b".to_owned(), VOTER, device == VOTER)]);
    }
    peers.acquire(HOLDER, "a").expect("nobody has it");
}
