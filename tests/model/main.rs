//! Model checks small enough for every change. For larger ones, run `cargo run --release -p p2p_sync_tests --bin model`.

use p2p_sync_tests::model::locks::{Mistake, Outcome, cases};

/// Cases with close to a million states.
const LONG: [&str; 2] = ["a voter restarts", "durable"];
/// Mistakes that show only after more than a hundred thousand states.
const LATE: [Mistake; 3] = [Mistake::SlotsLost, Mistake::CountsTimeOff, Mistake::FloorLost];

#[test]
fn locks_exclude_in_every_order_of_messages_clocks_and_crashes() {
    look_at_all(|name| !LONG.contains(&name));
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn locks_exclude_after_restarts_and_when_they_last() {
    look_at_all(|name| LONG.contains(&name));
}

fn look_at_all(is_wanted: impl Fn(&str) -> bool) {
    for (name, model) in cases::small().into_iter().filter(|(name, _)| is_wanted(name)) {
        let outcome = Outcome::of(model);
        assert_eq!(outcome.broken, [""; 0], "{name}: {outcome:?}");
        assert_eq!(outcome.impossible, [""; 0], "{name}: {outcome:?}");
    }
}

#[test]
fn every_mistake_breaks_a_rule() {
    assert_broken_by(Mistake::ALL.into_iter().filter(|mistake| !LATE.contains(mistake)));
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn mistakes_that_show_late_break_a_rule() {
    assert_broken_by(LATE);
}

fn assert_broken_by(mistakes: impl IntoIterator<Item = Mistake>) {
    for mistake in mistakes {
        let outcome = Outcome::of(cases::wrong(mistake));
        assert!(!outcome.broken.is_empty(), "{mistake:?}: {outcome:?}");
    }
}
