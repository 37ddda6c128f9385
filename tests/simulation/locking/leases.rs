//! Automatic locks: which device gets one and how long others wait. Nothing else is delayed.

use p2p_sync_core::engine::{Cause, FoundBy, Input, LocalChange, Request, Response};
use p2p_sync_core::ledger::Policy;
use p2p_sync_core::time::BootInstant;

use super::*;
use crate::explaining::why;

/// How long a save waits for somebody else's lease at most, in milliseconds.
const LAPSE_MS: u64 = 63_000;

impl TestGroup {
    /// Three devices that lock what is saved, with a file `a` that everybody has.
    fn leasing() -> Self {
        let mut peers = Self::three(Role::Editor, Role::Editor);
        for index in [VOTER, HOLDER, OTHER] {
            peers.devices[index].config.automatic_locks = true;
            peers.restart(index);
        }
        peers.meet();
        peers.report(VOTER, &[(path("a"), file(1))]);
        peers.pass(20_000);
        assert_eq!(peers.leases(VOTER), vec![], "a new file needs no lock");
        peers
    }

    fn meet(&mut self) {
        for (one, other) in [(VOTER, HOLDER), (VOTER, OTHER), (HOLDER, OTHER)] {
            self.connect(one, other);
        }
        self.pass(20_000);
    }

    fn part(&mut self, index: usize) {
        for other in [VOTER, HOLDER, OTHER] {
            if other != index {
                self.disconnect(index, other);
            }
        }
    }

    fn save(&mut self, by: usize, at: &str, number: u64) {
        self.report(by, &[(path(at), file(number))]);
    }

    /// The locks that a device knows of: on what, and whose.
    #[track_caller]
    fn leases(&mut self, by: usize) -> Vec<(String, usize)> {
        self.devices[by].replies.clear();
        self.command(by, Command::Lock(LockCommand::List));
        let Some(Ok(Reply::Lock(reply))) = self.devices[by].replies.pop() else {
            panic!("no list");
        };
        let LockReply::List { locks, .. } = *reply else {
            panic!("no list");
        };
        let device = |lock: &p2p_sync_core::engine::LockReport| {
            let mut devices = self.devices.iter();
            devices
                .position(|device| device.id() == lock.holder)
                .expect("a device")
        };
        let named = locks
            .iter()
            .map(|lock| (lock.resources[0].to_string(), device(lock)));
        named.collect()
    }

    /// How many locks were ever granted to a device.
    fn grants(&self, by: usize) -> usize {
        let log = self.devices[by].id().short();
        let tables = self.devices[VOTER].store.durable();
        let events = (0..).map_while(|seq| tables.event(log, seq));
        let items = events.flat_map(|stored| stored.event.read_stored().expect("an event").body.items);
        items.filter(|item| matches!(item, Item::LockGrant(_))).count()
    }
}

fn a(holder: usize) -> Vec<(String, usize)> {
    vec![("a".to_owned(), holder)]
}

#[test]
fn a_save_takes_a_lock_that_everybody_knows_and_that_ends_half_a_minute_after_the_last_one() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(1_000);
    peers.expect("a", Some(2), &[]);
    for index in [VOTER, HOLDER, OTHER] {
        assert_eq!(peers.leases(index), a(OTHER));
    }
    peers.pass(20_000);
    peers.save(OTHER, "a", 3);
    peers.pass(29_000);
    assert_eq!(peers.leases(HOLDER), a(OTHER));
    peers.pass(2_000);
    assert_eq!(peers.leases(HOLDER), vec![]);
    assert_eq!(peers.grants(OTHER), 1);
    peers.expect("a", Some(3), &[]);
}

#[test]
fn what_the_scanner_saw_before_an_install_was_over_takes_no_lock() {
    let mut peers = TestGroup::leasing();
    let before = LocalChange {
        path: path("a"),
        seen_at: BootInstant::from_millis(peers.now_ms()),
        after: file(1).map(File::observed),
        found_by: FoundBy::Watcher,
    };
    peers.save(HOLDER, "a", 2);
    peers.pass(40_000);
    assert_eq!(peers.leases(OTHER), vec![], "the lock of the save is over");
    // What stood there before looks like an edit of what stands there now.
    peers.tell(OTHER, Input::LocalChanges(vec![before], None));
    peers.pass(1_000);
    assert_eq!(peers.grants(OTHER), 0);
    peers.expect("a", Some(2), &[]);
}

