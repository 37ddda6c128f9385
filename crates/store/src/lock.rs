//! One daemon per store.
//!
//! The lock is taken on a file beside the store and not on the store itself: SQLite locks its own file by other means,
//! and closing a second descriptor of that file would drop SQLite's locks. It ends with the process, however that ends.

use std::fs::{File, OpenOptions};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;

use p2p_sync_folder::file_lock::FileLock;
use p2p_sync_platform::ext::OpenOptionsExt;
use tokio::sync::watch;

use super::StoreError;

/// Digits of a process id, and more; the file holds nothing else.
const MAX_CONTENT: u64 = 32;

/// Holds the lock while it lives.
#[derive(Debug)]
pub(super) struct LockFile {
    _lock: FileLock,
    /// Whether any reader of the store has failed or found damage.
    pub(super) has_failed: watch::Sender<bool>,
    /// The number of queries of all readers, plus the rows written for the engine.
    pub(super) statements: AtomicU64,
}

impl Drop for LockFile {
    fn drop(&mut self) {
        tracing::debug!(statements = *self.statements.get_mut(), "Closed the store");
    }
}

impl LockFile {
    /// Takes the lock of a store, and leaves the process id in it for people.
    pub(super) fn acquire(store: &Path) -> Result<Self, StoreError> {
        let path = lock_path(store);
        let io = |source| StoreError::Io {
            path: path.clone(),
            source,
        };
        let mut file = OpenOptions::new()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .mode(0o600)
            .open(&path)
            .map_err(io)?;
        let Some(lock) = (file.try_clone().and_then(FileLock::acquire)).map_err(io)? else {
            return Err(StoreError::Locked {
                path: store.into(),
                pid: read_pid(&file),
            });
        };
        file.set_len(0).map_err(io)?;
        writeln!(file, "{}", std::process::id()).map_err(io)?;
        Ok(Self {
            _lock: lock,
            has_failed: watch::Sender::new(false),
            statements: AtomicU64::new(0),
        })
    }

    /// Marks the store as failed if an error shows damage.
    pub(super) fn note_error(&self, error: &StoreError) {
        if error.is_damage() {
            self.has_failed.send_replace(true);
        }
    }
}

/// Returns the name of a store's lock file: the store's with `.lock` behind.
fn lock_path(store: &Path) -> PathBuf {
    let mut name = store.as_os_str().to_owned();
    name.push(".lock");
    name.into()
}

fn read_pid(file: &File) -> Option<u32> {
    let mut text = String::new();
    file.take(MAX_CONTENT).read_to_string(&mut text).ok()?;
    text.trim().parse().ok()
}
