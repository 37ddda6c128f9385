//! Decides which of the paths with needs are fetched and installed next.

use super::{INSTALL_GROUP, Queued, Stage};
use crate::engine::{Context, Folder, Merge, Output, Parts, Phase, SEND_ONLY_DIFFERS, Store};
use crate::file_set::IN_USE;
use crate::time::Now;

impl Folder {
    /// Checks the paths with needs of an earlier run.
    pub(in crate::engine) fn recover_needs(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let recovered = std::mem::take(&mut self.work.recovered);
        self.recover_edits(&recovered, &merge.replica);
        for path in recovered {
            // The update may record the need again.
            cx.pending.set_need(&path, false);
            self.update_need(&path, merge, cx);
            self.look_at_dates_above(&path, merge, cx);
        }
    }

    /// Drops unused temporary files, but not while installs are in progress, since one of them may copy the file.
    fn drop_unused(&mut self, cx: &mut Context<'_>) {
        if self.work.unused.is_empty() || self.work.is_installing() {
            return;
        }
        let mut unused = std::mem::take(&mut self.work.unused);
        unused.retain(|content| {
            let is_wanted = self.work.held.contains_key(content) || self.work.fetching.contains_key(content);
            !is_wanted && !self.work.overtaken.is_base(content)
        });
        for content in &unused {
            self.work.flushed.remove(content);
        }
        if !unused.is_empty() {
            cx.emit_now(Output::DropContent(unused.into_iter().collect()));
        }
    }

    /// Queues removals: after puts, so that the file of a rename is not deleted first, and deepest paths first. At most one group
    /// is queued ahead, since any other file may still turn out to have been moved.
    fn schedule_removes(&mut self, merge: &Merge, store: Store<'_>) {
        if !self.work.ready_puts.is_empty() {
            return;
        }
        while self.work.queue.len() < INSTALL_GROUP {
            let Some(path) = self.work.ready_removes.pop_last() else {
                break;
            };
            if self.local.renames.covers(&path) {
                self.work.hold_back(&path);
                continue;
            }
            if !merge.may_install(&path, store) {
                self.work.wait_for_answer(path, SEND_ONLY_DIFFERS);
                continue;
            }
            let have = store.installed(&path);
            if self.hold_if_pending(&path, have.as_ref(), store) {
                continue;
            }
            if self.work.waits_for_set(&path, store) {
                continue;
            }
            self.work.enqueue(Queued {
                path,
                fetched: None,
                move_from: None,
            });
        }
    }
}

impl Parts {
    /// Starts all fetches and installs that are possible now.
    pub(in crate::engine) fn schedule(&mut self, cx: &mut Context<'_>) {
        if self.folder.phase != Phase::Running || self.folder.rests() {
            return;
        }
        self.folder.work.unblock();
        self.folder.work.look_again();
        self.folder.work.release_sets(cx.store());
        self.folder.work.try_what_appeared(cx.now);
        self.schedule_puts(cx);
        self.folder.schedule_removes(&self.merge, cx.store());
        if self.folder.work.is_empty() && !self.folder.work.failed.is_empty() {
            let failed = std::mem::take(&mut self.folder.work.failed);
            self.folder.work.unused.extend(failed);
        }
        self.folder.drop_unused(cx);
        // Files installed before the comparison has ended durably would be taken for another group's after a crash.
        if self.folder.work.installing.is_empty() && !self.folder.local.is_releasing() {
            self.folder.start_installs(&self.merge, cx);
            self.folder.drop_unused(cx);
        }
    }

    fn schedule_puts(&mut self, cx: &mut Context<'_>) {
        let mut jobs = Vec::new();
        while let Some(path) = self.folder.work.ready_puts.pop_first() {
            if self.folder.local.renames.covers(&path) || self.folder.ignoring.holds(&path) {
                self.folder.work.set_stage(&path, Stage::Parked);
                continue;
            }
            if let Some(reason) = self.folder.waits_for_answer(&path) {
                self.folder.work.wait_for_answer(path, reason);
                continue;
            }
            let Some(want) = self.merge.want(&path, cx.store()) else {
                self.folder.update_need(&path, &self.merge, cx);
                continue;
            };
            if !self.merge.may_install(&path, cx.store()) {
                self.folder.work.wait_for_answer(path, SEND_ONLY_DIFFERS);
                continue;
            }
            let have = cx.store().installed(&path);
            if self.folder.hold_if_pending(&path, have.as_ref(), cx.store()) {
                continue;
            }
            if self
                .merge
                .has_busy_writer(&path, have.as_ref(), cx.now, cx.store())
            {
                self.folder.work.park(&path, Some(IN_USE.to_owned()), cx.now);
                continue;
            }
            if self.folder.work.waits_for_set(&path, cx.store()) {
                continue;
            }
            if !self.folder.work.may_fetch(want.entry.node.size()) {
                self.folder.work.ready_puts.insert(path);
                break;
            }
            self.schedule_put(path, &want, have.as_ref(), &mut jobs, cx.store());
        }
        if !jobs.is_empty() {
            cx.emit_now(Output::Fetch(jobs));
        }
    }

    /// Makes the paths ready whose retry is due.
    pub(in crate::engine) fn work_timeout(&mut self, now: Now) {
        while let Some((at, path)) = self.folder.work.retry.first().cloned() {
            if at > now.boot {
                break;
            }
            self.folder.work.retry.pop_first();
            let parked = self.folder.work.stage(&path) == Some(Stage::Parked);
            let alone = self.folder.work.unsourced.contains(&path) && self.peers.connected().next().is_none();
            // The retry may have been scheduled for another reason, before the path was suspended.
            if parked && !alone && !self.folder.work.given_up.contains(&path) {
                self.folder.work.make_ready(&path);
            }
        }
    }
}
