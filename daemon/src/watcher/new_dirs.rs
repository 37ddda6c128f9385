//! Finds the files that a program opened in a new directory before its watch began.
//!
//! The kernel reported neither their creation nor their first writes, so they would be published half-written. Before a scan
//! reports such a file, the open files of all visible processes are searched, and the missed events are replayed. One search
//! covers all directories that are watched by then.
//!
//! The same search finds a new file whose first write has not ended: the kernel reports a write only afterwards.

use std::ffi::OsStr;
use std::path::Path;
use std::time::{Instant, SystemTime};

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::file_set::sqlite::Sidecar;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::{clock, process};

use super::coalesce::Kind;
use super::recent::Recent;
use super::{FileWatcher, State};

#[derive(Debug, Default)]
pub(super) struct NewDirs {
    /// The directories that were created, as opposed to moved.
    pub(super) created: Recent<()>,
    /// When the watches began that no search has covered yet.
    unsearched: Recent<SystemTime>,
}

impl NewDirs {
    pub(super) fn watched(&mut self, dir: &Path) {
        if let Ok(dir) = RelPath::parse(dir.as_os_str().as_bytes()) {
            self.unsearched.insert(dir, SystemTime::now());
        }
    }

    fn created_above(&self, path: &RelPath) -> Option<RelPath> {
        path.ancestors().find(|dir| self.created.get(dir).is_some())
    }
}

impl State {
    fn may_have_missed_writer(&self, change: &LocalChange) -> bool {
        let (path, dirs) = (&change.path, &self.new_dirs);
        change
            .after
            .as_ref()
            .is_some_and(|after| after.entry.node.content().is_some())
            && (self.coalescer.open().is_unwritten(path)
                || path
                    .parent()
                    .is_some_and(|dir| dirs.unsearched.get(&dir).is_some())
                    && dirs.created_above(path).is_some())
    }
}

impl FileWatcher {
    /// Makes [`is_unfinished`](Self::is_unfinished) cover those of these changes whose writes it has missed. Blocks.
    pub(crate) fn find_missed_writers(&self, changes: &[LocalChange]) {
        let mut state = self.shared.lock();
        if !changes.iter().any(|change| state.may_have_missed_writer(change)) {
            return;
        }
        let watches = std::mem::take(&mut state.new_dirs.unsearched);
        drop(state);
        let began = clock::since_boot();
        let open = process::open_for_writing(&self.root);
        let open = open
            .iter()
            .filter_map(|path| RelPath::parse(path.as_os_str().as_bytes()).ok());
        let (mut missed, others): (Vec<_>, Vec<_>) = open.partition(|path| self.was_missed(path, &watches));
        // A database comes before its log, whose events end the wait.
        missed.sort();
        let (mut state, now) = (self.shared.lock(), Instant::now());
        for path in others {
            if state.coalescer.open().is_unwritten(&path) {
                state.coalescer.found_open(&path, now);
            }
        }
        for path in missed {
            if state.closed.get(&path).is_none_or(|closed| *closed < began) {
                state.coalescer.hint(path.clone(), Kind::NewFile, now);
                state.coalescer.hint(path, Kind::Written, now);
                self.shared.changed.notify_one();
            }
        }
    }

    /// Returns whether a file was created after its new directory and before the watch. An older one was moved there.
    fn was_missed(&self, path: &RelPath, watches: &Recent<SystemTime>) -> bool {
        let created = self.shared.lock().new_dirs.created_above(path);
        let Some((dir, watched)) = created.zip(path.parent().and_then(|dir| watches.get(&dir))) else {
            return false;
        };
        let birth = |path: &RelPath| {
            let found = self
                .root
                .join(OsStr::from_bytes(path.as_bytes()))
                .symlink_metadata();
            found.and_then(|found| found.created()).ok()
        };
        Sidecar::by_name(path).is_some()
            || birth(&dir)
                .zip(birth(path))
                .is_some_and(|(dir, file)| (dir..=*watched).contains(&file))
    }
}
