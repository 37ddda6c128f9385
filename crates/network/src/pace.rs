//! Estimates a link's throughput.
//!
//! Lock requests and events wait behind the file data queued on their connection. A queue that saturates a
//! fast link takes seconds on a slow one, so frames and queues are sized by recent throughput.

use std::time::{Duration, Instant};

/// The time for which bytes are counted: longer than most round trips, within which TCP sends in bursts.
const PERIOD: Duration = Duration::from_millis(256);
/// Portions in that time, so one lasts 4 ms at most.
const PORTIONS: usize = 64;
/// The smallest portion; the headers of a frame add 3 % to it.
pub(super) const MIN_PORTION: usize = 2 << 10;
/// The largest one, from 16 MB/s on. Longer frames make nothing faster.
pub(super) const MAX_PORTION: usize = 64 << 10;

/// The bytes that were sent lately.
#[derive(Debug)]
pub(super) struct Pace {
    began: Instant,
    in_this_period: usize,
    in_last_period: usize,
}

impl Pace {
    /// A line counts as slow until it shows otherwise.
    pub(super) const fn new(now: Instant) -> Self {
        Self {
            began: now,
            in_this_period: 0,
            in_last_period: 0,
        }
    }

    /// Returns how many bytes may be queued at once, a power of two.
    pub(super) fn portion(&mut self, now: Instant) -> usize {
        let age = now.saturating_duration_since(self.began);
        if age >= PERIOD {
            let in_last_period = if age < 2 * PERIOD { self.in_this_period } else { 0 };
            *self = Self {
                in_last_period,
                ..Self::new(now)
            };
        }
        let portion = self.in_this_period.max(self.in_last_period) / PORTIONS;
        1 << portion.clamp(MIN_PORTION, MAX_PORTION).ilog2()
    }

    /// Counts bytes that were taken.
    pub(super) const fn sent(&mut self, count: usize) {
        self.in_this_period = self.in_this_period.saturating_add(count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_portion_follows_the_line_within_a_second_and_is_small_after_a_rest() {
        let mut now = Instant::now();
        let mut pace = Pace::new(now);
        for (speed, expected) in [
            (1e8, MAX_PORTION),
            (2.5e6, 8 << 10),
            (5e4, MIN_PORTION),
            (2e7, MAX_PORTION),
        ] {
            let end = now + Duration::from_secs(1);
            while now < end {
                let portion = pace.portion(now);
                pace.sent(portion);
                now += Duration::from_secs_f64(portion as f64 / speed);
            }
            assert_eq!(pace.portion(now), expected, "{speed} bytes a second");
        }
        assert_eq!(pace.portion(now + 2 * PERIOD), MIN_PORTION);
    }
}
