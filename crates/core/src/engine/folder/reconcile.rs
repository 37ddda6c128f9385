//! Brings the folder to the wanted state: turns the needs in [`Work`](super::work::Work) into installs, and records the results.

mod fetch;
mod incoming_moves;
mod install;
mod interim_modes;
mod last_copies;
mod old_ends;
pub(in crate::engine) mod schedule;
mod untracked;

use std::collections::BTreeMap;

use self::incoming_moves::waiting::IncomingMoves;
use self::last_copies::LastCopies;
use super::Folder;
use super::connections::Connections;
use super::work::busy_writers::BusyWriters;
use super::work::file_sets::SetOrder;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The state that only this module uses.
#[derive(Debug, Default)]
pub(in crate::engine) struct Reconciler {
    /// Paths with needs of an earlier run, to be checked once the engine runs.
    recovered: Vec<RelPath>,
    moves: IncomingMoves,
    busy_writers: BusyWriters,
    set_order: SetOrder,
    last_copies: LastCopies,
    /// The untracked entries whose move has failed, by new path. Their new directory may not have been installed yet.
    unmoved: BTreeMap<RelPath, RelPath>,
}

impl Reconciler {
    pub(super) fn new(recovered: Vec<RelPath>) -> Self {
        Self {
            recovered,
            ..Self::default()
        }
    }

    pub(in crate::engine) const fn last_copies(&mut self) -> &mut LastCopies {
        &mut self.last_copies
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        self.moves.deadline().map(|at| (at, "apply part of a move"))
    }
}

impl Folder {
    /// Checks the paths with needs of an earlier run.
    pub(in crate::engine) fn recover_needs(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        self.restore_dir_inodes(cx);
        let recovered = std::mem::take(&mut self.reconciler.recovered);
        self.followers
            .recover_edits(&recovered, &global.replica, cx.store());
        for path in recovered {
            // The update may record the need again.
            cx.pending.set_need(&path, false);
            self.update_need(&path, global, cx);
            self.update_dirs_above(&path, global, cx);
        }
        self.reconciler
            .recover_moves(&self.work, &self.dir_moves, cx.store());
    }

    /// Ends the waits of paths and moves whose time has come.
    pub(in crate::engine) fn work_timeout(&mut self, now: BootInstant, connections: &impl Connections) {
        self.reconciler.moves.timeout(now);
        self.work.retry_due(now, connections.devices().next().is_some());
    }

    /// Returns whether installs wait for late changes to be published. Once a move is applied to the disk, nothing shows that
    /// these were made before it.
    fn waits_for_late_changes(&mut self) -> bool {
        if self.followers.has_late_changes() && !self.has_publishable() {
            self.followers.end_late_changes();
        }
        self.followers.has_late_changes()
    }
}
