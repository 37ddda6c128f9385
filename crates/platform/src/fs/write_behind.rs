//! Keeps a large file that is being written from filling the page cache.
//!
//! Fresh pages cost several times the CPU of reused ones, and the final sync would wait for all of them.

use std::sync::atomic::{AtomicU64, Ordering};

use super::{evict, sync_data};
use crate::Errno;
use crate::ext::AsFd;

/// The bytes that are handed to the disk together. A smaller file stays in the cache.
const WINDOW: u64 = 16 << 20;
/// The same for a writer that waits for the disk. Each sync of a small save meanwhile may have to wait for as many.
const SYNCED_WINDOW: u64 = 4 << 20;

/// Counts the bytes that were written to one file, in any order and by any thread.
#[derive(Debug, Default)]
pub struct WriteBehind(AtomicU64);

impl WriteBehind {
    /// Notes a write. After each window, the disk starts on the new pages, and those that it has finished are freed.
    /// This makes nothing durable, and leaves an error of the disk for the next sync to find.
    pub fn wrote(&self, file: impl AsFd, bytes: usize) {
        if self.ends_window(bytes as u64, WINDOW) {
            // The whole file, since a page that the disk has not finished yet can only be freed by a later call.
            let _unsupported = evict(file, 0, None);
        }
    }

    /// Like [`Self::wrote`], for a writer that is faster than the disk: it waits, so that no queue builds up there.
    /// A later sync does not report its error again, so the file must be discarded.
    pub fn wait_for(&self, file: impl AsFd, bytes: usize) -> Result<(), Errno> {
        if self.ends_window(bytes as u64, SYNCED_WINDOW) {
            match sync_data(&file) {
                Ok(()) | Err(Errno::INVAL | Errno::NOTSUP | Errno::NOSYS) => drop(evict(file, 0, None)),
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    fn ends_window(&self, bytes: u64, window: u64) -> bool {
        self.0.fetch_add(bytes, Ordering::Relaxed) % window + bytes >= window
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pages_are_freed_once_a_window_whatever_the_size_of_the_writes() {
        for bytes in [4096, 80_001, 1 << 20, WINDOW] {
            let (behind, writes) = (WriteBehind::default(), (5 * WINDOW).div_ceil(bytes));
            let calls = (1..=writes).filter(|_| behind.ends_window(bytes, WINDOW));
            let windows: Vec<_> = calls.map(|write| write * bytes / WINDOW).collect();
            assert_eq!(windows, [1, 2, 3, 4, 5], "{bytes}");
        }
    }
}
