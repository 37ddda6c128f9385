//! What the watcher knows about a file beyond its timestamps: when it was written or touched, and that it was moved. The
//! engine uses this to distinguish an edit that preserved the modification time from damage.

use std::ffi::OsStr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::clock::since_boot;
use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};
use p2p_sync_platform::process::open_for_writing;

use super::FileWatcher;
use super::recent::Recent;

/// How long a move may wait for its scan while the scanner hashes large files.
const SCANNED_WITHIN: Duration = Duration::from_mins(10);

#[derive(Debug, Default)]
pub(super) struct Evidence {
    writes: Recent<SystemTime>,
    /// The latest time of an evicted write; it stands in for all of them, so that a bulk edit is not taken for damage.
    forgotten: Option<SystemTime>,
    moves: Recent<Departure>,
    /// When the metadata of a file was last set.
    pub(super) touches: Recent<SystemTime>,
}

/// The move of an entry away from a path.
#[derive(Debug)]
struct Departure {
    at: Instant,
    /// The last write to the entry before that.
    written: Option<SystemTime>,
}

impl Evidence {
    pub(super) fn written(&mut self, path: &RelPath, at: SystemTime) {
        if let Some(evicted) = self.writes.next_evicted() {
            self.forgotten = self.forgotten.max(evicted.max().copied());
        }
        self.writes.insert(path.clone(), at);
    }

    pub(super) fn moved(&mut self, from: &RelPath, at: Instant) {
        if let Some(evicted) = self.moves.next_evicted() {
            self.forgotten = self.forgotten.max(evicted.filter_map(|it| it.written).max());
        }
        let written = self.writes.remove(from);
        self.moves.insert(from.clone(), Departure { at, written });
    }

    /// Passes the last write of a moved entry to its new path, in place of that of the file which was there.
    pub(super) fn renamed(&mut self, from: &RelPath, to: &RelPath) {
        self.writes.remove(to);
        if let Some(at) = self.moves.get(from).and_then(|departure| departure.written) {
            self.written(to, at);
        }
    }

    fn recent_departure(&self, path: &RelPath) -> Option<&Departure> {
        self.moves
            .get(path)
            .filter(|departure| departure.at.elapsed() < SCANNED_WITHIN)
    }

    /// Returns the last write to a file that was at `from` before. The end of a move into a new directory is not reported.
    fn last_write(&self, path: &RelPath, from: &RelPath) -> Option<SystemTime> {
        let at = |path| self.writes.get(path).copied();
        let before = self
            .recent_departure(from)
            .map_or(at(from), |departure| departure.written);
        at(path).max(before).or(self.forgotten)
    }
}

impl FileWatcher {
    /// Returns when a file was last written or created, in nanoseconds since 1970. The creation time reveals a new file that
    /// reuses the inode of a deleted one. `from` is the path at which the file was last recorded.
    pub(crate) fn written_at(&self, path: &RelPath, from: &RelPath) -> Option<i64> {
        let file = self.root.join(OsStr::from_bytes(path.as_bytes()));
        let created = file.symlink_metadata().and_then(|meta| meta.created()).ok();
        let written = self.shared.lock().evidence.last_write(path, from);
        nanoseconds(written.max(created)?)
    }

    /// Returns when a file's metadata was last set, unless events were lost or the file may have been written after `since_ns`.
    /// A write through a memory mapping causes no event, so it is enough that the file was open for writing.
    pub(crate) fn touched_at(&self, path: &RelPath, since_ns: i64) -> Option<i64> {
        let file = self.root.join(OsStr::from_bytes(path.as_bytes()));
        let touched = *self.shared.lock().evidence.touches.get(path)?;
        let is_open = open_for_writing(file.parent()?)
            .iter()
            .any(|it| Some(it.as_os_str()) == file.file_name());
        let state = self.drained();
        let closed = state
            .closed
            .get(path)
            .map(|at| SystemTime::now() - since_boot().saturating_sub(*at));
        let written = state.evidence.writes.get(path).copied().max(closed);
        let is_written = is_open || written.and_then(nanoseconds) > Some(since_ns);
        nanoseconds(touched).filter(|_| !is_written && !state.coalescer.has_overflowed())
    }

    /// Returns whether a file has several hard links.
    pub(crate) fn is_linked(&self, path: &RelPath) -> bool {
        let file = self.root.join(OsStr::from_bytes(path.as_bytes()));
        file.symlink_metadata().is_ok_and(|meta| meta.nlink() > 1)
    }

    /// Returns those of some missing paths that were not simply deleted: an entry at or above them was moved, or the watcher
    /// cannot know.
    pub(crate) fn may_have_moved<'p>(&self, missing: &'p [RelPath]) -> Vec<&'p RelPath> {
        let is_complete = self.is_complete();
        let state = self.drained();
        let is_blind = !is_complete || state.coalescer.has_overflowed();
        let was_moved = |path: &RelPath| state.evidence.recent_departure(path).is_some();
        let is_doubtful =
            |path: &&RelPath| is_blind || was_moved(path) || path.ancestors().any(|dir| was_moved(&dir));
        missing.iter().filter(is_doubtful).collect()
    }
}

fn nanoseconds(time: SystemTime) -> Option<i64> {
    time.duration_since(UNIX_EPOCH).ok()?.as_nanos().try_into().ok()
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use super::*;

    #[test]
    fn a_write_belongs_to_its_file_and_not_to_its_name() {
        let dir = tempfile::tempdir().unwrap();
        let write = |name: &str| fs::write(dir.path().join(name), name).unwrap();
        let rename = |from, to| fs::rename(dir.path().join(from), dir.path().join(to)).unwrap();
        write("old");
        fs::create_dir(dir.path().join("unwatched")).unwrap();
        let (watcher, _hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        let is_written = |path: &str, from: &str| {
            let [path, from] = [path, from].map(|name| RelPath::parse(name).unwrap());
            watcher.drained().evidence.last_write(&path, &from).is_some()
        };
        write("target");
        rename("old", "target");
        write("old");
        assert!(!is_written("target", "old"));
        write("target");
        rename("target", "next");
        assert!(is_written("next", "old"));
        rename("next", "unwatched/last");
        assert!(is_written("unwatched/last", "next"));
    }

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
