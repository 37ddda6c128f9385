//! Chooses the small files to read ahead while a program reads a directory file by file.
//!
//! Invariant: of one listing, at most [`MAX_CHUNKS_PER_CALL`] files and [`CHUNK_SIZE`] bytes were read ahead and not read since.
//! A file that the program skips stays in that count, so reading ahead ends if it is mostly wasted.

use p2p_sync_proto::{CHUNK_SIZE, MAX_CHUNKS_PER_CALL, v1};

/// The size of the largest file that is read ahead.
const MAX_SIZE: u64 = 128 << 10;
/// The files that are read ahead at first.
const FIRST_WINDOW: usize = 16;
/// How far a file may be after the last one to count as the next: parallel readers overtake each other.
const MAX_STEP: usize = 4;

pub(super) fn is_small(entry: &v1::TreeEntry) -> bool {
    (1..=MAX_SIZE).contains(&entry.size)
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Untouched,
    Ahead,
    Read,
}

/// The small files in an order in which programs read them.
#[derive(Debug)]
struct Order {
    /// Their positions in the listing.
    files: Vec<usize>,
    /// For each position in the listing, the index in `files`.
    ranks: Vec<usize>,
}

impl Order {
    fn new(files: Vec<usize>, entries: usize) -> Self {
        let mut ranks = vec![0; entries];
        for (rank, file) in files.iter().enumerate() {
            ranks[*file] = rank;
        }
        Self { files, ranks }
    }

    /// Returns the files after `file` if that closely follows `last`.
    fn rest(&self, last: usize, file: usize) -> Option<&[usize]> {
        let step = self.ranks[file].checked_sub(self.ranks[last])?;
        (1..=MAX_STEP)
            .contains(&step)
            .then(|| &self.files[self.ranks[file] + 1..])
    }
}

/// The progress of reading one listing. Files are named by their position in it.
#[derive(Debug)]
pub(super) struct Siblings {
    /// By name, as `grep` and `tar` read, and by inode number, as `cp` does.
    orders: [Order; 2],
    stages: Vec<Stage>,
    last: Option<usize>,
    window: usize,
    files_ahead: usize,
    bytes_ahead: u64,
}

impl Siblings {
    pub(super) fn new(entries: &[v1::TreeEntry], inode_of: impl Fn(&v1::TreeEntry) -> u64) -> Self {
        let by_name: Vec<_> = (0..entries.len()).filter(|at| is_small(&entries[*at])).collect();
        let mut by_inode = by_name.clone();
        by_inode.sort_by_cached_key(|at| inode_of(&entries[*at]));
        Self {
            orders: [by_name, by_inode].map(|files| Order::new(files, entries.len())),
            stages: vec![Stage::Untouched; entries.len()],
            last: None,
            window: FIRST_WINDOW,
            files_ahead: 0,
            bytes_ahead: 0,
        }
    }

    /// Records the read of a small file, and returns the files to read ahead.
    pub(super) fn advance(&mut self, entries: &[v1::TreeEntry], file: usize) -> Vec<usize> {
        if std::mem::replace(&mut self.stages[file], Stage::Read) == Stage::Ahead {
            self.files_ahead -= 1;
            self.bytes_ahead -= entries[file].size;
            if self.files_ahead <= FIRST_WINDOW / 2 {
                self.window = MAX_CHUNKS_PER_CALL;
            }
        }
        let (last, mut ahead) = (self.last.replace(file), Vec::new());
        // Waiting until half is used keeps the calls few.
        if self.files_ahead > self.window / 2 || self.bytes_ahead > CHUNK_SIZE / 2 {
            return ahead;
        }
        let rest = self.orders.iter().find_map(|order| order.rest(last?, file));
        for &next in rest.unwrap_or_default().iter().take(self.window) {
            if self.stages[next] != Stage::Untouched {
                continue;
            }
            if self.files_ahead == self.window || self.bytes_ahead + entries[next].size > CHUNK_SIZE {
                break;
            }
            self.stages[next] = Stage::Ahead;
            self.files_ahead += 1;
            self.bytes_ahead += entries[next].size;
            ahead.push(next);
        }
        ahead
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    const FILES: usize = 1000;

    /// Reads files of one size, whose inode numbers descend. Returns the calls, and the files that were fetched in vain.
    fn read(size: u64, files: impl IntoIterator<Item = usize>) -> (usize, usize) {
        let entry = |mtime_ns| v1::TreeEntry {
            size,
            mtime_ns,
            ..Default::default()
        };
        let entries: Vec<_> = (0..).take(FILES).map(entry).collect();
        let mut siblings = Siblings::new(&entries, |entry| u64::MAX - entry.mtime_ns.unsigned_abs());
        let (mut calls, mut unread) = (0, BTreeSet::new());
        for file in files {
            let ahead = siblings.advance(&entries, file);
            calls += usize::from(!unread.remove(&file)) + usize::from(!ahead.is_empty());
            unread.extend(ahead);
            assert!(unread.len() <= MAX_CHUNKS_PER_CALL && unread.len() as u64 * size <= CHUNK_SIZE);
        }
        (calls, unread.len())
    }

    #[test]
    fn reading_by_name_or_by_inode_takes_few_calls() {
        for (calls, unread) in [read(100, 0..FILES), read(100, (0..FILES).rev())] {
            assert!(calls < FILES / 25 && unread == 0, "{calls}, {unread}");
        }
        assert!(read(MAX_SIZE, 0..FILES).0 < FILES / 3);
    }

    #[test]
    fn little_is_fetched_in_vain() {
        assert_eq!(read(100, [0]), (1, 0));
        assert_eq!(read(100, [7, 7, 7]).1, 0);
        assert_eq!(read(100, (0..FILES).step_by(MAX_STEP + 1)).1, 0);
        assert_eq!(read(100, 0..5).1, FIRST_WINDOW - 3);
        for size in [1, 20_000, MAX_SIZE] {
            assert!(read(size, (0..FILES).step_by(2)).1 > 0);
        }
    }
}
