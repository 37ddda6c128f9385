//! Keeps the conflict copies in a renamed directory conflict copies.
//!
//! An event has one version of a path, so the losing versions follow in events of their own, which are stored in the same batch.
//! They are imports, which cannot win.

use super::{RenameDeps, Renames};
use crate::engine::context::Store;
use crate::engine::global::draft::{Draft, MovedCopy};
use crate::engine::io::Observed;
use crate::rel_path::RelPath;

impl Renames {
    /// Leaves a new file to `Parts::publish_moved_copies` if it is an unchanged conflict copy; returns whether it is.
    pub(in crate::engine::folder) fn defer_copy(
        &mut self,
        path: &RelPath,
        after: &Observed,
        draft: &mut Draft,
    ) -> bool {
        let copy = self.copies.remove(path);
        let Some(mut copy) = copy.filter(|copy| copy.row.entry.node == after.entry.node) else {
            return false;
        };
        (copy.row.entry, copy.row.fingerprint) = (after.entry.clone(), after.fingerprint);
        draft.moved_copies.push(copy);
        true
    }

    /// Notes the conflict copies among the old paths of a renamed directory.
    pub(super) fn note_moved_copies(
        &mut self,
        old_paths: &[RelPath],
        from: &RelPath,
        to: &RelPath,
        deps: &RenameDeps<'_>,
        store: Store<'_>,
    ) {
        let moved = |old: &RelPath| {
            let row = store.installed(old)?;
            let (origin, path) = (row.copy_of.as_ref()?.rebased(from, to)?, old.rebased(from, to)?);
            let is_synced =
                !deps.ignoring.is_ignored(&origin, None, None) && !deps.selection.excludes(&origin);
            (is_synced && deps.unpublished.observed(&origin).is_some())
                .then(|| (path.clone(), MovedCopy { path, origin, row }))
        };
        let copies: Vec<_> = old_paths.iter().filter_map(moved).collect();
        self.copies.extend(copies);
    }
}
