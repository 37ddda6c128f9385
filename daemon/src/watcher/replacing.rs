//! Tells a deletion from the gap in a save that removes the old file before the new one is in place.
//!
//! The hint for a removal is delayed to skip that gap, but a scan that runs for another reason (a retry, an earlier hint, a full
//! scan) can fall into it. So every deletion that a scan finds is checked against the time of the removal.
//!
//! The old end of a rename is left to the scan for its hint, which reports the new end with it. A write in a directory that
//! was just renamed is hinted at first, and under the old name.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::Permissions;
use std::path::Path;
use std::sync::{MutexGuard, PoisonError};
use std::time::Duration;

use p2p_sync_core::engine::{FoundBy, LocalChange};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;
use p2p_sync_platform::ext::{OsStrExt as _, PermissionsExt as _};

use super::catching_up::PATIENCE;
use super::{FileWatcher, State};

/// A gap ends this much before the hint is due, so that rounding never postpones the scan for that hint.
const MARGIN: Duration = Duration::from_millis(2);
/// The longest wait for the scan of a rename's hint, which an overflow may have dropped.
const MOVE_WAIT: Duration = Duration::from_secs(3);

impl FileWatcher {
    /// Removes the deletions that were observed too soon after the file vanished, and returns their paths to be scanned again.
    pub(crate) fn take_early_deletions(&self, changes: &mut Vec<LocalChange>) -> Vec<RelPath> {
        // An empty directory is recognized as renamed only if both of its ends are reported together.
        let is_dir = |change: &LocalChange| {
            change
                .after
                .as_ref()
                .is_some_and(|after| after.entry.node.is_dir())
        };
        if changes.iter().all(|change| change.after.is_some()) {
            return Vec::new();
        }
        if changes.iter().any(is_dir) {
            self.shared.lock().end_moves(changes);
            return Vec::new();
        }
        let mut state = self.drained();
        state.end_moves(changes);
        let in_gap = changes.iter().filter(|change| state.is_in_gap(change));
        let mut files: BTreeSet<RelPath> = in_gap.map(|change| change.path.clone()).collect();
        // Events do not always say that the entry was a directory, which must stay with its contents.
        for dir in changes.iter().flat_map(|change| change.path.ancestors()) {
            files.remove(&dir);
        }
        let early = changes.extract_if(.., |change| {
            files.contains(&change.path) || state.is_in_move(change)
        });
        early.map(|change| change.path).collect()
    }

    /// Blocks until all events that the kernel has queued so far are processed.
    pub(super) fn drained(&self) -> MutexGuard<'_, State> {
        let state = self.shared.lock();
        let before = state.drains;
        let touch = |mark: &Path| std::fs::set_permissions(mark, Permissions::from_mode(0o600)).is_ok();
        if !state.mark.as_deref().is_some_and(touch) {
            return state;
        }
        let waited = self
            .shared
            .drained
            .wait_timeout_while(state, PATIENCE, |state| state.drains == before);
        waited.unwrap_or_else(PoisonError::into_inner).0
    }
}

impl State {
    /// Records that a file vanished and that its hint is due after `delay`.
    pub(super) fn begin_gap(&mut self, path: &RelPath, delay: Duration) {
        let end = p2p_sync_folder::clock::now()
            .boot
            .after(delay.saturating_sub(MARGIN));
        self.gaps.insert(path.clone(), end);
    }

    /// Records that an entry was moved away.
    pub(super) fn begin_move(&mut self, path: &RelPath) {
        let end = p2p_sync_folder::clock::now().boot.after(MOVE_WAIT);
        self.moved.insert(path.clone(), end);
    }

    /// Ends the moves whose hints were scanned.
    fn end_moves(&mut self, changes: &[LocalChange]) {
        for change in changes {
            if change.found_by == FoundBy::Watcher && self.moved.get(&change.path).is_some() {
                self.moved.insert(change.path.clone(), BootInstant::default());
            }
        }
    }

    fn is_in_move(&self, change: &LocalChange) -> bool {
        let is_moving = |path: &RelPath| self.moved.get(path).is_some_and(|end| change.seen_at < *end);
        change.after.is_none()
            && change.found_by != FoundBy::Scan
            && (is_moving(&change.path) || change.path.ancestors().any(|dir| is_moving(&dir)))
    }

    fn is_in_gap(&self, change: &LocalChange) -> bool {
        let parent = Path::new(OsStr::from_bytes(change.path.as_bytes())).parent();
        change.after.is_none()
            && self.gaps.get(&change.path).is_some_and(|end| change.seen_at < *end)
            // The files of a removed directory are reported with it.
            && parent.is_some_and(|parent| self.watched.contains_key(parent))
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::super::GONE_DELAY;
    use super::*;

    #[test]
    fn a_file_that_vanished_a_moment_before_a_scan_is_not_deleted_yet() {
        let dir = tempfile::tempdir().unwrap();
        let path = |name: &str| dir.path().join(name);
        fs::create_dir(path("d")).unwrap();
        for name in ["db", "renamed", "d/f"] {
            fs::write(path(name), name).unwrap();
        }
        let (watcher, _hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        watcher.watch(Path::new("d"), 2);
        let start = p2p_sync_folder::clock::now().boot;
        fs::remove_file(path("db")).unwrap();
        fs::rename(path("renamed"), path("renamed~")).unwrap();
        fs::remove_dir_all(path("d")).unwrap();
        let early = |seen_at| {
            let deletion = |name: &str| LocalChange {
                path: RelPath::parse(name).unwrap(),
                seen_at,
                after: None,
                found_by: FoundBy::Scan,
            };
            let mut changes = ["db", "renamed", "d", "d/f", "long gone"].map(deletion).into();
            let early = watcher.take_early_deletions(&mut changes);
            early.iter().map(ToString::to_string).collect::<Vec<_>>()
        };
        assert_eq!(early(start), ["db", "renamed"]);
        assert!(early(p2p_sync_folder::clock::now().boot.after(GONE_DELAY)).is_empty());
        assert!(watcher.shared.lock().drains > 0, "the kernel reports the mark");
    }

    #[test]
    fn the_files_of_a_renamed_directory_are_reported_missing_with_it() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("d")).unwrap();
        let (watcher, _hints) = FileWatcher::start(dir.path());
        watcher.watch(Path::new(""), 1);
        watcher.watch(Path::new("d"), 2);
        let seen_at = p2p_sync_folder::clock::now().boot;
        fs::rename(dir.path().join("d"), dir.path().join("e")).unwrap();
        let early = |found_by, names: &[&str]| {
            let deletion = |name: &&str| LocalChange {
                path: RelPath::parse(*name).unwrap(),
                seen_at,
                after: None,
                found_by,
            };
            watcher
                .take_early_deletions(&mut names.iter().map(deletion).collect())
                .len()
        };
        assert_eq!(early(FoundBy::Look, &["d/f", "other"]), 1);
        assert_eq!(early(FoundBy::Watcher, &["d/f"]), 1);
        assert_eq!(early(FoundBy::Watcher, &["d", "d/f"]), 0);
        assert_eq!(early(FoundBy::Look, &["d/f"]), 0);
    }
}
