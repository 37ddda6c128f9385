//! Hashing, syncing, verifying and reporting the changes that a walk found.

use std::io::ErrorKind;
use std::sync::Arc;

use p2p_sync_core::content::CHUNK_SIZE;
use p2p_sync_core::engine::{LocalChange, Observed};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::time::BootInstant;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};

use super::super::ScanError;
use super::super::hash::{Hashed, hash_all};
use super::super::observe::observe;
use super::super::problems::UNCHANGED;
use super::{Found, PORTION, Walk};

impl Walk<'_> {
    /// Hashes the files that need it and reports all found changes, in order.
    pub(in crate::scanner) fn flush(&mut self) -> Result<(), ScanError> {
        self.send_sightings(&mut Vec::new());
        let found = std::mem::take(&mut self.found);
        self.found_bytes = 0;
        let mut portion = found.into_iter().peekable();
        while portion.peek().is_some() {
            let part: Vec<_> = portion.by_ref().take(PORTION).collect();
            self.flush_part(part)?;
        }
        Ok(())
    }

    fn flush_part(&mut self, part: Vec<Found>) -> Result<(), ScanError> {
        let (hashed_since, retried) = (self.scanner.now(), self.report.retry.len());
        let (to_hash, rows): (Vec<_>, Vec<_>) = part
            .iter()
            .filter_map(|f| match f {
                Found::Hash(path, row) => Some((path, row)),
                Found::Ready(_) => None,
            })
            .unzip();
        let (root, disk, index) = (&self.scanner.root, &self.scanner.disk, &self.scanner.index);
        let is_trusted = !self.reads_unchanged && root.volume().keeps_inodes;
        let recorded = |at: usize, file: &Fingerprint| {
            let is_arrival = rows[at]
                .as_ref()
                .is_none_or(|row| row.fingerprint.ino != file.ino);
            (is_trusted && is_arrival).then(|| index.content_with(file))?
        };
        let mut synced = disk.before_reading(root, to_hash.len());
        let one_by_one = synced.is_one_by_one().then_some(disk);
        let (in_use, checksums) = (&self.scanner.in_use, &self.scanner.checksums);
        let mut hashed = hash_all(
            root,
            (&to_hash, &recorded),
            in_use,
            checksums,
            self.stop,
            one_by_one,
        )
        .into_iter();
        // From here on, spellings come from listings that are newer than everything read for this part.
        let listed_since = root.volume().ignores_case.then(|| self.scanner.now());
        root.forget_listings();
        let mut changes = Vec::with_capacity(part.len());
        for found in part {
            match found {
                Found::Ready(change) if change.after.is_some() => changes.push(change),
                Found::Ready(change) => changes.extend(self.verify_deletion(change, listed_since)),
                Found::Hash(path, installed) => {
                    let hashed = hashed.next().unwrap_or(Hashed::Unstable);
                    if one_by_one.is_some() && matches!(hashed, Hashed::Stable(..)) {
                        synced.add(path.clone());
                    }
                    let change = self.file_change(path, installed.as_ref(), hashed, hashed_since);
                    let change =
                        change.filter(|change| installed.is_some() || !self.postpones_companion(change));
                    changes.extend(change);
                }
            }
        }
        if self.stopped() {
            return Ok(());
        }
        if listed_since.is_some() {
            changes.retain(|change| self.verify_spelling(change));
        }
        for (path, why) in disk.make_durable(root, &mut changes, &synced) {
            self.not_durable(path, why.as_deref());
        }

        // The folder may have been unmounted since a path was found absent.
        self.check_root()?;
        self.send_sightings(&mut changes);
        self.postpone_deletions(&mut changes, retried);
        if !changes.is_empty() && !self.stopped() {
            self.remember_arrivals(&changes);
            (self.emit)(changes);
        }
        Ok(())
    }

    fn not_durable(&mut self, path: RelPath, why: Option<&str>) {
        if let Some(why) = why {
            self.name_problem(path.clone(), &format!("Cannot flush the file to disk: {why}"));
        }
        self.report.retry.push(path);
    }

    /// Returns `false` if what was read may belong to an entry with another spelling.
    fn verify_spelling(&mut self, change: &LocalChange) -> bool {
        let is_exact = change.after.is_none() || matches!(self.scanner.root.lstat(&change.path), Ok(Some(_)));
        if !is_exact {
            self.report.retry.push(change.path.clone());
        }
        is_exact
    }

    fn verify_deletion(
        &mut self,
        mut change: LocalChange,
        listed_since: Option<BootInstant>,
    ) -> Option<LocalChange> {
        change.seen_at = listed_since.unwrap_or_else(|| self.scanner.now());
        match self.scanner.root.lstat(&change.path) {
            Ok(None) => return Some(change),
            Ok(Some(_)) => self.report.retry.push(change.path),
            Err(e) => self.problem(change.path, &e),
        }
        None
    }

    fn file_change(
        &mut self,
        path: RelPath,
        installed: Option<&Installed>,
        hashed: Hashed,
        seen_at: BootInstant,
    ) -> Option<LocalChange> {
        if matches!(&hashed, Hashed::Stable(_, fingerprint) if fingerprint.ctime_ns == 0) {
            self.report.retry.push(path.clone());
        }
        match hashed {
            Hashed::Database => {
                let hashed = self.read_database(&path, installed.is_some());
                return self.file_change(path, installed, hashed, seen_at);
            }
            Hashed::Stable(manifest, fingerprint) | Hashed::Snapshot(manifest, fingerprint) => {
                let (content, size) = (manifest.content(), manifest.size());
                let manifest = (size > CHUNK_SIZE).then(|| Arc::new(manifest));
                let after = self.observe_file(&path, installed, Node::File { content, size }, fingerprint);
                return Some(self.change(path, Observed { manifest, ..after }, seen_at));
            }
            Hashed::Moved(content, fingerprint) => {
                let size = fingerprint.size;
                let after = self.observe_file(&path, installed, Node::File { content, size }, fingerprint);
                return Some(self.change(path, after, seen_at));
            }
            Hashed::Refused(why) => self.not_durable(path, Some(&why.to_string())),
            Hashed::Unstable => self.report.retry.push(path),
            Hashed::Postponed(why) => {
                self.name_problem(path.clone(), &why);
                self.report.retry.push(path);
            }
            Hashed::Stopped => {}
            Hashed::Failed(e)
                if e.kind() == ErrorKind::PermissionDenied && self.is_unwritten(&path, installed) =>
            {
                self.name_problem(path, &format!("{e}{UNCHANGED}"));
            }
            Hashed::Failed(e) => self.problem(path, &e),
        }
        None
    }

    fn observe_file(
        &mut self,
        path: &RelPath,
        installed: Option<&Installed>,
        node: Node,
        fingerprint: Fingerprint,
    ) -> Observed {
        self.has_hidden_write |= installed
            .is_some_and(|row| row.fingerprint.mtime_ns == fingerprint.mtime_ns && row.entry.node != node);
        // An install may have written the file after the walk found it. Its values are taken from the current index, or the
        // change would look like a revert of the install.
        let repeats = installed.is_some() || self.scanner.repeats_new_entries();
        let installed = repeats.then(|| self.scanner.index.installed(path)).flatten();
        observe(node, fingerprint, installed.as_ref(), self.scanner.habits())
    }

    const fn change(&self, path: RelPath, after: Observed, seen_at: BootInstant) -> LocalChange {
        LocalChange {
            path,
            seen_at,
            after: Some(after),
            found_by: self.found_by,
        }
    }

    /// Returns whether a file has its recorded inode, size, time and mode, like one that was installed unreadable.
    fn is_unwritten(&self, path: &RelPath, installed: Option<&Installed>) -> bool {
        let now = self.scanner.root.lstat(path).ok().flatten();
        now.zip(installed)
            .is_some_and(|(now, Installed { fingerprint: was, .. })| {
                Fingerprint {
                    ctime_ns: was.ctime_ns,
                    ..now.fingerprint()
                } == *was
            })
    }
}
