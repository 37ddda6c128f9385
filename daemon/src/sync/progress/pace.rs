//! The speed of a transfer over the last seconds; time is passed in.

use std::collections::VecDeque;
use std::time::Duration;

use p2p_sync_core::time::BootInstant;

/// Older samples do not count.
const WINDOW: Duration = Duration::from_secs(10);
/// The shortest time over which a rate is measured.
const MIN_RATE: Duration = Duration::from_secs(2);
/// The shortest time from which the remaining time is estimated.
const MIN_FORECAST: Duration = Duration::from_secs(4);
/// One half of the window may be at most so many times as fast as the other; otherwise there is no estimate.
const STEADY: u64 = 2;
/// Longer times are not estimated: they change by the minute.
const MAX_LEFT: Duration = Duration::from_secs(7 * 86_400);
/// Samples before a longer pause do not count.
const MAX_GAP: Duration = Duration::from_secs(5);

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Pace {
    /// Totals and when they were seen, oldest first; the first may be older than the window by one step.
    marks: VecDeque<(BootInstant, u64)>,
}

impl Pace {
    /// Records how much has moved since the beginning.
    pub(super) fn note(&mut self, at: BootInstant, total: u64) {
        if let Some((last, moved)) = self.marks.back().copied() {
            if at <= last {
                return;
            }
            if at.since(last) > MAX_GAP || total < moved {
                self.marks.clear();
            }
        }
        self.marks.push_back((at, total));
        while self
            .marks
            .get(1)
            .is_some_and(|(next, _)| at.since(*next) >= WINDOW)
        {
            self.marks.pop_front();
        }
    }

    /// Returns how much moves in a second; `None` if it was not looked at for long enough. What has only just begun does not
    /// stand still.
    pub(super) fn rate(&self) -> Option<u64> {
        let (first, last) = (*self.marks.front()?, *self.marks.back()?);
        let rate = rate(first, last, MIN_RATE)?;
        (rate > 0 || last.0.since(first.0) >= WINDOW).then_some(rate)
    }

    /// Returns how long so much takes at this rate; `None` if it is not steady.
    pub(super) fn left(&self, to_go: u64) -> Option<Duration> {
        let (first, last) = (*self.marks.front()?, *self.marks.back()?);
        let all = rate(first, last, MIN_FORECAST)?;
        let half = first.0.after(last.0.since(first.0) / 2);
        let middle = *self.marks.iter().find(|(at, _)| *at >= half)?;
        let (first_half, second_half) = (
            rate(first, middle, MIN_RATE)?,
            rate(middle, last, Duration::ZERO)?,
        );
        let is_steady = first_half.min(second_half) > 0
            && first_half.max(second_half) <= first_half.min(second_half).saturating_mul(STEADY);
        let left = Duration::from_secs(to_go.div_ceil(all.max(1)));
        (is_steady && left <= MAX_LEFT).then_some(left)
    }
}

fn rate(from: (BootInstant, u64), to: (BootInstant, u64), least: Duration) -> Option<u64> {
    let took = to.0.since(from.0);
    if took.is_zero() || took < least {
        return None;
    }
    let rate = u128::from(to.1.saturating_sub(from.1)) * 1000 / took.as_millis();
    u64::try_from(rate).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What comes of totals that are seen every second.
    fn seen(totals: impl IntoIterator<Item = u64>) -> Pace {
        let mut pace = Pace::default();
        for (second, total) in (0..).zip(totals) {
            pace.note(BootInstant::from_millis(second * 1000), total);
        }
        pace
    }

    #[test]
    fn the_rate_is_that_of_the_last_ten_seconds() {
        assert_eq!(seen([0, 100]).rate(), None, "too short");
        assert_eq!(seen([0, 100, 200]).rate(), Some(100));
        let slower = (0..=20)
            .map(|t| t * 1000)
            .chain((1..=10).map(|t| 20_000 + t * 10));
        assert_eq!(seen(slower).rate(), Some(10));
        assert_eq!(seen([500; 12]).rate(), Some(0));
    }

    #[test]
    fn the_remaining_time_needs_a_steady_rate() {
        let steady = seen((0..=10).map(|t| t * 100));
        assert_eq!(steady.left(1_000), Some(Duration::from_secs(10)));
        assert_eq!(seen((0..=3).map(|t| t * 100)).left(1_000), None, "too short");
        let stalled = seen([0, 100, 200, 300, 400, 500, 500, 500, 500, 500, 500]);
        assert_eq!((stalled.rate(), stalled.left(1_000)), (Some(50), None));
        let started = seen([0, 0, 0, 0, 0, 0, 100, 200, 300, 400]);
        assert_eq!(started.left(1_000), None);
        assert_eq!(steady.left(u64::MAX), None, "in a million years");
    }

    #[test]
    fn what_was_seen_before_a_pause_does_not_count() {
        let mut pace = seen((0..=10).map(|t| t * 100));
        pace.note(BootInstant::from_millis(3_600_000), 1_100);
        assert_eq!((pace.rate(), pace.left(5)), (None, None));
        pace.note(BootInstant::from_millis(3_602_000), 1_200);
        assert_eq!(pace.rate(), Some(50));
        // It began anew: what moved is less than before.
        pace.note(BootInstant::from_millis(3_603_000), 0);
        assert_eq!(pace.rate(), None);
    }
}
