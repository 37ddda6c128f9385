//! Files on demand: a cache of a group's chunks, and a read-only FUSE view of its files (docs/internals/on-demand.md).

mod chunks;
mod filesystem;
mod inodes;
mod listings;
mod mount;
mod siblings;
mod view;

use std::fmt::Display;
use std::num::NonZero;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use p2p_sync_proto::v1;

pub use self::chunks::{Chunks, OpenFile};
pub use self::mount::Mount;

/// The files of one group, now or before a time. Every answer must come from the same group.
pub trait Tree: Send + Sync + 'static {
    type Error: TreeError;

    fn entry(
        &self,
        path: Vec<u8>,
        before: Option<SystemTime>,
        follow_renames: bool,
    ) -> impl Future<Output = Result<v1::TreeEntry, Self::Error>> + Send;

    /// Returns the entries of a directory, sorted by name.
    fn list(
        &self,
        path: Vec<u8>,
        before: Option<SystemTime>,
    ) -> impl Future<Output = Result<Vec<v1::TreeEntry>, Self::Error>> + Send;

    /// Returns the verified bytes of a chunk. The call may be cancelled.
    fn chunk(
        &self,
        request: v1::ReadChunkRequest,
    ) -> impl Future<Output = Result<Vec<u8>, Self::Error>> + Send;

    /// Like [`Self::chunk`], for up to [`p2p_sync_proto::MAX_CHUNKS_PER_CALL`] small chunks. `found` gets each with its position,
    /// as soon as it is there. Those that fail are left out.
    fn chunks(
        &self,
        requests: Vec<v1::ReadChunkRequest>,
        found: impl Fn(usize, Vec<u8>) + Send + Sync,
    ) -> impl Future<Output = ()> + Send;

    fn marks(&self) -> impl Future<Output = Result<Marks, Self::Error>> + Send;
}

/// The facts that decide whether cached contents and listings are still valid.
#[derive(Debug, Clone, Copy, Default)]
pub struct Marks {
    /// Changes whenever cached content may have been purged.
    pub purge: u64,
    /// No purge is carried out for this long after the marks were requested.
    pub lease: Duration,
    /// No entry has changed between two answers with the same mark. `None` while entries may be changing.
    pub tree: Option<NonZero<u64>>,
}

/// The error of a read.
pub trait TreeError: Display + Clone + Send + Sync + 'static {
    /// Returns one of `p2p_sync_proto::reason`, which selects the `errno`. Any other text means `EIO`.
    fn reason(&self) -> &str;

    /// The fetch of a chunk ended without a result.
    fn interrupted() -> Self;

    /// A chunk's length does not match the file's size.
    fn wrong_length() -> Self;
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
