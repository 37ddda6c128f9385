//! Read connections that several views share. A connection takes about 100 KiB, and most views are seldom used.

use std::path::{Path, PathBuf};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};

use p2p_sync_platform::ext::MetadataExt as _;
use rusqlite::{Connection, ffi};

use super::StoreError;
use super::schema::{BUSY_WAIT, Purpose, connect, release_memory};

/// Grows to the number of concurrent readers, so that a slow query delays no other.
#[derive(Debug)]
pub(super) struct Pool {
    path: PathBuf,
    /// The device and inode of the file that the writer has open.
    identity: Option<(u64, u64)>,
    state: Mutex<State>,
    returned: Condvar,
}

#[derive(Debug)]
struct State {
    idle: Vec<Connection>,
    /// The number of threads that wait for `returned`.
    waiting: usize,
}

fn identity(path: &Path) -> Option<(u64, u64)> {
    path.metadata().ok().map(|meta| (meta.dev(), meta.ino()))
}

impl Pool {
    pub(super) fn open(path: &Path) -> Result<Self, StoreError> {
        let idle = vec![connect(path, Purpose::Read)?];
        Ok(Self {
            path: path.into(),
            identity: identity(path),
            state: Mutex::new(State { idle, waiting: 0 }),
            returned: Condvar::new(),
        })
    }

    /// Takes an idle connection or opens one. If the file was replaced or descriptors have run out, waits for one in use.
    pub(super) fn take(&self) -> rusqlite::Result<Connection> {
        if let Some(connection) = self.lock().idle.pop() {
            return Ok(connection);
        }
        if identity(&self.path) == self.identity
            && let Ok(connection) = connect(&self.path, Purpose::Read)
        {
            return Ok(connection);
        }
        let mut state = self.lock();
        state.waiting += 1;
        let waited = self
            .returned
            .wait_timeout_while(state, BUSY_WAIT, |state| state.idle.is_empty());
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        state.waiting -= 1;
        let cannot_open = || rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_CANTOPEN), None);
        state.idle.pop().ok_or_else(cannot_open)
    }

    /// Returns a connection. One with an open transaction is closed, since it would show outdated rows.
    pub(super) fn put(&self, connection: Connection) {
        if connection.is_autocommit() {
            let mut state = self.lock();
            state.idle.push(connection);
            if state.waiting > 0 {
                self.returned.notify_one();
            }
        }
    }

    /// Closes all idle connections but one, and frees its cache.
    pub(super) fn shrink(&self) {
        let mut idle = std::mem::take(&mut self.lock().idle);
        idle.truncate(1);
        for connection in idle {
            // A cache that stays costs only memory.
            let _ = release_memory(&connection);
            self.put(connection);
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::StateView as _;

    use crate::Store;

    #[test]
    fn pooled_views_share_a_connection_but_not_a_transaction() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("store")).unwrap();
        let (first, second) = (store.pooled_view(), store.pooled_view());
        let idle = || store.pool.lock().idle.len();
        assert_eq!((first.setting("a"), second.setting("a"), idle()), (None, None, 1));
        first.together(|view| {
            assert_eq!(view.setting("a"), None);
            let insert = "INSERT INTO settings VALUES ('a', x'07')";
            store.connection.execute_batch(insert).unwrap();
            assert_eq!((view.setting("a"), second.setting("a")), (None, Some(vec![7])));
        });
        assert_eq!((first.setting("a"), idle()), (Some(vec![7]), 2));
        first.release_memory();
        assert_eq!(idle(), 1);
        assert!(!first.any_failed());
    }

    #[test]
    fn a_file_that_replaced_the_store_is_not_opened() {
        let dir = tempfile::tempdir().unwrap();
        let (path, other) = (dir.path().join("store"), dir.path().join("other"));
        let store = Store::open(&path).unwrap();
        drop(Store::open(&other).unwrap());
        let (pool, only) = (&*store.pool, store.pool.take().unwrap());
        std::fs::rename(other, path).unwrap();
        std::thread::scope(|scope| {
            let reader = scope.spawn(|| pool.take().is_ok());
            while pool.lock().waiting == 0 {
                assert!(!reader.is_finished(), "it opened the other file");
                std::thread::yield_now();
            }
            pool.put(only);
            assert!(reader.join().unwrap());
        });
    }
}
