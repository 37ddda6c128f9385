//! Estimates the speed of a stream's link from the durations of its writes.
//!
//! A busy CPU at either end delays some writes, and a slow link delays all of them. So the link is at least as fast as the fastest
//! recent stretch of writes.

use std::collections::VecDeque;
use std::time::Duration;

/// The bytes of one sample. The queues below a stream take fewer at once.
const SAMPLE_BYTES: usize = 1 << 20;
/// The sending time after which a sample is out of date.
const LIFETIME: Duration = Duration::from_millis(100);
/// Until a stream has this many samples or has sent for [`LIFETIME`], its speed is not known. Its first budget lasts that long.
const MIN_SAMPLES: usize = 4;

#[derive(Debug, Default)]
pub(super) struct LinkSpeed {
    /// The time spent in writes so far.
    clock: Duration,
    /// The bytes of the sample in progress, and when it began.
    open: (usize, Duration),
    /// The end of each recent sample, and its seconds per byte.
    samples: VecDeque<(Duration, f64)>,
}

impl LinkSpeed {
    /// Records a write, and returns how much of its time the link accounts for.
    pub(super) fn record(&mut self, bytes: usize, time: Duration) -> Duration {
        self.clock += time;
        self.open.0 += bytes;
        if self.open.0 >= SAMPLE_BYTES {
            let (bytes, began) = std::mem::replace(&mut self.open, (0, self.clock));
            let cost = self.clock.saturating_sub(began).as_secs_f64() / bytes as f64;
            self.samples.push_back((self.clock, cost));
        }
        self.samples.retain(|(end, _)| *end + LIFETIME > self.clock);
        if self.clock < LIFETIME && self.samples.len() < MIN_SAMPLES {
            return Duration::ZERO;
        }
        let times = (self.samples.iter()).map(|(_, cost)| Duration::from_secs_f64(cost * bytes as f64));
        times.fold(time, Duration::min)
    }
}
