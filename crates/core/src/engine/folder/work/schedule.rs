//! Decides which of the paths with needs are fetched and installed next.

use super::ready::{Class, MAX_RECENT};
use super::{INSTALL_GROUP, Installing, MAX_QUEUED, Work};
use crate::engine::context::Context;
use crate::engine::io::{InstallJob, Output};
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

    /// Starts jobs that restore file modes for the group that was just left.
    pub(in crate::engine) fn restore_modes(&mut self, jobs: Vec<InstallJob>, cx: &mut Context<'_>) {
        self.unrecorded = jobs;
        self.start_unrecorded(cx);
    }

    pub(in crate::engine::folder) fn start_unrecorded(&mut self, cx: &mut Context<'_>) {
        let count = self.unrecorded.len().min(INSTALL_GROUP);
        if count == 0 || self.is_installing() {
            return;
        }
        let jobs: Vec<InstallJob> = self.unrecorded.drain(..count).collect();
        for job @ InstallJob { path, .. } in &jobs {
            self.busy.insert(path.clone());
            self.installing.push(Installing {
                path: path.clone(),
                want: None,
                move_from: job.untracked_source().cloned(),
                is_unrecorded: true,
            });
        }
        cx.emit(Output::Install(jobs));
    }

    /// Drops unused temporary files, but not while installs are in progress, since one of them may copy the file.
    pub(in crate::engine) fn drop_unused(&mut self, cx: &mut Context<'_>) {
        if self.unused.is_empty() || self.is_installing() {
            return;
        }
        let mut unused = std::mem::take(&mut self.unused);
        unused.retain(|content| {
            let is_wanted = self.held.contains_key(content) || self.is_fetching(content);
            !is_wanted && !self.overtaken.is_base(content)
        });
        for content in &unused {
            self.flushed.remove(content);
        }
        if !unused.is_empty() {
            cx.emit_now(Output::DropContent(unused.into_iter().collect()));
        }
    }
}
