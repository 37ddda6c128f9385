//! Throughput samples of the last few seconds, collected while the web UI is viewed.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

/// Between two samples, however many look.
const PAUSE: Duration = Duration::from_secs(1);
/// The time over which the current rate is averaged.
const RECENT: Duration = Duration::from_secs(10);

/// The bytes that had travelled at some moments, the oldest first; bounded by [`RECENT`] and [`PAUSE`].
#[derive(Debug, Default)]
pub(crate) struct Samples(VecDeque<Sample>);

#[derive(Debug, Clone, Copy)]
struct Sample {
    at: Instant,
    received: u64,
    sent: u64,
}

impl Sample {
    fn rates_since(&self, before: &Self) -> (u64, u64) {
        let millis = u64::try_from((self.at - before.at).as_millis()).unwrap_or(u64::MAX);
        let rate = |from: u64, to: u64| to.saturating_sub(from).saturating_mul(1_000) / millis.max(1);
        (rate(before.received, self.received), rate(before.sent, self.sent))
    }
}

impl Samples {
    /// Notes how many bytes have travelled by now.
    pub(crate) fn take(&mut self, at: Instant, received: u64, sent: u64) {
        let last = self.0.back().map(|last| at.saturating_duration_since(last.at));
        if last.is_some_and(|since| since < PAUSE) {
            return;
        }
        self.0.push_back(Sample { at, received, sent });
        let is_old = |sample: &Sample| at.saturating_duration_since(sample.at) > RECENT;
        while self.0.front().is_some_and(is_old) {
            self.0.pop_front();
        }
    }

    /// Returns the bytes received and sent per second over the recent samples, if there are two.
    pub(crate) fn rates(&self) -> Option<(u64, u64)> {
        let before = self.0.front().filter(|_| self.0.len() > 1)?;
        Some(self.0.back()?.rates_since(before))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_needs_two_recent_samples() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        samples.take(at(0), 0, 0);
        samples.take(at(0) + PAUSE / 2, 1_000_000, 0);
        assert_eq!(samples.rates(), None);
        samples.take(at(10), 1_000, 0);
        samples.take(at(20), 3_000, 1_000);
        assert_eq!(samples.rates(), Some((200, 100)));
        samples.take(at(60), 4_000, 1_000);
        assert_eq!(samples.rates(), None);
    }
}
