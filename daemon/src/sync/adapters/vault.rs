//! The vault as a source of contents, and the bandwidth limits for its connections.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};

use p2p_sync_core::content::ChunkHash;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_folder::error_chain;
use p2p_sync_vault::{Error, Reader, Shaper};
use tokio_util::compat::{FuturesAsyncReadCompatExt, TokioAsyncReadCompatExt};

use p2p_sync_daemon_transfer::bandwidth::{Limiter, is_near};
use p2p_sync_daemon_transfer::vault::{ChunkStore, VAULT};

/// The contents of the folder's vault, while it is online.
#[derive(Debug, Default)]
pub(crate) struct VaultContents {
    reader: RwLock<Option<Arc<Reader>>>,
    has_failed: AtomicBool,
    /// The reads in progress, and the error of the last one.
    reads: Mutex<(usize, Option<String>)>,
}

impl VaultContents {
    pub(crate) fn set(&self, reader: Option<Arc<Reader>>) {
        *self.reader.write().unwrap_or_else(PoisonError::into_inner) = reader;
    }

    fn reader(&self) -> Option<Arc<Reader>> {
        self.reader.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the source to ask after all members.
    pub(crate) fn source(&self) -> Option<DeviceId> {
        self.reader().map(|_| VAULT)
    }

    /// Returns whether the storage has failed a read since the last call. Such a download must be tried again.
    pub(crate) fn take_failure(&self) -> bool {
        self.has_failed.swap(false, Ordering::Relaxed)
    }

    /// Returns whether contents are being read, and why the last read failed.
    pub(crate) fn state(&self) -> (bool, Option<String>) {
        let (count, error) = self.reads().clone();
        (count > 0, error)
    }

    fn reads(&self) -> MutexGuard<'_, (usize, Option<String>)> {
        self.reads.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn with<T>(&self, read: impl FnOnce(&Reader) -> Result<T, Error>) -> Option<T> {
        let failed = |error: &Error| {
            tracing::debug!(error = error_chain(error), "Cannot read from the vault");
            self.has_failed.store(true, Ordering::Relaxed);
        };
        read(&*self.reader()?).inspect_err(failed).ok()
    }
}

impl ChunkStore for VaultContents {
    fn chunks_of(&self, content: (ContentHash, u64)) -> Option<Arc<[ChunkHash]>> {
        self.with(|reader| reader.chunks_of(content))?
    }

    fn has(&self, content: (ContentHash, u64)) -> bool {
        self.with(|reader| reader.has(content)) == Some(true)
    }

    fn read(&self, chunks: &[((ContentHash, u64), u64)]) -> Vec<Option<Vec<u8>>> {
        let read = |reader: &Reader| {
            self.reads().0 += 1;
            let result = reader.read(chunks);
            let mut reads = self.reads();
            *reads = (reads.0 - 1, result.as_ref().err().map(|error| error_chain(error)));
            result
        };
        (!chunks.is_empty())
            .then(|| self.with(read))
            .flatten()
            .unwrap_or_default()
    }
}

/// Makes the connections to a bucket share the limits with those to members.
pub(crate) fn shaper(limiter: Arc<Limiter>) -> Shaper {
    Arc::new(move |stream, address| {
        let limited = limiter.limit(VAULT, is_near([address]), TokioAsyncReadCompatExt::compat(stream));
        Box::new(FuturesAsyncReadCompatExt::compat(limited))
    })
}
