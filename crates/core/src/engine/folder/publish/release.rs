//! Queues the changes whose wait is over.

use crate::engine::context::Context;
use crate::engine::context::lock_queries::Grant;
use crate::engine::folder::Folder;
use crate::engine::folder::connections::Connections;
use crate::engine::folder::renames::release::{OldPath, Release};
use crate::engine::folder::renames::within;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::global::GlobalState;
use crate::rel_path::RelPath;

impl Folder {
    /// Detects renames in the new reports, and queues those that are complete and allowed. Returns the leases that connected
    /// devices must be asked to end for them.
    pub(in crate::engine) fn release_renames(
        &mut self,
        peers: &impl Connections,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Vec<Grant> {
        self.vanished.expire(cx.now.boot);
        let (renames, mut deps) = self.split_renames();
        renames.detect(&mut deps, global, cx);
        let ready = match renames.next_release(peers, &mut deps, global, cx) {
            Release::Wait => return Vec::new(),
            Release::Recall(leases) => return leases,
            Release::Ready(ready) => ready,
        };
        for (from, to) in ready {
            let (renames, mut deps) = self.split_renames();
            match renames.close(&from, &mut deps, &global.replica, cx.store()) {
                None => continue,
                Some(OldPath::Vacated) => {}
                Some(OldPath::Reused) => self.followers.note_reused(&from, &global.replica, cx.store()),
                Some(OldPath::ToRestore) => self.restore_source(&from, global, cx),
            }
            self.work.resume_within([&from, &to]);
        }
        self.renames.unpark(&mut self.unpublished, cx.now.boot);
        Vec::new()
    }

    /// Restores the source of a rename whose target this device may not write. The target stays as a local file.
    fn restore_source(&mut self, from: &RelPath, global: &GlobalState, cx: &mut Context<'_>) {
        for path in within(self.unpublished.waiting(WaitsFor::Rename), from) {
            if self.unpublished.observed(&path).is_none() {
                self.unpublished.remove(WaitsFor::Rename, &path);
                self.replace_row(&path, None, global, cx);
            }
        }
    }

    /// Queues the moved files, imports and dates that need not wait any more; returns whether an event is due.
    pub(in crate::engine) fn release_changes(&mut self, cx: &mut Context<'_>) -> bool {
        self.unpublished.give_up_waiting(cx.now.boot);
        for (copy, change) in self.unpublished.take_all(WaitsFor::MoveTarget) {
            self.unpublished.requeue(copy, change);
        }
        self.unpublished.release_behind_installs(&self.work, cx);
        // Whether a joiner's dates count is known only once the whole folder has been compared. Other changes go first, so that
        // few are left to compare the dates with.
        let has_dates = !self.unpublished.waiting(WaitsFor::ChangesBelow).is_empty();
        if has_dates && !self.state.is_joining() && !self.has_publishable() {
            self.unpublished.release_dates(|dir| self.renames.covers(dir));
        }
        !self.state.is_suspended()
            && self.state.phase != Phase::Removed
            && !self.unpublished.queue().is_empty()
            && self.pace.may_publish()
            && cx.now.boot >= self.pace.next_at()
    }

    /// Compares the ends of renames with the disk once no local change is left to publish.
    pub(in crate::engine) fn recheck_renames(&mut self, cx: &mut Context<'_>) {
        if self.state.phase == Phase::Running
            && self.is_all_published()
            && !self.unpublished.guard().is_scanning()
        {
            self.renames.start_recheck(cx);
        }
    }
}
