//! Detects renames in the scanner's reports.
//!
//! A renamed directory keeps its inode. File systems reuse the inodes of deleted directories, so its birth time or
//! its entries must match too.
//!
//! An install hides the old end of a rename, because its files are busy. So the directories of recent installs are recognized by
//! their new end alone.

use std::collections::{BTreeMap, BTreeSet};

use super::{Rename, RenameDeps, Renames, drop_reports, within};
use crate::engine::context::{Context, Store};
use crate::engine::folder::unpublished::{Unpublished, WaitsFor};
use crate::engine::folder::vanished::Vanished;
use crate::engine::global::GlobalState;
use crate::engine::io::{InstallJob, Output};
use crate::engine::replica::Replica;
use crate::engine::timers;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Fingerprint, Installed, Node};

/// The maximum number of directories that are remembered for one end of a rename until the other is reported.
const MAX_DIRS: usize = 8_192;
/// The number of entries by which two directories with one inode are compared.
const SAMPLE: usize = 256;

impl Renames {
    /// Looks for renames in the new reports, and parks the reports that belong to one.
    pub(in crate::engine::folder) fn detect(
        &mut self,
        deps: &mut RenameDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let mut reported = deps.unpublished.take_reported();
        self.recall_overtaken(&mut reported, deps.unpublished);
        if reported.is_empty() || deps.state.is_joining() {
            return;
        }
        if reported
            .iter()
            .any(|path| is_replaced_dir(deps.unpublished, path, cx.store()))
        {
            deps.pace.delay(cx.now.boot.after(timers::REPLACED_DIR_DELAY));
        }
        let files = moved_files(
            deps.unpublished,
            deps.vanished,
            &reported,
            &global.replica,
            cx.store(),
        );
        let mut dirs = self.moved_dirs(&reported, deps.unpublished, cx.store());
        dirs.extend(self.moved_old_dirs(&reported, deps.unpublished, cx.store()));
        let witnesses = files
            .iter()
            .filter(|(from, to)| from.file_name() == to.file_name());
        dirs.extend(witnesses.filter_map(|(from, to)| from.parent().zip(to.parent())));
        for (from, to) in dirs {
            if let Some((from, to, ino)) = outermost(deps.unpublished, deps.vanished, from, to, cx.store()) {
                deps.ignoring.follow_rename(&from, &to, cx);
                self.open_rename(from, to, Some(ino), deps, cx);
            }
        }
        if !files.is_empty() {
            self.open_obstructed(&files, deps, global, cx);
        }
        if self.is_empty() {
            return;
        }
        let undone: Vec<RelPath> = reported
            .iter()
            .filter_map(|path| self.undone_by(path, deps.unpublished, cx.store()))
            .collect();
        for path in &reported {
            if self.covers(path) {
                self.park(path, cx.now.boot, deps.unpublished);
            }
        }
        for from in undone {
            self.abandon_rename(&from, deps, cx);
        }
    }

    /// Remembers the directories in which installs are about to start.
    pub(in crate::engine::folder) fn note_install_dirs(&mut self, jobs: &[InstallJob], store: Store<'_>) {
        let dirs: BTreeSet<RelPath> = jobs.iter().filter_map(|job| job.path.parent()).collect();
        let inodes = dirs.into_iter().filter_map(|dir| {
            let row = store.installed(&dir).filter(|row| row.entry.node.is_dir())?;
            Some((row.fingerprint.ino, dir))
        });
        remember(&mut self.old_dirs, inodes);
    }

    /// Notes a missing path whose report waits for the end of the scan. If it is a renamed directory, its new end must wait too.
    pub(in crate::engine::folder) fn note_missing(
        &mut self,
        path: &RelPath,
        row: &Installed,
        unpublished: &mut Unpublished,
    ) {
        if row.entry.node.is_dir() {
            let ino = row.fingerprint.ino;
            remember(&mut self.old_dirs, [(ino, path.clone())]);
            if let Some(to) = self.new_dirs.get(&ino) {
                unpublished.report_again(to.clone());
            }
        }
    }

    /// Returns the remembered directories that are at or directly above a reported path now, each with its new path.
    fn moved_old_dirs(
        &self,
        reported: &[RelPath],
        unpublished: &Unpublished,
        store: Store<'_>,
    ) -> Vec<(RelPath, RelPath)> {
        let known = &self.old_dirs;
        if known.is_empty() {
            return Vec::new();
        }
        let parents: BTreeSet<RelPath> = reported.iter().filter_map(RelPath::parent).collect();
        let others = reported.iter().filter(|path| !parents.contains(*path));
        let moved = |to: &RelPath| {
            let ino = dir_inode(unpublished, to, store)?;
            let from = known.get(&ino)?;
            (from != to && self.has_entries_of(from, to, &[], unpublished, store))
                .then(|| (from.clone(), to.clone()))
        };
        others.chain(&parents).filter_map(moved).collect()
    }

