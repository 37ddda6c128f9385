//! Queued changes that cannot be published yet: they wait for a lock, for a directory rename that holds their other end, or for
//! a program to finish a file or a save.
//!
//! A move waits as a whole. If its target went first and then lost its authority, the deletion of its source would remove the
//! files everywhere.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::folder::Folder;
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::folder::unpublished::change::Change;
use crate::rel_path::RelPath;

impl Folder {
    /// Returns a test for whether a queued change waits. `lacks_lock` has the arguments of `Leasing::blocks`.
    fn blocked<'l>(
        &'l self,
        lacks_lock: impl Fn(&RelPath, bool) -> bool + 'l,
    ) -> impl Fn(&RelPath, &Change) -> bool + 'l {
        let mut waiting = BTreeSet::new();
        for path in self.leasing.waiting.keys() {
            if (self.unpublished.queue().get(path)).is_some_and(|change| lacks_lock(path, change.is_dir())) {
                waiting.insert(path);
            }
        }
        let (parts, parked) = (self.renames.parts(), self.unpublished.waiting(WaitsFor::Rename));
        let dirs: BTreeSet<_> = waiting.iter().filter_map(|path| parts.get(*path)).collect();
        // In separate events, the moves of a swap would read as a move and its reversal.
        let ends: BTreeSet<_> = dirs.iter().flat_map(|moved| [&moved.from, &moved.to]).collect();
        // A directory's rename is no save.
        let is_saving = |path: &RelPath, is_dir| {
            self.unpublished.saves().holds(path, is_dir) && !parts.contains_key(path)
        };
        move |path, change| {
            let other_end = || self.unpublished.pairs().other_end(path);
            lacks_lock(path, change.is_dir())
                || self.unpublished.is_unfinished(path, change.is_dir())
                || (is_saving(path, change.is_dir())
                    || other_end().is_some_and(|other| is_saving(other, false)))
                || (!parked.is_empty() && other_end().is_some_and(|other| parked.contains_key(other)))
                || (!waiting.is_empty() && other_end().is_some_and(|other| waiting.contains(other)))
                || (!ends.is_empty()
                    && parts
                        .get(path)
                        .is_some_and(|moved| ends.contains(&moved.from) || ends.contains(&moved.to)))
        }
    }

    /// Returns whether a queued change waits for nothing, or only for a lease that was granted.
    pub(in crate::engine::folder) fn has_publishable(&self) -> bool {
        if self.unpublished.queue().is_empty() {
            return false;
        }
        let leasing = &self.leasing;
        let lacks_lock = |path: &RelPath, is_dir| !leasing.allows_publishing(path, is_dir);
        let is_blocked = self.blocked(lacks_lock);
        self.unpublished
            .queue()
            .iter()
            .any(|(path, change)| !is_blocked(path, change))
    }

    /// Removes the changes that wait from the queue, and returns them.
    pub(super) fn take_blocked(&mut self) -> BTreeMap<RelPath, Change> {
        let leasing = &self.leasing;
        if leasing.is_idle()
            && !self.unpublished.has_unfinished()
            && self.unpublished.saves().is_empty()
            && self.unpublished.waiting(WaitsFor::Rename).is_empty()
        {
            return BTreeMap::new();
        }
        let paths: Vec<RelPath> = {
            let is_blocked = self.blocked(|path, is_dir| leasing.blocks(path, is_dir));
            let blocked = self
                .unpublished
                .queue()
                .iter()
                .filter(|(path, change)| is_blocked(path, change));
            blocked.map(|(path, _)| path.clone()).collect()
        };
        paths
            .iter()
            .filter_map(|path| self.unpublished.remove(WaitsFor::Event, path))
            .collect()
    }
}
