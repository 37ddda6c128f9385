//! Detects damage. SQLite notices a bad page only when it reads it, and a flipped bit inside a value not at all.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use p2p_sync_core::content::Manifest;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ledger::audit::{Depth, Fault, Wrong};
use rusqlite::{Connection, ErrorCode, InterruptHandle, Row};

use super::codec::{
    CodecError, dot_key, prefix, read_dot_key, read_installed, read_path_state, read_version,
};
use super::rows::{RowError, all, blob, from_bits, optional, path_column};
use super::{AuditEnd, LedgerFile, LedgerReader, StoreError, upkeep};

/// The time from the start to the first background check, which leaves the disk to the first scan.
const FIRST_CHECK: Duration = Duration::from_mins(10);
/// The time between later checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(24 * 3600);

type RowCheck = fn(&Connection, &Row<'_>) -> Result<(), RowError>;

/// Reads every value that a view decodes, so that a check confirms each failed read that damage has caused.
const ROW_CHECKS: [(&str, RowCheck); 6] = [
    ("SELECT path, state FROM paths", check_path),
    ("SELECT path, dot, data FROM versions", |_, row| {
        path_column(row, 0)?;
        read_version(read_dot_key(blob(row, 1)?)?, blob(row, 2)?)?;
        Ok(())
    }),
    ("SELECT path, data, content FROM installed", |_, row| {
        path_column(row, 0)?;
        let content = read_installed(blob(row, 1)?)?.entry.node.content();
        require(content.map(|content| prefix(content.as_bytes())) == row.get::<_, Option<i64>>(2)?)
    }),
    ("SELECT path, dot FROM mentions", |_, row| {
        read_dot_key(blob(row, 1)?)?;
        path_column(row, 0).map(drop)
    }),
    (
        "SELECT path FROM needs UNION ALL SELECT origin FROM copy_names",
        |_, row| path_column(row, 0).map(drop),
    ),
    (SELECT_MANIFESTS, |_, row| manifest(row).map(drop)),
];

pub(super) const SELECT_MANIFESTS: &str = "SELECT content, size, chunks FROM manifests";

/// Reads a row of [`SELECT_MANIFESTS`], which verifies it against its content hash.
pub(super) fn manifest(row: &Row<'_>) -> Result<Manifest, RowError> {
    let chunks = blob(row, 2)?.as_chunks().0.to_vec();
    Ok(Manifest::new(
        ContentHash::new(row.get(0)?),
        from_bits(row.get(1)?),
        chunks,
    )?)
}

fn require(is_consistent: bool) -> Result<(), RowError> {
    if is_consistent {
        Ok(())
    } else {
        Err(CodecError::Shape.into())
    }
}

/// Compares a path's current versions with their copies in its history.
fn check_path(c: &Connection, row: &Row<'_>) -> Result<(), RowError> {
    let path = path_column(row, 0)?;
    for head in &read_path_state(blob(row, 1)?)?.heads {
        let sql = "SELECT data FROM versions WHERE path = ?1 AND dot = ?2";
        optional(c, sql, (path.as_bytes(), dot_key(head.dot)), |row| {
            require(read_version(head.dot, blob(row, 0)?)?.node() == head.node())
        })?;
    }
    Ok(())
}

/// Returns whether an audit's finding means that stored bytes have changed. Other findings would recur after a rebuild.
pub(super) const fn is_damage(fault: &Fault) -> bool {
    matches!(
        fault.what,
        Wrong::Event(_) | Wrong::Column(_) | Wrong::Missing(_) | Wrong::Twice | Wrong::LogEnd
    )
}

pub(super) fn describe(fault: &Fault) -> String {
    format!("event {} of device {}: {}", fault.seq, fault.device, fault.what)
}

impl StoreError {
    /// Returns whether the file's content is at fault, as opposed to a lack of space, memory or permission.
    pub fn is_damage(&self) -> bool {
        let is_corrupt = |error: &rusqlite::Error| {
            // Errors without a code are values of the wrong type; `Unknown` is a missing table or column.
            matches!(
                error.sqlite_error_code(),
                None | Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase | ErrorCode::Unknown)
            )
        };
        match self {
            Self::Open { source, .. }
            | Self::Migrate { source, .. }
            | Self::Write { source }
            | Self::Read {
                source: RowError::Sql(source),
                ..
            } => is_corrupt(source),
            Self::Read { .. } | Self::Damaged { .. } => true,
            _ => false,
        }
    }
}

impl LedgerReader {
    /// Checks all pages, indexes, rows and events, unless it is cancelled.
    pub fn check(&self, is_cancelled: &AtomicBool) -> Result<(), StoreError> {
        let c = &self.connection;
        let goes_on = || !is_cancelled.load(Ordering::Relaxed);
        let read = |source: RowError| StoreError::Read {
            what: "a table",
            source,
        };
        let findings: String =
            all(c, "PRAGMA integrity_check(1)", |row| Ok(row.get::<_, String>(0)?)).map_err(read)?;
        if findings != "ok" {
            let finding = findings.lines().next_back().unwrap_or_default().to_owned();
            return Err(StoreError::Damaged { finding });
        }
        for (sql, check) in ROW_CHECKS.into_iter().take_while(|_| goes_on()) {
            all::<(), ()>(c, sql, |row| check(c, row)).map_err(read)?;
        }
        let Some(backup) = upkeep::extract_backup(c).map_err(read)? else {
            return Ok(());
        };
        let mut finding = None;
        let end = self.audit(backup.group(), Depth::Full, |step| {
            if finding.is_none() {
                finding = step.faults.iter().find(|fault| is_damage(fault)).map(describe);
            }
            goes_on()
        })?;
        match finding {
            Some(finding) if end != AuditEnd::Replaced => Err(StoreError::Damaged { finding }),
            _ => Ok(()),
        }
    }
}

/// Cancels a check when dropped, so that it does not delay the daemon's stop.
struct CancelOnDrop(Arc<AtomicBool>, InterruptHandle);

impl Drop for CancelOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
        self.1.interrupt();
    }
}

impl LedgerFile {
    /// Checks the database periodically. Returns when a check finds damage or any reader has failed.
    pub async fn watch_for_faults(&self) {
        let mut has_failed = self.lock.has_failed.subscribe();
        let mut delay = FIRST_CHECK;
        loop {
            tokio::select! {
                _ = has_failed.wait_for(|has_failed| *has_failed) => return,
                () = self.check_after(delay) => delay = CHECK_INTERVAL,
            }
        }
    }

    async fn check_after(&self, delay: Duration) {
        tokio::time::sleep(delay).await;
        let checked = match self.open() {
            Ok(reader) => {
                let is_cancelled = Arc::new(AtomicBool::new(false));
                let _guard = CancelOnDrop(is_cancelled.clone(), reader.connection.get_interrupt_handle());
                tokio::task::spawn_blocking(move || reader.check(&is_cancelled))
                    .await
                    .unwrap_or(Ok(()))
            }
            Err(error) => Err(error),
        };
        if let Err(error) = checked {
            tracing::warn!(error = %p2p_sync_folder::error_chain(&error), "The database check failed");
            self.lock.note_error(&error);
        }
    }
}