    /// Returns the reported directories that left their paths, each with the new directory that has its inode and entries.
    fn moved_dirs(
        &mut self,
        reported: &[RelPath],
        unpublished: &Unpublished,
        store: Store<'_>,
    ) -> BTreeSet<(RelPath, RelPath)> {
        let mut left = Vec::new();
        for path in reported {
            // A path that is only checked again has no report, and has not left.
            let Some(change) = unpublished.report(path) else {
                continue;
            };
            let after = change.after();
            if after.is_some_and(|after| !after.entry.node.is_dir()) {
                continue;
            }
            let is = after.map(|after| after.fingerprint.ino);
            let was = store
                .installed(path)
                .filter(|row| row.entry.node.is_dir())
                .map(|row| row.fingerprint.ino);
            if is != was {
                // An empty directory that moves on leaves no other sign of its previous path.
                let previous = is.and_then(|ino| self.new_dirs.get(&ino));
                let vacated = previous.filter(|old| *old != path);
                for dir in vacated.into_iter().chain(was.map(|_| path)) {
                    self.recheck.add(dir);
                }
                remember(&mut self.new_dirs, is.map(|ino| (ino, path.clone())));
                left.extend(was.map(|ino| (path, ino)));
            }
        }
        // The entries at the new path may be reported later.
        let inodes = left.iter().map(|(path, ino)| (*ino, (*path).clone()));
        remember(&mut self.old_dirs, inodes);
        let moved = left.into_iter().filter_map(|(from, ino)| {
            let to = self.new_dirs.get(&ino)?;
            self.has_entries_of(from, to, reported, unpublished, store)
                .then(|| (from.clone(), to.clone()))
        });
        moved.collect()
    }

    /// Returns whether a directory has an unchanged file of another one, under any name, or most of the names
    /// directly in it. Empty directories match by their birth time, or if they were reported together.
    fn has_entries_of(
        &self,
        from: &RelPath,
        to: &RelPath,
        reported: &[RelPath],
        unpublished: &Unpublished,
        store: Store<'_>,
    ) -> bool {
        let paths = store.saved_below(from).take(SAMPLE);
        let paths = paths.chain(store.installed_below(Some(from)));
        let rows = paths.filter_map(|path| Some((path.clone(), store.installed(&path)?)));
        let rows = rows.filter(|(_, row)| !row.is_set_aside());
        let (mut names, mut shared) = (0, 0);
        for (path, row) in rows {
            let there = path
                .rebased(from, to)
                .and_then(|new| current(unpublished, &new, store));
            let is_unchanged = |(fingerprint, node): &(Fingerprint, Node)| {
                !node.is_dir() && *node == row.entry.node && fingerprint.mtime_ns == row.fingerprint.mtime_ns
            };
            if there.as_ref().is_some_and(is_unchanged) || self.is_moved_into(&path, to, unpublished) {
                return true;
            }
            if path.parent().as_ref() == Some(from) {
                names += 1;
                shared += usize::from(there.is_some());
            }
        }
        let ino = dir_inode(unpublished, to, store);
        let births = &self.births;
        let may_be_same = match ino.and_then(|ino| births.is_same(ino, from, store)) {
            Some(false) => return false,
            // Otherwise the files that it was compared with are those of a later directory.
            Some(true) if store.installed(from).map(|row| row.fingerprint.ino) == ino => return true,
            Some(true) => true,
            None => ino.is_none_or(|ino| !births.is_younger(ino, from, store)),
        };
        if names > 0 {
            return may_be_same && shared * 2 > names;
        }
        // The rename may have overtaken the installs of the directory's files.
        let has_wanted = |path: RelPath| {
            let there = path
                .rebased(from, to)
                .and_then(|new| current(unpublished, &new, store));
            let state = store.path_state(&path).unwrap_or_default();
            there.is_some_and(|(_, node)| node.size() > 0 && !state.heads_with(Some(&node)).is_empty())
        };
        let is_recorded = |ino| {
            store
                .installed(from)
                .is_some_and(|row| row.fingerprint.ino == ino)
        };
        let is_dated = ino.is_some_and(|ino| births.is_known(ino) && is_recorded(ino));
        (may_be_same && (is_dated || reported.contains(to)))
            || store.live_within(from).into_iter().any(has_wanted)
    }

    /// Returns whether a recorded entry is known to have been moved to another name below a directory.
    fn is_moved_into(&self, path: &RelPath, dir: &RelPath, unpublished: &Unpublished) -> bool {
        let renamed = self.open.get(path).map(|rename| &rename.to);
        renamed
            .or_else(|| unpublished.pairs().target(path))
            .is_some_and(|to| to.is_below(dir))
    }

