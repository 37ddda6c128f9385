//! Tells the engine which entries the ignore rules keep back, so that it recognises them wherever they appear later.
//!
//! The contents of an ignored directory are sighted too, breadth first and within limits, since a file can be moved out of it.

use std::collections::VecDeque;

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::ignore::{IgnoreRules as _, Sighting};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;

use super::{Walk, dir_path};
use crate::ignore_rules::Place;
use crate::vfs::{Handle, Stat, lstat_at};

/// The maximum number of entries that are sighted in one ignored directory. Build output can have millions.
const INSIDE_MAX: usize = 5_000;
/// The same for all ignored directories of a scan.
const INSIDE_TOTAL_MAX: usize = 50_000;
/// The maximum number of watches for one ignored directory. Of a larger tree only the top is watched.
const WATCHES_MAX: usize = 64;

impl Walk<'_> {
    /// Sights an ignored entry and its contents. Built-in patterns match files that come and go all the time, so those are
    /// left to full scans.
    pub(super) fn sight_ignored(&mut self, path: &RelPath, stat: &Stat) {
        let rules = &self.scanner.rules;
        if self.scanner.sightings.is_none() {
            return;
        }
        let is_built_in = self.is_built_in(path, stat.is_dir());
        if !is_built_in || self.is_full_scan() {
            self.sight(path);
        }
        if stat.is_dir() && !is_built_in && rules.withholds() {
            self.sight_contents(path);
        }
    }

    /// Sights an ignored entry that was named by the caller, and the ignored directory whose time it has changed.
    pub(super) fn sight_named(&mut self, path: &RelPath, stat: &Stat) {
        self.sight_ignored(path, stat);
        let dir = path.parent().filter(|dir| self.is_below_ignored(dir, true));
        dir.inspect(|dir| self.sight(dir));
    }

    pub(super) fn sight(&mut self, path: &RelPath) {
        if self.scanner.sightings.is_some() {
            self.sightings.extend(self.find(path));
        }
    }

    /// Delivers the sightings so far, and those of the entries that are about to be reported. These are also sighted at the
    /// ignored paths that the watcher saw them leave.
    pub(super) fn send_sightings(&mut self, changes: &[LocalChange]) {
        let Some(send) = &self.scanner.sightings else {
            return;
        };
        let entries = changes
            .iter()
            .filter_map(|change| Some((&change.path, change.after.as_ref()?)));
        let paths: Vec<&RelPath> = entries.clone().map(|(path, _)| path).collect();
        let former = (!paths.is_empty()).then(|| self.scanner.watch.take_former_paths(&paths));
        for ((path, after), former) in entries.zip(former.unwrap_or_default()) {
            let found = self.find(path).filter(|found| found.ino == after.fingerprint.ino);
            let as_read = || Sighting::new(path.clone(), after.entry.node.is_dir(), after.fingerprint, None);
            let found = found.unwrap_or_else(as_read);
            for path in former {
                if self.is_below_ignored(&path, found.is_dir) && !self.is_built_in(&path, found.is_dir) {
                    let mut earlier = found.clone();
                    earlier.path = path;
                    self.sightings.push(earlier);
                }
            }
            self.sightings.push(found);
        }
        if !self.sightings.is_empty() {
            send(std::mem::take(&mut self.sightings));
        }
    }

    fn sight_contents(&mut self, top: &RelPath) {
        let (root, mut dirs) = (&self.scanner.root, VecDeque::from([top.clone()]));
        let mut watched = Vec::new();
        let limit = INSIDE_TOTAL_MAX.min(self.sighted_inside + INSIDE_MAX);
        while let Some(dir) = dirs
            .pop_front()
            .filter(|_| self.sighted_inside < limit && !self.stopped())
        {
            // Files in an unreadable directory cannot be published either.
            let Ok(fd) = root.open_dir(Some(&dir)) else {
                continue;
            };
            watched.extend(fd.stat().ok().map(|stat| (dir.clone(), stat.ino)));
            let mut names = fd.names().unwrap_or_default();
            names.sort_unstable();
            for name in names.iter().take(limit - self.sighted_inside) {
                let found = dir.join(name).ok().and_then(|path| self.find_in(&fd, &path));
                dirs.extend(
                    found
                        .iter()
                        .filter(|found| found.is_dir)
                        .map(|found| found.path.clone()),
                );
                self.sightings.extend(found);
                self.sighted_inside += 1;
            }
        }
        if watched.len() + dirs.len() > WATCHES_MAX {
            watched.truncate(1);
        }
        watched
            .iter()
            .for_each(|(dir, ino)| self.watch_ignored(dir, *ino));
    }

    fn is_built_in(&self, path: &RelPath, is_dir: bool) -> bool {
        let pattern = self.scanner.rules.decider(path, is_dir);
        pattern.is_some_and(|pattern| pattern.place == Place::BuiltIn)
    }

    fn watch_ignored(&self, dir: &RelPath, ino: u64) {
        let outermost = dir
            .ancestors()
            .filter(|above| self.is_below_ignored(above, true))
            .last();
        let mut all = self.scanner.ignored_watches();
        let watched = all.entry(outermost.unwrap_or_else(|| dir.clone())).or_default();
        if watched.len() < WATCHES_MAX || watched.contains(&ino) {
            watched.insert(ino);
            self.scanner.watch.watch_ignored(dir_path(Some(dir)), ino);
        }
    }

    fn find(&self, path: &RelPath) -> Option<Sighting> {
        self.find_in(&self.scanner.root.open_parent(path).ok()?, path)
    }

    fn find_in(&self, dir: &Handle, path: &RelPath) -> Option<Sighting> {
        let root = &self.scanner.root;
        // In this order, a replaced entry can only get an earlier birth, which errs towards keeping it back.
        let born_ns = root
            .volume()
            .notes_changes
            .then(|| dir.birth_ns_at(path.file_name()));
        let stat = lstat_at(dir, path.file_name()).ok()??;
        let found = Fingerprint {
            mtime_ns: stat.mtime_ns,
            ..stat.fingerprint()
        };
        let is_here = !stat.is_dir() || root.same_device(&stat);
        is_here.then(|| Sighting::new(path.clone(), stat.is_dir(), found, born_ns.flatten()))
    }
}
