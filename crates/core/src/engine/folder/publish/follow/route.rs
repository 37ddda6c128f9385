//! Finds the path to which a version that a move left behind belongs.
//!
//! An edit follows the file that it is based on, through every rename of that file. Anything else follows its directory.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::{At, is_trash};
use crate::fold::Version;
use crate::ids::{Dot, ShortId};
use crate::ledger::{Body, Item};
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The maximum number of successive renames of a file through which an edit is carried.
const MAX_RENAMES: usize = 16;

type Versions = BTreeMap<Dot, Version>;

/// Where a version belongs.
#[derive(Debug)]
pub(in crate::engine) struct Route {
    pub(in crate::engine) to: RelPath,
    /// The versions there that it replaces; none if they contain changes that its author had not seen.
    pub(super) base: Vec<Dot>,
    /// The earlier saves of it that were carried there. It replaces them even if it has lost a conflict.
    pub(super) earlier: Vec<Dot>,
    /// The move that left it behind.
    pub(in crate::engine) moved: At,
}

/// The new end of a file's move.
#[derive(Debug, Clone)]
pub(in crate::engine) struct Target {
    pub(super) path: RelPath,
    /// The item that put the file there.
    pub(super) put: Dot,
    pub(super) node: Node,
}

impl Folder {
    /// Returns where a live version of a path belongs; `None` if it stays.
    pub(super) fn route(
        &self,
        path: &RelPath,
        version: &Version,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Route> {
        let versions = store.versions_of(path);
        let mut lineage = ancestors(version, &versions);
        lineage.insert(version.dot);
        let mut route = self
            .file_route(path, &lineage, &versions, replica, store)
            .or_else(|| {
                let written = Some((version.dot, version.hlc));
                let (to, moved) = self.local.dir_moves.route(path, written, replica, store)?;
                // The moved file is the first version at its new path.
                let there = store.versions_of(&to);
                let is_known = |head: &&Version| {
                    head.node()
                        .is_some_and(|node| has_node(&lineage, &versions, node))
                        && ancestors(head, &there).is_empty()
                };
                let state = store.path_state(&to).unwrap_or_default();
                let mut base: Vec<Dot> = state.heads.iter().filter(is_known).map(|head| head.dot).collect();
                // The mover reused the old path before the move was published: to its user they are two files.
                let is_other_file = |dot: &Dot| {
                    dot.device == version.dot.device
                        && dot.seq < version.dot.seq
                        && matches!(store.item_at(*dot), Some(Item::Put(put)) if put.moved_from.is_none() && !put.entry.node.is_dir())
                };
                if base.iter().any(is_other_file) {
                    return None;
                }
                // In the event of the move, it is a new file in a directory that an install created again, and follows as one.
                base.retain(|dot| (dot.device, dot.seq) != (version.dot.device, version.dot.seq));
                Some(Route {
                    to,
                    base,
                    earlier: Vec::new(),
                    moved: moved.at,
                })
            })?;
        let is_earlier = |head: &&Version| {
            head.node()
                .is_some_and(|node| Some(node) != version.node() && has_node(&lineage, &versions, node))
                && matches!(store.item_at(head.dot), Some(Item::Put(put)) if put.moved_from.is_some())
        };
        let there = store.path_state(&route.to).unwrap_or_default();
        for head in there.standing().filter(is_earlier) {
            // The moved file itself stays until the winner replaces it.
            if head.import || !head.base.is_empty() {
                route.earlier.push(head.dot);
            }
        }
        (!is_trash(&route.to)).then_some(route)
    }

    /// Follows the renames of the file that a version is based on. `lineage` is that version and its ancestors.
    fn file_route(
        &self,
        path: &RelPath,
        lineage: &BTreeSet<Dot>,
        versions: &Versions,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Route> {
        let is_superseded = |deletion: &Version| {
            let mut writes = lineage.iter().filter_map(|dot| versions.get(dot));
            writes.any(|write| write.base.contains(&deletion.dot))
        };
        let is_meant = |deletion: &Version| {
            !is_superseded(deletion) && !ancestors(deletion, versions).is_disjoint(lineage)
        };
        let deletion = last_deletion(versions, replica, is_meant)?;
        let known = ancestors(deletion, versions);
        let editors: BTreeSet<ShortId> = lineage.difference(&known).map(|dot| dot.device).collect();
        let mut target = self.target_of(deletion, path, versions, store)?;
        for _ in 0..MAX_RENAMES {
            let versions_there = store.versions_of(&target.path);
            if target.path == *path || have_both(&editors, target.put, &versions_there) {
                return None;
            }
            let there = store.path_state(&target.path).unwrap_or_default();
            if let Some(node) = there.winner().and_then(Version::node) {
                let base = has_node(lineage, versions, &target.node).then_some(target.put);
                return (!node.is_dir()).then(|| Route {
                    to: target.path,
                    base: base.into_iter().collect(),
                    earlier: Vec::new(),
                    moved: (deletion.dot, deletion.hlc),
                });
            }
            let deletion = last_deletion(&versions_there, replica, |_| true)?;
            target = self.target_of(deletion, &target.path, &versions_there, store)?;
        }
        None
    }

    /// Returns the current path of a file that this device moved after `since`.
    pub(in crate::engine::folder) fn renamed_since(
        &self,
        path: &RelPath,
        since: At,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let mut path = path.clone();
        for _ in 0..MAX_RENAMES {
            let versions = store.versions_of(&path);
            let is_meant = |deletion: &Version| replica.is_own(deletion.dot.device) && deletion.hlc > since.1;
            let deletion = last_deletion(&versions, replica, is_meant)?;
            path = self.target_of(deletion, &path, &versions, store)?.path;
            if store.is_live(&path) {
                return Some(path).filter(|path| !is_trash(path));
            }
        }
        None
    }

    /// Returns where a file was moved from a path with these versions, if `deletion` is part of a move.
    fn target_of(
        &self,
        deletion: &Version,
        from: &RelPath,
        versions: &Versions,
        store: Store<'_>,
    ) -> Option<Target> {
        let stored = store.event(deletion.dot.device, deletion.dot.seq)?;
        let items = Body::from_bytes(&stored.event.body).ok()?.items;
        let Item::Del { moved_to, .. } = items.get(usize::try_from(deletion.dot.item).ok()?)? else {
            return None;
        };
        let Some(path) = moved_to else {
            let had = |target: &&Target| {
                target.put.device == deletion.dot.device && has_node(&deletion.base, versions, &target.node)
            };
            return self.local.followers.moved.get(from).filter(had).cloned();
        };
        items.iter().zip(0..).find_map(|(there, item)| match there {
            Item::Put(put) if put.path == *path => Some(Target {
                path: path.clone(),
                put: Dot { item, ..deletion.dot },
                node: put.entry.node.clone(),
            }),
            _ => None,
        })
    }
}

/// Returns the newest deletion that satisfies `is_meant`. If concurrent moves disagree, each device follows its own.
fn last_deletion<'v>(
    versions: &'v Versions,
    replica: &Replica,
    is_meant: impl Fn(&Version) -> bool,
) -> Option<&'v Version> {
    let deletions = versions
        .values()
        .filter(|version| version.entry.is_none() && is_meant(version));
    let depth = |deletion: &Version| {
        deletion
            .base
            .iter()
            .filter_map(|dot| Some(versions.get(dot)?.hlc))
            .max()
    };
    deletions.max_by_key(|deletion| {
        (
            depth(deletion),
            replica.is_own(deletion.dot.device),
            deletion.order(),
        )
    })
}

