//! The streams to one member. A stream answers in order, so requests that must not wait for each other use different ones; the
//! connection shares its bandwidth between them.

use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

use p2p_sync_core::ids::ContentHash;
use tokio::sync::mpsc;

use super::job::Job;
use super::store::Ask;

/// The largest content on [`Lane::Small`].
const SMALL: u64 = 128 << 10;
/// Unanswered requests on one stream; a provider queues this many.
const MAX_REQUESTS: usize = 1024;
/// With more small contents than this in progress, the engine names new saves as recent.
const BACKLOG: usize = 32;
/// A stream's window grows by the bytes that it received in this time, so a new request waits about this long at most.
const HORIZON: Duration = Duration::from_secs(1);

/// A kind of stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Lane {
    /// Manifests, and urgent contents of one chunk.
    Express,
    /// Small files that were saved during a backlog.
    Recent,
    Small,
    /// Chunks, and the other contents of one chunk.
    Bulk,
}

impl Lane {
    pub(super) const ALL: [Self; 4] = [Self::Express, Self::Recent, Self::Small, Self::Bulk];

    /// Returns the lane for a content of one chunk.
    pub(super) const fn of_whole(job: &Job) -> Self {
        if job.is_recent {
            Self::Recent
        } else if job.is_urgent {
            Self::Express
        } else if job.size <= SMALL {
            Self::Small
        } else {
            Self::Bulk
        }
    }

    /// Returns the smallest and largest window in bytes. 16 MiB keep a link of 1 Gbit/s and 100 ms busy.
    const fn window(self) -> (u64, u64) {
        match self {
            Self::Express | Self::Recent | Self::Small => (1 << 20, 4 << 20),
            Self::Bulk => (2 << 20, 16 << 20),
        }
    }
}

/// One lane to one member.
#[derive(Debug, Default)]
pub(super) struct LaneState {
    /// The stream's number, and its queue of requests.
    pub(super) conn: Option<(u64, mpsc::UnboundedSender<Ask>)>,
    /// Contents of one chunk that are still to be requested.
    pub(super) queue: VecDeque<ContentHash>,
    /// Unanswered requests: their number, their bytes, and the bytes of each content.
    requests: usize,
    bytes: u64,
    asked: HashMap<ContentHash, u64>,
    /// Bytes received in the period that began at `period`, and in the one before.
    received: [u64; 2],
    period: Option<Instant>,
}

impl LaneState {
    pub(super) fn close(&mut self) {
        self.conn = None;
    }

    pub(super) fn load(&self) -> usize {
        self.queue.len() + self.requests
    }

    pub(super) fn has_backlog(&self) -> bool {
        self.load() > BACKLOG
    }

    pub(super) fn has_room(&mut self, lane: Lane, now: Instant) -> bool {
        self.advance(now);
        let (least, most) = lane.window();
        let window = least + self.received[0].max(self.received[1]);
        self.requests < MAX_REQUESTS && self.bytes < window.min(most)
    }

    /// Returns the unanswered bytes of the contents that match, and of all.
    pub(super) fn bytes_asked(&self, matches: impl Fn(&ContentHash) -> bool) -> (u64, u64) {
        let matching = self.asked.iter().filter(|(content, _)| matches(content));
        (matching.map(|(_, bytes)| bytes).sum(), self.bytes)
    }

    pub(super) fn note_asked(&mut self, ask: &Ask) {
        let bytes = ask.request.payload_len() as u64;
        self.requests += 1;
        self.bytes += bytes;
        *self.asked.entry(ask.request.content).or_default() += bytes;
    }

    pub(super) fn note_settled(&mut self, ask: &Ask) {
        let (content, bytes) = (ask.request.content, ask.request.payload_len() as u64);
        self.requests = self.requests.saturating_sub(1);
        self.bytes = self.bytes.saturating_sub(bytes);
        if let Some(left) = self.asked.remove(&content).filter(|asked| *asked > bytes) {
            self.asked.insert(content, left - bytes);
        }
    }

    pub(super) fn note_received(&mut self, ask: &Ask, now: Instant) {
        self.advance(now);
        self.received[0] += ask.request.payload_len() as u64;
    }

    fn advance(&mut self, now: Instant) {
        let age = now.saturating_duration_since(*self.period.get_or_insert(now));
        if age >= HORIZON {
            self.received = [0, if age < 2 * HORIZON { self.received[0] } else { 0 }];
            self.period = Some(now);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{Request, Want};

    #[test]
    fn the_window_follows_the_throughput() {
        let request = Request {
            content: ContentHash::of(b"film"),
            size: 1 << 30,
            want: Want::Chunk(0),
        };
        let ask = Ask {
            request,
            lane: Lane::Bulk,
            part: None,
        };
        let (mut lane, mut now) = (LaneState::default(), Instant::now());
        for (chunks_per_second, expected) in [(1, 3), (100, 16), (1, 3)] {
            for _ in 0..20 * chunks_per_second {
                while lane.has_room(Lane::Bulk, now) {
                    lane.note_asked(&ask);
                }
                now += Duration::from_secs(1) / chunks_per_second;
                lane.note_settled(&ask);
                lane.note_received(&ask, now);
            }
            assert_eq!(lane.requests + 1, expected, "{chunks_per_second} chunks a second");
        }
    }
}