#[test]
fn where_a_lock_is_required_a_save_takes_none_since_its_user_is_to() {
    let mut peers = TestGroup::leasing();
    peers.rule(VOTER, "a", Policy::Required).expect("an owner");
    peers.pass(1_000);
    peers.save(OTHER, "a", 2);
    peers.pass(20_000);
    peers.expect("a", Some(1), &[]);
    assert_eq!(peers.grants(OTHER), 0);
    assert_eq!(why(&mut peers, OTHER, "a").cause, Cause::NeedsLock);
}

#[test]
fn a_file_that_becomes_a_directory_while_its_lock_is_asked_for_leaves_no_copy() {
    let mut peers = TestGroup::leasing();
    peers.report_dirs(OTHER, &[path("a")]);
    peers.save(OTHER, "a/b", 2);
    peers.pass(20_000);
    peers.expect("a", None, &[]);
    peers.expect("a/b", Some(2), &[]);
}

#[test]
fn files_and_directories_that_take_each_others_place_wait_for_somebody_elses_lock_together() {
    let mut peers = TestGroup::leasing();
    peers.save(HOLDER, "a", 2);
    peers.pass(1_000);
    peers.part(HOLDER);
    peers.report_dirs(OTHER, &[path("a")]);
    peers.save(OTHER, "a/b", 3);
    peers.pass(20_000);
    peers.expect("a", Some(2), &[]);
    peers.pass(LAPSE_MS);
    peers.expect("a", None, &[]);
    peers.expect("a/b", Some(3), &[]);
    peers.meet();
    peers.save(HOLDER, "a/b", 4);
    peers.pass(1_000);
    peers.part(HOLDER);
    peers.report(OTHER, &[(path("a"), file(5)), (path("a/b"), None)]);
    peers.pass(20_000);
    peers.expect("a/b", Some(4), &[]);
    peers.pass(LAPSE_MS);
    peers.expect("a", Some(5), &[]);
    peers.expect("a/b", None, &[]);
}

#[test]
fn locks_on_files_that_were_saved_one_after_the_other_end_together() {
    let mut peers = TestGroup::leasing();
    let names = ["b", "c", "d"];
    let new: Vec<_> = names.iter().map(|name| (path(name), file(1))).collect();
    peers.report(OTHER, &new);
    peers.pass(20_000);
    for name in names {
        peers.save(OTHER, name, 2);
        peers.pass(1_000);
    }
    assert_eq!(peers.leases(HOLDER).len(), names.len());
    let before = peers.log(VOTER, OTHER).size();
    peers.pass(40_000);
    assert_eq!(peers.leases(HOLDER), vec![]);
    assert_eq!(peers.log(VOTER, OTHER).size(), before + 1);
}

#[test]
fn an_hour_of_saves_is_one_lock() {
    let mut peers = TestGroup::leasing();
    for number in 2..182 {
        peers.save(OTHER, "a", number);
        peers.pass(20_000);
        assert_eq!(peers.leases(VOTER), a(OTHER));
    }
    assert_eq!(peers.grants(OTHER), 1);
    peers.expect("a", Some(181), &[]);
}

#[test]
fn who_save_in_turns_do_not_wait_for_each_other() {
    let mut peers = TestGroup::leasing();
    for number in 2..40 {
        let by = [HOLDER, OTHER, VOTER][usize::try_from(number % 3).expect("small")];
        peers.save(by, "a", number);
        peers.pass(1_000);
        peers.expect("a", Some(number), &[]);
        assert_eq!(peers.leases(VOTER), a(by));
    }
}

#[test]
fn of_two_who_save_at_once_one_has_the_file_and_the_other_a_copy() {
    let mut peers = TestGroup::leasing();
    peers.part(OTHER);
    peers.save(HOLDER, "a", 2);
    peers.save(OTHER, "a", 3);
    peers.pass(100);
    peers.meet();
    peers.expect("a", Some(2), &[3]);
}

#[test]
fn where_no_voter_is_there_a_save_does_not_wait() {
    let mut peers = TestGroup::leasing();
    peers.part(VOTER);
    peers.pass(60_000);
    peers.save(OTHER, "a", 2);
    peers.pass(1);
    assert_eq!(peers.leases(HOLDER), vec![]);
    let own = |peers: &TestGroup| peers.log(HOLDER, OTHER).size();
    let before = own(&peers);
    peers.save(HOLDER, "a", 3);
    peers.pass(60_000);
    assert_eq!(own(&peers), before);
    peers.meet();
    peers.expect("a", Some(3), &[]);
    assert_eq!(peers.grants(OTHER) + peers.grants(HOLDER), 0);
}

