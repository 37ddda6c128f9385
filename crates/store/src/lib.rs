//! The store: this device's durable state, in one SQLite file.
//!
//! It holds the ledger's events, the folded path states, the installed entries and the transfer state. One
//! thread writes ([`StoreWriter`]), in the engine's order; any number of views read ([`StoreView`]), on
//! their own or on pooled connections, and see whole transactions only. Nothing here decides anything.
//!
//! SQLite runs with a write-ahead log and `synchronous=FULL`: what was reported as persisted survives the loss of
//! power. With `NORMAL` a committed own event could be lost after it was sent, and the next one would fork the log.
//! A crash loses the batches not yet reported, from the end and never a part of one.
//!
//! Rows are keyed by path bytes, so that path order is key order: scans and imports, which go in path order,
//! append to the trees instead of scattering over them, and a directory's subtree is one range.
//!
//! The file has mode 0600, since it holds names of files; SQLite gives `-wal` and `-shm` beside it the same mode.

mod apply;
mod check;
mod codec;
mod folder;
mod ledger;
mod load;
mod lock;
mod missing_events;
mod pool;
mod query;
mod rows;
mod salvage;
mod schema;
mod upkeep;
mod view;
mod writer;

#[cfg(test)]
mod model;
#[cfg(test)]
mod samples;
#[cfg(test)]
mod tests;

use std::fs::{File, OpenOptions, Permissions};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use p2p_sync_core::engine::{BatchNo, Recovered, is_known_setting};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_platform::ext::{OpenOptionsExt, PermissionsExt};
use rusqlite::Connection;

use lock::LockFile;
use pool::Pool;
use schema::{Purpose, connect, migrate};

pub use codec::CodecError;
pub use folder::Compare;
pub use ledger::{AuditEnd, AuditStep, LedgerEnd, LedgerFile, LedgerReader};
pub use load::Counts;
pub use query::{LedgerEvent, LedgerOrder, LedgerPage, LedgerPlace, LedgerQuery};
pub use rows::RowError;
pub use salvage::{Salvage, suffixed};
pub use upkeep::read_backup;
pub use view::StoreView;
pub use writer::StoreWriter;

/// Permission bits of the file.
const MODE: u32 = 0o600;

/// An error of the store.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The file or its lock file could not be made, opened or given its mode.
    #[error("Cannot prepare {}", path.display())]
    Io {
        /// The file.
        path: PathBuf,
        /// The system's error.
        source: io::Error,
    },
    /// Another daemon uses the store.
    #[error("Another daemon{} is using the database {}", pid.map_or_else(String::new, |pid| format!(" (process {pid})")), path.display())]
    Locked {
        /// The store.
        path: PathBuf,
        /// The other's process id, if it left one.
        pid: Option<u32>,
    },
    /// SQLite cannot open the file, or it is damaged.
    #[error("Cannot open the database {}", path.display())]
    Open {
        /// The store.
        path: PathBuf,
        /// SQLite's error.
        source: rusqlite::Error,
    },
    /// The file is a SQLite file of another program.
    #[error("{} is not a p2p-sync database", path.display())]
    Foreign {
        /// The file.
        path: PathBuf,
    },
    /// A newer daemon has used the store.
    #[error("The database {} has version {found}, but this release supports up to {known}; upgrade p2p-sync", path.display())]
    Newer {
        /// The store.
        path: PathBuf,
        /// The version it has.
        found: i64,
        /// The newest version that this daemon knows.
        known: usize,
    },
    /// The file system cannot hold a write-ahead log.
    #[error("The file system of the database {} does not support shared memory files; use another --state-dir", path.display())]
    NoWal {
        /// The store.
        path: PathBuf,
    },
    /// Tables could not be brought up to date; the store is as it was before this step.
    #[error("Cannot migrate the database {} to version {step}", path.display())]
    Migrate {
        /// The store.
        path: PathBuf,
        /// The version that could not be reached.
        step: usize,
        /// SQLite's error.
        source: rusqlite::Error,
    },
    /// Rows could not be read.
    #[error("Cannot read {what} from the database")]
    Read {
        /// The kind of row.
        what: &'static str,
        /// The reason why the row cannot be decoded.
        source: RowError,
    },
    /// A transaction failed; nothing of it is stored.
    #[error("Cannot write to the database")]
    Write {
        /// SQLite's error.
        source: rusqlite::Error,
    },
    /// A batch has an event for a place in a log where another one stands; nothing of its transaction is stored.
    #[error("A different event {seq} of {author} is already stored")]
    EventConflict {
        /// The author.
        author: DeviceId,
        /// The place.
        seq: u64,
    },
    /// The writer has failed or was closed.
    #[error("The database no longer accepts writes")]
    Refused,
    /// A check found damage.
    #[error("The database failed its integrity check: {finding}")]
    Damaged {
        /// The first problem that was found.
        finding: String,
    },
    /// The system gives no thread.
    #[error("Cannot start the database's writer")]
    Thread {
        /// The system's error.
        source: io::Error,
    },
}

