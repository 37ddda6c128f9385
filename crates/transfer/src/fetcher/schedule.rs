//! Schedules content requests across members.

use std::cmp::Reverse;
use std::sync::Arc;

use p2p_sync_core::engine::FetchFailure;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use tokio::sync::mpsc;
use tokio::time::Instant;
use tracing::debug;

use super::super::OpenError;
use super::super::wire::{Request, Want};
use super::conn::{CloseReason, Conn};
use super::job::{Job, Phase};
use super::lane::{Lane, LaneState};
use super::store::Ask;
use super::{FetchEvent, Fetcher};

/// Bytes asked of all members on one lane and not answered.
const MAX_BYTES_IN_FLIGHT: u64 = 64 << 20;
/// Times that a member's stream may fail, with nothing answered between, before it is given up for the jobs at hand.
const MAX_FAILURES: u32 = 5;
/// Small contents that are asked of one member before others share the work: one of them may be asleep, and nobody knows
/// before it has not answered for long.
const SHARED_FROM: usize = 64;
/// Places of another member's queue that are looked at for work to take over.
const MAX_STEAL: usize = 64;

/// A member as a source.
#[derive(Debug, Default)]
pub(super) struct Peer {
    lanes: [LaneState; Lane::ALL.len()],
    chunks: usize,
    failures: u32,
    retry_at: Option<Instant>,
    /// Not to be asked until it is named as a source again.
    gone: bool,
    /// Whether a chunk's turn is next.
    chunk_next: bool,
    /// Whether it has so much urgent content to send that other downloads yield.
    pub(super) is_reserved: bool,
}

impl Peer {
    /// A member is connected.
    pub(super) fn named(&mut self) {
        self.gone = false;
    }

    /// It answered.
    pub(super) fn worked(&mut self) {
        self.failures = 0;
    }

    /// Ends its streams; what was asked comes back from there.
    pub(super) fn close(&mut self) {
        self.lanes.iter_mut().for_each(LaneState::close);
    }

    pub(super) const fn lane(&mut self, lane: Lane) -> &mut LaneState {
        &mut self.lanes[lane as usize]
    }

    fn load(&self) -> usize {
        self.lanes.iter().map(LaneState::load).sum()
    }

    fn is_ready(&self, now: Instant) -> bool {
        !self.gone && self.retry_at.is_none_or(|at| at <= now)
    }
}

impl Fetcher {
    pub(super) fn peer(&mut self, device: DeviceId) -> &mut Peer {
        self.peers.entry(device).or_default()
    }

    /// Starts whatever can be started.
    pub(super) fn pump(&mut self, now: Instant) {
        self.prepare();
        let ready = self.peers.iter().filter(|(_, peer)| peer.is_ready(now));
        let mut devices: Vec<(usize, DeviceId)> =
            ready.map(|(device, peer)| (peer.load(), *device)).collect();
        devices.sort_unstable();
        devices.retain(|(_, device)| !self.banned.contains(device));
        // A member is asked for the contents in its own queue; others take what it is too busy for.
        for takes_over in [false, true] {
            for (_, device) in &devices {
                for lane in Lane::ALL {
                    if lane == Lane::Small {
                        self.reserve(*device);
                    }
                    while let Some(ask) = self.next_ask(*device, lane, takes_over) {
                        self.send(*device, ask);
                    }
                }
            }
        }
    }

    /// Returns when a member that failed is to be tried again, or one that was spared to be asked. That time may have come since
    /// all that could be started was, at `pumped_at`: events wait to be taken in between.
    pub(super) fn next_retry(&self, pumped_at: Instant) -> Option<Instant> {
        let retries = self.peers.values().filter_map(|peer| peer.retry_at);
        let is_shared = |content| self.jobs.get(content).is_some_and(Job::is_shared);
        let shared = self.large.iter().find(|content| is_shared(content));
        // Whether the other devices go on giving chunks of it.
        let looks = shared.map(|_| pumped_at + self.interval);
        retries.chain(looks).filter(|at| *at > pumped_at).min()
    }

