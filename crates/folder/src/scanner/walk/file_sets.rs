//! File sets in a scan: companions are not reported as files, and a database is reported as its last committed state.

use std::io;

use p2p_sync_core::engine::{LocalChange, Observed};
use p2p_sync_core::file_set::WITHHELD;
use p2p_sync_core::file_set::sqlite::{Sidecar, is_blank, is_database_size};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;

use super::super::hash::Hashed;
use super::super::problems::OLD_WRITER;
use super::{Found, Walk, is_file};
use crate::file_set::database::{Database, Reading};
use crate::file_set::{NO_SNAPSHOT, head_at, is_companion, wal};
use crate::in_use::Purpose;

/// How long `git init` may take to complete a bare repository, or SQLite to write its first journal.
const INIT_MS: u64 = 5_000;

impl Walk<'_> {
    /// Postpones a new file that may be a companion of a set that is just being created. `git init --bare` takes locks before the
    /// directory is a repository, and a database and its first journal are both empty for a moment.
    pub(super) fn postpones_companion(&mut self, change: &LocalChange) -> bool {
        let is_fresh = |after: &Observed| {
            let written_ms = u64::try_from(after.fingerprint.mtime_ns / 1_000_000).unwrap_or(0);
            self.scanner.root.dir().now().wall_ms.abs_diff(written_ms) < INIT_MS
        };
        let may_be_lock = matches!(change.path.file_name(), b"config.lock" | b"HEAD.lock");
        let may_be_sidecar =
            |after: &Observed| after.fingerprint.size == 0 && Sidecar::by_name(&change.path).is_some();
        let is_doubtful = change
            .after
            .as_ref()
            .is_some_and(|after| (may_be_lock || may_be_sidecar(after)) && is_fresh(after));
        if is_doubtful {
            self.report.retry.push(change.path.clone());
        }
        is_doubtful
    }

    /// Handles a path if it is a companion, or was one until it vanished; returns whether it did. Ignore rules do not apply: an
    /// ignored log still holds commits of its database.
    pub(super) fn companion(&mut self, path: &RelPath, installed: Option<&Installed>) -> bool {
        let root = &self.scanner.root;
        let is_withheld = installed.is_some_and(|row| row.fingerprint == WITHHELD);
        let is_gone = || matches!(root.lstat(path), Ok(None));
        // A journal may come and go between two calls.
        let read_head = || head_at(root, path).or_else(|| is_gone().then(Vec::new));
        let own_head = || read_head().or_else(read_head);
        let sidecar = Sidecar::by_name(path);
        let awaits_database = || {
            is_gone()
                && sidecar
                    .as_ref()
                    .is_some_and(|(_, database)| head_at(root, database).is_none_or(|head| is_blank(&head)))
        };
        if !(is_companion(root, path, own_head) || (is_withheld && awaits_database())) {
            return false;
        }
        if let Some((Sidecar::Wal | Sidecar::Journal, database)) = &sidecar {
            self.check_database(database);
        }
        match installed {
            Some(row) if is_withheld => {
                if matches!(sidecar, Some((Sidecar::Wal | Sidecar::Journal, _))) && row.entry.node.size() > 0
                {
                    self.name_problem(path.clone(), OLD_WRITER);
                }
            }
            Some(row) if row.entry.node.content().is_none() => return false,
            // An older release synced it.
            Some(row) => (self.emit)(vec![LocalChange {
                path: path.clone(),
                seen_at: self.seen_at,
                after: Some(Observed {
                    entry: row.entry.clone(),
                    fingerprint: WITHHELD,
                    manifest: None,
                }),
                found_by: self.found_by,
            }]),
            // The engine may know the path from a report that the index does not contain yet.
            // It is not examined again: the next transaction's journal would pass for an ordinary file.
            None => {
                if is_gone() {
                    self.hold_deletion(path.clone(), true);
                }
            }
        }
        true
    }

    /// Queues an unchanged file to be read if it is a database with a write-ahead log: commits change only the log.
    pub(super) fn check_log_of(&mut self, path: &RelPath, size: u64) {
        let root = &self.scanner.root;
        let is_log = |log: RelPath| is_companion(root, &log, || head_at(root, &log));
        if is_database_size(size) && Sidecar::Wal.of(path).is_some_and(is_log) {
            self.check_database(path);
        }
    }

    /// Queues a database to be read if it changed, or has a log with frames.
    fn check_database(&mut self, path: &RelPath) {
        let lstat = |path: &RelPath| self.scanner.root.lstat(path).ok().flatten();
        let Some(stat) = lstat(path).filter(is_file) else {
            return;
        };
        let installed = self.scanner.index.installed(path);
        let log = Sidecar::Wal.of(path).and_then(|log| lstat(&log));
        let may_differ = log.is_some_and(|log| log.size > wal::HEADER as u64)
            || installed
                .as_ref()
                .is_none_or(|row| row.fingerprint != stat.fingerprint());
        let is_queued = |found: &Found| matches!(found, Found::Hash(queued, _) if queued == path);
        if may_differ && !self.is_below_ignored(path, false) && !self.found.iter().any(is_queued) {
            self.push(Found::Hash(path.clone(), installed), stat.size);
        }
    }

    /// Reads the last committed state of a database.
    pub(super) fn read_database(&self, path: &RelPath, is_known: bool) -> Hashed {
        let scanner = self.scanner;
        let _using = scanner.in_use.begin([path], Purpose::Hash);
        let database = Database {
            root: &scanner.root,
            path,
            stop: self.stop,
        };
        let reading = scanner.snapshots().read(&database, is_known);
        scanner.expire_snapshots();
        match reading {
            Ok(Reading::File(manifest, fingerprint)) => Hashed::Stable(manifest, fingerprint),
            Ok(Reading::Logged(manifest, fingerprint)) => Hashed::Snapshot(manifest, fingerprint),
            Ok(Reading::MidWrite(why)) => Hashed::Postponed(why.to_owned()),
            Ok(Reading::Unstable) => Hashed::Unstable,
            Err(_) if self.stopped() => Hashed::Stopped,
            Err(error) if error.kind() == io::ErrorKind::NotFound => Hashed::Unstable,
            Err(error) => Hashed::Postponed(format!("{NO_SNAPSHOT}: {error}")),
        }
    }
}
