//! Finds the path to which a version that a move left behind belongs.
//!
//! An edit follows the file that it is based on, through every rename of that file. Anything else follows its directory.

use std::collections::{BTreeMap, BTreeSet};

use super::Followers;
use crate::engine::context::Store;
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::{At, DirMoves, is_trash};
use crate::file_set::Role;
use crate::file_set::git::GitDir;
use crate::fold::{PathState, Version};
use crate::ids::{Dot, ShortId};
use crate::ledger::{Body, Item};
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The maximum number of successive renames of a file through which an edit is carried.
pub(super) const MAX_RENAMES: usize = 16;

/// The maximum number of events between the two ends of a file's move.
pub(super) const MAX_EVENTS_APART: u64 = 16;

type Versions = BTreeMap<Dot, Version>;

/// The versions of a path.
pub(super) struct History {
    versions: Versions,
    /// The files of a new directory that took the place of a moved one before the move was published. Each is based on the
    /// file that was moved away, but is no edit of it: it ends that file at this path, and begins another.
    successors: BTreeSet<Dot>,
}

impl History {
    /// Returns the versions that a version replaces, directly or indirectly, back to the beginning of their file.
    fn replaced_by(&self, version: &Version) -> BTreeSet<Dot> {
        let mut found = BTreeSet::new();
        let mut open = version.base.clone();
        while let Some(dot) = open.pop() {
            let before = self.versions.get(&dot).filter(|before| before.entry.is_some());
            if let Some(before) = before
                && found.insert(dot)
                && !self.successors.contains(&dot)
            {
                open.extend(&before.base);
            }
        }
        found
    }

    /// Returns a version and the earlier versions of its file.
    pub(super) fn lineage(&self, version: &Version) -> BTreeSet<Dot> {
        let mut lineage = BTreeSet::from([version.dot]);
        if !self.successors.contains(&version.dot) {
            lineage.extend(self.replaced_by(version));
        }
        lineage
    }

    pub(super) fn among<'d>(
        &self,
        dots: impl IntoIterator<Item = &'d Dot>,
    ) -> impl Iterator<Item = &Version> {
        dots.into_iter().filter_map(|dot| self.versions.get(dot))
    }

    pub(super) fn with_node<'d>(
        &self,
        dots: impl IntoIterator<Item = &'d Dot>,
        node: &Node,
    ) -> impl Iterator<Item = &Version> {
        self.among(dots)
            .filter(move |version| version.node() == Some(node))
    }

    fn has_node<'d>(&self, dots: impl IntoIterator<Item = &'d Dot>, node: &Node) -> bool {
        self.with_node(dots, node).next().is_some()
    }

    /// Returns the newest deletion or successor that satisfies `is_meant`. If concurrent moves disagree, each device follows
    /// its own.
    fn last_end(&self, replica: &Replica, is_meant: impl Fn(&Version) -> bool) -> Option<&Version> {
        let is_end = |version: &Version| version.entry.is_none() || self.successors.contains(&version.dot);
        let ends = self.versions.values().filter(|end| is_end(end) && is_meant(end));
        let depth = |end: &Version| {
            let base = end.base.iter().filter_map(|dot| self.versions.get(dot));
            base.map(|version| version.hlc).max()
        };
        ends.max_by_key(|end| (depth(end), replica.is_own(end.dot.device), end.order()))
    }

    /// Returns the file that was put here with or after a move, and that a version of the moved file has displaced. That is a copy
    /// of the moved file, since the fold treats equal contents as one version, or a successor that lost to the version's lock.
    fn displaced(
        &self,
        path: &RelPath,
        version: &Version,
        lineage: &BTreeSet<Dot>,
        moved: At,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Version> {
        let state = store.path_state(path).unwrap_or_default();
        let is_replaced_by_user = |copy: &Version| {
            let mut others = self
                .versions
                .values()
                .filter(|other| !lineage.contains(&other.dot));
            others.any(|other| other.base.contains(&copy.dot))
        };
        let is_copy = |copy: &&Version| {
            let mut originals = lineage.iter().filter_map(|dot| self.versions.get(dot));
            copy.hlc >= moved.1
                && copy.dot.device != version.dot.device
                && copy.node().is_some_and(|node| !node.is_dir())
                && state.head(copy.dot).is_none()
                && originals.any(|original| original.hlc < copy.hlc && original.node() == copy.node())
                && (copy.hlc == moved.1 || replica.is_before(moved, (copy.dot, copy.hlc), store))
                && !is_replaced_by_user(copy)
        };
        let is_fenced_successor =
            |other: &&Version| self.successors.contains(&other.dot) && other.hlc == moved.1;
        let copy = self
            .versions
            .values()
            .filter(is_copy)
            .max_by_key(|copy| copy.order());
        copy.or_else(|| state.fenced.iter().find(is_fenced_successor))
            .cloned()
    }

    /// Returns whether one of these devices has put a moved file here as well, or a newer version: to its user they are two
    /// files. What they wrote where the moved file is a successor belongs to the file that left.
    fn have_both(&self, editors: &BTreeSet<ShortId>, put: Dot) -> bool {
        let before = self.versions.get(&put).map(|put| self.replaced_by(put));
        let is_before = |dot: &Dot| before.as_ref().is_some_and(|before| before.contains(dot));
        let mut others = (self.versions.iter()).filter(|(dot, other)| **dot != put && other.entry.is_some());
        !self.successors.contains(&put)
            && others.any(|(dot, _)| editors.contains(&dot.device) && !is_before(dot))
    }
}

