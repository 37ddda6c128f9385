//! Decides which of the paths with needs are fetched and installed next.

use super::ready::{Class, MAX_RECENT};
use super::{INSTALL_GROUP, MAX_QUEUED, Queued, Stage, Work};
use crate::engine::{Context, FetchJob, Folder, Merge, Output, Parts, Phase, SEND_ONLY_DIFFERS, Store};
use crate::file_set::IN_USE;
use crate::rel_path::RelPath;
use crate::time::Now;

impl Work {
    /// Lets small files that were just saved overtake a backlog of other small files.
    fn classify_recent(&mut self) {
        let recent = self.ready_puts.take_recent();
        if self.fetching.count(Class::Small) < MAX_RECENT {
            return;
        }
        let room = MAX_RECENT.saturating_sub(self.fetching.count(Class::Recent));
        for path in recent.into_iter().take(room) {
            if self.ready_puts.take(Class::Small, &path) {
                self.ready_puts.insert(Class::Recent, path);
            }
        }
    }

    /// Takes the next put of a class, if there is room for it.
    fn next_put(&mut self, class: Class, may_fetch: bool) -> Option<RelPath> {
        let size = self.bytes_needed(self.ready_puts.peek(class)?);
        let has_room = match class {
            Class::Local => self.queue.len() < MAX_QUEUED,
            _ => may_fetch && self.fetching.admits(class, size),
        };
        has_room.then(|| self.ready_puts.pop(class))?
    }

    fn take_ready_ancestors(&mut self, path: &RelPath) -> Vec<RelPath> {
        if self.ready_puts.peek(Class::Local).is_none() {
            return Vec::new();
        }
        let ancestors = path.ancestors();
        let mut dirs: Vec<RelPath> = ancestors
            .filter(|dir| self.ready_puts.take(Class::Local, dir))
            .collect();
        dirs.sort();
        dirs
    }
}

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
            let is_wanted = self.work.held.contains_key(content) || self.work.is_fetching(content);
            !is_wanted && !self.work.overtaken.is_base(content)
        });
        for content in &unused {
            self.work.flushed.remove(content);
        }
        if !unused.is_empty() {
            cx.emit_now(Output::DropContent(unused.into_iter().collect()));
        }
    }

    /// Queues removals, deepest paths first. They overtake puts that wait for their window, except those that want the removed
    /// content. Few are queued ahead, since any other file may still turn out to have been moved.
    fn schedule_removes(&mut self, merge: &Merge, store: Store<'_>) {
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
        if self.folder.paused || self.folder.halted || self.folder.phase == Phase::Removed {
            self.folder.work.fetching.cancel_all();
        }
        if self.folder.phase != Phase::Running || self.folder.rests() {
            return;
        }
        self.folder.work.unblock();
        self.folder.work.look_again();
        self.folder.work.release_sets(cx.store());
        self.folder.work.try_what_appeared(cx.now);
        self.schedule_puts(cx);
        self.folder.work.cancel_unneeded();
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

    /// Starts puts of every class, each as far as its window allows.
    fn schedule_puts(&mut self, cx: &mut Context<'_>) {
        let mut jobs = Vec::new();
        self.folder.work.classify_recent();
        let may_fetch = self.folder.work.queue.len() < MAX_QUEUED;
        for class in Class::ALL {
            while let Some(path) = self.folder.work.next_put(class, may_fetch) {
                // A directory gets its mode before a file overtakes the queue and is installed in it.
                for dir in self.folder.work.take_ready_ancestors(&path) {
                    self.start_put(dir, Class::Local, &mut jobs, cx);
                }
                self.start_put(path.clone(), class, &mut jobs, cx);
                if self.folder.work.ready_puts.contains(class, &path) {
                    break;
                }
            }
        }
        if !jobs.is_empty() {
            cx.emit_now(Output::Fetch(jobs));
        }
    }

    fn start_put(&mut self, path: RelPath, class: Class, jobs: &mut Vec<FetchJob>, cx: &mut Context<'_>) {
        // The file of a removal may have been moved here while the path waited for its window.
        if self.folder.work.stage(&path) == Some(Stage::Installing) {
            return;
        }
        if self.folder.local.renames.covers(&path) || self.folder.ignoring.holds(&path) {
            return self.folder.work.set_stage(&path, Stage::Parked);
        }
        if let Some(reason) = self.folder.waits_for_answer(&path) {
            return self.folder.work.wait_for_answer(path, reason);
        }
        let Some(want) = self.merge.want(&path, cx.store()) else {
            return self.folder.update_need(&path, &self.merge, cx);
        };
        if !self.merge.may_install(&path, cx.store()) {
            return self.folder.work.wait_for_answer(path, SEND_ONLY_DIFFERS);
        }
        let have = cx.store().installed(&path);
        if self.folder.hold_if_pending(&path, have.as_ref(), cx.store()) {
            return;
        }
        if self
            .merge
            .has_busy_writer(&path, have.as_ref(), cx.now, cx.store())
        {
            return self.folder.work.park(&path, Some(IN_USE.to_owned()), cx.now);
        }
        if !self.folder.work.waits_for_set(&path, cx.store()) {
            self.schedule_put(path, class, &want, have.as_ref(), jobs, cx.store());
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
