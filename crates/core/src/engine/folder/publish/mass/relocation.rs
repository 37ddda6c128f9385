//! Follows rewritten files through later directory moves, whichever device made them.

use std::collections::{BTreeMap, BTreeSet};

use super::change::{Change, Kind};
use super::tracker::Tracker;
use crate::engine::context::Store;
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::DirMoves;
use crate::fold::Version;
use crate::ids::ShortId;
use crate::rel_path::RelPath;

/// The selected rewrites of one log whose results were moved with their directory.
#[derive(Debug, Default)]
pub(super) struct Relocated {
    pub(super) old_paths: BTreeSet<RelPath>,
    /// The changes by new path, each ending with the version that the move wrote.
    pub(super) changes: BTreeMap<RelPath, Change>,
}

/// Finds the relocated changes of all logs.
pub(super) fn relocate(
    trackers: &mut BTreeMap<ShortId, Tracker>,
    moves: &DirMoves,
    replica: &Replica,
    store: Store<'_>,
) {
    for tracker in trackers.values_mut() {
        tracker.relocated = Relocated::default();
        let follow = |path: &RelPath| {
            let change = tracker
                .change(path)
                .filter(|change| change.kind == Kind::Rewrite)?;
            let written = (change.first, change.hlc);
            let to = moves.route(path, Some(written), replica, store).map(|(to, _)| to);
            let to = to.or_else(|| moves.route_after(path, written, replica, store))?;
            let is_result =
                |version: &Version| version.node() == change.written.as_ref() && version.origins.is_empty();
            let has_left = store
                .path_state(path)?
                .heads_with(change.written.as_ref())
                .is_empty();
            let last = store
                .versions_of(&to)
                .into_values()
                .filter(is_result)
                .max_by_key(Version::order)?
                .dot;
            (has_left && store.is_live(&to)).then(|| (path.clone(), (to, Change { last, ..change })))
        };
        let (old_paths, changes) = tracker
            .bursts()
            .flat_map(|burst| &burst.selected)
            .filter_map(follow)
            .unzip();
        tracker.relocated = Relocated { old_paths, changes };
    }
}