/// Where a version belongs.
#[derive(Debug)]
pub(in crate::engine) struct Route {
    pub(super) to: RelPath,
    /// The versions there that it replaces; none if they contain changes that its author had not seen.
    pub(super) base: Vec<Dot>,
    /// The earlier saves of it that were carried there. It replaces them even if it has lost a conflict.
    pub(super) earlier: Vec<Dot>,
    /// The earlier saves of it that began a file there, such as the moved file itself.
    pub(super) first: Vec<Dot>,
    /// The move that left it behind.
    pub(super) moved: At,
    /// Whether no other device can know that the move applies.
    pub(super) is_late: bool,
    /// The file that gets the old path back.
    pub(super) displaced: Option<Version>,
}

impl Route {
    pub(super) const fn new(to: RelPath, base: Vec<Dot>, moved: At) -> Self {
        Self {
            to,
            base,
            earlier: Vec::new(),
            first: Vec::new(),
            moved,
            is_late: false,
            displaced: None,
        }
    }

    /// Finds the earlier saves of a version at `path` that are at the new path already.
    fn find_earlier_saves(
        &mut self,
        path: &RelPath,
        version: &Version,
        (history, lineage): (&History, &BTreeSet<Dot>),
        store: Store<'_>,
    ) {
        let moved = self.moved.1;
        // A file that was put back is based on the edit that left in the same event, but is no later save of it.
        let has_displaced = |head: &Version| {
            let mut later = history.among(lineage).filter(|it| it.hlc >= moved);
            later.any(|it| has_moved_away(it.dot, path, head.node(), store))
        };
        let is_earlier = |head: &&Version| {
            (head.dot.device, head.dot.seq) != (version.dot.device, version.dot.seq)
                && head
                    .node()
                    .is_some_and(|node| Some(node) != version.node() && history.has_node(lineage, node))
                && matches!(store.item_at(head.dot), Some(Item::Put(put)) if put.moved_from.is_some())
                && !has_displaced(head)
        };
        let there = store.path_state(&self.to).unwrap_or_default();
        for head in there.standing().filter(is_earlier) {
            if head.import || !head.base.is_empty() {
                self.earlier.push(head.dot);
            } else if !version.standing.fenced {
                self.first.push(head.dot);
            }
        }
    }