#[test]
fn a_voter_that_does_not_answer_is_waited_for_twice_and_only_a_moment() {
    let mut peers = TestGroup::leasing();
    peers.is_silent = true;
    peers.loses_question = Box::new(move |_, _, request| matches!(request, Request::Lock(_)));
    for (number, wait) in [(2, 300), (3, 300), (4, 0)] {
        let before = peers.log(OTHER, OTHER).size();
        peers.save(OTHER, "a", number);
        peers.pass(wait);
        assert_eq!(peers.log(OTHER, OTHER).size(), before + 1, "save {number}");
        peers.pass(1_000);
    }
    peers.expect("a", Some(4), &[]);
    peers.is_silent = false;
    peers.loses_question = Box::new(|_, _, _| false);
    peers.pass(60_000);
    peers.meet();
    peers.save(OTHER, "a", 5);
    peers.pass(1_000);
    assert_eq!(peers.leases(HOLDER), a(OTHER));
}

#[test]
fn a_save_waits_for_somebody_elses_lock_though_the_voter_does_not_answer() {
    for is_gone in [false, true] {
        let mut peers = TestGroup::leasing();
        peers.save(HOLDER, "a", 2);
        peers.pass(1_000);
        if is_gone {
            peers.part(HOLDER);
        }
        peers.is_silent = true;
        peers.loses_question = Box::new(move |_, _, request| matches!(request, Request::Lock(_)));
        peers.save(OTHER, "a", 3);
        peers.pass(20_000);
        // Whoever is there gives way.
        peers.expect("a", Some(if is_gone { 2 } else { 3 }), &[]);
        peers.pass(LAPSE_MS);
        peers.expect("a", Some(3), &[]);
    }
}

#[test]
fn very_many_changes_wait_for_one_who_is_gone_and_leave_no_copies() {
    let mut peers = TestGroup::leasing();
    let some = |of: std::ops::Range<u64>, number: u64| -> Vec<_> {
        let paths = of.map(|at| path(&format!("d/{at}")));
        paths.map(|path| (path, file(number))).collect()
    };
    // With as many others, what the holder does to these asks nobody for an answer.
    peers.report(VOTER, &some(0..400, 1));
    peers.pass(20_000);
    for from in [0, 50, 100] {
        peers.report(HOLDER, &some(from..from + 50, 2));
        peers.pass(1_000);
    }
    assert_eq!(peers.grants(HOLDER), 3);
    peers.part(HOLDER);
    peers.report(OTHER, &some(0..150, 3));
    peers.pass(20_000);
    for at in 0..150 {
        peers.expect(&format!("d/{at}"), Some(2), &[]);
    }
    peers.pass(LAPSE_MS);
    for at in 0..150 {
        peers.expect(&format!("d/{at}"), Some(3), &[]);
    }
}

#[test]
fn under_a_lock_that_a_user_took_a_save_of_somebody_else_is_a_copy_at_once() {
    let mut peers = TestGroup::leasing();
    peers.acquire(HOLDER, "a").expect("it is free");
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.expect("a", Some(1), &[2]);
    peers.save(HOLDER, "a", 3);
    peers.pass(100);
    peers.expect("a", Some(3), &[2]);
    assert_eq!(peers.grants(HOLDER), 1);
    assert_eq!(peers.grants(OTHER), 0);
}

#[test]
fn a_user_gets_a_lock_though_somebody_saved_a_moment_ago() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(1_000);
    peers.acquire(HOLDER, "a").expect("whoever saved gives way");
    assert_eq!(peers.leases(VOTER), a(HOLDER));
    peers.release(HOLDER, "a").expect("it was held");
    peers.save(HOLDER, "a", 3);
    peers.pass(1_000);
    peers.acquire(HOLDER, "a").expect("one's own lease gives way too");
    assert_eq!(peers.leases(VOTER), a(HOLDER));
    peers.expect("a", Some(3), &[]);
}

