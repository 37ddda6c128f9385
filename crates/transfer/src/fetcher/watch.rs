//! Polls the available chunks of members that are downloading the same content or connect during the download.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::ids::{ContentHash, DeviceId};

use super::super::wire::delta::{Request, Want};
use super::delta::{DeltaStream, DeltaStreamError};
use super::job::{Job, Phase, SHARED_FROM};
use super::swarm::Rank;
use super::{Fetcher, Inbox, Shared};

/// Members that are asked about one content.
const MAX_WATCHED: usize = 8;
/// Streams that may fail for one content. Connections are replaced now and then.
const MAX_FAILURES: u32 = 3;
/// Bytes from which on a content is a large one for the devices that get it together. A smaller one comes in less time, and
/// what they do not know of each other by then is asked of its author.
const LARGE: u64 = 4 << 30;
/// How many times as often they tell each other at most what they have of a smaller one.
const MAX_HASTE: u64 = 10;

/// A member, and the content that it is asked about.
pub(super) struct Watch {
    pub(super) shared: Arc<Shared>,
    pub(super) device: DeviceId,
    pub(super) content: ContentHash,
    pub(super) size: u64,
    /// How often it is asked: what it has changes by what is written in as long a time.
    pub(super) interval: Duration,
    /// Belongs to the job.
    pub(super) is_wanted: Weak<AtomicBool>,
}

impl Watch {
    /// Asks until the content is not wanted any more.
    pub(super) async fn run(self) {
        for failures in 0..MAX_FAILURES {
            let Err(error) = self.ask().await else {
                return;
            };
            tracing::debug!(device = %self.device.short(), %error, "Cannot query a member for available chunks");
            tokio::time::sleep(self.shared.timing.retry * (1 << failures)).await;
        }
    }

    async fn ask(&self) -> Result<(), DeltaStreamError> {
        let request = Request {
            content: self.content,
            size: self.size,
            from: 0,
            len: 0,
            want: Want::Held,
        };
        let mut line = DeltaStream::open(&self.shared, self.device, Arc::default()).await?;
        while self
            .is_wanted
            .upgrade()
            .is_some_and(|cancelled| !cancelled.load(Ordering::Relaxed))
        {
            line.ask(&[request]);
            if let Some(held) = line.answer(&request).await? {
                self.shared.send(Inbox::Held {
                    device: self.device,
                    content: self.content,
                    held: held.to_vec(),
                });
            }
            tokio::time::sleep(self.interval).await;
        }
        Ok(())
    }
}

impl Job {
    /// Takes up a member that was connected while this is under way.
    fn add_late(&mut self, device: DeviceId) {
        if !self.named.contains(&device) {
            self.named.push(device);
        }
        if self.may_ask(&device) {
            return;
        }
        if self.origin == Some(device) {
            self.sources.push(device);
        } else {
            self.others.push(device);
        }
    }

    /// Returns whether so much is missing that members which are getting it, too, can help.
    fn is_long(&self) -> bool {
        matches!(&self.phase, Phase::Chunks(chunks) if chunks.missing() >= SHARED_FROM)
    }

    /// Has this device take its place anew among those that get it, one more than before.
    fn rank(&mut self, me: &DeviceId) {
        let others = self.named.iter().copied();
        let others: Vec<DeviceId> = others.filter(|device| self.origin != Some(*device)).collect();
        if let Phase::Chunks(chunks) = &mut self.phase {
            chunks.set_rank(Rank::among(me, &others));
        }
    }

    /// Returns how often devices that get it together tell each other what they have of it.
    pub(super) fn interval(&self, of_large: Duration) -> Duration {
        let tenths = (self.size * MAX_HASTE / LARGE).clamp(1, MAX_HASTE);
        of_large.mul_f64(tenths as f64 / MAX_HASTE as f64)
    }
}

impl Fetcher {
    /// Takes up what a member has of a content that it is getting, too.
    pub(super) fn handle_held(&mut self, device: DeviceId, content: ContentHash, held: &[u8]) {
        // One that is gone or was cut off may have answered before.
        let job = self.jobs.get_mut(&content);
        let job = job.filter(|job| job.watched.contains_key(&device));
        if let Some(Phase::Chunks(chunks)) = job.map(|job| &mut job.phase) {
            chunks.note_holding(device, held, Instant::now());
        }
    }

    /// Asks a member, too, that was connected just now.
    pub(super) fn handle_came(&mut self, device: DeviceId) {
        if self.banned.contains(&device) {
            return;
        }
        self.peer(device).named();
        let mut shared = Vec::new();
        for (content, job) in &mut self.jobs {
            if job.size > CHUNK_SIZE && !job.is_cancelled() {
                job.add_late(device);
                if job.is_long() {
                    job.rank(&self.device);
                    shared.push(*content);
                }
            }
        }
        for content in shared {
            self.watch(content, device);
        }
    }

    /// Has a member be asked what it has of a content.
    pub(super) fn watch(&mut self, content: ContentHash, device: DeviceId) {
        let Some(job) = self.jobs.get_mut(&content) else {
            return;
        };
        let is_useless = job.origin == Some(device) || self.banned.contains(&device);
        // One that was given up may have another connection by now.
        job.watched.retain(|_, watching| !watching.is_finished());
        if is_useless || job.watched.len() >= MAX_WATCHED || job.watched.contains_key(&device) {
            return;
        }
        let watching = Watch {
            shared: Arc::clone(&self.shared),
            device,
            content,
            size: job.size,
            interval: job.interval(self.interval),
            is_wanted: Arc::downgrade(&job.cancelled),
        };
        let watching = tokio::spawn(watching.run()).abort_handle();
        job.watched.insert(device, watching);
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::FetchJob;

    use super::*;

    const AUTHOR: DeviceId = DeviceId::new([1; 32]);
    const OTHER: DeviceId = DeviceId::new([2; 32]);

    fn job(size: u64) -> Job {
        Job::new(FetchJob {
            content: ContentHash::of(b"content"),
            size,
            from: vec![AUTHOR, OTHER],
            sure: 1,
            bases: Vec::new(),
            similar: None,
        })
    }

    #[test]
    fn the_smaller_a_content_is_the_more_often_devices_tell_each_other_what_they_have() {
        let interval = |size| job(size).interval(Duration::from_secs(1)).as_millis();
        let sizes = [CHUNK_SIZE, 1 << 30, 2 << 30, 4 << 30, 1 << 44];
        assert_eq!(sizes.map(interval), [100, 200, 500, 1000, 1000]);
    }

    #[test]
    fn who_is_back_is_asked_as_before() {
        let mut job = job(CHUNK_SIZE * 2);
        for device in [OTHER, AUTHOR] {
            job.forget(&device);
            job.keep_sources(|source| *source != device);
        }
        assert!(job.sources.is_empty() && job.named.is_empty());
        job.add_late(OTHER);
        job.add_late(AUTHOR);
        assert_eq!((&job.sources, &job.others), (&vec![AUTHOR], &vec![OTHER]));
        assert_eq!(job.named, [OTHER, AUTHOR]);
    }
}