    /// Keeps a version that has lost a conflict from replacing the moved file, which would make it the file at the new path.
    /// It does replace it if `rival`, the winner, follows and is not based on that file: nothing else would remove it.
    pub(super) fn spare_current_file(&mut self, rival: Option<&Self>, store: Store<'_>) {
        let there = store.path_state(&self.to).unwrap_or_default();
        if let Some(current) = there.winner()
            && rival.is_none_or(|rival| rival.first.contains(&current.dot))
        {
            self.first.retain(|dot| *dot != current.dot);
        }
    }
}

/// Returns whether the event of an item has moved this node away from a path.
fn has_moved_away(dot: Dot, from: &RelPath, node: Option<&Node>, store: Store<'_>) -> bool {
    let body = store
        .event(dot.device, dot.seq)
        .and_then(|it| Body::from_bytes(&it.event.body).ok());
    body.iter().flat_map(|body| &body.items).any(|item| {
        matches!(item, Item::Put(put) if put.path != *from && put.moved_from.as_ref() == Some(from) && Some(&put.entry.node) == node)
    })
}

/// The new end of a file's move.
#[derive(Debug, Clone)]
pub(in crate::engine) struct MoveTarget {
    pub(super) path: RelPath,
    /// The item that put the file there.
    pub(super) put: Dot,
    pub(super) node: Node,
}

/// Traces versions through the known moves.
#[derive(Clone, Copy)]
pub(in crate::engine) struct Router<'a> {
    dir_moves: &'a DirMoves,
    /// The targets of moves that this device recorded only at the new path.
    moved: &'a BTreeMap<RelPath, MoveTarget>,
}

impl Followers {
    pub(in crate::engine) const fn router<'a>(&'a self, dir_moves: &'a DirMoves) -> Router<'a> {
        Router {
            dir_moves,
            moved: &self.moved,
        }
    }
}

