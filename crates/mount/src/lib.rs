//! Files on demand: a cache of a group's chunks, and a read-only FUSE view of its files (docs/internals/on-demand.md).

mod chunks;
mod filesystem;
mod inodes;
mod mount;

use std::fmt::Display;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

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

    /// Returns a number that changes whenever cached content may have been purged.
    fn purge_mark(&self) -> impl Future<Output = Result<u64, Self::Error>> + Send;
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
