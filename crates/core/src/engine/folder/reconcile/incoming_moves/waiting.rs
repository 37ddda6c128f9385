//! Other devices' directory moves that are not applied to the disk yet.

use std::collections::BTreeSet;

use crate::engine::context::Store;
use crate::engine::folder::work::installs::{Installs, covers};
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of moves that wait.
const MAX_WAITING: usize = 4_096;

#[derive(Debug, Default)]
pub(in crate::engine::folder::reconcile) struct IncomingMoves {
    /// In the order of arrival, each with the time until which more of its events are expected.
    pub(super) waiting: Vec<(DirMove, Option<BootInstant>)>,
    /// The old and new paths of `waiting`.
    pub(super) ends: BTreeSet<RelPath>,
}

impl IncomingMoves {
    /// Returns whether installs at a path wait for a move, or for the rename that applies it.
    pub(super) fn covers(&self, path: &RelPath, installs: &Installs) -> bool {
        covers(&self.ends, path) || covers(installs.renaming(), path)
    }

    pub(in crate::engine::folder::reconcile) fn deadline(&self) -> Option<BootInstant> {
        self.waiting.iter().filter_map(|(_, until)| *until).min()
    }

    pub(in crate::engine::folder::reconcile) fn timeout(&mut self, now: BootInstant) {
        for (_, until) in &mut self.waiting {
            until.take_if(|until| *until <= now);
        }
    }

    /// Returns whether a move waits whose last event has arrived.
    pub(in crate::engine::folder::reconcile) fn has_complete(&self) -> bool {
        self.waiting.iter().any(|(_, until)| until.is_none())
    }

    pub(super) fn add(
        &mut self,
        moved: DirMove,
        until: Option<BootInstant>,
        installs: &Installs,
        store: Store<'_>,
    ) {
        let mut incomplete = self.waiting.iter_mut().filter(|(_, until)| until.is_some());
        if let Some(known) = incomplete.find(|(known, _)| *known == moved) {
            known.1 = until;
        } else if self.waiting.len() < MAX_WAITING
            && (self.covers(&moved.from, installs) || store.installed(&moved.from).is_some())
        {
            self.ends.extend([moved.from.clone(), moved.to.clone()]);
            self.waiting.push((moved, until));
        }
    }
}
