//! Follows a merged file through the renames since the merge.

use super::MergeRecord;
use super::sources::{MAX_RENAMES, read_event};
use crate::engine::context::event_queries::note_in;
use crate::engine::io::StateView;
use crate::fold::{Version, WriteOrder};
use crate::ledger::Item;
use crate::ledger::annotation::merge_note::MergeKind;
use crate::rel_path::RelPath;

impl MergeRecord {
    /// Returns the merged file's present name, or its last one if it was deleted.
    pub(in crate::engine) fn current_path(&self, view: &dyn StateView) -> RelPath {
        let path = &self.note.path;
        let first = view
            .version(path, self.dot)
            .map(|merged| (path.clone(), merged.order()));
        let names = std::iter::successors(first, |(path, since)| next_name(view, path, *since));
        names
            .take(MAX_RENAMES)
            .last()
            .map_or_else(|| path.clone(), |(path, _)| path)
    }

    /// Returns whether the merge was undone under a later name of the file.
    pub(super) fn is_undone_after_rename(&self, view: &dyn StateView) -> bool {
        let path = self.current_path(view);
        let merged = view
            .version(&self.note.path, self.dot)
            .and_then(|merged| merged.entry);
        let Some(merged) = merged.filter(|_| path != self.note.path) else {
            return false;
        };
        let moved = view.versions_with(&path, &merged.node);
        let versions = view.versions_of(&path).into_iter();
        versions
            .filter(|version| version.base.iter().any(|dot| moved.contains(dot)))
            .filter_map(|version| note_in(&read_event(view, version.dot)?, version.dot))
            .any(|note| note.kind == MergeKind::Undo)
    }
}

/// Returns the target and the order of the first deletion of a path after `since`, if that was a rename.
fn next_name(view: &dyn StateView, path: &RelPath, since: WriteOrder) -> Option<(RelPath, WriteOrder)> {
    let is_later_deletion =
        |version: &Version| version.entry.is_none() && !version.standing.fenced && version.order() > since;
    let deletion = view
        .versions_of(path)
        .into_iter()
        .filter(is_later_deletion)
        .min_by_key(Version::order)?;
    match view
        .event(deletion.dot.device, deletion.dot.seq)?
        .item(deletion.dot.item)?
    {
        Item::Del { moved_to, .. } => Some((moved_to?, deletion.order())),
        _ => None,
    }
}