    /// Returns the next request on a lane. Whole contents and chunks take turns on the bulk lane, unless the member is
    /// reserved for urgent ones.
    fn next_ask(&mut self, device: DeviceId, lane: Lane, takes_over: bool) -> Option<Ask> {
        if self.bytes_in_flight[lane as usize] >= MAX_BYTES_IN_FLIGHT
            || !self
                .peer(device)
                .lane(lane)
                .has_room(lane, std::time::Instant::now())
        {
            return None;
        }
        let peer = self.peer(device);
        match lane {
            Lane::Small if peer.is_reserved && (takes_over || peer.lane(lane).has_backlog()) => return None,
            Lane::Bulk if peer.is_reserved => return self.next_chunk(device, true),
            Lane::Bulk => {}
            _ => return self.next_small(device, lane, takes_over),
        }
        let ask = if self.peer(device).chunk_next {
            self.next_chunk(device, false)
                .or_else(|| self.next_small(device, lane, takes_over))
        } else {
            self.next_small(device, lane, takes_over)
                .or_else(|| self.next_chunk(device, false))
        }?;
        self.peer(device).chunk_next = ask.is_whole();
        Some(ask)
    }

    fn next_chunk(&mut self, device: DeviceId, only_urgent: bool) -> Option<Ask> {
        let under_way = self.peer(device).chunks;
        for _ in 0..self.large.len() {
            self.large.rotate_left(1);
            let content = self.large.back()?;
            let job = self.jobs.get_mut(content);
            let job = job.filter(|job| under_way < job.window() && (job.is_urgent || !only_urgent));
            let ask = job.and_then(|job| job.next_ask(device));
            if ask.is_some() {
                return ask;
            }
        }
        None
    }

    fn next_small(&mut self, device: DeviceId, lane: Lane, takes_over: bool) -> Option<Ask> {
        loop {
            let content = match self.peer(device).lane(lane).queue.pop_front() {
                Some(content) => content,
                None if takes_over => self.steal(device, lane)?,
                None => return None,
            };
            let Some(job) = self.jobs.get(&content) else {
                continue;
            };
            if matches!(job.phase, Phase::Small) {
                let request = Request {
                    content,
                    size: job.size,
                    want: Want::Whole,
                };
                return Some(Ask {
                    request,
                    lane,
                    part: None,
                });
            }
        }
    }

    /// Takes a content from the longest queue that another member has on a lane.
    fn steal(&mut self, device: DeviceId, lane: Lane) -> Option<ContentHash> {
        let others = self.peers.iter_mut().filter(|(other, _)| **other != device);
        let queues = others.map(|(_, peer)| &mut peer.lane(lane).queue);
        let richest = queues.max_by_key(|queue| queue.len())?;
        let jobs = &self.jobs;
        let has = |content: &ContentHash| jobs.get(content).is_some_and(|job| job.sources.contains(&device));
        let at = richest.iter().rev().take(MAX_STEAL).position(has)?;
        richest.remove(richest.len() - 1 - at)
    }

    /// Queues a small content at the first member that has it and not much more to do than others; fails it if there is none.
    pub(super) fn assign(&mut self, content: ContentHash) {
        let Some(job) = self.jobs.get_mut(&content) else {
            return;
        };
        let banned = &self.banned;
        job.keep_sources(|source| !banned.contains(source));
        let now = Instant::now();
        let peers = &self.peers;
        let burden = |device: &DeviceId| {
            let peer = peers.get(device);
            let ready = peer.is_some_and(|peer| peer.is_ready(now));
            (Reverse(ready), peer.map_or(0, Peer::load) / SHARED_FROM)
        };
        let lane = Lane::of_whole(job);
        match job.sources.iter().copied().min_by_key(burden) {
            Some(device) => self.peer(device).lane(lane).queue.push_back(content),
            None => self.fail(content, FetchFailure::NoSource),
        }
    }

    fn send(&mut self, device: DeviceId, ask: Ask) {
        let bytes = ask.request.payload_len() as u64;
        self.bytes_in_flight[ask.lane as usize] += bytes;
        let peer = self.peer(device);
        peer.chunks += usize::from(ask.part.is_some());
        let lane = peer.lane(ask.lane);
        lane.note_asked(&ask);
        let unsent = match &lane.conn {
            Some((_, asks)) => asks.send(ask).err().map(|unsent| unsent.0),
            None => Some(ask),
        };
        if let Some(ask) = unsent {
            self.connect(device, ask);
        }
    }

    fn connect(&mut self, device: DeviceId, first: Ask) {
        let lane = first.lane;
        let (asks, receiver) = mpsc::unbounded_channel();
        // The receiver is in scope, so this cannot fail.
        let _ = asks.send(first);
        self.next_conn += 1;
        let id = self.next_conn;
        self.peer(device).lane(lane).conn = Some((id, asks));
        let conn = Conn {
            shared: Arc::clone(&self.shared),
            device,
            id,
            asks: receiver,
        };
        tokio::spawn(conn.run());
    }

