//! Maps the paths of an earlier time to the present ones, so that a restore by time puts files where they are now.

use std::collections::BTreeMap;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::lineage::{DirRenames, former_versions};
use p2p_sync_core::rel_path::RelPath;

use super::lookup;
use crate::store::StoreView;

/// The part of the folder that a restore by time covers.
#[derive(Debug)]
pub(super) struct Scope {
    /// The path that the requested file or directory had at that time; `None` is the whole folder.
    pub(super) source: Option<RelPath>,
    /// Present paths, by the path at that time.
    renamed: BTreeMap<RelPath, RelPath>,
}

impl Scope {
    /// A rename inside `path` is followed only if it is unambiguous: the old name is unused now, and the new one was unused then.
    pub(super) fn of(view: &StoreView, path: Option<&RelPath>, before_ms: u64) -> Self {
        let source = path.map(|path| path_then(view, path, before_ms));
        let is_inside = |entry: &RelPath, dir: Option<&RelPath>| dir.is_none_or(|dir| entry.is_below(dir));
        let mut renamed = DirRenames::since(view, before_ms).directories();
        renamed.retain(|then, now| {
            is_inside(then, source.as_ref())
                && is_inside(now, path)
                && !is_live(view, then)
                && is_live(view, now)
                && !existed(view, now, before_ms)
        });
        renamed.extend(source.clone().zip(path.cloned()));
        Self { source, renamed }
    }

    /// Returns where to restore the entry that was at a path.
    pub(super) fn target(&self, path: &RelPath) -> RelPath {
        let mut dirs = std::iter::successors(Some(path.clone()), RelPath::parent);
        let moved = dirs.find_map(|then| {
            let now = self.renamed.get(&then)?;
            RelPath::parse([now.as_bytes(), &path.as_bytes()[then.as_bytes().len()..]].concat()).ok()
        });
        moved.unwrap_or_else(|| path.clone())
    }
}

/// Returns the name that a file or directory had at a time. Whatever had the given name at that time takes precedence.
pub(super) fn path_then(view: &StoreView, path: &RelPath, before_ms: u64) -> RelPath {
    if existed(view, path, before_ms) {
        return path.clone();
    }
    let with_dir = DirRenames::since(view, before_ms).path_then(path);
    if with_dir != *path && existed(view, &with_dir, before_ms) {
        return with_dir;
    }
    let former = former_versions(view, path).into_iter().find(|(name, versions)| {
        lookup::then(view, name, before_ms)
            .is_some_and(|then| then.entry.is_some() && versions.iter().any(|own| own.dot == then.dot))
    });
    former.map_or_else(|| path.clone(), |(name, _)| name)
}

/// A directory can exist without a version of its own.
fn existed(view: &StoreView, path: &RelPath, before_ms: u64) -> bool {
    let was_there = |path: &RelPath| lookup::then(view, path, before_ms).is_some_and(|it| it.entry.is_some());
    let next = |after: Option<&RelPath>| view.next_with_history(Some(path), after);
    was_there(path) || std::iter::successors(next(None), |after| next(Some(after))).any(|it| was_there(&it))
}

fn is_live(view: &StoreView, dir: &RelPath) -> bool {
    view.path_state(dir).is_some_and(|state| state.is_live(dir))
        || view.next_live_below(Some(dir), None).is_some()
}