    /// Opens the renames of single files that cannot be published at once. The others are only paired.
    fn open_obstructed(
        &mut self,
        files: &[(RelPath, RelPath)],
        deps: &mut RenameDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let locks = global.locks_of_others(cx.store());
        for (from, to) in files {
            let enters_held = self.why_held(to).is_some() && self.why_held(from).is_none();
            let is_part = self.covers(from) && self.covers(to) && !enters_held;
            let has_left = deps.unpublished.observed(from).is_none() && cx.store().installed(from).is_some();
            if !is_part && has_left && self.obstacle(from, to, &locks, global, cx.store()).is_some() {
                self.open_rename(from.clone(), to.clone(), None, deps, cx);
            }
        }
    }

    fn open_rename(
        &mut self,
        from: RelPath,
        to: RelPath,
        dir: Option<u64>,
        deps: &mut RenameDeps<'_>,
        cx: &mut Context<'_>,
    ) {
        if dir.is_some() {
            self.recheck.add(&from);
            self.recheck.add(&to);
        }
        let is_known = self
            .covering(&from)
            .any(|(old, rename)| from.rebased(old, &rename.to).as_ref() == Some(&to));
        let is_nested = to.is_within(&from) || from.is_below(&to);
        // If two directories have left one path, each would displace the other's rename forever.
        let is_second =
            (self.open.get(&from).and_then(|first| first.dir.zip(dir))).is_some_and(|(a, b)| a != b);
        // So would two recorded paths of one directory.
        let first = self.sources.get(&to).and_then(|first| self.open.get(first));
        let is_taken = dir.is_some() && first.is_some_and(|first| first.dir == dir);
        if is_known || is_nested || is_second || is_taken || from.is_own() || to.is_own() {
            return;
        }
        for replaced in [Some(from.clone()), self.sources.get(&to).cloned()]
            .into_iter()
            .flatten()
        {
            self.abandon_rename(&replaced, deps, cx);
        }
        let unpublished = &mut *deps.unpublished;
        if dir.is_some() {
            self.old_dirs.retain(|_, old| !old.is_within(&from));
        }
        if unpublished.report(&from).is_none() && !unpublished.guard().is_scanning() {
            cx.emit_now(Output::Rescan(vec![from.clone()]));
        }
        self.insert(from.clone(), to.clone(), dir);
        self.last_report_at = cx.now.boot;
        for end in [&from, &to] {
            for path in [
                within(unpublished.queue(), end),
                within(unpublished.waiting(WaitsFor::MoveSource), end),
            ]
            .concat()
            {
                self.park(&path, cx.now.boot, unpublished);
            }
        }
    }

    /// Returns the old path of the open rename that a report contradicts: the entry has left its new path, or a file is back.
    fn undone_by(&self, path: &RelPath, unpublished: &Unpublished, store: Store<'_>) -> Option<RelPath> {
        let exists = unpublished.report(path)?.after.is_some();
        if exists && self.open.get(path).is_some_and(|rename| rename.dir.is_none()) {
            return Some(path.clone());
        }
        let from = self.sources.get(path)?;
        (!exists || dir_inode(unpublished, path, store) != self.open.get(from)?.dir).then(|| from.clone())
    }

    /// Forgets an open rename. Its reports may be stale, since a directory that was moved back looks unchanged to the scanner.
    fn abandon_rename(&mut self, from: &RelPath, deps: &mut RenameDeps<'_>, cx: &mut Context<'_>) {
        if let Some(Rename { to, .. }) = self.remove(from) {
            drop_reports(deps.unpublished, [from, &to]);
            // Other renames may have been held for this one.
            self.checked_at = 0;
            deps.work.resume_within([from, &to]);
            cx.emit_now(Output::Rescan(vec![to, from.clone()]));
        }
    }

    /// Detects the queued renames again whose new path was just reported missing: the directory has moved on while its first
    /// rename waited for a lease.
    fn recall_overtaken(&mut self, reported: &mut Vec<RelPath>, unpublished: &Unpublished) {
        let parts = &mut self.parts;
        let is_gone = |path: &RelPath| {
            unpublished
                .queue()
                .get(path)
                .is_some_and(|change| change.after.is_none())
        };
        let overtaken = reported.iter().filter_map(|path| {
            let moved = parts.get(path)?;
            (moved.to == *path && is_gone(path) && is_gone(&moved.from)).then(|| moved.clone())
        });
        for moved in overtaken.collect::<BTreeSet<_>>() {
            parts.retain(|_, part| *part != moved);
            reported.extend(within(unpublished.queue(), &moved.from));
        }
    }