#[test]
fn who_is_gone_for_ever_keeps_others_waiting_a_minute_and_no_longer() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.part(OTHER);
    peers.save(HOLDER, "a", 3);
    peers.pass(50_000);
    assert_eq!(peers.dots("a").len(), 1);
    assert_eq!(peers.leases(VOTER), a(OTHER));
    peers.pass(LAPSE_MS - 50_000);
    assert_eq!(peers.leases(VOTER), a(HOLDER));
    peers.pass(60_000);
    assert_eq!(peers.leases(VOTER), vec![]);
    peers.meet();
    peers.expect("a", Some(3), &[]);
    assert_eq!(peers.leases(OTHER), vec![]);
}

#[test]
fn who_is_gone_for_ever_keeps_others_waiting_no_longer_where_no_voter_is_there() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.part(OTHER);
    peers.part(VOTER);
    peers.save(HOLDER, "a", 3);
    let before = peers.log(HOLDER, HOLDER).size();
    peers.pass(LAPSE_MS - 1);
    assert_eq!(peers.log(HOLDER, HOLDER).size(), before);
    peers.pass(1);
    assert_eq!(peers.log(HOLDER, HOLDER).size(), before + 1);
    assert_eq!(peers.leases(HOLDER), vec![]);
    peers.meet();
    peers.expect("a", Some(3), &[]);
}

#[test]
fn what_a_holder_wrote_who_was_cut_off_is_no_loss_when_he_comes_back() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.part(OTHER);
    peers.save(OTHER, "a", 4);
    peers.pass(1_000);
    peers.save(HOLDER, "a", 3);
    peers.pass(100_000);
    peers.meet();
    peers.expect("a", Some(3), &[4]);
}

#[test]
fn leases_of_the_run_before_are_ended() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.restart(OTHER);
    peers.meet();
    assert_eq!(peers.leases(VOTER), vec![]);
    peers.save(HOLDER, "a", 3);
    peers.pass(1_000);
    peers.expect("a", Some(3), &[]);
}

#[test]
fn a_device_that_is_switched_off_leaves_no_lock_behind_that_a_save_took() {
    let mut peers = TestGroup::leasing();
    peers.acquire(OTHER, "b").expect("it is free");
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.tell(OTHER, Input::Stop);
    // Of what is changed now the next start hears.
    peers.save(OTHER, "a", 9);
    peers.pass(100);
    assert!(!peers.devices[OTHER].engine.is_telling());
    peers.part(OTHER);
    assert_eq!(peers.leases(VOTER), vec![("b".to_owned(), OTHER)]);
    peers.save(HOLDER, "a", 3);
    peers.pass(100);
    assert_eq!(
        peers.leases(VOTER),
        vec![("a".to_owned(), HOLDER), ("b".to_owned(), OTHER)]
    );
    assert_eq!(peers.dots("a").len(), 1);
}

#[test]
fn files_that_are_saved_together_have_one_lock_and_a_whole_tree_none() {
    let mut peers = TestGroup::leasing();
    let paths: Vec<RelPath> = (0..65).map(|number| path(&format!("d{number:02}"))).collect();
    let files = |from: u64, count: usize| -> Vec<_> {
        let all = paths.iter().take(count).zip(from..);
        all.map(|(path, number)| (path.clone(), file(number))).collect()
    };
    peers.report(VOTER, &files(100, 65));
    peers.pass(20_000);
    peers.report(OTHER, &files(200, 65));
    peers.pass(1_000);
    assert_eq!(peers.grants(OTHER), 0);
    peers.report(OTHER, &files(300, 64));
    peers.pass(1_000);
    assert_eq!(peers.grants(OTHER), 1);
    peers.expect("d00", Some(300), &[]);
    peers.expect("d63", Some(363), &[]);
}

#[test]
fn of_files_saved_together_those_that_somebody_else_has_wait_alone() {
    let mut peers = TestGroup::leasing();
    peers.report(VOTER, &[(path("b"), file(10))]);
    peers.pass(20_000);
    peers.save(HOLDER, "a", 2);
    peers.pass(100);
    peers.disconnect(HOLDER, OTHER);
    peers.report(OTHER, &[(path("a"), file(3)), (path("b"), file(11))]);
    peers.pass(500);
    peers.expect("b", Some(11), &[]);
    assert_eq!(
        peers.leases(VOTER),
        vec![("a".to_owned(), HOLDER), ("b".to_owned(), OTHER)]
    );
    peers.pass(60_000);
    peers.expect("a", Some(3), &[]);
}

