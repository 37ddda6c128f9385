//! Searches the folder for missing entries before they are reported as deleted.
//!
//! A hint names only one step of a rename. If the entry has moved on by the time it is scanned, or the scan was not caused by
//! that hint, the old path would be published as deleted long before the new one is known. So the new path is looked up by
//! inode, and reported first. An entry that the watcher did not see move needs no search. Nor does a renamed directory that an
//! earlier scan has reported: the engine keeps its entries until the old path is reported.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use p2p_sync_core::engine::{FoundBy, LocalChange};
use p2p_sync_core::rel_path::RelPath;

use super::Walk;
use crate::scanner::{Below, ScanError};
use crate::vfs::lstat_at;

/// The longest search. It takes all of this time only for an entry that has left a very large folder.
const SEARCH_MAX: Duration = Duration::from_secs(5);
/// How often an entry is searched for that moves again each time it is found.
const ROUNDS: usize = 3;
/// The maximum number of arrivals. A scan that finds more does not search.
const ARRIVED_MAX: usize = 65_536;

/// The entries that a scan found at paths where the index has other inodes, or none.
#[derive(Debug, Default)]
pub(super) struct Arrivals {
    paths: BTreeMap<u64, RelPath>,
    is_full: bool,
    /// The new paths of the missing entries.
    targets: BTreeSet<RelPath>,
    /// Whether one of those moved on before it was read.
    has_lost_target: bool,
}

impl Arrivals {
    pub(super) fn insert(&mut self, ino: u64, path: &RelPath) {
        self.is_full |= self.paths.len() >= ARRIVED_MAX;
        if self.is_full {
            self.paths.clear();
        } else {
            self.paths.insert(ino, path.clone());
        }
    }
}

