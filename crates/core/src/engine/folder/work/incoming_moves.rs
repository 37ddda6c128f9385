//! Other devices' directory moves that are not applied to the disk yet.

use std::collections::{BTreeMap, BTreeSet};

use super::{Installing, NeedStage, Work};
use crate::engine::context::Store;
use crate::engine::io::{InstallAction, InstallJob, LocalChange};
use crate::ledger::DirMove;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::Installed;

/// The maximum number of moves that wait.
const MAX_WAITING: usize = 4_096;

/// Directory moves that are not applied to the disk yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct IncomingMoves {
    /// In the order of arrival, each with the time until which more of its events are expected.
    pub(in crate::engine::folder) waiting: Vec<(DirMove, Option<BootInstant>)>,
    /// The old and new paths of `waiting`.
    pub(in crate::engine::folder) ends: BTreeSet<RelPath>,
    /// The old and new paths of the renames in progress.
    pub(in crate::engine::folder) busy: BTreeSet<RelPath>,
    /// When renames at these paths ended.
    done: BTreeMap<RelPath, BootInstant>,
}

pub(in crate::engine::folder) fn covers(dirs: &BTreeSet<RelPath>, path: &RelPath) -> bool {
    !dirs.is_empty() && (dirs.contains(path) || path.ancestors().any(|dir| dirs.contains(&dir)))
}

impl IncomingMoves {
    /// Returns whether installs at a path wait for a move.
    pub(in crate::engine::folder) fn covers(&self, path: &RelPath) -> bool {
        covers(&self.ends, path) || covers(&self.busy, path)
    }

    /// Returns whether a report may be from before a rename at or above its path, both ends of which are scanned again.
    pub(in crate::engine::folder) fn outdates(&self, change: &LocalChange) -> bool {
        self.is_renaming(&change.path) || Some(change.seen_at) < self.done_at(&change.path)
    }

    /// Returns whether a rename at or above a path is in progress.
    pub(super) fn is_renaming(&self, path: &RelPath) -> bool {
        covers(&self.busy, path)
    }

    /// Returns when the last rename at or above a path ended.
    pub(super) fn done_at(&self, path: &RelPath) -> Option<BootInstant> {
        let first = (!self.done.is_empty()).then(|| path.clone());
        let dirs = std::iter::successors(first, RelPath::parent);
        dirs.filter_map(|dir| self.done.get(&dir).copied()).max()
    }

    pub(super) fn deadline(&self) -> Option<BootInstant> {
        self.waiting.iter().filter_map(|(_, until)| *until).min()
    }

    pub(in crate::engine) fn timeout(&mut self, now: BootInstant) {
        for (_, until) in &mut self.waiting {
            until.take_if(|until| *until <= now);
        }
    }

    /// Returns whether a move waits whose last event has arrived.
    pub(in crate::engine) fn has_complete(&self) -> bool {
        self.waiting.iter().any(|(_, until)| until.is_none())
    }

    pub(in crate::engine::folder) fn is_busy(&self) -> bool {
        !self.busy.is_empty()
    }

    pub(in crate::engine::folder) fn add(
        &mut self,
        moved: DirMove,
        until: Option<BootInstant>,
        store: Store<'_>,
    ) {
        let mut incomplete = self.waiting.iter_mut().filter(|(_, until)| until.is_some());
        if let Some(known) = incomplete.find(|(known, _)| *known == moved) {
            known.1 = until;
        } else if self.waiting.len() < MAX_WAITING
            && (self.covers(&moved.from) || store.installed(&moved.from).is_some())
        {
            self.ends.extend([moved.from.clone(), moved.to.clone()]);
            self.waiting.push((moved, until));
        }
    }

    /// Records the end of a rename.
    pub(in crate::engine::folder) fn finish(&mut self, ends: [&RelPath; 2], now: BootInstant) {
        if self.done.len() >= MAX_WAITING {
            let oldest = self.done.values().min().copied();
            self.done.retain(|_, at| Some(*at) != oldest);
        }
        for end in ends {
            self.busy.remove(end);
            self.done.insert(end.clone(), now);
        }
    }
}

/// Returns whether a directory above a path is about to be created.
pub(in crate::engine::folder) fn awaits_parent(work: &Work, path: &RelPath, store: Store<'_>) -> bool {
    !store.is_below_file(path)
        && path.ancestors().any(|dir| {
            matches!(work.stage(&dir), Some(NeedStage::Ready | NeedStage::Queued))
                && store.installed(&dir).is_none()
        })
}

pub(in crate::engine::folder) fn rename_job(
    work: &mut Work,
    DirMove { from, to }: &DirMove,
    top: Installed,
) -> InstallJob {
    work.incoming_moves.busy.extend([from.clone(), to.clone()]);
    work.busy.extend([from.clone(), to.clone()]);
    work.installing.push(Installing {
        path: to.clone(),
        want: None,
        move_from: Some(from.clone()),
        is_unrecorded: false,
    });
    InstallJob {
        path: to.clone(),
        expect: None,
        action: InstallAction::Move {
            from: from.clone(),
            from_expect: top.fingerprint,
            entry: top.entry,
        },
    }
}