#[test]
fn what_waits_for_somebody_else_is_said_and_gone_when_it_does_not() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(100);
    peers.part(OTHER);
    peers.save(HOLDER, "a", 3);
    peers.pass(3_000);
    let stuck: Vec<RelPath> = peers.devices[HOLDER]
        .engine
        .status()
        .stuck
        .into_iter()
        .map(|(path, _)| path)
        .collect();
    assert_eq!(stuck, vec![path("a")]);
    let cause = why(&mut peers, HOLDER, "a").cause;
    assert!(
        matches!(cause, Cause::Leased { retry_in } if retry_in.as_secs() == 60),
        "{cause:?}"
    );
    peers.pass(60_000);
    assert_eq!(peers.devices[HOLDER].engine.status().stuck_count, 0);
    assert_eq!(why(&mut peers, HOLDER, "a").cause, Cause::InSync);
}

#[test]
fn a_file_that_is_deleted_or_put_back_while_it_waits_needs_no_lock() {
    let mut peers = TestGroup::leasing();
    peers.report(VOTER, &[(path("b"), file(1))]);
    peers.pass(20_000);
    peers.report(OTHER, &[(path("a"), file(2)), (path("b"), file(2))]);
    peers.pass(100);
    peers.part(OTHER);
    peers.report(HOLDER, &[(path("a"), file(3)), (path("b"), file(3))]);
    peers.pass(3_000);
    peers.report(HOLDER, &[(path("a"), None), (path("b"), file(2))]);
    peers.pass(1_000);
    // What is as it was needs nothing, and the deletion waits as the save did.
    assert_eq!(peers.devices[HOLDER].engine.status().stuck_count, 1);
    peers.pass(62_000);
    assert_eq!(peers.devices[HOLDER].engine.status().stuck_count, 0);
    peers.pass(100_000);
    peers.meet();
    peers.expect("a", None, &[]);
    peers.expect("b", Some(2), &[]);
}

#[test]
fn what_is_deleted_or_renamed_right_after_a_save_elsewhere_stays_so() {
    let mut peers = TestGroup::leasing();
    peers.report(VOTER, &[(path("b"), file(10))]);
    peers.pass(20_000);
    peers.report(OTHER, &[(path("a"), file(2)), (path("b"), file(11))]);
    peers.pass(1_000);
    assert_eq!(peers.leases(HOLDER).len(), 1);
    peers.report(
        HOLDER,
        &[(path("a"), None), (path("b"), None), (path("c"), file(11))],
    );
    peers.pass(1_000);
    peers.expect("a", None, &[]);
    peers.expect("b", None, &[]);
    peers.expect("c", Some(11), &[]);
}

#[test]
fn a_file_made_where_another_was_saved_and_deleted_a_moment_ago_is_the_file() {
    let mut peers = TestGroup::leasing();
    peers.save(OTHER, "a", 2);
    peers.pass(1_000);
    peers.report(OTHER, &[(path("a"), None)]);
    peers.pass(1_000);
    assert_eq!(peers.leases(VOTER), a(OTHER));
    peers.save(HOLDER, "a", 3);
    peers.pass(1_000);
    peers.expect("a", Some(3), &[]);
}

#[test]
fn a_tree_that_is_removed_while_some_of_it_is_being_saved_elsewhere_is_gone() {
    let mut peers = TestGroup::leasing();
    let paths: Vec<RelPath> = (0..200).map(|number| path(&format!("d{number:03}"))).collect();
    let made: Vec<_> = paths.iter().map(|path| (path.clone(), file(7))).collect();
    peers.report(VOTER, &made);
    peers.pass(20_000);
    peers.report(
        OTHER,
        &[(paths[3].clone(), file(8)), (paths[150].clone(), file(9))],
    );
    peers.pass(1_000);
    let gone: Vec<_> = paths.iter().map(|path| (path.clone(), None)).collect();
    peers.witness(HOLDER, &gone);
    peers.pass(2_000);
    for path in &paths {
        peers.expect(&path.to_string(), None, &[]);
    }
}

#[test]
fn what_is_saved_right_after_a_crash_does_not_wait_for_a_lock_that_the_run_before_had_asked_for() {
    let mut peers = TestGroup::leasing();
    peers.loses_answer = Box::new(|_, response| matches!(response, Response::Lock(_)));
    peers.is_silent = true;
    peers.save(OTHER, "a", 2);
    peers.is_silent = false;
    peers.loses_answer = Box::new(|_, _| false);
    peers.restart(OTHER);
    peers.meet();
    peers.save(OTHER, "a", 3);
    peers.pass(1_000);
    peers.expect("a", Some(3), &[]);
}
