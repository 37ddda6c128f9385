//! Puts the two ends of a rename into one event, so that devices that receive it move the file instead of copying it.
//!
//! The scanner reports new files as it finds them, and missing ones at its end. A new file with the inode and content of one that
//! is recorded at another path was most likely moved from there: it waits until that path is reported missing, as long as reports
//! keep coming. If it is a hard link, the wait is in vain, and the file is published alone.
//!
//! A crash loses the waiting changes; the next scan finds them again.

use std::collections::BTreeMap;

use super::change::Change;
use super::{Unpublished, WaitsFor};
use crate::engine::global::draft::Draft;
use crate::engine::timers;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of waiting files. They do not count as backlog, since the reports that they wait for come later.
const MAX_WAITING: usize = 65_536;

/// Renames with one or both ends known and not published.
#[derive(Debug, Default)]
pub(in crate::engine::folder) struct Pairs {
    to_of: BTreeMap<RelPath, RelPath>,
    from_of: BTreeMap<RelPath, RelPath>,
    /// When the first file began to wait for its source.
    waiting_since: BootInstant,
    last_report_at: BootInstant,
}

impl Pairs {
    /// Returns the new path of a file that is being moved away from a path.
    pub(in crate::engine::folder) fn target(&self, from: &RelPath) -> Option<&RelPath> {
        self.to_of.get(from)
    }

    /// Returns the old path of a file that is being moved to a path.
    pub(in crate::engine::folder) fn source(&self, to: &RelPath) -> Option<&RelPath> {
        self.from_of.get(to)
    }

    pub(in crate::engine::folder) fn other_end(&self, path: &RelPath) -> Option<&RelPath> {
        self.target(path).or_else(|| self.source(path))
    }

    fn link(&mut self, from: RelPath, to: RelPath) {
        self.to_of.insert(from.clone(), to.clone());
        self.from_of.insert(to, from);
    }

    /// Removes the rename with this end; returns the other end.
    fn unlink(&mut self, path: &RelPath) -> Option<RelPath> {
        if let Some(to) = self.to_of.remove(path) {
            self.from_of.remove(&to);
            return Some(to);
        }
        let from = self.from_of.remove(path)?;
        self.to_of.remove(&from);
        Some(from)
    }
}

impl Unpublished {
    /// Adds a change; `from` is the path that the file was moved from, if any.
    pub(in crate::engine::folder) fn add(
        &mut self,
        path: RelPath,
        change: Change,
        from: Option<RelPath>,
        now: BootInstant,
    ) {
        self.pairs.last_report_at = now;
        // The deletion of a deep tree is reported again for each of its levels.
        if change.after.is_some()
            || self.changes[WaitsFor::Event]
                .get(&path)
                .is_none_or(|queued| queued.after.is_some())
        {
            self.reported.push(path.clone());
        }
        if change.after.is_none() {
            self.unfinished.remove(&path);
        }
        if self.changes[WaitsFor::MoveSource].remove(&path).is_some() || change.after.is_some() {
            // A new file replaces one that was moved away: both are published at once, or the new file would be taken for an
            // edit.
            let other = self.pairs.unlink(&path);
            if let Some((to, moved)) =
                other.and_then(|to| self.changes[WaitsFor::MoveSource].remove_entry(&to))
            {
                self.changes[WaitsFor::Event].insert(to, moved);
            }
        } else if let Some(to) = self.pairs.to_of.get(&path)
            && let Some(moved) = self.changes[WaitsFor::MoveSource].remove(to)
        {
            self.changes[WaitsFor::Event].insert(to.clone(), moved);
        }
        let from = from.filter(|from| !self.pairs.to_of.contains_key(from));
        let Some(from) = from else {
            self.changes[WaitsFor::Event].insert(path, change);
            return;
        };
        let is_deleted = self.changes[WaitsFor::Event]
            .get(&from)
            .is_some_and(|change| change.after.is_none());
        if !is_deleted && self.changes[WaitsFor::MoveSource].len() >= MAX_WAITING {
            self.changes[WaitsFor::Event].insert(path, change);
            return;
        }
        self.pairs.link(from, path.clone());
        if is_deleted {
            self.changes[WaitsFor::Event].insert(path, change);
            return;
        }
        self.changes[WaitsFor::Event].remove(&path);
        if self.changes[WaitsFor::MoveSource].is_empty() {
            self.pairs.waiting_since = now;
        }
        self.changes[WaitsFor::MoveSource].insert(path, change);
    }

