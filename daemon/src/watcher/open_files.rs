//! Tracks new files that are still open, so that partial copies and downloads are not synced.
//!
//! A file counts as finished after [`OPEN_QUIET`] without a write, or after [`WAIT_MAX`], since a file that
//! stays open longer is probably a database or a log. The exception is a sparse download, which may be filled
//! in any order for hours: it waits as long as its holes keep being filled.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, Instant};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::fs::{next_data, next_hole, open_unfollowed};

/// Longest wait of a file that is never quiet.
pub(super) const WAIT_MAX: Duration = Duration::from_secs(300);
/// Time without a write after which a new file that is still open counts as finished: a copy may rest for a moment.
pub(super) const OPEN_QUIET: Duration = Duration::from_secs(10);
/// Files remembered; with more, new ones count as finished.
const OPEN_MAX: usize = 16_384;
/// The part of its length by which a download grows within [`WAIT_MAX`] at least, or it has come to a halt.
const MIN_GROWTH: u64 = 100;
/// Pieces of a file that are looked at; what comes after them counts as a hole.
const MAX_PIECES: usize = 65_536;

/// How much of a file with holes has been written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Filled {
    pub(super) bytes: u64,
    pub(super) size: u64,
}

impl Filled {
    /// Looks at a file; `None`: there are no holes in it, as far as its file system reports.
    pub(super) fn of(path: &Path) -> Option<Self> {
        let file = open_unfollowed(path).ok()?;
        let size = file.metadata().ok().filter(std::fs::Metadata::is_file)?.len();
        let (mut bytes, mut at) = (0, 0);
        for _ in 0..MAX_PIECES {
            let Ok(data) = next_data(&file, at) else {
                break;
            };
            at = next_hole(&file, data).ok()?;
            bytes += at - data;
        }
        (bytes < size).then_some(Self { bytes, size })
    }
}

#[derive(Debug)]
struct Open {
    made: Instant,
    /// A link is never closed, nor written to.
    written: Option<Instant>,
    filling: Option<Filling>,
}

/// A file with holes that are being filled.
#[derive(Debug)]
struct Filling {
    looked_at: Instant,
    /// When so much had been written.
    grew_at: Instant,
    bytes: u64,
}

impl Open {
    /// Returns when it counts as finished, unless there are holes in it.
    fn ends(&self) -> Instant {
        match &self.filling {
            Some(filling) => filling.looked_at + OPEN_QUIET,
            None => (self.written.unwrap_or(self.made) + OPEN_QUIET).min(self.made + WAIT_MAX),
        }
    }

    /// Records how much of it was written; returns whether that grows.
    fn is_filling(&mut self, filled: Filled, now: Instant) -> bool {
        let filling = self.filling.get_or_insert(Filling {
            looked_at: now,
            grew_at: now,
            bytes: filled.bytes,
        });
        filling.looked_at = now;
        if filled.bytes >= filling.bytes + filled.size.div_ceil(MIN_GROWTH) {
            (filling.grew_at, filling.bytes) = (now, filled.bytes);
        }
        now.saturating_duration_since(filling.grew_at) < WAIT_MAX
    }
}

/// See the module.
#[derive(Debug, Default)]
pub(super) struct OpenFiles(BTreeMap<RelPath, Open>);

impl OpenFiles {
    pub(super) fn made(&mut self, path: &RelPath, now: Instant) {
        if self.0.len() < OPEN_MAX {
            let open = Open {
                made: now,
                written: None,
                filling: None,
            };
            self.0.insert(path.clone(), open);
        }
    }

    pub(super) fn written(&mut self, path: &RelPath, now: Instant) {
        if let Some(open) = self.0.get_mut(path) {
            open.written = Some(now);
        }
    }

    pub(super) fn closed(&mut self, path: &RelPath) {
        self.0.remove(path);
    }

    pub(super) fn contains(&self, path: &RelPath) -> bool {
        self.0.contains_key(path)
    }

    /// Returns whether a file was created, and neither written nor closed as far as the kernel has reported. It is a link, or its
    /// first write has not ended.
    pub(super) fn is_unwritten(&self, path: &RelPath) -> bool {
        self.0.get(path).is_some_and(|open| open.written.is_none())
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Returns whether a new file is still being written, for all that is known.
    pub(super) fn is_unfinished(&self, path: &RelPath, now: Instant) -> bool {
        let open = self.0.get(path).filter(|open| open.written.is_some());
        open.is_some_and(|open| now < open.ends())
    }

    /// Returns when a file is to be looked at for holes.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.0.values().map(Open::ends).min()
    }

    /// Returns the files that count as finished if no holes in them are being filled.
    pub(super) fn ended(&self, now: Instant) -> Vec<RelPath> {
        let ended = self.0.iter().filter(|(_, open)| open.ends() <= now);
        ended.map(|(path, _)| path.clone()).collect()
    }

    /// Takes what was seen of a file that [`ended`](Self::ended) named. Forgets it if it counts as finished, and returns whether it
    /// was written.
    pub(super) fn looked_at(&mut self, path: &RelPath, filled: Option<Filled>, now: Instant) -> bool {
        let Some(open) = self.0.get_mut(path).filter(|open| open.ends() <= now) else {
            return false;
        };
        if filled.is_some_and(|filled| open.is_filling(filled, now)) {
            return false;
        }
        self.0.remove(path).is_some_and(|open| open.written.is_some())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::FileExt;

    use super::*;

    const PERCENT: u64 = 1 << 20;

    /// Returns after how many minutes a download counts as finished of which one hundredth comes every `seconds`.
    fn finished_after(seconds: u64) -> Option<u64> {
        let (mut files, start) = (OpenFiles::default(), Instant::now());
        let path = RelPath::parse("film").unwrap();
        files.made(&path, start);
        (0..100_000).find_map(|second| {
            let now = start + Duration::from_secs(second);
            files.written(&path, now);
            let bytes = PERCENT * (second / seconds).min(100);
            let filled = (bytes < 100 * PERCENT).then_some(Filled {
                bytes,
                size: 100 * PERCENT,
            });
            let ended = files.ended(now).contains(&path);
            (ended && files.looked_at(&path, filled, now)).then_some(second / 60)
        })
    }

    #[test]
    fn a_download_is_finished_when_its_holes_are_filled_or_nothing_more_comes() {
        assert_eq!(finished_after(1), Some(WAIT_MAX.as_secs() / 60));
        assert_eq!(finished_after(60), Some(100));
        assert_eq!(finished_after(900), Some(2 * WAIT_MAX.as_secs() / 60));
    }

    #[test]
    fn holes_are_seen_and_a_whole_file_has_none() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("film");
        let file = std::fs::File::create(&path).unwrap();
        file.set_len(PERCENT).unwrap();
        file.write_all_at(&[1; 4096], PERCENT / 2).unwrap();
        let filled = Filled::of(&path);
        assert!(filled.is_none_or(|filled| filled.bytes < PERCENT && filled.size == PERCENT));
        file.write_all_at(&vec![1; PERCENT as usize], 0).unwrap();
        assert_eq!(Filled::of(&path), None);
        assert_eq!(Filled::of(dir.path()), None);
    }
}
