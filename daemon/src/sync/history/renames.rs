//! Maps the paths of an earlier time to the present ones, so that a restore by time puts files where they are now.

use std::collections::BTreeMap;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::lineage::DirRenames;
use p2p_sync_core::engine::rewind::Moment;
use p2p_sync_core::rel_path::RelPath;

use super::lookup::{existed, path_then};
use p2p_sync_daemon_store::StoreView;

/// Tells renamed directories from deleted ones: the ledger records both as deletions.
#[derive(Debug)]
pub(super) struct Renamed(Scope);

impl Renamed {
    pub(super) fn of(view: &StoreView) -> Self {
        let renamed = DirRenames::since(view, 0).directories();
        Self(Scope {
            source: None,
            renamed,
        })
    }

    /// Returns whether a directory was created under its new name at or after a time.
    pub(super) fn reappeared(&self, view: &StoreView, dir: &RelPath, since_ms: u64) -> bool {
        let now = self.0.target(dir);
        now != *dir
            && view
                .versions_of(&now)
                .iter()
                .any(|it| it.entry.is_some() && it.hlc.wall_ms() >= since_ms)
    }
}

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
    pub(super) fn of(view: &StoreView, path: Option<&RelPath>, moment: &Moment) -> Self {
        let source = path.map(|path| path_then(view, path, moment));
        let is_inside = |entry: &RelPath, dir: Option<&RelPath>| dir.is_none_or(|dir| entry.is_below(dir));
        let mut renamed = DirRenames::of(view, |dot| !moment.includes(dot)).directories();
        renamed.retain(|then, now| {
            is_inside(then, source.as_ref())
                && is_inside(now, path)
                && !is_live(view, then)
                && is_live(view, now)
                && !existed(view, now, moment)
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

fn is_live(view: &StoreView, dir: &RelPath) -> bool {
    view.path_state(dir).is_some_and(|state| state.is_live(dir))
        || view.next_live_below(Some(dir), None).is_some()
}
