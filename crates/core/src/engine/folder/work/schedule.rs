//! Decides which of the paths with needs are fetched and installed next.

use super::ready::{Class, MAX_RECENT};
use super::similar::similar;
use super::{INSTALL_GROUP, MAX_QUEUED, NeedStage, Work};
use crate::engine::context::{Context, Store};
use crate::engine::io::FetchJob;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

impl Work {
    /// Starts a round of puts, in which small files that were just saved overtake a backlog of other small files. Returns whether
    /// the install queue is short enough for further fetches.
    pub(in crate::engine::folder) fn prepare_puts(&mut self) -> bool {
        let recent = self.ready_puts.take_recent();
        if self.fetching.count(Class::Small) >= MAX_RECENT {
            let free = MAX_RECENT.saturating_sub(self.fetching.count(Class::Recent));
            for path in recent.into_iter().take(free) {
                self.unpack(&path);
                if self.ready_puts.take(Class::Small, &path) {
                    self.ready_puts.insert(Class::Recent, path);
                }
            }
        }
        self.installs.queue_len() < MAX_QUEUED
    }

    /// Takes the next put of a class, if there is room for it.
    pub(in crate::engine::folder) fn next_put(&mut self, class: Class, may_fetch: bool) -> Option<RelPath> {
        self.unpack_next();
        let size = self.bytes_needed(self.ready_puts.peek(class)?);
        let has_room = match class {
            Class::Local => self.installs.queue_len() < MAX_QUEUED,
            _ => may_fetch && self.fetching.admits(class, size),
        };
        has_room.then(|| self.ready_puts.pop(class))?
    }

    /// Adds a path that was ready in `class` to the fetch of its content, or makes it ready again if the window is full. Returns
    /// the job of a new fetch, to which the caller must add the sources.
    pub(in crate::engine::folder) fn start_fetch(
        &mut self,
        path: RelPath,
        class: Class,
        (content, size): (ContentHash, u64),
        installed: Option<ContentHash>,
        store: Store<'_>,
    ) -> Option<FetchJob> {
        let class = match class {
            Class::Recent => class,
            _ => self.fetch_class(&path, size),
        };
        let is_new = !self.is_fetching(&content);
        if is_new && !self.fetching.admits(class, size) {
            self.ready_puts.insert(self.fetch_class(&path, size), path);
            return None;
        }
        let overtaken = self.overtaken.start(&path, content, size, &mut self.temp_files);
        let bases: Vec<ContentHash> = overtaken.into_iter().chain(installed).collect();
        let similar = bases.is_empty().then(|| similar(&path, size, store)).flatten();
        self.set_stage(&path, NeedStage::Fetching);
        self.fetching.add(content, size, class, Some(path));
        is_new.then_some(FetchJob {
            content,
            size,
            from: Vec::new(),
            sure: 0,
            bases,
            similar,
        })
    }

    /// Starts a round of removals; returns the length up to which they may fill the install queue. Few are queued ahead, since
    /// any other file may still turn out to have been moved.
    pub(in crate::engine::folder) fn prepare_removals(&mut self) -> usize {
        if self.ready_puts.is_empty() {
            self.ready_removes.append(&mut self.deferred_removes);
            INSTALL_GROUP
        } else {
            // A backlog of fetches may never let the queue get shorter than this.
            MAX_QUEUED
        }
    }

    /// Takes the next removal, deepest paths first, while the install queue is shorter than `limit`. Removals overtake puts that
    /// wait for their window, except those that want the removed content.
    pub(in crate::engine::folder) fn next_removal(&mut self, limit: usize) -> Option<RelPath> {
        while self.installs.queue_len() < limit {
            let path = self.ready_removes.pop_last()?;
            if !self.must_defer_removal(&path) {
                return Some(path);
            }
            self.deferred_removes.insert(path);
        }
        None
    }

    /// Drops unused temporary files, but not while installs are in progress, since one of them may copy the file.
    pub(in crate::engine::folder) fn drop_unused(&mut self, cx: &mut Context<'_>) {
        if !self.installs.is_running() {
            let is_needed =
                |content: &ContentHash| self.fetching.contains(content) || self.overtaken.is_base(content);
            self.temp_files.drop_discarded(is_needed, cx);
        }
    }
}
