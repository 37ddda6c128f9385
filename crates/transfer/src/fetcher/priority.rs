//! Cancels jobs and moves urgent ones ahead.
//!
//! A request cannot be withdrawn, so its stream is reset instead. The other requests on it are sent again on a new stream, and at
//! most one partly received chunk is lost.

use std::collections::{HashSet, VecDeque};
use std::sync::atomic::Ordering;

use p2p_sync_core::engine::FetchFailure;
use p2p_sync_core::ids::{ContentHash, DeviceId};

use super::Fetcher;
use super::job::{Job, Phase};
use super::lane::Lane;

/// Contents of more than one chunk that are in progress at once in each [`Slot`]; bounds open files and manifests in memory.
const SLOTS: usize = 8;
/// The largest content of [`Slot::Medium`].
const MEDIUM: u64 = 16 << 20;
/// Unwanted bytes on a stream that are cheaper to receive than a reset is: about a second at the lowest bandwidth limit.
const TOLERATED: u64 = 64 << 10;
/// Urgent contents up to this many bytes share the link with other downloads, which saves their reset.
const SHARED: u64 = 128 << 10;

/// The kinds of multi-chunk contents that do not wait for each other's slots.
#[derive(Debug, Clone, Copy)]
enum Slot {
    Urgent,
    Medium,
    Large,
}

impl Slot {
    const fn of(job: &Job) -> Self {
        if job.is_urgent {
            Self::Urgent
        } else if job.size <= MEDIUM {
            Self::Medium
        } else {
            Self::Large
        }
    }
}

impl Fetcher {
    /// Takes the first waiting multi-chunk content for which a slot is free.
    pub(super) fn next_large(&mut self) -> Option<ContentHash> {
        let slot = |content| self.jobs.get(content).map(|job| Slot::of(job) as usize);
        let mut used = [0; 3];
        self.large
            .iter()
            .filter_map(slot)
            .for_each(|slot| used[slot] += 1);
        let is_free = |content| slot(content).is_some_and(|slot| used[slot] < SLOTS);
        let at = self.waiting.iter().position(is_free)?;
        self.waiting.remove(at)
    }

    /// Makes a member's other downloads yield while it has much urgent content to send.
    pub(super) fn reserve(&mut self, device: DeviceId) {
        let Some(peer) = self.peers.get_mut(&device) else {
            return;
        };
        let is_urgent = |content: &ContentHash| self.jobs.get(content).is_some_and(|job| job.is_urgent);
        let mut large = self.large.iter().filter_map(|content| self.jobs.get(content));
        peer.is_reserved = large.any(|job| job.is_urgent && job.sources.contains(&device))
            || peer.lane(Lane::Express).bytes_asked(is_urgent).0 > SHARED;
        for kind in [Lane::Small, Lane::Bulk] {
            let yields = peer.is_reserved && (kind == Lane::Bulk || peer.lane(kind).has_backlog());
            let lane = peer.lane(kind);
            if yields && lane.bytes_asked(|content| !is_urgent(content)).0 > TOLERATED {
                lane.close();
            }
        }
    }

    pub(super) fn prioritize(&mut self, contents: &[ContentHash]) {
        let mut promoted = HashSet::new();
        for content in contents {
            if let Some(job) = self.jobs.get_mut(content).filter(|job| !job.is_urgent) {
                job.is_urgent = true;
                job.skip_queue.notify_one();
                promoted.insert(*content);
            }
        }
        self.change_lane(&promoted, Lane::Express);
        for peer in self.peers.values_mut() {
            for lane in [Lane::Small, Lane::Bulk] {
                let lane = peer.lane(lane);
                let (asked, all) = lane.bytes_asked(|content| promoted.contains(content));
                if asked > 0 && all - asked > TOLERATED {
                    lane.close();
                }
            }
        }
    }

    pub(super) fn hasten(&mut self, contents: &[ContentHash]) {
        for content in contents {
            self.jobs.entry(*content).and_modify(|job| job.is_recent = true);
        }
        self.change_lane(&contents.iter().copied().collect(), Lane::Recent);
    }

    /// Moves contents that are not requested yet ahead of the others.
    fn change_lane(&mut self, contents: &HashSet<ContentHash>, to: Lane) {
        for content in extract(&mut self.to_prepare, contents).into_iter().rev() {
            self.to_prepare.push_front(content);
        }
        for peer in self.peers.values_mut() {
            for lane in [Lane::Small, Lane::Bulk] {
                let moved = extract(&mut peer.lane(lane).queue, contents);
                peer.lane(to).queue.extend(moved);
            }
        }
    }

    pub(super) fn cancel(&mut self, contents: &[ContentHash]) {
        for content in contents {
            let Some(job) = self.jobs.get_mut(content) else {
                continue;
            };
            job.cancelled.store(true, Ordering::Relaxed);
            if matches!(job.phase, Phase::OnThread) {
                // The job stays until its thread is done, so that no two threads ever work on one file.
                (job.again, job.owes_answer, job.is_urgent) = (None, true, false);
                job.skip_queue.notify_one();
                self.leave_large(*content);
            } else {
                self.fail(*content, FetchFailure::NoSource);
            }
        }
        let cancelled: HashSet<ContentHash> = contents.iter().copied().collect();
        extract(&mut self.to_prepare, &cancelled);
        extract(&mut self.waiting, &cancelled);
        for peer in self.peers.values_mut() {
            for lane in Lane::ALL {
                let lane = peer.lane(lane);
                extract(&mut lane.queue, &cancelled);
                let (unwanted, all) = lane.bytes_asked(|content| cancelled.contains(content));
                if unwanted > TOLERATED || (unwanted > 0 && unwanted == all) {
                    lane.close();
                }
            }
        }
    }
}

/// Removes some contents from a queue, and returns them in order.
fn extract(queue: &mut VecDeque<ContentHash>, contents: &HashSet<ContentHash>) -> VecDeque<ContentHash> {
    let (taken, left) = queue.drain(..).partition(|content| contents.contains(content));
    *queue = left;
    taken
}