    /// Takes the report of a path out of the queue, or from the files that wait for their other end, for an open rename. A file
    /// that was moved into or out of that directory stays paired, so that its other end waits too.
    pub(in crate::engine::folder) fn take_report(
        &mut self,
        path: &RelPath,
        is_in_rename: impl Fn(&RelPath) -> bool,
    ) -> Option<Change> {
        if self.pairs.other_end(path).is_some_and(is_in_rename) {
            self.pairs.unlink(path);
        }
        self.changes[WaitsFor::Event]
            .remove(path)
            .or(self.changes[WaitsFor::MoveSource].remove(path))
    }

    /// Queues the reports of the open renames. A file that was moved in from elsewhere waits for its old path as usual;
    /// returns the paths of such files.
    pub(in crate::engine::folder) fn unpark(&mut self, now: BootInstant) -> Vec<RelPath> {
        let lacks_source =
            |path: &&RelPath| (self.pairs.source(path)).is_some_and(|from| self.report(from).is_none());
        let early: Vec<RelPath> = self.changes[WaitsFor::Rename]
            .keys()
            .filter(lacks_source)
            .cloned()
            .collect();
        for path in &early {
            let moved = self.remove(WaitsFor::Rename, path);
            self.changes[WaitsFor::MoveSource].extend(moved);
            (self.pairs.waiting_since, self.pairs.last_report_at) = (now, now);
        }
        let reports = self.take_all(WaitsFor::Rename);
        self.changes[WaitsFor::Event].extend(reports);
        early
    }

    /// Withdraws a waiting change because the path is now empty.
    pub(super) fn withdraw(&mut self, path: &RelPath) {
        self.changes[WaitsFor::Event].remove(path);
        self.changes[WaitsFor::Rename].remove(path);
        if self.changes[WaitsFor::MoveSource].remove(path).is_some() {
            self.pairs.unlink(path);
        }
    }

    /// Queues the files that waited in vain for the other end of a rename.
    pub(in crate::engine::folder) fn give_up_waiting(&mut self, now: BootInstant) {
        if self.deadline().is_some_and(|at| at <= now) {
            for (path, change) in std::mem::take(&mut self.changes[WaitsFor::MoveSource]) {
                self.pairs.unlink(&path);
                self.changes[WaitsFor::Event].insert(path, change);
            }
        }
    }

    /// Removes the other end of a rename from the queue, and notes the rename in the draft.
    pub(in crate::engine::folder) fn take_other_end(
        &mut self,
        path: &RelPath,
        change: &Change,
        draft: &mut Draft,
    ) -> Option<(RelPath, Change)> {
        let other = self.pairs.unlink(path)?;
        let end = self.changes[WaitsFor::Event].remove(&other)?;
        let (from, to, there) = match (&change.after, &end.after) {
            (Some(there), None) => (&other, path, there),
            (None, Some(there)) => (path, &other, there),
            _ => return Some((other, end)),
        };
        draft.moved.insert(from.clone(), to.clone());
        draft.moved_nodes.insert(from.clone(), there.entry.node.clone());
        let file = (there.fingerprint.ino, there.entry.node.clone());
        draft.vanished.insert(file, from.clone());
        Some((other, end))
    }

    /// Pairs two paths, whatever they were paired with before.
    pub(in crate::engine::folder) fn pair(&mut self, from: RelPath, to: RelPath) {
        self.pairs.unlink(&from);
        self.pairs.unlink(&to);
        self.pairs.link(from, to);
    }

    /// Returns when files stop waiting for the paths that they were moved from.
    pub(in crate::engine::folder) fn deadline(&self) -> Option<BootInstant> {
        let quiet = self.pairs.last_report_at.after(timers::MOVE_SOURCE_QUIET);
        (!self.changes[WaitsFor::MoveSource].is_empty())
            .then(|| quiet.min(self.pairs.waiting_since.after(timers::MOVE_SOURCE_MAX)))
    }
}
