//! Puts the two ends of a rename into one event, so that devices that receive it move the file instead of copying it.
//!
//! The scanner reports new files as it finds them, and missing ones at its end. A new file with the inode and content of one that
//! is recorded at another path was most likely moved from there: it waits until that path is reported missing, as long as reports
//! keep coming. If it is a hard link, the wait is in vain, and the file is published alone.
//!
//! A crash loses the waiting changes; the next scan finds them again.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Change, Local};
use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::io::Observed;
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::ledger::MAX_ITEMS;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Entry, Node};

/// How long a moved file waits after the last report; longer than the scanner takes between two reports.
const WAIT: Duration = Duration::from_secs(2);
/// The longest wait while reports keep coming; renames in a scan that takes longer are published as copies.
const WAIT_MAX: Duration = Duration::from_secs(30);
/// The maximum number of waiting files. They do not count as backlog, since the reports that they wait for come later.
const MAX_WAITING: usize = 65_536;

/// Renames with one or both ends known and not published.
#[derive(Debug, Default)]
pub(super) struct Moves {
    to_of: BTreeMap<RelPath, RelPath>,
    from_of: BTreeMap<RelPath, RelPath>,
    /// New files whose old path has not been reported missing, by new path.
    waiting: BTreeMap<RelPath, Change>,
    waiting_since: BootInstant,
    last_report_at: BootInstant,
}

impl Moves {
    pub(super) fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    pub(super) const fn waiting(&self) -> &BTreeMap<RelPath, Change> {
        &self.waiting
    }

    pub(super) fn deadline(&self) -> Option<BootInstant> {
        let quiet = self.last_report_at.after(WAIT);
        (!self.waiting.is_empty()).then(|| quiet.min(self.waiting_since.after(WAIT_MAX)))
    }

    /// Returns the new path of a file that is being moved away from a path.
    pub(super) fn target(&self, from: &RelPath) -> Option<&RelPath> {
        self.to_of.get(from)
    }

    /// Returns the old path of a file that is being moved to a path.
    pub(super) fn source(&self, to: &RelPath) -> Option<&RelPath> {
        self.from_of.get(to)
    }

    pub(super) fn other_end(&self, path: &RelPath) -> Option<&RelPath> {
        self.target(path).or_else(|| self.source(path))
    }