impl StoreError {
    fn open(path: &Path, source: rusqlite::Error) -> Self {
        Self::Open {
            path: path.into(),
            source,
        }
    }
}

/// The opened store. No other process opens it while this, its writer or one of its views lives.
#[derive(Debug)]
pub struct Store {
    path: PathBuf,
    connection: Connection,
    pool: Arc<Pool>,
    lock: Arc<LockFile>,
}

impl Store {
    /// Opens the store, making it if there is none; its directory must exist.
    ///
    /// # Errors
    /// [`StoreError::Locked`] if another daemon uses it; [`StoreError::Io`], [`StoreError::Open`],
    /// [`StoreError::Foreign`], [`StoreError::Newer`], [`StoreError::NoWal`] or [`StoreError::Migrate`].
    pub fn open(path: &Path) -> Result<Self, StoreError> {
        let lock = Arc::new(LockFile::acquire(path)?);
        make_private(path).map_err(|source| StoreError::Io {
            path: path.into(),
            source,
        })?;
        let mut connection = connect(path, Purpose::Write)?;
        migrate(&mut connection, path)?;
        Ok(Self {
            path: path.into(),
            connection,
            pool: Arc::new(Pool::open(path)?),
            lock,
        })
    }

    /// Reads what the engine takes up at its start.
    ///
    /// # Errors
    /// [`StoreError::Read`].
    pub fn load(&self) -> Result<Recovered, StoreError> {
        load::recovered(&self.connection)
    }

    /// Returns the name of a setting that this release does not know.
    pub fn unknown_setting(&self) -> Result<Option<String>, StoreError> {
        let names = load::setting_names(&self.connection)?;
        Ok(names.into_iter().find(|name| !is_known_setting(name)))
    }

    /// Starts the writer; there is to be one. `on_persisted` is called on its thread, once for each transaction that
    /// holds batches, with the highest batch in it, or once with the error after which everything is refused. It must
    /// not wait for the submitter.
    ///
    /// # Errors
    /// [`StoreError::Open`] or [`StoreError::Thread`].
    pub fn writer(
        &self,
        on_persisted: impl FnMut(Result<BatchNo, StoreError>) + Send + 'static,
    ) -> Result<StoreWriter, StoreError> {
        let writes = connect(&self.path, Purpose::Write)?;
        StoreWriter::start(
            writes,
            Arc::clone(&self.pool),
            upkeep::Upkeep::new(&self.path),
            Arc::clone(&self.lock),
            on_persisted,
        )
    }

    /// Opens a view of what is durable; each thread that reads needs its own.
    ///
    /// # Errors
    /// [`StoreError::Open`].
    pub fn view(&self) -> Result<StoreView, StoreError> {
        let connection = connect(&self.path, Purpose::Read)?;
        Ok(StoreView::new(
            Some(connection),
            Arc::clone(&self.pool),
            Arc::clone(&self.lock),
        ))
    }

    /// Returns a view that borrows a connection for each read or transaction.
    pub fn pooled_view(&self) -> StoreView {
        StoreView::new(None, Arc::clone(&self.pool), Arc::clone(&self.lock))
    }

    /// Returns what opens readers of the ledger.
    #[must_use]
    pub fn ledger(&self) -> LedgerFile {
        LedgerFile::new(self.path.clone(), Arc::clone(&self.lock))
    }
}

/// Makes the file, durably and readable by its owner only, before SQLite sees it.
fn make_private(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.read(true).write(true).mode(MODE);
    match options.create_new(true).open(path) {
        Ok(_) => sync_parent(path),
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {
            std::fs::set_permissions(path, Permissions::from_mode(MODE))
        }
        Err(error) => Err(error),
    }
}

fn sync_parent(path: &Path) -> io::Result<()> {
    match path.parent() {
        Some(parent) if !parent.as_os_str().is_empty() => File::open(parent)?.sync_all(),
        _ => File::open(".")?.sync_all(),
    }
}
