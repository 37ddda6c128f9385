//! Delays the deletion of a directory that may have been renamed.
//!
//! The new end of a rename can be reported after the old one: the directory was renamed again before the scanner looked, or an
//! install found it missing. Published alone, the deletion would remove the files everywhere, even if the new end turns out to
//! be forbidden.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::{MAX_PARKED, within};
use crate::engine::context::Store;
use crate::engine::folder::{Folder, Phase};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// How long a missing directory waits for a new end.
const WAIT: Duration = Duration::from_secs(3);

/// Missing directories whose reports are set aside.
#[derive(Debug, Default)]
pub(in crate::engine) struct Departed {
    /// Paths that were found missing since the last detection, except by a full scan, which also finds every new end.
    pub(in crate::engine::folder::publish) missing: Vec<RelPath>,
    /// The end of each directory's wait.
    until: BTreeMap<RelPath, BootInstant>,
    /// The same, oldest first. It may contain waits that ended early.
    order: VecDeque<(RelPath, BootInstant)>,
}

impl Departed {
    pub(super) fn is_empty(&self) -> bool {
        self.until.is_empty()
    }

    /// Returns the directories at or above a path.
    fn covering(&self, path: &RelPath) -> impl Iterator<Item = RelPath> + use<'_> {
        let first = (!self.is_empty()).then(|| path.clone());
        std::iter::successors(first, RelPath::parent).filter(|dir| self.until.contains_key(dir))
    }

    pub(in crate::engine) fn covers(&self, path: &RelPath) -> bool {
        self.covering(path).next().is_some()
    }

    /// Returns when the waits at, above and below a path end.
    pub(super) fn overlaps_until(&self, path: &RelPath) -> Option<BootInstant> {
        let dirs = self.covering(path).chain(within(&self.until, path));
        dirs.filter_map(|dir| self.until.get(&dir).copied()).max()
    }

    /// Ends the waits that a rename of `from` explains.
    pub(super) fn found(&mut self, from: &RelPath) {
        for dir in within(&self.until, from) {
            self.until.remove(&dir);
        }
    }

    pub(in crate::engine) fn deadline(&self) -> Option<BootInstant> {
        self.order.front().map(|(_, at)| *at).filter(|_| !self.is_empty())
    }
}

impl Folder {
    /// Starts and ends waits for new reports. `moved` are the files among them that were moved, with their new paths.
    pub(super) fn note_departures(
        &mut self,
        reported: &[RelPath],
        moved: &[(RelPath, RelPath)],
        now: BootInstant,
        store: Store<'_>,
    ) {
        let mut earlier = Vec::new();
        for dir in &std::mem::take(&mut self.local.renames.departed.missing) {
            if self.is_departure(dir, store) {
                let departed = &mut self.local.renames.departed;
                departed.until.insert(dir.clone(), now.after(WAIT));
                departed.order.push_back((dir.clone(), now.after(WAIT)));
                earlier.extend(within(&self.local.queue, dir));
            }
        }
        if self.local.renames.departed.is_empty() {
            return;
        }
        // A directory that is back, or whose files were moved one by one, was not renamed.
        let local = &self.local;
        let is_known = |path: &&RelPath| local.seen_at(path).is_some() || local.moves.target(path).is_some();
        let known = reported.iter().chain(&earlier).filter(is_known);
        let sources = known.chain(moved.iter().map(|(from, _)| from));
        let dirs: Vec<RelPath> = sources
            .filter(|path| local.renames.covering(path).next().is_none())
            .flat_map(|path| local.renames.departed.covering(path))
            .collect();
        for dir in dirs {
            self.end_departure(&dir, now);
        }
        for path in &earlier {
            if self.local.renames.departed.covers(path) {
                self.local.park(path, now);
            }
        }
    }

    /// Returns whether a report is of a recorded directory that is missing, and not at the new end of an open rename either.
    fn is_departure(&self, dir: &RelPath, store: Store<'_>) -> bool {
        let renames = &self.local.renames;
        let is_missing = self
            .local
            .report(dir)
            .is_some_and(|change| change.after.is_none());
        if !is_missing || self.phase != Phase::Running || renames.departed.covers(dir) {
            return false;
        }
        let is_explained = renames.covering(dir).any(|(from, rename)| {
            let new = dir.rebased(from, &rename.to);
            rename.held.is_some() || new.is_none_or(|new| self.dir_inode(&new, store).is_some())
        });
        let row = store.installed(dir);
        !is_explained
            && !dir.is_own()
            && row.is_some_and(|row| row.entry.node.is_dir() && !row.is_set_aside())
    }

    /// Queues the deletions of the directories that have waited in vain.
    pub(in crate::engine) fn expire_departures(&mut self, now: BootInstant) {
        loop {
            let renames = &mut self.local.renames;
            let is_full = renames.parked.len() >= MAX_PARKED;
            let order = &mut renames.departed.order;
            let Some((dir, at)) = order.pop_front_if(|(_, at)| is_full || *at <= now) else {
                return;
            };
            if renames.departed.until.get(&dir) == Some(&at) {
                self.end_departure(&dir, now);
            }
        }
    }

    /// Ends the waits in a directory that another device moved. A deletion follows a move only before that is installed.
    pub(in crate::engine::folder::publish) fn end_departures_within(
        &mut self,
        from: &RelPath,
        now: BootInstant,
    ) {
        for dir in within(&self.local.renames.departed.until, from) {
            self.end_departure(&dir, now);
        }
    }

    fn end_departure(&mut self, dir: &RelPath, now: BootInstant) {
        let local = &mut self.local;
        if local.renames.departed.until.remove(dir).is_none() {
            return;
        }
        let undetected = local.renames.reported.len();
        for path in within(&local.renames.parked, dir) {
            if !local.renames.covers(&path)
                && let Some(change) = local.renames.parked.remove(&path)
                && !local.is_waiting(&path)
            {
                local.add(path, change, None, now);
            }
        }
        local.renames.reported.truncate(undetected);
        self.work.let_go_within(dir);
    }
}
