//! The group's folder as the ledger knows it, with the size of each directory.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::free_space;
use p2p_sync_folder::ignore_rules::{RuleSource, Rules};

use crate::sync::api::selection::{Amount, Held, Part, Parts};
use p2p_sync_daemon_store::StoreView;

/// A snapshot of what this device does not download.
#[derive(Debug)]
pub(crate) struct Selection {
    /// The excluded directories, and those that a pattern of this device ignores by name.
    pub(crate) dirs: BTreeSet<RelPath>,
    /// The included directories, in opt-in mode.
    pub(crate) included: Option<BTreeSet<RelPath>>,
    pub(crate) rules: Arc<Rules>,
    pub(crate) source: RuleSource,
}

/// Returns what lies in a directory; `None` if it is none of the group's.
pub(super) fn list(
    view: &StoreView,
    selection: &Selection,
    folder: &Path,
    dir: Option<&RelPath>,
) -> Option<Parts> {
    let mut parts = Parts {
        free: free(folder),
        ..Parts::default()
    };
    let mut dirs: BTreeMap<RelPath, Amount> = BTreeMap::new();
    let depth = dir.map_or(0, |dir| dir.components().count());
    view.for_each_live(dir, |path, node| {
        let within = path.components().count() - depth;
        let top = if within == 1 {
            path.clone()
        } else {
            // The directory that lies directly in the one that is asked for.
            path.ancestors().nth(within - 2).unwrap_or(path.clone())
        };
        match (within, node) {
            (1, Node::Dir) => drop(dirs.entry(top).or_default()),
            (1, node) => parts.loose.add(node.size()),
            (_, Node::Dir) => drop(dirs.entry(top).or_default()),
            (_, node) => dirs.entry(top).or_default().add(node.size()),
        }
    });
    let is_empty = dirs.is_empty() && parts.loose.files == 0;
    if is_empty && dir.is_some_and(|dir| !is_dir(view, dir)) {
        return None;
    }
    parts.dirs = dirs
        .into_iter()
        .map(|(dir, amount)| Part {
            held: held(view, selection, &dir),
            dir,
            amount,
        })
        .collect();
    Some(parts)
}

fn held(view: &StoreView, selection: &Selection, dir: &RelPath) -> Held {
    let is_within =
        |dirs: &BTreeSet<RelPath>| dirs.contains(dir) || dir.ancestors().any(|above| dirs.contains(&above));
    let others = selection
        .included
        .as_ref()
        .filter(|included| !is_within(included));
    let is_excluded = is_within(&selection.dirs)
        || others.is_some_and(|others| !others.iter().any(|other| other.is_below(dir)));
    if selection.rules.is_ignored(dir, true) || (is_excluded && !has_files(view, dir)) {
        Held::No
    } else if is_excluded || others.is_some() || selection.dirs.iter().any(|other| other.is_below(dir)) {
        Held::Partly
    } else {
        Held::Yes
    }
}

/// Returns whether synced files are present below a directory.
fn has_files(view: &StoreView, dir: &RelPath) -> bool {
    let next = |after: Option<&RelPath>| view.next_installed_below(Some(dir), after);
    let paths = std::iter::successors(next(None), |path| next(Some(path)));
    paths
        .filter_map(|path| view.installed(&path))
        .any(|row| !row.entry.node.is_dir() && !row.is_set_aside())
}

/// Returns how much lies below a directory.
pub(super) fn amount(view: &StoreView, dir: &RelPath) -> Amount {
    let mut amount = Amount::default();
    view.for_each_live(Some(dir), |_, node| {
        if !node.is_dir() {
            amount.add(node.size());
        }
    });
    amount
}

/// Returns whether the group's folder has a directory at this path.
pub(super) fn is_dir(view: &StoreView, path: &RelPath) -> bool {
    let state = view.path_state(path);
    let node = state
        .as_ref()
        .and_then(|state| state.winner())
        .and_then(|winner| winner.node());
    node.is_some_and(Node::is_dir) || view.next_live_below(Some(path), None).is_some()
}

/// Returns the bytes that are free where the folder is.
pub(super) fn free(folder: &Path) -> Option<u64> {
    free_space::size_of(File::open(folder).ok()?).map(|(_, free)| free)
}
