//! Detects files that were truncated and are being written again, so that they wait like new ones (`open_files`).
//!
//! The kernel reports a truncation as a write. So a file is measured at its first write after each report of the scanner. If it has
//! become shorter, and was not closed since, it was truncated. Appends and writes in place never shorten a file.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Instant;

use p2p_sync_core::file_set::sqlite::Sidecar;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::coalesce::Kind;
use super::recent::Recent;
use super::{FileWatcher, Shared};

/// The files that were written and not closed.
#[derive(Debug, Default)]
pub(super) struct Truncations {
    sizes: Recent<Sizes>,
    /// The file whose write has just been reported, if it is to be measured.
    unmeasured: Option<RelPath>,
}

#[derive(Debug, Default, Clone, Copy)]
struct Sizes {
    /// At the first write since the last report.
    measured: Option<u64>,
    /// In the last report, which may not be published.
    reported: Option<u64>,
}

impl Truncations {
    /// Notes an event. `is_tracked` says that the file already counts as new.
    pub(super) fn note(&mut self, path: &RelPath, kind: Kind, is_tracked: bool) {
        if let Some((_, database)) = Sidecar::by_name(path) {
            // A database shrinks within a transaction.
            self.sizes.remove(&database);
        } else if kind == Kind::Written {
            let is_measured = self.sizes.get(path).is_some_and(|sizes| sizes.measured.is_some());
            self.unmeasured = (!is_tracked && !is_measured).then(|| path.clone());
        } else if kind != Kind::Touched {
            self.sizes.remove(path);
        }
    }
}

impl Shared {
    /// Measures the file of the last event, if that is due. A disk may hang, so the state is not locked meanwhile.
    pub(super) fn measure(&self, root: &Path) {
        let Some(path) = self.lock().truncations.unmeasured.take() else {
            return;
        };
        if let Ok(found) = root.join(OsStr::from_bytes(path.as_bytes())).symlink_metadata() {
            let sizes = &mut self.lock().truncations.sizes;
            let reported = sizes.remove(&path).and_then(|sizes| sizes.reported);
            let measured = Some(found.len());
            sizes.insert(path, Sizes { measured, reported });
        }
    }
}

impl FileWatcher {
    /// Makes [`is_unfinished`](Self::is_unfinished) cover a reported file if it was truncated. `recorded` returns its size in the store.
    pub(crate) fn note_size(&self, path: &RelPath, size: u64, recorded: impl FnOnce() -> Option<u64>) {
        let Some(sizes) = self.shared.lock().truncations.sizes.get(path).copied() else {
            return;
        };
        let before = sizes.reported.or_else(recorded).unwrap_or_default();
        let mut state = self.shared.lock();
        if state.truncations.sizes.remove(path).is_none() {
            return;
        }
        let (measured, reported) = (None, Some(size));
        state
            .truncations
            .sizes
            .insert(path.clone(), Sizes { measured, reported });
        if sizes.measured.is_some_and(|measured| measured < before.max(1)) {
            state.coalescer.found_open(path, Instant::now());
            self.shared.changed.notify_one();
        }
    }
}
