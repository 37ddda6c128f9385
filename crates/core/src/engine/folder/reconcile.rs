//! Brings the folder to the wanted state: turns the needs in [`Work`](super::work::Work) into installs, and records the results.

mod fetch;
pub(super) mod incoming_moves;
mod install;
mod old_ends;
mod untracked;

use self::incoming_moves::recover_incoming_moves;
use super::Folder;
use super::unpublished::Unpublished;
use super::work::explain::{DELETION_HELD, JOIN_HELD};
use super::work::{INSTALL_GROUP, MAX_QUEUED, Queued};
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::SEND_ONLY_DIFFERS;
use crate::rel_path::RelPath;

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

    /// Queues removals, deepest paths first. They overtake puts that wait for their window, except those that want the removed
    /// content. Few are queued ahead, since any other file may still turn out to have been moved.
    pub(in crate::engine) fn schedule_removes(&mut self, global: &GlobalState, store: Store<'_>) {
        self.successors.release(&mut self.work);
        let limit = if self.work.ready_puts.is_empty() {
            self.work.ready_removes.append(&mut self.work.deferred_removes);
            INSTALL_GROUP
        } else {
            // A backlog of fetches may never let the queue get shorter than this.
            MAX_QUEUED
        };
        while self.work.queue.len() < limit {
            let Some(path) = self.work.ready_removes.pop_last() else {
                break;
            };
            if self.work.must_defer_removal(&path) {
                self.work.deferred_removes.insert(path);
                continue;
            }
            if self.awaits_rename(&path) {
                self.work.hold_back(&path);
                continue;
            }
            if !global.may_install(&path, store) {
                self.work.wait_for_answer(path, SEND_ONLY_DIFFERS);
                continue;
            }
            let have = store.installed(&path);
            if self
                .mass
                .hold_if_pending(&path, have.as_ref(), &self.dir_moves, &mut self.work, store)
            {
                continue;
            }
            if self.work.waits_for_set(&path, store)
                || self.work.waits_for_origin(&path, have.as_ref())
                || have.is_some_and(|have| self.successors.hold(&path, &have, &mut self.work, store))
            {
                continue;
            }
            self.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: None,
            });
        }
    }

    /// Returns whether installs wait for late changes to be published. Once a move is applied to the disk, nothing shows that
    /// these were made before it.
    pub(in crate::engine) fn waits_for_late_changes(&mut self) -> bool {
        if self.followers.has_late_changes() && !self.has_publishable() {
            self.followers.end_late_changes();
        }
        self.followers.has_late_changes()
    }
}

/// Returns which answer of the user a path waits for.
pub(in crate::engine) fn waits_for_answer(unpublished: &Unpublished, path: &RelPath) -> Option<&'static str> {
    if unpublished.awaits_join_choice(path) {
        Some(JOIN_HELD)
    } else if unpublished.guard().holds(path) {
        Some(DELETION_HELD)
    } else {
        None
    }
}
