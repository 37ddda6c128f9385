//! What the watcher knows about a file beyond its timestamps: when it was written, and that it was moved. The engine uses
//! this to distinguish an edit that preserved the modification time from damage.

use std::ffi::OsStr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};

use super::FileWatcher;
use super::recent::Recent;

/// How long a path counts as just moved away; longer than its hint is delayed.
const MOVED_FOR: Duration = Duration::from_secs(5);
/// How long a move may wait for its scan while the scanner hashes large files.
const SCANNED_WITHIN: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Evidence {
    writes: Recent<SystemTime>,
    /// The latest time of an evicted write; it stands in for all of them, so that a bulk edit is not taken for damage.
    forgotten: Option<SystemTime>,
    moves: Recent<Instant>,
}

impl Evidence {
    pub(super) fn written(&mut self, path: &RelPath) {
        if let Some(evicted) = self.writes.next_evicted() {
            self.forgotten = self.forgotten.max(evicted.max().copied());
        }
        self.writes.insert(path.clone(), SystemTime::now());
    }

    pub(super) fn moved(&mut self, from: &RelPath, now: Instant) {
        self.moves.insert(from.clone(), now);
    }
}

impl FileWatcher {
    /// Returns when a file was last written or created, in nanoseconds since 1970. The creation time reveals a new file that
    /// reuses the inode of a deleted one.
    pub(crate) fn written_at(&self, path: &RelPath) -> Option<i64> {
        let file = self.root.join(OsStr::from_bytes(path.as_bytes()));
        let created = file.symlink_metadata().and_then(|meta| meta.created()).ok();
        let evidence = &self.shared.lock().evidence;
        let written = evidence.writes.get(path).copied().or(evidence.forgotten);
        i64::try_from(written.max(created)?.duration_since(UNIX_EPOCH).ok()?.as_nanos()).ok()
    }

    /// Returns whether a file has several hard links.
    pub(crate) fn is_linked(&self, path: &RelPath) -> bool {
        let file = self.root.join(OsStr::from_bytes(path.as_bytes()));
        file.symlink_metadata().is_ok_and(|meta| meta.nlink() > 1)
    }

    /// Returns the paths from which entries were just moved.
    pub(crate) fn moved_away(&self) -> Vec<RelPath> {
        let moves = &self.shared.lock().evidence.moves;
        let recent = moves.iter().filter(|(_, at)| at.elapsed() < MOVED_FOR);
        recent.map(|(path, _)| path.clone()).collect()
    }

    /// Returns those of some missing paths that were not simply deleted: an entry at or above them was moved, or the watcher
    /// cannot know.
    pub(crate) fn may_have_moved<'p>(&self, missing: &'p [RelPath]) -> Vec<&'p RelPath> {
        let is_complete = self.is_complete();
        let state = self.drained();
        let is_blind = !is_complete || state.coalescer.has_overflowed();
        let was_moved = |path: &RelPath| {
            let moved = state.evidence.moves.get(path);
            moved.is_some_and(|at| at.elapsed() < SCANNED_WITHIN)
        };
        let is_doubtful =
            |path: &&RelPath| is_blind || was_moved(path) || path.ancestors().any(|dir| was_moved(&dir));
        missing.iter().filter(is_doubtful).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn only_a_moved_entry_is_searched_for() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("d")).unwrap();
        for name in ["deleted", "moved", "d/f"] {
            fs::write(path(name), name).unwrap();
        }
        let (watcher, _hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        fs::remove_file(path("deleted")).unwrap();
        fs::rename(path("moved"), path("d/moved")).unwrap();
        fs::rename(path("d"), path("e")).unwrap();
        let missing = ["deleted", "moved", "d/f"].map(|name| RelPath::parse(name).unwrap());
        assert_eq!(watcher.may_have_moved(&missing), [&missing[1], &missing[2]]);
        watcher.shared.lock().coalescer.overflow(Instant::now());
        assert_eq!(watcher.may_have_moved(&missing).len(), 3);
    }
}
