//! Compares a path's version with what the members have confirmed, so that a series of changes counts by its net effect.

use std::collections::BTreeMap;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::ledger::{Item, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_daemon_api::backlog::Change;

use p2p_sync_daemon_store::StoreView;

/// Returns whether the members in question lack a version.
pub(super) type Lacks<'a> = &'a dyn Fn(&RelPath, &Version) -> bool;

/// Reads each event once, because paths visit them in no particular order.
pub(super) struct Changes<'a> {
    view: &'a StoreView,
    events: BTreeMap<(ShortId, u64), Summary>,
}

#[derive(Default)]
struct Summary {
    is_cancellation: bool,
    /// The other end of each move, by item: a Put's source or a Del's destination.
    moves: BTreeMap<u32, RelPath>,
}

impl Summary {
    fn of(event: &VerifiedEvent) -> Self {
        let dirs = event.dir_moves();
        let other_end = |item: &Item| match item {
            Item::Put(put) => (put.moved_from.clone())
                .or_else(|| dirs.iter().find_map(|dir| put.path.rebased(&dir.to, &dir.from))),
            Item::Del { path, moved_to, .. } => {
                (moved_to.clone()).or_else(|| dirs.iter().find_map(|dir| path.rebased(&dir.from, &dir.to)))
            }
            _ => None,
        };
        let items = (0..).zip(&event.body.items);
        Self {
            is_cancellation: event.is_cancellation(),
            moves: items
                .filter_map(|(number, item)| Some((number, other_end(item)?)))
                .collect(),
        }
    }
}

fn newest<'v>(versions: impl Iterator<Item = &'v Version>) -> Option<&'v Version> {
    versions.max_by_key(|it| it.order())
}

impl<'a> Changes<'a> {
    pub(super) const fn new(view: &'a StoreView) -> Self {
        Self {
            view,
            events: BTreeMap::new(),
        }
    }

    /// Returns what a lacking version changes for the members. A move counts at its destination, and the entries of a renamed
    /// directory count with it.
    pub(super) fn of(&mut self, path: &RelPath, version: &Version, lacks: Lacks<'_>) -> Option<Change> {
        // A cancellation leaves the members' files as they are.
        if !version.base.is_empty() && self.event(version.dot).is_cancellation {
            return None;
        }
        let Some(node) = version.node() else {
            let all = self.view.versions_of(path);
            let is_there =
                newest(all.iter().filter(|it| !lacks(path, it))).is_some_and(|it| it.entry.is_some());
            return (is_there && !self.lives_elsewhere(version, lacks)).then_some(Change::Deletion);
        };
        match (self.confirmed_copy(path, version, lacks), node) {
            (Some((from, copy)), _) if from == *path => {
                let mode = |it: &Version| it.entry.as_ref().map(|it| it.mode);
                // A directory's time follows its entries.
                let is_changed =
                    mode(&copy) != mode(version) || (!node.is_dir() && copy.entry != version.entry);
                is_changed.then_some(Change::Attributes)
            }
            (Some((from, _)), _) => {
                (!self.follows_parent(&from, path, lacks)).then_some(Change::Rename { from })
            }
            (None, &Node::File { size, .. }) => Some(Change::File { size }),
            (None, Node::Dir) => Some(Change::Directory),
            (None, Node::Link { .. }) => Some(Change::Link),
        }
    }

    fn event(&mut self, Dot { device, seq, .. }: Dot) -> &Summary {
        self.events.entry((device, seq)).or_insert_with(|| {
            let event = self.view.event(device, seq);
            let event = event.and_then(|stored| stored.event.read_stored().ok());
            event.as_ref().map(Summary::of).unwrap_or_default()
        })
    }

    fn other_end(&mut self, version: &Version) -> Option<RelPath> {
        self.event(version.dot).moves.get(&version.dot.item).cloned()
    }

    /// Returns whether a deletion begins a series of moves that ends in an entry which the members lack.
    fn lives_elsewhere(&mut self, deletion: &Version, lacks: Lacks<'_>) -> bool {
        let mut last = deletion.clone();
        while let Some(to) = self.other_end(&last) {
            let state = self.view.path_state(&to).unwrap_or_default();
            match newest(state.standing().filter(|it| lacks(&to, it))) {
                Some(next) if next.entry.is_some() => return true,
                Some(next) if next.order() > last.order() => last = next.clone(),
                _ => break,
            }
        }
        false
    }

    /// Follows a lacking version back through its moves, to the path at which the members have the same content.
    fn confirmed_copy(
        &mut self,
        path: &RelPath,
        version: &Version,
        lacks: Lacks<'_>,
    ) -> Option<(RelPath, Version)> {
        if version.base.is_empty() {
            self.other_end(version)?;
        }
        let (mut path, mut until) = (path.clone(), None);
        loop {
            let all = self.view.versions_of(&path);
            let confirmed = newest(all.iter().filter(|it| !lacks(&path, it)));
            if let Some(copy) = confirmed.filter(|it| it.node() == version.node()) {
                return Some((path, copy.clone()));
            }
            let is_earlier = |it: &Version| until.is_none_or(|until| it.order() < until);
            let same = all
                .iter()
                .filter(|it| it.node() == version.node() && is_earlier(it) && lacks(&path, it));
            let moves = same.filter_map(|it| Some((it.order(), self.other_end(it)?)));
            let (order, from) = moves.max()?;
            (path, until) = (from, Some(order));
        }
    }

    /// Returns whether the rename of a directory explains that of an entry in it.
    fn follows_parent(&mut self, from: &RelPath, to: &RelPath, lacks: Lacks<'_>) -> bool {
        let Some(parent) = to.parent().filter(|_| from.file_name() == to.file_name()) else {
            return false;
        };
        let state = self.view.path_state(&parent).unwrap_or_default();
        let origin = state
            .winner()
            .and_then(|it| self.confirmed_copy(&parent, it, lacks));
        origin.is_some_and(|(origin, _)| Some(origin) == from.parent())
    }
}
