//! Versions of one file, each made from the one before.

use std::sync::Arc;

use p2p_sync_core::content::{Manifest, ManifestHasher};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_sim::rng::Rng;

const MIB: usize = 1 << 20;

/// One version.
#[derive(Debug)]
pub(crate) struct Version {
    pub(crate) bytes: Vec<u8>,
    pub(crate) manifest: Manifest,
}

impl Version {
    fn new(bytes: Vec<u8>) -> Arc<Self> {
        let mut hasher = ManifestHasher::new();
        bytes.chunks(MIB).for_each(|chunk| hasher.update(chunk));
        let manifest = hasher.finish();
        Arc::new(Self { bytes, manifest })
    }

    /// Makes bytes that do not repeat.
    pub(crate) fn noise(len: usize, rng: &mut Rng) -> Arc<Self> {
        Self::new(noise(len, rng))
    }

    pub(crate) fn content(&self) -> ContentHash {
        self.manifest.content()
    }

    pub(crate) fn size(&self) -> u64 {
        self.bytes.len() as u64
    }

    /// Makes the next version as programs do: in place, by inserting, cutting out, appending or moving, or anew.
    pub(crate) fn next(&self, rng: &mut Rng) -> Arc<Self> {
        let mut bytes = self.bytes.clone();
        for _ in 0..rng.between(1, 4) {
            let (at, len) = (rng.index(bytes.len()), rng.index(2 * MIB) + 1);
            let end = (at + len).min(bytes.len());
            match rng.below(12) {
                0..4 => bytes[at] ^= 1,
                4 => bytes.splice(at..at, noise(len.min(5000), rng)).for_each(drop),
                5 if end - at < bytes.len() => drop(bytes.drain(at..end)),
                6 => bytes.extend(noise(len, rng)),
                7 => bytes.rotate_left(at),
                8 => bytes[at..end].fill(0),
                9 => bytes.truncate(bytes.len().div_ceil(2)),
                10 => bytes = noise(bytes.len(), rng),
                _ => bytes[at..end].copy_from_slice(&noise(end - at, rng)),
            }
        }
        // Another seed's bytes may have come out the same: a version has to differ.
        bytes.extend_from_slice(&rng.bits().to_le_bytes());
        Self::new(bytes)
    }
}

fn noise(len: usize, rng: &mut Rng) -> Vec<u8> {
    let mut bytes = vec![0; len];
    let mut hasher = blake3::Hasher::new();
    hasher.update(&rng.bytes32());
    hasher.finalize_xof().fill(&mut bytes);
    bytes
}
