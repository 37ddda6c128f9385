//! Reads the intact parts of a damaged database, and puts a new one in its place.
//!
//! The new database is built under another name, so a crash or a full disk leaves the damaged one for the next attempt.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::{Backup, Write};
use p2p_sync_core::ledger::{LogState, SignedEvent};
use p2p_sync_platform::ext::MetadataExt as _;
use rusqlite::{Connection, OpenFlags, Row};

use super::apply::{apply, put_manifest, settle};
use super::check::{SELECT_MANIFESTS, manifest};
use super::codec::{read_dot_key, read_log};
use super::lock::LockFile;
use super::rows::{RowError, blob, path_column, select_event, stored_event};
use super::{Store, StoreError, sync_parent, upkeep};

/// The bytes of events that are replayed in one transaction.
const PAGE_BYTES: usize = 1 << 20;

/// A damaged database, locked against other daemons.
#[derive(Debug)]
pub struct Salvage {
    path: PathBuf,
    connection: Option<Connection>,
    _lock: LockFile,
}

impl Salvage {
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let lock = LockFile::acquire(path)?;
        let connection = Connection::open_with_flags(path, OpenFlags::SQLITE_OPEN_READ_ONLY).ok();
        if let Some(connection) = &connection {
            // Without this SQLite reads nothing from a truncated file.
            let _ = connection.pragma_update(None, "writable_schema", true);
        }
        Ok(Self {
            path: path.into(),
            connection,
            _lock: lock,
        })
    }

    /// Passes on the decodable rows of a query, up to the first unreadable page.
    fn each<T>(
        &self,
        sql: &str,
        read: impl Fn(&Row<'_>) -> Result<T, RowError>,
        mut take: impl FnMut(T) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let Some(Ok(mut statement)) = self.connection.as_ref().map(|c| c.prepare(sql)) else {
            return Ok(());
        };
        let mut rows = statement.raw_query();
        while let Ok(Some(row)) = rows.next() {
            read(row).map_or(Ok(()), &mut take)?;
        }
        Ok(())
    }

    /// Returns the backup, or the same data from the database if an earlier release left none.
    pub fn backup(&self) -> Option<Backup> {
        upkeep::read_backup(&self.path).or_else(|| upkeep::extract_backup(self.connection.as_ref()?).ok()?)
    }

    /// Adds the readable log sizes to a backup, whose own may lag.
    pub fn note_logs(&self, backup: &mut Backup) -> Result<(), StoreError> {
        self.each(
            "SELECT state FROM logs",
            |row| Ok(read_log(blob(row, 0)?)?),
            |log: LogState| {
                backup.note_log(log.author.short(), log.size());
                Ok(())
            },
        )
    }

    /// Passes on the readable events in order of arrival. They are not verified.
    pub fn events(
        &self,
        mut take: impl FnMut(&[SignedEvent]) -> Result<(), StoreError>,
    ) -> Result<(), StoreError> {
        let (mut page, mut bytes) = (Vec::new(), 0);
        self.each(select_event!("ORDER BY arrival"), stored_event, |stored| {
            bytes += stored.event.len();
            page.push(stored.event);
            if bytes >= PAGE_BYTES {
                take(&page)?;
                page.clear();
                bytes = 0;
            }
            Ok(())
        })?;
        take(&page)
    }

    /// Creates the empty database that is to replace this one.
    pub fn create_replacement(&self) -> Result<Store, StoreError> {
        self.remove_replacement();
        Store::open(&suffixed(&self.path, ".new"))
    }

    fn remove_replacement(&self) {
        for suffix in [".new", ".new-wal", ".new-shm", ".new.lock"] {
            let _absent = std::fs::remove_file(suffixed(&self.path, suffix));
        }
    }

    /// Copies manifests and quarantine decisions, sets the damaged files aside, and renames the replacement, which must have no
    /// open views.
    pub fn replace_with(mut self, new: Store) -> Result<(), StoreError> {
        let c = &new.connection;
        let transaction = c.unchecked_transaction().map_err(write_error)?;
        self.each(SELECT_MANIFESTS, manifest, |manifest| {
            put_manifest(c, &manifest).map_err(write_error)
        })?;
        self.each(
            "SELECT path, dot FROM mentions WHERE settled = 1",
            |row| Ok((path_column(row, 0)?, read_dot_key(blob(row, 1)?)?)),
            |(path, dot)| settle(c, &path, &[dot]).map_err(write_error),
        )?;
        transaction
            .commit()
            .and_then(|()| upkeep::truncate_log(c))
            .map_err(write_error)?;
        drop(new);
        self.connection = None;
        swap(&self.path).map_err(|source| StoreError::Io {
            path: self.path.clone(),
            source,
        })
    }
}

impl Drop for Salvage {
    fn drop(&mut self) {
        self.remove_replacement();
    }
}

/// After a crash in between there is no database, which the next start rebuilds from the backup.
fn swap(path: &Path) -> io::Result<()> {
    for suffix in ["", "-wal", "-shm"] {
        let (from, to) = (suffixed(path, suffix), suffixed(&damaged_path(path), suffix));
        let _absent = std::fs::remove_file(&to);
        if from.try_exists()? {
            std::fs::rename(from, to)?;
        }
    }
    // The old log must never meet the new database.
    sync_parent(path)?;
    std::fs::rename(suffixed(path, ".new"), path)?;
    sync_parent(path)
}

const fn write_error(source: rusqlite::Error) -> StoreError {
    StoreError::Write { source }
}

pub fn suffixed(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

fn damaged_path(path: &Path) -> PathBuf {
    suffixed(path, ".damaged")
}

impl Store {
    /// Applies writes durably; for use before the writer has started.
    pub fn write(&self, writes: &[Write]) -> Result<(), StoreError> {
        let transaction = self.connection.unchecked_transaction().map_err(write_error)?;
        writes.iter().try_for_each(|write| apply(&transaction, write))?;
        transaction.commit().map_err(write_error)
    }

    /// Returns the damaged predecessor of this database, and when it was set aside.
    pub fn damaged_copy(&self) -> Option<(PathBuf, SystemTime)> {
        let path = damaged_path(&self.path);
        let renamed = u64::try_from(path.metadata().ok()?.ctime()).ok()?;
        Some((path, SystemTime::UNIX_EPOCH + Duration::from_secs(renamed)))
    }
}
