//! Follows changed files through later directory moves.

use std::collections::BTreeMap;

use super::change::{Effect, LossKind, Replacement};
use super::tracker::{Relocated, Tracker};
use crate::engine::context::Store;
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::DirMoves;
use crate::fold::Version;
use crate::ids::ShortId;
use crate::rel_path::RelPath;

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
            let change = tracker.change(path).filter(|_| moves.covers(path))?;
            // Such an edit supersedes the change, and follows the move by itself.
            if change.has_rival_edit(path, store) {
                return None;
            }
            let moved = match change.kind {
                LossKind::Rewrite => follow_rewrite(path, change, moves, replica, store)
                    .filter(|(to, _)| store.is_live(to) || tracker.change(to).is_some()),
                LossKind::Deletion => follow_deletion(path, change, moves, replica, store),
            };
            Some((path.clone(), moved?))
        };
        let (old_paths, changes) = tracker
            .bursts()
            .flat_map(|burst| &burst.selected)
            .filter_map(follow)
            .unzip();
        tracker.relocated = Relocated { old_paths, changes };
    }
}

/// Follows the result of a rewrite, whichever device moved it.
fn follow_rewrite(
    path: &RelPath,
    change: Replacement,
    moves: &DirMoves,
    replica: &Replica,
    store: Store<'_>,
) -> Option<(RelPath, Replacement)> {
    let written = (change.first, change.hlc);
    let to = moves.route(path, Some(written), replica, store).map(|(to, _)| to);
    let to = to.or_else(|| moves.route_after(path, written, replica, store))?;
    let is_result =
        |version: &Version| version.node() == change.written.as_ref() && version.origins.is_empty();
    let has_left = store
        .path_state(path)?
        .heads_with(change.written.as_ref())
        .is_empty();
    let results = store.versions_of(&to).into_values().filter(is_result);
    let last = results.max_by_key(Version::order)?.dot;
    has_left.then_some((to, Replacement { last, ..change }))
}

/// Follows a deletion through its author's moves. Another device moves the files that it holds along with the directory.
fn follow_deletion(
    path: &RelPath,
    change: Replacement,
    moves: &DirMoves,
    replica: &Replica,
    store: Store<'_>,
) -> Option<(RelPath, Replacement)> {
    if !change.has_left || change.effect(path, |_| false, store) == Effect::Reverted {
        return None;
    }
    let after = |path: &RelPath| moves.route_after(path, (change.first, change.hlc), replica, store);
    let to = match moves.move_in_event(path, change.first) {
        Some(moved) => moved.new_path(path).map(|to| after(&to).unwrap_or(to)),
        None => after(path),
    }?;
    let keep_both = store.is_live(&to);
    let (last, before_path) = (change.first, path.clone());
    Some((
        to,
        Replacement {
            last,
            before_path,
            keep_both,
            ..change
        },
    ))
}
