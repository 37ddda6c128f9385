//! Hashes a large file on several threads, since its transfer cannot start until the hash is known.

use std::io;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use p2p_sync_core::content::{CHUNK_SIZE, ChunkHash, Manifest, chunk_count, chunk_len};
use p2p_sync_platform::ext::FileExt;

use crate::checksums::Checksums;
use crate::vfs::Handle;

/// The number of chunks from which on a file is large: with fewer, starting a thread costs more than it saves.
pub(super) const MIN_CHUNKS: u64 = 16;

/// Hashes a file of this size on so many threads; each takes the next chunk. Returns `None` if it was stopped, or the file is
/// shorter.
pub(super) fn hash_large(
    file: &Handle,
    size: u64,
    threads: usize,
    checksums: &Checksums,
    stop: &AtomicBool,
) -> io::Result<Option<Manifest>> {
    let next = AtomicU64::new(0);
    let work = || hash_chunks(file, size, &next, checksums, stop);
    let hashed = std::thread::scope(|scope| {
        let others: Vec<_> = (1..threads).map(|_| scope.spawn(work)).collect();
        let mut hashed = vec![work()];
        hashed.extend(others.into_iter().map(|other| {
            let ended = other.join();
            ended.unwrap_or_else(|_| Err(io::Error::other("A thread that hashed the file panicked")))
        }));
        hashed
    });
    let mut chunks = Vec::new();
    for part in hashed {
        chunks.extend(part?);
    }
    chunks.sort_unstable_by_key(|(index, _)| *index);
    let chunks = chunks.into_iter().map(|(_, hash)| hash).collect();
    Ok(Manifest::of_chunks(size, chunks))
}

/// Hashes the chunks that no other thread has taken, until one is missing.
fn hash_chunks(
    file: &Handle,
    size: u64,
    next: &AtomicU64,
    checksums: &Checksums,
    stop: &AtomicBool,
) -> io::Result<Vec<(u64, ChunkHash)>> {
    let count = chunk_count(size);
    let mut buffer = vec![0; usize::try_from(CHUNK_SIZE).unwrap_or(usize::MAX)];
    let mut hashed = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let index = next.fetch_add(1, Ordering::Relaxed);
        if index >= count {
            break;
        }
        let len = usize::try_from(chunk_len(size, index)).unwrap_or(usize::MAX);
        if let Err(e) = file.read_exact_at(&mut buffer[..len], index * CHUNK_SIZE) {
            next.store(count, Ordering::Relaxed);
            let is_shorter = e.kind() == io::ErrorKind::UnexpectedEof;
            return if is_shorter { Ok(hashed) } else { Err(e) };
        }
        hashed.push((index, checksums.hash(size, index, &buffer[..len])));
    }
    Ok(hashed)
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::ids::ContentHash;

    use super::*;

    #[test]
    fn the_hash_is_that_of_the_whole_file_whatever_the_number_of_threads() {
        let file = Handle::from(tempfile::tempfile().unwrap());
        let bytes: Vec<u8> = (0..5_300_000_u32).map(|i| (i % 251) as u8).collect();
        file.write_all_at(&bytes, 0).unwrap();
        let size = bytes.len() as u64;
        let go_on = AtomicBool::new(false);
        for threads in [1, 2, 9] {
            let hash = |size| hash_large(&file, size, threads, &Checksums::default(), &go_on).unwrap();
            let manifest = hash(size).unwrap();
            assert_eq!(manifest.content(), ContentHash::of(&bytes));
            assert_eq!(manifest.chunks().len(), 6);
            assert_eq!(hash(size + 1), None, "shorter than it was");
        }
        let stopped = hash_large(&file, size, 2, &Checksums::default(), &AtomicBool::new(true));
        assert_eq!(stopped.unwrap(), None);
    }
}
