//! The group's folder as the ledger knows it, with the size of each directory.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::sync::Arc;

use p2p_sync_core::engine::{SelectionRules, StateView as _};
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_folder::free_space::{self, SharedReserve};
use p2p_sync_folder::ignore_rules::{RuleSource, Rules};

use super::cache::Shortage;
use crate::sync::api::selection::{Amount, Held, Part, Parts, Place};
use p2p_sync_daemon_store::StoreView;

/// A snapshot of what this device does not download, and of the limits of its disk.
#[derive(Debug)]
pub(crate) struct Selection {
    pub(crate) rules: SelectionRules,
    pub(crate) ignore: Arc<Rules>,
    pub(crate) source: RuleSource,
    pub(crate) reserve: SharedReserve,
    /// The limit on the excluded files that are kept.
    pub(crate) cache: Option<u64>,
    /// What is being downloaded.
    pub(crate) pending: Amount,
    /// Set while a folder that was joined does not fit.
    pub(crate) shortage: Option<Shortage>,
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
        cache: selection.cache,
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
    let rules = &selection.rules;
    let has_ignored = || selection.ignore.whole_dirs().any(|other| other.is_below(dir));
    if selection.ignore.is_ignored(dir, true) || (rules.excludes(dir) && !has_files(view, dir)) {
        Held::No
    } else if rules.excludes_any(dir) || has_ignored() {
        Held::Partly
    } else {
        Held::Yes
    }
}

/// Returns whether an entry of the group's folder is on this device.
pub(super) fn place(view: &StoreView, selection: &Selection, path: &RelPath, is_dir: bool) -> Place {
    let is_present = || view.installed(path).is_some_and(|row| !row.is_set_aside());
    if selection.ignore.is_ignored(path, is_dir) || (!is_dir && !is_present()) {
        return Place::Elsewhere;
    } else if !selection.rules.excludes_any(path) && selection.shortage.is_none() {
        return Place::Pinned;
    } else if !is_dir {
        return Place::Here;
    }
    let mut is_whole = true;
    for_each_absent(view, Some(path), |file, _| {
        is_whole = selection.ignore.is_ignored(file, false);
        is_whole
    });
    match (is_whole, has_files(view, path)) {
        (true, has_files) if has_files || is_present() => Place::Here,
        (false, true) => Place::Partly,
        _ => Place::Elsewhere,
    }
}

/// Passes the files and links at and below a path that are not on this device, with their sizes, until `each` returns `false`.
pub(super) fn for_each_absent(
    view: &StoreView,
    top: Option<&RelPath>,
    mut each: impl FnMut(&RelPath, u64) -> bool,
) {
    if let Some(top) = top.filter(|top| !is_dir(view, top)) {
        let file = node(view, top).filter(|_| view.installed(top).is_none());
        file.inspect(|file| _ = each(top, file.size()));
    } else {
        view.for_each_containing(top, "", |path, entry| {
            entry.is_none_or(|entry| entry.node.is_dir() || each(&path, entry.node.size()))
        });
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

/// Returns how much lies at and below a path.
pub(super) fn amount(view: &StoreView, top: &RelPath) -> Amount {
    let mut amount = Amount::default();
    let mut add = |node: &Node| {
        if !node.is_dir() {
            amount.add(node.size());
        }
    };
    node(view, top).iter().for_each(&mut add);
    view.for_each_live(Some(top), |_, node| add(node));
    amount
}

/// Returns the group's entry at a path.
pub(super) fn node(view: &StoreView, path: &RelPath) -> Option<Node> {
    view.path_state(path)?.winner()?.node().cloned()
}

/// Returns whether the group's folder has a directory at this path.
pub(super) fn is_dir(view: &StoreView, path: &RelPath) -> bool {
    node(view, path).is_some_and(|node| node.is_dir()) || view.next_live_below(Some(path), None).is_some()
}

/// Returns whether the group's folder has an entry or a conflict copy at this path.
pub(super) fn exists(view: &StoreView, path: &RelPath) -> bool {
    is_dir(view, path) || node(view, path).is_some() || view.copy_origin(path).is_some()
}

/// Returns the bytes that are free where the folder is.
pub(super) fn free(folder: &Path) -> Option<u64> {
    free_space::size_of(File::open(folder).ok()?).map(|(_, free)| free)
}
