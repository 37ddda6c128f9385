//! A cache of checksums of recently hashed chunks, which verify a chunk ten times faster than its hash.
//!
//! A chunk is verified before it is sent, since its file may have changed or been corrupted silently. 64 bits
//! of XXH3 suffice against accidents; the receiver verifies the hash. A CRC would miss changes to a database
//! or disk image page that ends in its own CRC. The checksums are never stored or sent.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::content::{ChunkHash, hash_chunk};
use twox_hash::XxHash3_64;

/// The number of chunks after which older ones are forgotten; twice as many are kept at most, in less than 3 MiB.
const GENERATION: usize = 28 << 10;

/// The checksums; clones share them.
#[derive(Debug, Clone, Default)]
pub struct Checksums(Arc<Mutex<Generations>>);

#[derive(Debug, Default)]
struct Generations {
    newer: HashMap<ChunkHash, u64>,
    older: HashMap<ChunkHash, u64>,
}

impl Checksums {
    /// Returns the hash of chunk `index` of a content of `size` bytes, and keeps its checksum.
    #[must_use]
    pub fn hash(&self, size: u64, index: u64, bytes: &[u8]) -> ChunkHash {
        let (hash, checksum) = (hash_chunk(size, index, bytes), XxHash3_64::oneshot(bytes));
        let mut kept = self.lock();
        if kept.newer.len() >= GENERATION {
            kept.older = std::mem::take(&mut kept.newer);
        }
        kept.newer.insert(hash, checksum);
        hash
    }

    /// Returns whether bytes from this device's own disk are the chunk with this hash. Not for what others sent, who could have
    /// made it fit the checksum.
    #[must_use]
    pub fn matches(&self, size: u64, index: u64, bytes: &[u8], hash: &ChunkHash) -> bool {
        match self.get(hash) {
            Some(checksum) => XxHash3_64::oneshot(bytes) == checksum,
            None => hash_chunk(size, index, bytes) == *hash,
        }
    }

    fn get(&self, hash: &ChunkHash) -> Option<u64> {
        let kept = self.lock();
        kept.newer.get(hash).or_else(|| kept.older.get(hash)).copied()
    }

    fn lock(&self) -> MutexGuard<'_, Generations> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIZE: u64 = 1 << 40;

    #[test]
    fn each_changed_bit_is_noticed_with_a_checksum_and_without() {
        let (known, mut bytes) = (Checksums::default(), vec![7; 1100]);
        let hash = known.hash(SIZE, 3, &bytes);
        assert!(known.get(&hash).is_some());
        for checksums in [known, Checksums::default()] {
            for bit in 0..8 * bytes.len() {
                bytes[bit / 8] ^= 1 << (bit % 8);
                assert!(!checksums.matches(SIZE, 3, &bytes, &hash), "{bit}");
                bytes[bit / 8] = 7;
            }
            assert!(checksums.matches(SIZE, 3, &bytes, &hash));
            assert!(!checksums.matches(SIZE, 3, &bytes[1..], &hash));
        }
    }

    #[test]
    fn the_oldest_are_forgotten() {
        let checksums = Checksums::default();
        let hash = |index| checksums.hash(SIZE, index, b"chunk");
        let hashes: Vec<ChunkHash> = (0..=2 * GENERATION as u64).map(hash).collect();
        let (forgotten, kept) = hashes.split_at(GENERATION);
        assert!(forgotten.iter().all(|hash| checksums.get(hash).is_none()));
        assert!(kept.iter().all(|hash| checksums.get(hash).is_some()));
    }
}