    /// Takes an ask off the counts of what is under way.
    pub(super) fn settle(&mut self, device: DeviceId, ask: &Ask) {
        let bytes = ask.request.payload_len() as u64;
        let in_flight = &mut self.bytes_in_flight[ask.lane as usize];
        *in_flight = in_flight.saturating_sub(bytes);
        let peer = self.peer(device);
        peer.chunks = peer.chunks.saturating_sub(usize::from(ask.part.is_some()));
        peer.lane(ask.lane).note_settled(ask);
    }

    pub(super) fn handle_closed(&mut self, device: DeviceId, conn: u64, asks: Vec<Ask>, reason: CloseReason) {
        debug!(device = %device.short(), ?reason, unanswered = asks.len(), "Content stream closed");
        let retry = self.shared.timing.retry;
        let peer = self.peer(device);
        for lane in &mut peer.lanes {
            lane.conn.take_if(|(id, _)| *id == conn);
        }
        match reason {
            CloseReason::Dropped | CloseReason::Lacking => {}
            CloseReason::Wire(_) => self.ban(device, "It violated the content protocol"),
            CloseReason::Open(OpenError::NotConnected) => self.drop_source_everywhere(device),
            // Lanes that fail together count as one failure.
            _ if peer.retry_at.is_some_and(|at| at > Instant::now()) => {}
            CloseReason::Open(_) | CloseReason::Stream(_) | CloseReason::Ended | CloseReason::Stalled => {
                peer.failures += 1;
                peer.retry_at = Some(Instant::now() + retry * (1 << peer.failures.min(MAX_FAILURES)) / 2);
                if peer.failures > MAX_FAILURES {
                    peer.failures = 0;
                    self.drop_source_everywhere(device);
                }
            }
        }
        for ask in asks {
            self.settle(device, &ask);
            self.ask_again(&ask);
        }
    }

    /// Never asks a member again.
    pub(super) fn ban(&mut self, device: DeviceId, reason: &'static str) {
        self.peer(device).close();
        if self.banned.insert(device) {
            self.pending_events
                .push(FetchEvent::Misbehaved { device, reason });
            self.drop_source_everywhere(device);
        }
    }

    /// Removes a member from the sources of all jobs and gives its queue to others.
    pub(super) fn drop_source_everywhere(&mut self, device: DeviceId) {
        let peer = self.peer(device);
        peer.gone = true;
        let queue = peer
            .lanes
            .iter_mut()
            .flat_map(|lane| std::mem::take(&mut lane.queue));
        let queue: Vec<ContentHash> = queue.collect();
        let mut having: Vec<ContentHash> = Vec::new();
        for (content, job) in &mut self.jobs {
            job.forget(&device);
            if job.may_ask(&device) {
                having.push(*content);
            }
        }
        for content in having {
            self.drop_source(content, device);
        }
        for content in queue {
            let small = self
                .jobs
                .get(&content)
                .is_some_and(|job| matches!(job.phase, Phase::Small));
            if small {
                self.assign(content);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures::FutureExt;
    use futures::future::BoxFuture;
    use p2p_sync_folder::free_space::Reserve;
    use tempfile::TempDir;

    use super::*;
    use crate::tests::{Known, manifest_of};
    use crate::{BoxStream, FetchTiming, StreamSource};

    const MEMBER: DeviceId = DeviceId::new([1; 32]);

    struct Nowhere;

    impl StreamSource for Nowhere {
        fn open(&self, _device: DeviceId) -> BoxFuture<'_, Result<BoxStream, OpenError>> {
            futures::future::ready(Err(OpenError::NotConnected)).boxed()
        }
    }

    #[test]
    fn a_member_whose_time_came_while_events_were_taken_is_tried_again() {
        let dir = TempDir::new().unwrap();
        std::fs::create_dir(dir.path().join(".p2p-sync")).unwrap();
        let known = Arc::new(Known::new("nowhere", manifest_of(b"content"), None));
        let (reserve, timing) = (Reserve::Bytes(0), FetchTiming::default());
        let (events, _receiver) = mpsc::channel(1);
        let made = Fetcher::new(
            dir.path(),
            reserve,
            known,
            Arc::new(Nowhere),
            events,
            Arc::default(),
            timing,
        );
        let (mut fetcher, _handle) = made.unwrap();
        let retry_at = Instant::now();
        let pumped_at = retry_at - Duration::from_millis(1);
        fetcher.peer(MEMBER).retry_at = Some(retry_at);
        assert_eq!(fetcher.next_retry(pumped_at), Some(retry_at));
        assert_eq!(fetcher.next_retry(retry_at), None);
    }
}
