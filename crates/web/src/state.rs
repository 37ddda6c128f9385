//! Reads and caches the state of the device and its folders, through the control API. It produces no markup.

pub(crate) mod changes;
pub(crate) mod content;
pub(crate) mod folders;
pub(crate) mod group;
mod ledger_facts;
pub(crate) mod listing;
pub(crate) mod lock_queue;
pub(crate) mod now;
pub(crate) mod pairing;
pub(crate) mod samples;
pub(crate) mod site;
pub(crate) mod thumbnails;

use std::sync::{Mutex, MutexGuard, PoisonError};

use tonic::{Request, Status};

pub(crate) use self::folders::{Device, DeviceInfo, FolderSource, Folders, List, ask, base_of};
pub(crate) use self::now::Now;
pub(crate) use self::site::{Report, Site};

/// Ignores poisoning: no critical section can leave its data inconsistent.
pub(crate) fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, Status> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|_| Status::unavailable("The request was interrupted; try again."))
}

/// Returns a request without arguments.
pub(crate) fn empty<T: Default>() -> Request<T> {
    Request::new(T::default())
}
