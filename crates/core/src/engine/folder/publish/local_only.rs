//! Files that exist only on this device.
//!
//! A file that the role does not allow to publish has no installed row, so the scanner reports it in every full scan but never
//! misses it. It leaves the list when its directory is reported gone, or when a full scan did not report it.

use super::Local;
use crate::engine::context::path_map::below;
use crate::engine::io::LocalChange;
use crate::rel_path::RelPath;

/// The reason in [`Cause::Parked`](crate::engine::Cause::Parked) for a file that this device may not publish.
pub const LOCAL_ONLY: &str = "not synced (this device has no write access to it)";

impl Local {
    /// Returns the files whose changes wait to be published, or for the user's choice.
    pub(in crate::engine) fn unpublished_files(&self) -> impl Iterator<Item = &RelPath> {
        let changes = self
            .queue
            .iter()
            .chain(self.moves.waiting())
            .chain(&self.renames.parked);
        let files = changes.filter(|(path, change)| !change.is_dir() && !self.is_local_only(path));
        files.map(|(path, _)| path).chain(self.held.keys())
    }

    pub(in crate::engine) fn has_local_only(&self) -> bool {
        !self.refused.is_empty()
    }

    pub(in crate::engine::folder) fn is_local_only(&self, path: &RelPath) -> bool {
        self.refused.contains_key(path)
    }

    /// Notes that the entry at a path is now one of the group's.
    pub(in crate::engine::folder) fn forget_local_only(&mut self, path: &RelPath) {
        self.refused.remove(path);
    }

    /// Updates the list from a report; returns whether entries below the path have gone.
    pub(super) fn check_local_only(&mut self, change: &LocalChange) -> bool {
        self.unconfirmed.remove(&change.path);
        if change
            .after
            .as_ref()
            .is_some_and(|after| after.entry.node.is_dir())
        {
            return false;
        }
        let gone: Vec<RelPath> = below(&self.refused, &change.path)
            .map(|(path, _)| path.clone())
            .collect();
        gone.iter().for_each(|path| self.forget_local_only(path));
        !gone.is_empty()
    }

    /// Expects the next full scan to report every listed file again.
    pub(in crate::engine::folder) fn recheck_local_only(&mut self) {
        self.unconfirmed = self.refused.keys().cloned().collect();
    }

    /// Drops the files that the full scan did not report: they are gone or ignored.
    pub(in crate::engine::folder) fn prune_local_only(&mut self) {
        self.refused.retain(|path, _| !self.unconfirmed.contains(path));
        self.recheck_local_only();
    }
}
