//! Vaults: a folder's events and contents as ciphertext on untrusted storage.
//!
//! `docs/internals/vault-format.md` specifies the objects, and `docs/internals/vault.md` the rules for writing them. A [`Writer`]
//! exchanges events with a vault and keeps it up to date, and its [`Reader`] reads the contents. An [`Archive`] opens a vault with
//! nothing but a secret key. Everything here blocks. The crate is internal
//! to the daemon and may change in any release.

mod archive;
mod extract;
#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
mod fuzz_replay;
#[cfg(any(test, fuzzing))]
pub mod fuzzing;
mod index;
mod keys;
mod object;
mod pack;
mod reader;
mod record;
mod storage;
#[cfg(test)]
mod tests;
mod writer;

use std::io;
use std::sync::{Mutex, MutexGuard, PoisonError};

pub use archive::Archive;
pub use extract::{Extraction, Failure};
pub use reader::{Reader, Unusable};
pub use storage::directory::Directory;
pub use storage::s3::{Address, Bucket, Connection, Credentials, Shaper};
pub use storage::site::{Location, Site};
pub use storage::{Kind, ObjectId, Storage};
pub use writer::{
    Content, Cursor, Depth, Fault, File, Loss, Outcome, Prune, Pruning, Reading, Snapshot, Source, Step,
    Times, Writer,
};

const HOUR_MS: u64 = 3_600_000;
const DAY_MS: u64 = 24 * HOUR_MS;

/// Why an operation on a vault ended. Nothing that was stored before is affected.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The storage is absent, as an unplugged disk is, or its server cannot be reached.
    #[error("The vault is offline")]
    Offline,
    /// The storage refused, or is full.
    #[error("Cannot {action}")]
    Io {
        /// What was tried.
        action: String,
        /// The system's error.
        source: io::Error,
    },
    /// The server of a bucket refused, or keeps failing, for this reason.
    #[error("{0}")]
    Bucket(String),
    /// The local index failed.
    #[error("Cannot use the vault's index")]
    Index(#[from] rusqlite::Error),
    /// A member has written records that this release must not ignore.
    #[error("The vault was changed by a later release; upgrade p2p-sync on this device")]
    Newer,
    /// An object could not be built correctly: memory is faulty, or a limit of the format is exceeded.
    #[error("Cannot encrypt an object for the vault")]
    Seal,
    /// The folder cannot be backed up now, for this reason.
    #[error("{0}")]
    Folder(String),
    /// Nothing may be deleted, for this reason. The vault works otherwise.
    #[error("{0}")]
    Refused(String),
    /// The caller no longer wants the result.
    #[error("The operation was cancelled")]
    Cancelled,
}

impl Error {
    fn io(action: impl Into<String>, source: impl Into<io::Error>) -> Self {
        let (action, source) = (action.into(), source.into());
        Self::Io { action, source }
    }

    /// Returns the cause, if it is that there is no space left.
    fn lack_of_space(&self) -> Option<String> {
        match self {
            Self::Io { source, .. } if is_full(source) => Some(format!("{self}: {source}")),
            _ => None,
        }
    }
}

fn is_full(error: &io::Error) -> bool {
    matches!(
        error.kind(),
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded
    )
}

/// Bytes that do not follow the format, or fail authentication.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Invalid;

fn random() -> Result<[u8; 32], Error> {
    #[cfg(test)]
    if let Some(bytes) = tests::seeded_random() {
        return Ok(bytes);
    }
    let mut bytes = [0; 32];
    getrandom::fill(&mut bytes).map_err(|_| Error::Seal)?;
    Ok(bytes)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Runs `work` on enough threads for so many pieces of it, and returns the first error. There is one thread more than processors,
/// because each also waits for a disk.
fn in_parallel(pieces: u64, work: impl Fn() -> Result<(), Error> + Sync) -> Result<(), Error> {
    /// Each thread of an upload holds a pack in memory.
    const MAX_THREADS: u64 = 4;
    let processors = std::thread::available_parallelism().map_or(1, usize::from) as u64;
    std::thread::scope(|scope| {
        let spawn = |_| std::thread::Builder::new().spawn_scoped(scope, &work).ok();
        let others: Vec<_> = (1..pieces.min(processors + 1).min(MAX_THREADS))
            .filter_map(spawn)
            .collect();
        let join = |other: std::thread::ScopedJoinHandle<'_, _>| {
            other
                .join()
                .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        };
        others.into_iter().map(join).fold(work(), Result::and)
    })
}