    /// Pairs two paths, whatever they were paired with before.
    pub(super) fn relink(&mut self, from: RelPath, to: RelPath) {
        self.unlink(&from);
        self.unlink(&to);
        self.link(from, to);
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

impl Local {
    /// Adds a change; `from` is the path that the file was moved from, if any.
    pub(in crate::engine) fn add(
        &mut self,
        path: RelPath,
        change: Change,
        from: Option<RelPath>,
        now: BootInstant,
    ) {
        self.moves.last_report_at = now;
        // The deletion of a deep tree is reported again for each of its levels.
        if change.after.is_some() || self.queue.get(&path).is_none_or(|queued| queued.after.is_some()) {
            self.renames.reported.push(path.clone());
        }
        if change.after.is_none() {
            self.unfinished.remove(&path);
        }
        if self.moves.waiting.remove(&path).is_some() || change.after.is_some() {
            // A new file replaces one that was moved away: both are published at once, or the new file would be taken for an
            // edit.
            let other = self.moves.unlink(&path);
            if let Some((to, moved)) = other.and_then(|to| self.moves.waiting.remove_entry(&to)) {
                self.queue.insert(to, moved);
            }
        } else if let Some(to) = self.moves.to_of.get(&path)
            && let Some(moved) = self.moves.waiting.remove(to)
        {
            self.queue.insert(to.clone(), moved);
        }
        let from = from.filter(|from| !self.moves.to_of.contains_key(from));
        let Some(from) = from else {
            self.queue.insert(path, change);
            return;
        };
        let is_deleted = self.queue.get(&from).is_some_and(|change| change.after.is_none());
        if !is_deleted && self.moves.waiting.len() >= MAX_WAITING {
            self.queue.insert(path, change);
            return;
        }
        self.moves.link(from, path.clone());
        if is_deleted {
            self.queue.insert(path, change);
            return;
        }
        self.queue.remove(&path);
        if self.moves.waiting.is_empty() {
            self.moves.waiting_since = now;
        }
        self.moves.waiting.insert(path, change);
    }

    /// Returns the observed entry at a path that waits to be published.
    pub(super) fn seen_at(&self, path: &RelPath) -> Option<&Observed> {
        self.report(path)?.after()
    }

    /// Returns the newest unpublished report of a path.
    pub(super) fn report(&self, path: &RelPath) -> Option<&Change> {
        let places = [&self.queue, &self.moves.waiting, &self.renames.parked];
        places.into_iter().find_map(|reports| reports.get(path))
    }

    /// Takes the report of a path out of the queue, or from the files that wait for their other end, for an open rename. A file
    /// that was moved into or out of that directory stays paired, so that its other end waits too.
    pub(super) fn take_report(&mut self, path: &RelPath) -> Option<Change> {
        if self
            .moves
            .other_end(path)
            .is_some_and(|other| self.renames.covers(other))
        {
            self.moves.unlink(path);
        }
        self.queue.remove(path).or(self.moves.waiting.remove(path))
    }

    /// Queues the reports of the open renames. A file that was moved in from elsewhere waits for its old path as usual.
    pub(in crate::engine) fn unpark(&mut self, now: BootInstant) {
        let lacks_source =
            |path: &&RelPath| (self.moves.source(path)).is_some_and(|from| self.report(from).is_none());
        let early: Vec<RelPath> = self.renames.parked.keys().filter(lacks_source).cloned().collect();
        for path in early {
            self.renames.parts.remove(&path);
            self.moves.waiting.extend(self.renames.parked.remove_entry(&path));
            (self.moves.waiting_since, self.moves.last_report_at) = (now, now);
        }
        self.queue.extend(std::mem::take(&mut self.renames.parked));
    }

    /// Withdraws a waiting change because the path is now empty.
    pub(super) fn withdraw(&mut self, path: &RelPath) {
        self.queue.remove(path);
        self.renames.parked.remove(path);
        if self.moves.waiting.remove(path).is_some() {
            self.moves.unlink(path);
        }
    }

    /// Queues the files that waited in vain for the other end of a rename.
    pub(in crate::engine) fn give_up_waiting(&mut self, now: BootInstant) {
        if self.moves.deadline().is_some_and(|at| at <= now) {
            for (path, change) in std::mem::take(&mut self.moves.waiting) {
                self.moves.unlink(&path);
                self.queue.insert(path, change);
            }
        }
    }

    /// Removes the other end of a rename from the queue, and notes the rename in the draft.
    pub(super) fn other_end(
        &mut self,
        path: &RelPath,
        change: &Change,
        draft: &mut Draft,
    ) -> Option<(RelPath, Change)> {
        let other = self.moves.unlink(path)?;
        let end = self.queue.remove(&other)?;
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
}

impl Folder {
    /// Returns the entry to publish for a file that may have been moved or copied from one that a lock made read-only.
    pub(super) fn without_lock_mode(
        &self,
        path: &RelPath,
        after: &Observed,
        draft: &Draft,
        merge: &Merge,
        store: Store<'_>,
    ) -> Entry {
        let Some(content) = after
            .entry
            .node
            .content()
            .filter(|_| after.entry.mode & 0o222 == 0)
        else {
            return after.entry.clone();
        };
        let with_row = |path: &RelPath| Some((path.clone(), store.installed(path)?));
        let moved = draft
            .vanished
            .get(&(after.fingerprint.ino, after.entry.node.clone()));
        let moved = moved.and_then(|from| {
            with_row(from).or_else(|| Some((from.clone(), draft.moved_rows.get(from)?.clone())))
        });
        let source = moved.or_else(|| self.local.vanished.file(path, after).cloned());
        let source = source.or_else(|| {
            with_row(&store.view.path_with_content(&content)?).filter(|_| store.installed(path).is_none())
        });
        match source.filter(|(_, row)| row.entry.mode == after.entry.mode) {
            Some((from, row)) => merge.published_entry(&from, Some(&row), &after.entry, store),
            None => after.entry.clone(),
        }
    }

    /// Finds files that vanished from one path and appeared at another.
    pub(in crate::engine) fn find_moves(&self, draft: &mut Draft, store: Store<'_>) {
        let (mut vanished, mut copies) = (BTreeMap::new(), BTreeSet::new());
        for (path, change) in self.local.queue.iter().take(MAX_ITEMS) {
            if change.after.is_none()
                && let Some(have) = store.installed(path)
                && matches!(have.entry.node, Node::File { .. })
            {
                copies.extend(have.copy_of.is_some().then_some(have.fingerprint.ino));
                // A file in the daemon's own directory that is no conflict copy has no origin, and no event may contain its path.
                let from = have.copy_of.unwrap_or_else(|| path.clone());
                if !from.is_own() {
                    vanished.insert((have.fingerprint.ino, have.entry.node), from);
                }
            }
        }
        if vanished.is_empty() {
            return;
        }
        for (path, change) in self.local.queue.iter().take(MAX_ITEMS) {
            let Some(after) = change.after.as_ref().filter(|_| !path.is_own()) else {
                continue;
            };
            // If the origin of a moved conflict copy is deleted too, it has not gone to the same place.
            if let Some(from) = vanished.get(&(after.fingerprint.ino, after.entry.node.clone()))
                && !copies.contains(&after.fingerprint.ino)
            {
                draft.moved.insert(from.clone(), path.clone());
            }
        }
        draft.vanished = vanished;
    }

    /// Returns the path that a new file was moved from: one where a file with the same inode and content is recorded.
    pub(super) fn moved_from(&self, path: &RelPath, change: &Change, store: Store<'_>) -> Option<RelPath> {
        let after = change.after.as_ref()?;
        let joining = self.state.is_joining();
        let Node::File { size, .. } = after.entry.node else {
            return None;
        };
        if size == 0 || joining || change.import || store.installed(path).is_some() {
            return None;
        }
        let from = store.recorded_elsewhere(path, after)?;
        let busy = self.work.is_busy(path) || self.work.is_busy(&from);
        if from.is_own() || path.is_own() || busy {
            return None;
        }
        let row = store.installed(&from)?;
        let same = row.entry.node == after.entry.node && row.fingerprint.ino == after.fingerprint.ino;
        same.then_some(from)
    }
}
