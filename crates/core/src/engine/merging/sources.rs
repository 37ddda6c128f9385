//! Finds the event of a version, and the version from which it was moved.

use crate::engine::io::StateView;
use crate::fold::Version;
use crate::ids::Dot;
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;

/// The maximum number of successive renames that are followed.
pub(super) const MAX_RENAMES: usize = 16;

pub(in crate::engine) fn read_event(view: &dyn StateView, dot: Dot) -> Option<VerifiedEvent> {
    view.event(dot.device, dot.seq)?.event.read_stored().ok()
}

pub(super) fn moved_from(event: &VerifiedEvent, dot: Dot) -> Option<&RelPath> {
    match event.body.items.get(usize::try_from(dot.item).ok()?)? {
        Item::Put(put) => put.moved_from.as_ref(),
        _ => None,
    }
}

/// Returns the version at `from` that a moved version carries, if only one has its content.
pub(super) fn source_of(view: &dyn StateView, from: &RelPath, moved: &Version) -> Option<Version> {
    let [dot] = view.versions_with(from, moved.node()?)[..] else {
        return None;
    };
    view.version(from, dot)
}

/// Returns the path from which the first version of a path was moved.
pub(super) fn previous_name(view: &dyn StateView, path: &RelPath) -> Option<RelPath> {
    let first = view.versions_of(path).into_iter().min_by_key(Version::order)?;
    moved_from(&read_event(view, first.dot)?, first.dot).cloned()
}
