//! Decides which of the paths with needs are fetched and installed next.

use super::ready::{Class, MAX_RECENT};
use super::{INSTALL_GROUP, MAX_QUEUED, Queued, Work};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::{Output, SEND_ONLY_DIFFERS};
use crate::engine::merge::Merge;
use crate::rel_path::RelPath;

impl Work {
    /// Lets small files that were just saved overtake a backlog of other small files.
    pub(in crate::engine) fn classify_recent(&mut self) {
        let recent = self.ready_puts.take_recent();
        if self.fetching.count(Class::Small) < MAX_RECENT {
            return;
        }
        let room = MAX_RECENT.saturating_sub(self.fetching.count(Class::Recent));
        for path in recent.into_iter().take(room) {
            self.unpack(&path);
            if self.ready_puts.take(Class::Small, &path) {
                self.ready_puts.insert(Class::Recent, path);
            }
        }
    }

    /// Takes the next put of a class, if there is room for it.
    pub(in crate::engine) fn next_put(&mut self, class: Class, may_fetch: bool) -> Option<RelPath> {
        self.unpack_next();
        let size = self.bytes_needed(self.ready_puts.peek(class)?);
        let has_room = match class {
            Class::Local => self.queue.len() < MAX_QUEUED,
            _ => may_fetch && self.fetching.admits(class, size),
        };
        has_room.then(|| self.ready_puts.pop(class))?
    }

    pub(in crate::engine) fn take_ready_ancestors(&mut self, path: &RelPath) -> Vec<RelPath> {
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
        self.restore_dir_inodes(cx);
        let recovered = std::mem::take(&mut self.work.recovered);
        self.recover_edits(&recovered, &merge.replica);
        for path in recovered {
            // The update may record the need again.
            cx.pending.set_need(&path, false);
            self.update_need(&path, merge, cx);
            self.look_at_dates_above(&path, merge, cx);
        }
        self.recover_dir_renames(cx.store());
    }

    /// Drops unused temporary files, but not while installs are in progress, since one of them may copy the file.
    pub(in crate::engine) fn drop_unused(&mut self, cx: &mut Context<'_>) {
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
    pub(in crate::engine) fn schedule_removes(&mut self, merge: &Merge, store: Store<'_>) {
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
            if !merge.may_install(&path, store) {
                self.work.wait_for_answer(path, SEND_ONLY_DIFFERS);
                continue;
            }
            let have = store.installed(&path);
            if self.hold_if_pending(&path, have.as_ref(), store) {
                continue;
            }
            if self.work.waits_for_set(&path, store) || self.work.waits_for_origin(&path, have.as_ref()) {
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
