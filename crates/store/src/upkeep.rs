//! The writer's housekeeping: the settings backup, the size of the write-ahead log, and unused manifests.
//!
//! A failure here loses no acknowledged write, so it is logged and the work is repeated after a later transaction.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use p2p_sync_core::engine::{Backup, Batch};
use p2p_sync_core::ids::ContentHash;
use rusqlite::Connection;
use tracing::warn;

use super::codec::{prefix, read_log};
use super::rows::{RowError, all, blob};
use super::schema::BUSY_WAIT;

/// The time without a transaction after which the database is idle, and by which the backup's log sizes may lag.
const IDLE_AFTER: Duration = Duration::from_mins(1);
/// The time between two searches for unused manifests.
const PRUNE_INTERVAL: Duration = Duration::from_secs(24 * 3600);

/// Tells whether a content is stored as an old version.
pub(super) struct IsKept(pub(super) Box<dyn Fn(&ContentHash) -> bool + Send + Sync>);

impl std::fmt::Debug for IsKept {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("IsKept")
    }
}

pub(super) struct Upkeep {
    backup: PathBuf,
    /// The time of the first transaction that the backup does not reflect.
    outdated_since: Option<Instant>,
    /// When [`Self::idle`] is due.
    pub(super) due: Option<Instant>,
    pruned_at: Option<Instant>,
    pub(super) is_kept: Arc<OnceLock<IsKept>>,
}

impl Upkeep {
    pub(super) fn new(store: &Path) -> Self {
        Self {
            backup: backup_path(store),
            outdated_since: None,
            due: None,
            pruned_at: None,
            is_kept: Arc::default(),
        }
    }

    /// Runs after each transaction, before it is acknowledged.
    pub(super) fn committed(&mut self, c: &Connection, batches: &[Batch]) {
        self.due = Some(Instant::now() + IDLE_AFTER);
        let is_old = self.outdated_since.get_or_insert_with(Instant::now).elapsed() > IDLE_AFTER;
        if is_old
            || batches
                .iter()
                .flat_map(|batch| &batch.writes)
                .any(Backup::is_outdated_by)
        {
            self.back_up(c);
        }
    }

    /// Updates the backup if it differs from the database.
    pub(super) fn back_up(&mut self, c: &Connection) {
        self.outdated_since = None;
        // An unreadable database must not replace a good backup.
        let Ok(Some(backup)) = extract_backup(c) else {
            return;
        };
        let bytes = backup.to_bytes();
        if std::fs::read(&self.backup).ok().as_ref() != Some(&bytes)
            && let Err(error) = p2p_sync_folder::word_file::write(&self.backup, bytes)
        {
            warn!(%error, path = %self.backup.display(), "Cannot back up the settings");
        }
    }

    pub(super) fn idle(&mut self, c: &Connection) {
        self.due = None;
        self.back_up(c);
        if self.pruned_at.is_none_or(|at| at.elapsed() > PRUNE_INTERVAL)
            && let Some(is_kept) = self.is_kept.get()
        {
            match prune_manifests(c, is_kept) {
                Ok(has_run) => self.pruned_at = has_run.then(Instant::now),
                Err(error) => {
                    warn!(error = %p2p_sync_folder::error_chain(&error), "Cannot delete unused manifests");
                }
            }
        }
        if let Err(error) = truncate_log(c) {
            warn!(%error, "Cannot checkpoint the database");
        }
    }
}

fn backup_path(store: &Path) -> PathBuf {
    store.with_file_name("settings.backup")
}

/// Reads the backup beside a database; `None` if it is missing or damaged.
pub fn read_backup(store: &Path) -> Option<Backup> {
    Backup::from_bytes(&std::fs::read(backup_path(store)).ok()?).ok()
}

pub(super) fn extract_backup(c: &Connection) -> Result<Option<Backup>, RowError> {
    let settings = all(c, "SELECT name, value FROM settings", |row| {
        Ok((row.get::<_, String>(0)?, row.get::<_, Vec<u8>>(1)?))
    })?;
    let logs: Vec<_> = all(c, "SELECT state FROM logs", |row| Ok(read_log(blob(row, 0)?)?))?;
    Ok(Backup::of(&settings, &logs))
}

/// Moves the write-ahead log into the database file, unless a reader is using it.
pub(super) fn truncate_log(c: &Connection) -> rusqlite::Result<()> {
    c.busy_timeout(Duration::ZERO)?;
    let done = c.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(()));
    c.busy_timeout(BUSY_WAIT).and(done)
}

/// Deletes the manifests of contents that this device no longer has. Does nothing and returns `false` while any path is needed,
/// since its content may be fetched but not installed yet.
fn prune_manifests(c: &Connection, is_kept: &IsKept) -> Result<bool, RowError> {
    if c.prepare("SELECT 1 FROM needs")?.exists([])? {
        return Ok(false);
    }
    let sql = "SELECT content FROM manifests WHERE content NOT IN (SELECT content FROM partials)";
    let contents: Vec<_> = all(c, sql, |row| Ok(ContentHash::new(row.get(0)?)))?;
    let transaction = c.unchecked_transaction()?;
    let mut installed = c.prepare("SELECT 1 FROM installed WHERE content = ?1")?;
    for content in contents {
        if !installed.exists([prefix(content.as_bytes())])? && !(is_kept.0)(&content) {
            c.execute("DELETE FROM manifests WHERE content = ?1", [content.as_bytes()])?;
        }
    }
    transaction.commit()?;
    Ok(true)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Store;

    #[test]
    fn an_idle_database_drops_its_log_and_unused_manifests() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("db")).unwrap();
        let c = &store.connection;
        let [installed, partial, kept, unused] = [1u8, 2, 3, 4].map(|n| [n; 32]);
        for content in [installed, partial, kept, unused] {
            c.execute("INSERT INTO manifests VALUES (?1, 0, x'')", [content])
                .unwrap();
        }
        c.execute(
            "INSERT INTO installed (path, content, copy, data) VALUES (x'61', ?1, 0, x'')",
            [prefix(&installed)],
        )
        .unwrap();
        c.execute("INSERT INTO partials VALUES (?1, x'')", [partial])
            .unwrap();
        c.execute("INSERT INTO needs VALUES (x'62')", []).unwrap();
        let mut upkeep = Upkeep::new(&store.path);
        upkeep
            .is_kept
            .set(IsKept(Box::new(move |content| *content.as_bytes() == kept)))
            .unwrap();
        let manifests = || -> Vec<[u8; 32]> {
            all(c, "SELECT content FROM manifests ORDER BY content", |row| {
                Ok(row.get::<_, [u8; 32]>(0)?)
            })
            .unwrap()
        };
        let log_size = || dir.path().join("db-wal").metadata().unwrap().len();

        assert!(log_size() > 0);
        upkeep.idle(c);
        assert_eq!((manifests().len(), log_size()), (4, 0));
        c.execute("DELETE FROM needs", []).unwrap();
        upkeep.idle(c);
        assert_eq!((manifests(), log_size()), (vec![installed, partial, kept], 0));
    }
}
