//! A folder's size and last change. Measuring them reads every path, so the result is cached until the ledger grows.

use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_daemon_api::folder::FolderApi;
use p2p_sync_proto::v1;
use tokio::sync::Mutex;
use tonic::Request;

use super::locked;
use super::log::LastChange;

/// How long a page waits. A later result appears with the next refresh.
const PATIENCE: Duration = Duration::from_millis(100);
/// The pause after a measurement, as a multiple of its duration.
const REST: u32 = 20;

/// These include the files that this device excludes.
#[derive(Debug)]
pub(super) struct LedgerFacts {
    pub(super) files: u64,
    pub(super) bytes: u64,
    pub(super) last_change: Option<LastChange>,
}

#[derive(Debug, Default)]
pub(super) struct FactsCache {
    facts: Arc<std::sync::Mutex<Option<Arc<LedgerFacts>>>>,
    /// The ledger's size at the last measurement, and the earliest time for the next. Held while one runs.
    last: Arc<Mutex<Option<(u64, Instant)>>>,
}

impl FactsCache {
    pub(super) async fn get(&self, rpcs: &Arc<dyn FolderApi>, events: u64) -> Option<Arc<LedgerFacts>> {
        if let Ok(mut last) = Arc::clone(&self.last).try_lock_owned()
            && last.is_none_or(|(known, due)| known != events && Instant::now() >= due)
        {
            let (rpcs, facts, start) = (Arc::clone(rpcs), Arc::clone(&self.facts), Instant::now());
            let measuring = tokio::spawn(async move {
                if let Ok(listed) = rpcs
                    .list_parts(Request::new(v1::ListPartsRequest::default()))
                    .await
                {
                    let listed = listed.into_inner();
                    let sizes = listed.parts.iter().map(|part| part.bytes);
                    let measured = LedgerFacts {
                        files: listed.loose_files + listed.parts.iter().map(|part| part.files).sum::<u64>(),
                        bytes: sizes.fold(listed.loose_bytes, u64::saturating_add),
                        last_change: LastChange::find(&*rpcs).await,
                    };
                    *locked(&facts) = Some(Arc::new(measured));
                    *last = Some((events, Instant::now() + start.elapsed() * REST));
                }
            });
            let _is_late = tokio::time::timeout(PATIENCE, measuring).await.is_err();
        }
        locked(&self.facts).clone()
    }
}
