//! Tells renames and cancellations from other changes, which takes their events.

use std::collections::BTreeMap;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::{Dot, ShortId};
use p2p_sync_core::ledger::{Item, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;

use crate::store::StoreView;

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

impl<'a> Changes<'a> {
    pub(super) const fn new(view: &'a StoreView) -> Self {
        Self {
            view,
            events: BTreeMap::new(),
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

    /// Returns whether a lacking version is a change of its own. A cancellation leaves the members' files as they are, and a move
    /// counts at its destination.
    pub(super) fn counts(&mut self, version: &Version, lacks: Lacks<'_>) -> bool {
        if !version.base.is_empty() && self.event(version.dot).is_cancellation {
            return false;
        }
        let Some(to) = self.other_end(version).filter(|_| version.entry.is_none()) else {
            return true;
        };
        let state = self.view.path_state(&to).unwrap_or_default();
        !state.standing().any(|it| lacks(&to, it))
    }

    /// Follows a lacking version back through its moves, to the name under which the members have the same entry.
    pub(super) fn renamed_from(&mut self, version: &Version, lacks: Lacks<'_>) -> Option<RelPath> {
        let node = version.node()?;
        let mut moved = version.clone();
        loop {
            let from = self.other_end(&moved)?;
            let earlier = self.view.versions_of(&from).into_iter();
            let earlier = earlier.filter(|it| it.entry.is_some() && it.order() < moved.order());
            moved = earlier
                .max_by_key(Version::order)
                .filter(|it| it.node() == Some(node))?;
            if !lacks(&from, &moved) {
                return Some(from);
            }
        }
    }
}
