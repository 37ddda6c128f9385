//! Brings the folder to the wanted state: turns the needs in [`Work`](super::work::Work) into installs, and records the results.

mod fetch;
pub(super) mod incoming_moves;
mod install;
mod old_ends;
pub(in crate::engine) mod schedule;
mod untracked;

use self::incoming_moves::recover_incoming_moves;
use super::Folder;
use super::connections::Connections;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::time::BootInstant;

impl Folder {
    /// Checks the paths with needs of an earlier run.
    pub(in crate::engine) fn recover_needs(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        self.restore_dir_inodes(cx);
        let recovered = std::mem::take(&mut self.work.recovered);
        self.followers
            .recover_edits(&recovered, &global.replica, cx.store());
        for path in recovered {
            // The update may record the need again.
            cx.pending.set_need(&path, false);
            self.update_need(&path, global, cx);
            self.update_dirs_above(&path, global, cx);
        }
        recover_incoming_moves(&mut self.work, &self.dir_moves, cx.store());
    }

    /// Ends the waits of paths and moves whose time has come.
    pub(in crate::engine) fn work_timeout(&mut self, now: BootInstant, connections: &impl Connections) {
        self.work.incoming_moves.timeout(now);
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
