//! Throughput samples of the last few minutes, collected while the web UI is viewed.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::time::{Duration, Instant};

/// What the graph shows.
const KEPT: Duration = Duration::from_secs(600);
/// Between two samples, however many look.
const PAUSE: Duration = Duration::from_secs(1);
/// The time over which the current rate is averaged.
const RECENT: Duration = Duration::from_secs(10);
/// Units of the graph.
pub(crate) const WIDTH: u64 = 600;
pub(crate) const HEIGHT: u64 = 80;

/// The bytes that had travelled at some moments, the oldest first; bounded by [`KEPT`] and [`PAUSE`].
#[derive(Debug, Default)]
pub(crate) struct Samples(VecDeque<Sample>);

#[derive(Debug, Clone, Copy)]
struct Sample {
    at: Instant,
    received: u64,
    sent: u64,
}

/// Two lines.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Graph {
    /// Their points: `x,y x,y`.
    pub(crate) received: String,
    pub(crate) sent: String,
    /// Bytes in a second at the top.
    pub(crate) most: u64,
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
        let is_old = |sample: &Sample| at.saturating_duration_since(sample.at) > KEPT;
        while self.0.front().is_some_and(is_old) {
            self.0.pop_front();
        }
    }

    /// Returns the bytes received and sent per second over the recent samples, if there are two.
    pub(crate) fn rates(&self) -> Option<(u64, u64)> {
        let mut newest = self.0.iter().rev();
        let after = newest.next()?;
        let before = newest.take_while(|it| after.at - it.at <= RECENT).last()?;
        Some(after.rates_since(before))
    }

    /// Returns the graph; `None` before there are two samples.
    pub(crate) fn graph(&self) -> Option<Graph> {
        let last = self.0.back()?;
        let rates: Vec<(u64, u64, u64)> = self
            .0
            .iter()
            .zip(self.0.iter().skip(1))
            .map(|(before, after)| {
                let (received, sent) = after.rates_since(before);
                let age = (last.at - after.at).as_secs().min(KEPT.as_secs());
                (WIDTH - age * WIDTH / KEPT.as_secs(), received, sent)
            })
            .collect();
        let most = rates
            .iter()
            .map(|(_, received, sent)| *received.max(sent))
            .max()?;
        let mut graph = Graph {
            received: String::new(),
            sent: String::new(),
            most,
        };
        for (x, received, sent) in rates {
            for (line, rate) in [(&mut graph.received, received), (&mut graph.sent, sent)] {
                let height = u128::from(rate) * u128::from(HEIGHT) / u128::from(most.max(1));
                let _ = write!(line, "{x},{} ", u128::from(HEIGHT) - height);
            }
        }
        Some(graph)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fastest_moment_reaches_the_top() {
        let (mut samples, start) = (Samples::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        samples.take(at(0), 0, 0);
        assert_eq!(samples.graph(), None);
        samples.take(at(0) + PAUSE / 2, 1_000_000, 0);
        samples.take(at(10), 1_000, 0);
        samples.take(at(20), 3_000, 1_000);
        let graph = samples.graph().unwrap();
        assert_eq!(
            (graph.received.as_str(), graph.sent.as_str()),
            ("590,40 600,0 ", "590,80 600,40 ")
        );
        assert_eq!(graph.most, 200);
        assert_eq!(samples.rates(), Some((200, 100)));
        samples.take(at(60), 4_000, 1_000);
        assert_eq!(samples.rates(), None);
        samples.take(at(2_000), 4_000, 1_000);
        assert_eq!(samples.0.len(), 1, "what is old is dropped");
    }
}
