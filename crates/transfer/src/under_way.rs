//! Progress of multi-chunk transfers, for display only.
//!
//! Smaller transfers finish too quickly to show. It is updated for each chunk and read occasionally.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::ids::{ContentHash, DeviceId};

use super::TransferStats;
use super::wire::{Request, Want};

/// Contents noted in each direction: those under way are far fewer, and no more are shown.
const MAX_NOTED: usize = 1_024;

/// A content that is being fetched, or of which parts are here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Coming {
    /// Its size.
    pub size: u64,
    /// Bytes that are here.
    pub here: u64,
}

/// A content that a member is fetching from here.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Going {
    /// Its size.
    pub size: u64,
    /// How far the member is. Chunks are asked for in order, so a requester of one has those before it, from this
    /// device or another, but for the few that are on their way.
    pub reached: u64,
}

#[derive(Default)]
pub(super) struct UnderWay {
    coming: Mutex<BTreeMap<ContentHash, Coming>>,
    /// The bytes received of chunks that are not stored yet. On a slow link a chunk takes longer than a rate is averaged.
    receiving: Mutex<BTreeMap<(ContentHash, u64), u64>>,
    going: Mutex<BTreeMap<(DeviceId, ContentHash), Going>>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl TransferStats {
    /// Returns what is being fetched, or was begun.
    #[must_use]
    pub fn coming(&self) -> BTreeMap<ContentHash, Coming> {
        lock(&self.under_way.coming).clone()
    }

    /// Forgets contents that are of no interest any more.
    pub fn keep_coming(&self, keep: impl Fn(&ContentHash) -> bool) {
        lock(&self.under_way.coming).retain(|content, _| keep(content));
        lock(&self.under_way.receiving).retain(|(content, _), _| keep(content));
    }

    /// Returns the bytes that were received but are not yet counted as stored, by content.
    #[must_use]
    pub fn receiving(&self) -> BTreeMap<ContentHash, u64> {
        let mut sums = BTreeMap::new();
        for ((content, _), bytes) in lock(&self.under_way.receiving).iter() {
            *sums.entry(*content).or_default() += bytes;
        }
        sums
    }

    /// Records how much of an answer has arrived; 0 once it is stored.
    pub(super) fn note_receiving(&self, request: &Request, bytes: usize) {
        let key = match request.want {
            Want::Chunk(index) => (request.content, index),
            _ => (request.content, 0),
        };
        let mut receiving = lock(&self.under_way.receiving);
        if bytes == 0 {
            receiving.remove(&key);
        } else if receiving.len() < MAX_NOTED || receiving.contains_key(&key) {
            receiving.insert(key, bytes as u64);
        }
    }

    /// Returns what members fetch from here, or fetched.
    #[must_use]
    pub fn going(&self) -> BTreeMap<(DeviceId, ContentHash), Going> {
        lock(&self.under_way.going).clone()
    }

    /// Forgets what members fetch no more.
    pub fn keep_going(&self, keep: impl Fn(&(DeviceId, ContentHash)) -> bool) {
        lock(&self.under_way.going).retain(|key, _| keep(key));
    }

    pub(super) fn note_coming(&self, content: ContentHash, size: u64, chunks: usize) {
        let here = (chunks as u64).saturating_mul(CHUNK_SIZE).min(size);
        let mut coming = lock(&self.under_way.coming);
        if coming.len() < MAX_NOTED || coming.contains_key(&content) {
            coming.insert(content, Coming { size, here });
        }
    }

    pub(super) fn note_going(&self, device: DeviceId, content: ContentHash, size: u64, chunk: u64) {
        let reached = chunk.saturating_add(1).saturating_mul(CHUNK_SIZE).min(size);
        let mut going = lock(&self.under_way.going);
        if going.len() >= MAX_NOTED && !going.contains_key(&(device, content)) {
            return;
        }
        let known = going.entry((device, content)).or_insert(Going { size, reached });
        known.reached = known.reached.max(reached);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_that_asks_for_a_chunk_has_those_before_it() {
        let stats = TransferStats::default();
        let (device, content) = (DeviceId::new([1; 32]), ContentHash::of(b"a"));
        let size = 3 * CHUNK_SIZE - 7;
        let reached = |chunk| {
            stats.note_going(device, content, size, chunk);
            stats.going()[&(device, content)].reached
        };
        // It goes on where it was the last time, asks once more for what was lost, and ends with a shorter chunk.
        assert_eq!([1, 0, 2].map(reached), [2 * CHUNK_SIZE, 2 * CHUNK_SIZE, size]);
        stats.keep_going(|_| false);
        assert!(stats.going().is_empty());
    }
}
