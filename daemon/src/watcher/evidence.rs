//! What the watcher knows about a file beyond its timestamps: when it was written, and that it was moved. The engine uses
//! this to distinguish an edit that preserved the modification time from damage.

use std::ffi::OsStr;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;

use super::FileWatcher;
use super::recent::Recent;

/// How long a path counts as just moved away; longer than its hint is delayed.
const MOVED_FOR: Duration = Duration::from_secs(5);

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

    /// Returns the paths from which entries were just moved.
    pub(crate) fn moved_away(&self) -> Vec<RelPath> {
        let moves = &mut self.shared.lock().evidence.moves;
        moves.retain(|at| at.elapsed() < MOVED_FOR)
    }
}
