//! The total size of a folder's files. Measuring it reads every path, so the result is cached until the ledger grows.

use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_daemon_api::folder::FolderApi;
use p2p_sync_proto::v1;
use tokio::sync::Mutex;
use tonic::Request;

use super::locked;

/// How long a page waits. A later result appears with the next refresh.
const PATIENCE: Duration = Duration::from_millis(100);
/// The pause after a measurement, as a multiple of its duration.
const REST: u32 = 20;

#[derive(Debug, Default)]
pub(super) struct FolderSize {
    bytes: Arc<std::sync::Mutex<Option<u64>>>,
    /// The ledger's size at the last measurement, and the earliest time for the next. Held while one runs.
    last: Arc<Mutex<Option<(u64, Instant)>>>,
}

impl FolderSize {
    pub(super) async fn get(&self, rpcs: &Arc<dyn FolderApi>, events: u64) -> Option<u64> {
        if let Ok(mut last) = Arc::clone(&self.last).try_lock_owned()
            && last.is_none_or(|(known, due)| known != events && Instant::now() >= due)
        {
            let (rpcs, bytes, start) = (Arc::clone(rpcs), Arc::clone(&self.bytes), Instant::now());
            let measuring = tokio::spawn(async move {
                if let Ok(listed) = rpcs
                    .list_parts(Request::new(v1::ListPartsRequest::default()))
                    .await
                {
                    let listed = listed.into_inner();
                    let sizes = listed.parts.iter().map(|part| part.bytes);
                    *locked(&bytes) = Some(sizes.fold(listed.loose_bytes, u64::saturating_add));
                    *last = Some((events, Instant::now() + start.elapsed() * REST));
                }
            });
            let _is_late = tokio::time::timeout(PATIENCE, measuring).await.is_err();
        }
        *locked(&self.bytes)
    }
}