    /// Parks the report of a path until its rename is complete, or drops it if its rename is held.
    fn park(&mut self, path: &RelPath, now: BootInstant, unpublished: &mut Unpublished) {
        let Some(change) = unpublished.take_report(path, |other| self.covers(other)) else {
            return;
        };
        if self.why_held(path).is_none() {
            self.last_report_at = now;
            unpublished.insert(WaitsFor::Rename, path.clone(), change);
        }
    }
}

/// Adds directories to a bounded map by inode.
fn remember(known: &mut BTreeMap<u64, RelPath>, dirs: impl IntoIterator<Item = (u64, RelPath)>) {
    if known.len() >= MAX_DIRS {
        known.clear();
    }
    known.extend(dirs);
}

/// Returns the fingerprint and node of the entry at a path, by the newest report or else by its row.
fn current(unpublished: &Unpublished, path: &RelPath, store: Store<'_>) -> Option<(Fingerprint, Node)> {
    match unpublished.report(path) {
        Some(change) => change
            .after()
            .map(|after| (after.fingerprint, after.entry.node.clone())),
        None => store.installed(path).map(|row| (row.fingerprint, row.entry.node)),
    }
}

/// Returns the inode of the directory that is at a path now.
pub(super) fn dir_inode(unpublished: &Unpublished, path: &RelPath, store: Store<'_>) -> Option<u64> {
    let (fingerprint, node) = current(unpublished, path, store)?;
    fingerprint.stat().ino.filter(|_| node.is_dir())
}

/// Returns whether a directory was reported at a path where another one is recorded.
fn is_replaced_dir(unpublished: &Unpublished, path: &RelPath, store: Store<'_>) -> bool {
    let now = unpublished
        .observed(path)
        .filter(|after| after.entry.node.is_dir());
    now.is_some_and(|now| {
        let row = store.installed(path);
        row.is_some_and(|row| row.entry.node.is_dir() && row.fingerprint.ino != now.fingerprint.ino)
    })
}

/// Returns the old and new paths of the reported files that were moved.
fn moved_files(
    unpublished: &Unpublished,
    vanished: &Vanished,
    reported: &[RelPath],
    replica: &Replica,
    store: Store<'_>,
) -> Vec<(RelPath, RelPath)> {
    let gone = reported
        .iter()
        .filter(|path| unpublished.observed(path).is_none());
    let gone: BTreeMap<u64, &RelPath> = gone
        .filter_map(|path| Some((store.installed(path)?.fingerprint.ino, path)))
        .collect();
    let pair = |to: &RelPath| {
        let after = unpublished
            .observed(to)
            .filter(|after| !after.entry.node.is_dir())?;
        let known = gone
            .get(&after.fingerprint.ino)
            .copied()
            .or_else(|| unpublished.pairs().source(to));
        // The old path is not reported missing before a full scan ends, or if directories were swapped.
        let recorded = || {
            if !unpublished.guard().is_scanning() && !is_replaced_dir(unpublished, &to.parent()?, store) {
                return None;
            }
            let has_replaced = store.installed(to)?.fingerprint.ino != after.fingerprint.ino;
            let from = has_replaced.then(|| store.recorded_elsewhere(to, after))?;
            from.filter(|from| !from.is_own())
        };
        let known = known.cloned().or_else(recorded);
        let known = known.and_then(|from| store.installed(&from).map(|row| (from, row)));
        let (from, row) = known.or_else(|| vanished.file(to, after).cloned())?;
        let is_same =
            row.entry.node == after.entry.node && row.fingerprint.mtime_ns == after.fingerprint.mtime_ns;
        is_same.then(|| (row.copy_of.is_some(), (from, to.clone())))
    };
    // A conflict copy that is moved to a path is a resolution or a new file, and waits for no lock.
    let pairs = reported.iter().filter_map(pair);
    let pairs = pairs.filter(|(is_copy, (_, to))| !is_copy || !replica.may_write(to));
    pairs.map(|(_, ends)| ends).collect()
}

/// Returns the outermost directory whose rename took `from` to `to`, with its inode.
fn outermost(
    unpublished: &Unpublished,
    vanished: &Vanished,
    from: RelPath,
    to: RelPath,
    store: Store<'_>,
) -> Option<(RelPath, RelPath, u64)> {
    let parents = |(from, to): &(RelPath, RelPath)| {
        from.parent()
            .zip(to.parent())
            .filter(|_| from.file_name() == to.file_name())
    };
    let renamed = std::iter::successors(Some((from, to)), parents).map_while(|(from, to)| {
        let ino = dir_inode(unpublished, &to, store).filter(|_| from != to)?;
        let was_there = store
            .installed(&from)
            .is_some_and(|row| row.fingerprint.ino == ino);
        (was_there || vanished.dir(ino) == Some(&from)).then_some((from, to, ino))
    });
    renamed.last()
}