fn has_node<'d>(dots: impl IntoIterator<Item = &'d Dot>, versions: &Versions, node: &Node) -> bool {
    dots.into_iter()
        .any(|dot| versions.get(dot).and_then(Version::node) == Some(node))
}

/// Returns whether one of these devices has put the moved file there as well, or a newer version: to its user they are two files.
fn have_both(editors: &BTreeSet<ShortId>, put: Dot, versions_there: &Versions) -> bool {
    let before = versions_there.get(&put).map(|put| ancestors(put, versions_there));
    let is_before = |dot: &Dot| before.as_ref().is_some_and(|before| before.contains(dot));
    let mut others = versions_there
        .iter()
        .filter(|(dot, there)| **dot != put && there.entry.is_some());
    others.any(|(dot, _)| editors.contains(&dot.device) && !is_before(dot))
}

/// Returns the versions that a version is based on, directly or indirectly, back to where there was no file.
fn ancestors(version: &Version, versions: &Versions) -> BTreeSet<Dot> {
    let mut found = BTreeSet::new();
    let mut open = version.base.clone();
    while let Some(dot) = open.pop() {
        let before = versions.get(&dot).filter(|before| before.entry.is_some());
        if let Some(before) = before
            && found.insert(dot)
        {
            open.extend(&before.base);
        }
    }
    found
}
