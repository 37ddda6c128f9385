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
    /// A database shrinks without being rewritten, also after its journal is gone.
    is_database: bool,
}

impl Truncations {
    /// Notes an event. `is_tracked` says that the file already counts as new.
    pub(super) fn note(&mut self, path: &RelPath, kind: Kind, is_tracked: bool) {
        if let Some((_, database)) = Sidecar::by_name(path) {
            let sizes = Sizes {
                is_database: true,
                ..Sizes::default()
            };
            self.sizes.insert(database, sizes);
        } else if kind == Kind::Written {
            let is_due =
                (self.sizes.get(path)).is_none_or(|sizes| sizes.measured.is_none() && !sizes.is_database);
            self.unmeasured = (!is_tracked && is_due).then(|| path.clone());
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
            let mut entry = sizes.remove(&path).unwrap_or_default();
            entry.measured = Some(found.len());
            sizes.insert(path, entry);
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
        let Some(mut entry) = state.truncations.sizes.remove(path) else {
            return;
        };
        (entry.measured, entry.reported) = (None, Some(size));
        state.truncations.sizes.insert(path.clone(), entry);
        if sizes.measured.is_some_and(|measured| measured < before.max(1)) {
            state.coalescer.found_open(path, Instant::now());
            self.shared.changed.notify_one();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_is_not_measured_until_it_is_closed() {
        let path = |name: &str| RelPath::parse(name.as_bytes()).unwrap();
        let mut truncations = Truncations::default();
        truncations.note(&path("db-journal"), Kind::Gone, false);
        truncations.note(&path("db"), Kind::Written, false);
        assert_eq!(truncations.unmeasured, None);
        truncations.note(&path("db"), Kind::Closed, false);
        truncations.note(&path("db"), Kind::Written, false);
        assert_eq!(truncations.unmeasured, Some(path("db")));
    }
}