impl Router<'_> {
    pub(super) fn history(&self, path: &RelPath, store: Store<'_>) -> History {
        let versions = store.versions_of(path);
        let is_successor = |version: &&Version| {
            version.node().is_some_and(|node| !node.is_dir())
                && !version.base.is_empty()
                && self.dir_moves.is_in_successor(path, version.dot)
        };
        let successors = versions.values().filter(is_successor).map(|version| version.dot);
        History {
            successors: successors.collect(),
            versions,
        }
    }

    /// Returns whether a version replaces one with this node, directly or through later saves of that file.
    pub(super) fn has_replaced(
        &self,
        path: &RelPath,
        version: &Version,
        node: &Node,
        store: Store<'_>,
    ) -> bool {
        let history = self.history(path, store);
        history.has_node(&history.replaced_by(version), node)
    }

    /// Returns where a live version of a path belongs; `None` if it stays.
    pub(super) fn route(
        &self,
        path: &RelPath,
        version: &Version,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Route> {
        let history = self.history(path, store);
        let lineage = history.lineage(version);
        let mut route = self
            .file_route(path, &lineage, &history, replica, store)
            .or_else(|| {
                let written = Some((version.dot, version.hlc));
                let (to, moved) = self.dir_moves.route(path, written, replica, store)?;
                // The moved file is the first version at its new path.
                let there = self.history(&to, store);
                let is_known = |head: &&Version| {
                    head.node()
                        .is_some_and(|node| history.has_node(&lineage, node))
                        && there.lineage(head).len() == 1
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
                    is_late: moved.is_late(version.dot, replica),
                    ..Route::new(to, base, moved.at)
                })
            })?;
        if route.to == *path {
            // The file is back. If it has beaten an edit of its own content, that edit is published again.
            let state = store.path_state(path)?;
            let is_beaten = state.winner().is_some_and(|winner| route.base == [winner.dot])
                && state.copies().iter().any(|copy| copy.dot == version.dot);
            let was_winner = !version.import
                && state.head(version.dot).is_some()
                && !replica.is_before((version.dot, version.hlc), route.moved, store);
            return (is_beaten && was_winner).then_some(route);
        }
        // A file that follows the move itself, such as one restored there by an undo, has no claim to the old path. Put back,
        // it would be carried as an edit of this version, and replace it.
        let stays = |file: &Version| {
            let written = Some((file.dot, file.hlc));
            file.hlc == route.moved.1 || self.dir_moves.route(path, written, replica, store).is_none()
        };
        let displaced = history.displaced(path, version, &lineage, route.moved, replica, store);
        route.displaced = displaced.filter(stays);
        // Unless the mover put that file into a new directory, it is the same file again, and the edit belongs to it.
        // A file that was put back has the displaced one in its lineage and is not late, so it is never carried in turn.
        let is_in_new_dir = |file: &Version| {
            file.dot.device == route.moved.0.device
                && !file.import
                && (route.is_late || !lineage.contains(&file.dot))
                && self.dir_moves.move_in_event(path, route.moved.0).is_some()
        };
        if !route.displaced.iter().all(is_in_new_dir) {
            return None;
        }
        route.find_earlier_saves(path, version, (&history, &lineage), store);
        (!is_trash(&route.to)).then_some(route)
    }

    /// Follows the renames of the file that a version is based on. `lineage` is that version and its ancestors.
    fn file_route(
        &self,
        path: &RelPath,
        lineage: &BTreeSet<Dot>,
        history: &History,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Route> {
        let is_superseded = |end: &Version| {
            let mut writes = lineage.iter().filter_map(|dot| history.versions.get(dot));
            writes.any(|write| write.base.contains(&end.dot))
        };
        let is_meant = |end: &Version| !is_superseded(end) && !history.replaced_by(end).is_disjoint(lineage);
        let end = history.last_end(replica, is_meant)?;
        let known = history.replaced_by(end);
        let editors: BTreeSet<ShortId> = lineage.difference(&known).map(|dot| dot.device).collect();
        let mut target = self.target_of(end, path, history, store)?;
        for _ in 0..MAX_RENAMES {
            let there = self.history(&target.path, store);
            let base = Vec::from_iter(history.has_node(lineage, &target.node).then_some(target.put));
            if target.path == *path {
                // The file was moved back, even if its directory was not.
                return Some(Route::new(target.path, base, (end.dot, end.hlc)));
            }
            if there.have_both(&editors, target.put) {
                return None;
            }
            // After a directory move, a file at the old path is another one.
            let has_left = |end: &Version| {
                let moved = self.dir_moves.move_in_event(&target.path, end.dot);
                moved.is_some() && there.replaced_by(end).contains(&target.put)
            };
            let next = there.last_end(replica, has_left);
            let state = store.path_state(&target.path).unwrap_or_default();
            if let Some(node) = state.winner().and_then(Version::node).filter(|_| next.is_none()) {
                let route = Route::new(target.path, base, (end.dot, end.hlc));
                return (!node.is_dir()).then_some(route);
            }
            let next = next.or_else(|| there.last_end(replica, |end| end.entry.is_none()))?;
            target = self.target_of(next, &target.path, &there, store)?;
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
            let history = self.history(&path, store);
            let is_meant =
                |end: &Version| end.entry.is_none() && replica.is_own(end.dot.device) && end.hlc > since.1;
            let deletion = history.last_end(replica, is_meant)?;
            path = self.target_of(deletion, &path, &history, store)?.path;
            if store.is_live(&path) {
                return Some(path).filter(|path| !is_trash(path));
            }
        }
        None
    }

    /// Returns where a file was moved from a path with this history, if `end` is part of a move.
    fn target_of(
        &self,
        end: &Version,
        from: &RelPath,
        history: &History,
        store: Store<'_>,
    ) -> Option<MoveTarget> {
        let stored = store.event(end.dot.device, end.dot.seq)?;
        let items = Body::from_bytes(&stored.event.body).ok()?.items;
        let path = match items.get(usize::try_from(end.dot.item).ok()?)? {
            Item::Del {
                moved_to: Some(path), ..
            } => path,
            Item::Del { .. } => {
                let had = |target: &&MoveTarget| {
                    target.put.device == end.dot.device && history.has_node(&end.base, &target.node)
                };
                let noted = self.moved.get(from).filter(had).cloned();
                return noted.or_else(|| self.target_in_moved_dir(end, from, history, store));
            }
            _ => return self.target_in_moved_dir(end, from, history, store),
        };
        items.iter().zip(0..).find_map(|(there, item)| match there {
            Item::Put(put) if put.path == *path => Some(MoveTarget {
                path: path.clone(),
                put: Dot { item, ..end.dot },
                node: put.entry.node.clone(),
            }),
            _ => None,
        })
    }

    /// Returns the new end of a file whose directory was moved in the event of `end`. If names are reused, as in a swap, the
    /// two ends do not refer to each other and may be in different events.
    fn target_in_moved_dir(
        &self,
        end: &Version,
        from: &RelPath,
        history: &History,
        store: Store<'_>,
    ) -> Option<MoveTarget> {
        let path = self.dir_moves.move_in_event(from, end.dot)?.new_path(from)?;
        let distance = |put: &Version| put.dot.seq.abs_diff(end.dot.seq);
        let is_it = |put: &Version| {
            let is_unchanged = put.node().is_some_and(|node| history.has_node(&end.base, node));
            put.dot.device == end.dot.device
                && put.entry.is_some()
                && (distance(put) == 0 || (is_unchanged && distance(put) <= MAX_EVENTS_APART))
        };
        let puts = store.versions_of(&path).into_values().filter(is_it);
        let put = puts.min_by_key(distance)?;
        Some(MoveTarget {
            path,
            put: put.dot,
            node: put.entry?.node,
        })
    }

    /// Returns whether a path is an object of a git repository that stays where it is.
    pub(super) fn is_in_new_repository(&self, path: &RelPath, replica: &Replica, store: Store<'_>) -> bool {
        let Some((dir, Role::Object)) = GitDir::member(path, |entry| store.is_live(entry)) else {
            return false;
        };
        dir.file("HEAD").is_some_and(|head| {
            let state = store.path_state(&head).unwrap_or_default();
            let mut files = state.heads.iter().filter(|version| version.entry.is_some());
            files.any(|version| self.route(&head, version, replica, store).is_none())
        })
    }

    /// Returns whether one side of a conflict in a moved directory belongs at the new path, whichever device is to carry it.
    pub(in crate::engine) fn has_conflict_to_carry(
        &self,
        dir: &RelPath,
        replica: &Replica,
        store: Store<'_>,
    ) -> bool {
        let has_one = |path: RelPath| {
            let state = store.path_state(&path).unwrap_or_default();
            let mut files = state.standing().filter(|version| version.entry.is_some());
            !state.copies().is_empty()
                && files.any(|version| self.route(&path, version, replica, store).is_some())
        };
        self.dir_moves.covers(dir) && store.live_within(dir).into_iter().any(has_one)
    }

    /// Returns whether a version of a moved file is still at its old path, or an outdated one at its new path. Either may end
    /// a conflict there.
    pub(in crate::engine::folder) fn awaits_carry(
        &self,
        path: &RelPath,
        state: &PathState,
        replica: &Replica,
        store: Store<'_>,
    ) -> bool {
        let source = |version: &Version| match store.item_at(version.dot)? {
            Item::Put(put) => put.moved_from.filter(|from| from != path),
            _ => None,
        };
        self.outdated(path, state, store).is_some()
            || state.standing().filter_map(source).any(|from| {
                let old = store.path_state(&from).unwrap_or_default();
                let files = old.standing().filter(|version| version.entry.is_some());
                let mut routes = files.filter_map(|version| self.route(&from, version, replica, store));
                routes.any(|route| route.to == *path)
            })
    }
}
