//! Tells the engine which entries the ignore rules keep back, so that it recognises them wherever they appear later.

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::ignore::{IgnoreRules as _, Sighting};
use p2p_sync_core::rel_path::{OWN_DIR, RelPath};
use p2p_sync_core::tree::Fingerprint;

use super::Walk;
use crate::scanner::Scanner;
use crate::vfs::lstat_at;

impl Walk<'_> {
    /// Sights an ignored entry. A directory is entered only if a pattern names entries in it by their path.
    pub(super) fn sight_ignored(&mut self, path: &RelPath) {
        self.sight(path);
        let is_private = |found: &&Sighting| {
            found.path == *path && !found.is_dir && !self.scanner.rules.naming(path, false).is_temporary()
        };
        if let Some(found) = self.sightings.last().filter(is_private) {
            self.scanner.note_original(found);
        }
        if self.scanner.sightings.is_some()
            && self.scanner.rules.names_entries_in(path)
            && let Ok(dir) = self.scanner.root.open_dir(Some(path))
            && let Ok(stat) = dir.stat()
        {
            self.watch(Some(path), stat.ino);
            let names = dir.names().unwrap_or_default();
            for entry in names.iter().filter_map(|name| path.join(name).ok()) {
                self.sight_ignored(&entry);
            }
        }
    }

    pub(super) fn sight(&mut self, path: &RelPath) {
        if self.scanner.sightings.is_some() {
            self.sightings.extend(self.scanner.sighting(path));
        }
    }

    /// Delivers the sightings so far, and those of the entries that are about to be reported. These are also sighted at the
    /// paths that the watcher saw them leave. An entry whose former paths are unknown may be private, and is retried instead.
    pub(super) fn send_sightings(&mut self, changes: &mut Vec<LocalChange>) {
        let Some(send) = &self.scanner.sightings else {
            return;
        };
        let entries: Vec<_> = changes
            .iter()
            .filter_map(|change| Some((&change.path, change.after.as_ref()?)))
            .collect();
        let paths: Vec<&RelPath> = entries.iter().map(|(path, _)| *path).collect();
        let is_there = |at: usize| matches!(self.scanner.root.lstat(paths[at]), Ok(Some(stat)) if stat.fingerprint().ino == entries[at].1.fingerprint.ino);
        let former = (!paths.is_empty()).then(|| self.scanner.watch.trace(&paths, &is_there));
        let mut moved_on = Vec::new();
        for ((path, after), former) in entries.into_iter().zip(former.unwrap_or_default()) {
            let Some(former) = former else {
                moved_on.push(path.clone());
                continue;
            };
            let found = self
                .scanner
                .sighting(path)
                .filter(|found| found.ino == after.fingerprint.ino);
            let as_read = || Sighting::new(path.clone(), after.entry.node.is_dir(), after.fingerprint, None);
            let mut found = found.unwrap_or_else(as_read);
            for path in former {
                let mut earlier = found.clone();
                (earlier.path, earlier.renamed_to) = (path, Some(found.path.clone()));
                earlier.is_synced_folder = false;
                self.sightings.push(earlier);
            }
            found.content = after.entry.node.content();
            self.sightings.push(found);
        }
        let postponed = changes.extract_if(.., |change| {
            moved_on
                .iter()
                .any(|path| change.path == *path || change.path.is_below(path))
        });
        self.report.retry.extend(postponed.map(|change| change.path));
        if !self.sightings.is_empty() {
            self.scanner.mark_copies(&mut self.sightings);
            send(std::mem::take(&mut self.sightings));
        }
    }
}

impl Scanner {
    pub(in crate::scanner) fn sighting(&self, path: &RelPath) -> Option<Sighting> {
        let root = &self.root;
        let dir = root.open_parent(path).ok()?;
        // In this order, a replaced entry can only get an earlier birth, which errs towards keeping it back.
        let born_ns = root
            .volume()
            .notes_changes
            .then(|| dir.birth_ns_at(path.file_name()));
        let stat = lstat_at(&dir, path.file_name()).ok()??;
        let found = Fingerprint {
            mtime_ns: stat.mtime_ns,
            ..stat.fingerprint()
        };
        let mut found = Sighting::new(path.clone(), stat.is_dir(), found, born_ns.flatten());
        found.keeps_inodes = root.volume().keeps_inodes;
        let has_own_dir = || lstat_at(&dir.open_dir(path.file_name()).ok()?, OWN_DIR).ok()?;
        found.is_synced_folder = found.is_dir && has_own_dir().is_some();
        if found.is_dir && found.born_ns.is_none() {
            let names = dir
                .open_dir(path.file_name())
                .ok()
                .and_then(|dir| dir.names().ok());
            found.names = names.iter().flatten().map(|name| crc32c::crc32c(name)).collect();
        }
        (!stat.is_dir() || root.same_device(&stat)).then_some(found)
    }
}
