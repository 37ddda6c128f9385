//! Writes and file modes on devices that do not hold the lock.

use p2p_sync_core::engine::FoundBy;

use super::*;

#[test]
fn each_save_that_a_lock_has_reverted_stays_as_a_copy() {
    let mut peers = TestGroup::locked(Role::Editor);
    peers.edit("a", 2);
    peers.acquire(HOLDER, "a").expect("it is free");
    for number in 3..6 {
        peers.edit("a", number);
        peers.expect("a", Some(2), &Vec::from_iter(3..=number));
    }
    peers.release(HOLDER, "a").expect("it was held");
    peers.pass(1_000);
    peers.acquire(HOLDER, "a").expect("it is free");
    peers.edit("a", 7);
    peers.expect("a", Some(2), &[3, 4, 5, 7]);
}

#[test]
fn an_edit_made_apart_becomes_the_file_if_who_locked_it_meanwhile_changed_nothing() {
    let mut peers = TestGroup::locked(Role::Editor);
    for (number, is_changed) in [(2, false), (3, true)] {
        peers.disconnect(VOTER, OTHER);
        peers.disconnect(HOLDER, OTHER);
        peers.acquire(HOLDER, "a").expect("it is free");
        if is_changed {
            peers.report(HOLDER, &[(path("a"), file(9))]);
        }
        peers.release(HOLDER, "a").expect("it was held");
        peers.edit("a", number);
        peers.connect(VOTER, OTHER);
        peers.connect(HOLDER, OTHER);
        peers.pass(20_000);
        match is_changed {
            false => peers.expect("a", Some(number), &[]),
            true => peers.expect("a", Some(9), &[number]),
        }
    }
}

#[test]
fn a_locked_file_is_read_only_elsewhere_and_has_its_mode_again_when_it_is_released() {
    let mut peers = TestGroup::locked(Role::Editor);
    let mode = |peers: &TestGroup, index: usize| {
        let row = peers.devices[index].store.durable().installed(&path("a"));
        row.expect("it is there").entry.mode
    };
    peers.acquire(HOLDER, "a").expect("it is free");
    peers.pass(1_000);
    assert_eq!([0, 1, 2].map(|index| mode(&peers, index)), [0o444, 0o644, 0o444]);
    // Who writes all the same does not say that it should be so for everybody.
    let mut found = file(2).expect("a file").observed();
    found.entry.mode = 0o444;
    peers.found(OTHER, vec![(path("a"), Some(found))], FoundBy::Look);
    peers.pass(1_000);
    let state = peers.devices[VOTER]
        .store
        .durable()
        .path_state(&path("a"))
        .unwrap();
    assert_eq!(
        state.fenced[0].entry.as_ref().map(|entry| entry.mode),
        Some(0o644)
    );
    assert_eq!([0, 1, 2].map(|index| mode(&peers, index)), [0o444, 0o644, 0o444]);
    peers.release(HOLDER, "a").expect("it was held");
    peers.pass(1_000);
    assert_eq!([0, 1, 2].map(|index| mode(&peers, index)), [0o644; 3]);
}
