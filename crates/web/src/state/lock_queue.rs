//! Locks to take once the voters are back. They are kept in memory, and end with the folder's run.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, SystemTime};

use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use tonic::Code;

use super::locked;

/// The pause between attempts. A request that waited in the engine could not be cancelled.
const RETRY: Duration = Duration::from_secs(2);

#[derive(Debug, Clone)]
pub(crate) struct WantedLock {
    pub(crate) path: v1::LockedPath,
    pub(crate) note: String,
    /// Counted from the grant.
    pub(crate) lasts: Option<Duration>,
    /// Why it was refused for good.
    pub(crate) failure: Option<String>,
}

impl WantedLock {
    pub(crate) fn request(&self) -> v1::AcquireLockRequest {
        v1::AcquireLockRequest {
            path: Some(self.path.clone()),
            until: self.lasts.map(|lasts| (SystemTime::now() + lasts).into()),
            note: self.note.clone(),
            wait: None,
        }
    }
}

#[derive(Debug, Default, Clone)]
pub(crate) struct LockQueue(Arc<Mutex<BTreeMap<Vec<u8>, WantedLock>>>);

impl LockQueue {
    pub(crate) fn list(&self) -> Vec<WantedLock> {
        locked(&self.0).values().cloned().collect()
    }

    /// Must run on the folder's runtime.
    pub(crate) fn add(&self, rpcs: Client, wanted: WantedLock) {
        let path = wanted.path.path.clone();
        let replaced = locked(&self.0).insert(path.clone(), wanted);
        if replaced.is_none_or(|it| it.failure.is_some()) {
            tokio::spawn(self.clone().retry(rpcs, path));
        }
    }

    pub(crate) fn remove(&self, path: &[u8]) -> bool {
        locked(&self.0).remove(path).is_some()
    }

    async fn retry(self, rpcs: Client, path: Vec<u8>) {
        let request = || locked(&self.0).get(&path).map(WantedLock::request);
        while let Some(request) = request() {
            match rpcs.lock().acquire_lock(request).await {
                Ok(_) => {
                    self.remove(&path);
                    return;
                }
                Err(error) if error.code() == Code::Unavailable => tokio::time::sleep(RETRY).await,
                Err(error) => {
                    if let Some(wanted) = locked(&self.0).get_mut(&path) {
                        wanted.failure = Some(error.message().to_owned());
                    }
                    return;
                }
            }
        }
    }
}