impl Walk<'_> {
    /// Scans the new paths of the missing entries that are still in the folder.
    pub(super) fn find_moved(&mut self) -> Result<(), ScanError> {
        if self.held.is_empty() || self.arrivals.is_full || !self.scanner.root.volume().keeps_inodes {
            return Ok(());
        }
        self.hold_moved_parents()?;
        let missing = self.without_reported_dirs(&self.moved_inodes(&self.held));
        self.scan_new_paths(&missing)?;
        let targets = missing.iter().filter_map(|ino| self.arrivals.paths.get(ino));
        self.arrivals.targets = targets.cloned().collect();
        Ok(())
    }

    /// Adds the renamed directories above missing entries to the deletions, so that no part of a rename is reported alone.
    fn hold_moved_parents(&mut self) -> Result<(), ScanError> {
        let held: BTreeSet<&RelPath> = self.held.iter().collect();
        let parents: BTreeSet<RelPath> = held.iter().filter_map(|path| path.parent()).collect();
        let is_missing = |dir: &RelPath| !held.contains(dir) && self.scanner.is_gone(dir);
        let missing = parents
            .into_iter()
            .flat_map(|dir| std::iter::successors(Some(dir), RelPath::parent).take_while(is_missing));
        let missing: Vec<RelPath> = missing.collect();
        if missing.is_empty() {
            return Ok(());
        }
        let dirs = self.moved_inodes(&missing);
        self.scan_new_paths(&dirs.keys().copied().collect())?;
        for (ino, dir) in dirs {
            if self.arrivals.paths.contains_key(&ino) {
                self.hold_deletion(dir, true);
            }
        }
        self.held.sort();
        self.held.dedup();
        Ok(())
    }

    /// Returns those of some missing paths whose entries may have been moved, by their recorded inodes.
    fn moved_inodes(&self, missing: &[RelPath]) -> BTreeMap<u64, RelPath> {
        let moved = self.scanner.watch.may_have_moved(missing);
        let rows = self.scanner.index.installed_at(&moved).into_iter().zip(moved);
        rows.filter_map(|(row, path)| {
            let row = row.filter(|row| !row.is_set_aside())?;
            Some((row.fingerprint.ino, path.clone()))
        })
        .collect()
    }

    /// Remembers the arrivals among the changes that are about to be reported, for later scans.
    pub(super) fn remember_arrivals(&self, changes: &[LocalChange]) {
        let mut arrived = self.scanner.arrived();
        if arrived.len() >= ARRIVED_MAX {
            arrived.clear();
        }
        for change in changes {
            let ino = change.after.as_ref().map(|after| after.fingerprint.ino);
            let ino = ino.filter(|ino| self.arrivals.paths.get(ino) == Some(&change.path));
            arrived.extend(ino.map(|ino| (ino, change.path.clone())));
        }
    }

    /// Returns the inodes of missing entries, except for renamed directories and their files if an earlier scan has reported them
    /// where they are now.
    fn without_reported_dirs(&self, missing: &BTreeMap<u64, RelPath>) -> BTreeSet<u64> {
        let arrived = self.scanner.arrived();
        let is_dir_now = |ino: &u64| {
            let path = arrived
                .get(ino)
                .filter(|_| !self.arrivals.paths.contains_key(ino))?;
            let stat = self.scanner.root.lstat(path).ok()??;
            (stat.ino == *ino).then(|| stat.is_dir())
        };
        let reported: BTreeMap<&RelPath, bool> = missing
            .iter()
            .filter_map(|(ino, path)| Some((path, is_dir_now(ino)?)))
            .collect();
        let is_reported = |path: &RelPath| {
            let is_in_dir = || path.parent().is_some_and(|dir| reported.contains_key(&dir));
            reported.get(path).is_some_and(|is_dir| *is_dir || is_in_dir())
        };
        let rest = missing.iter().filter(|(_, path)| !is_reported(path));
        rest.map(|(ino, _)| *ino).collect()
    }

    /// Scans the paths at which these inodes are now.
    fn scan_new_paths(&mut self, missing: &BTreeSet<u64>) -> Result<(), ScanError> {
        let mut wanted = missing.clone();
        for _ in 0..ROUNDS {
            let arrived = &self.arrivals.paths;
            wanted.retain(|ino| arrived.get(ino).is_none_or(|path| self.scanner.is_gone(path)));
            let found = self.search(wanted);
            let mut unknown = BTreeMap::new();
            let starts = found
                .values()
                .map(|path| self.scanner.first_unknown(path, &mut unknown));
            for start in starts.collect::<BTreeSet<_>>() {
                self.look_at(&start, Below::Changed)?;
                self.run(Below::Changed)?;
            }
            let gone = found.into_iter().filter(|(_, path)| self.scanner.is_gone(path));
            wanted = gone.map(|(ino, _)| ino).collect();
        }
        Ok(())
    }

    /// Returns the paths of those inodes that are in the folder and not ignored.
    fn search(&self, mut wanted: BTreeSet<u64>) -> BTreeMap<u64, RelPath> {
        let (root, mut found) = (&self.scanner.root, BTreeMap::new());
        let until = root.instant() + SEARCH_MAX;
        let mut dirs: VecDeque<Option<RelPath>> = VecDeque::from([None]);
        while !wanted.is_empty()
            && root.instant() < until
            && !self.stopped()
            && let Some(dir) = dirs.pop_front()
        {
            // The scans report what cannot be read.
            let Ok(fd) = root.open_dir(dir.as_ref()) else {
                continue;
            };
            for name in fd.names().unwrap_or_default() {
                let stat = lstat_at(&fd, &name);
                let path = match &dir {
                    Some(dir) => dir.join(&name),
                    None => RelPath::parse(name),
                };
                if path.is_err() {
                    self.scanner.overlong().extend(dir.clone());
                }
                let (Ok(path), Ok(Some(stat))) = (path, stat) else {
                    continue;
                };
                let is_wanted = wanted.contains(&stat.ino);
                if !(is_wanted || stat.is_dir())
                    || path.is_own()
                    || !root.same_device(&stat)
                    || self.scanner.rules.matches(&path, stat.is_dir())
                {
                    continue;
                }
                if wanted.remove(&stat.ino) {
                    found.insert(stat.ino, path.clone());
                }
                if stat.is_dir() {
                    dirs.push_back(Some(path));
                }
            }
        }
        found
    }

    /// Takes the deletions out of a portion, to be scanned again, if a moved entry has moved on before it could be reported:
    /// it is among the paths to retry from `retried` on. Those of a full scan stay, since by name they would pass the
    /// mass-delete guard.
    pub(super) fn postpone_deletions(&mut self, changes: &mut Vec<LocalChange>, retried: usize) {
        let (arrivals, retry) = (&mut self.arrivals, &mut self.report.retry);
        let is_lost = |path: &RelPath| arrivals.targets.contains(path) && self.scanner.is_gone(path);
        if self.found_by != FoundBy::Scan
            && (arrivals.has_lost_target || retry[retried..].iter().any(is_lost))
        {
            arrivals.has_lost_target = true;
            let deletions = changes.extract_if(.., |change| change.after.is_none());
            retry.extend(deletions.map(|change| change.path));
        }
    }
}
