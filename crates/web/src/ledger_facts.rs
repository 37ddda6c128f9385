//! A folder's size and last change. Measuring them reads every path, so the result is cached until the ledger or the selection
//! changes.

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

#[derive(Debug)]
pub(super) struct LedgerFacts {
    pub(super) files: u64,
    pub(super) bytes: u64,
    /// The files and bytes outside wholly excluded directories.
    pub(super) included: (u64, u64),
    pub(super) last_change: Option<LastChange>,
}

/// The ledger's size and the number of entries on this device.
type Basis = (u64, Option<u64>);

#[derive(Debug, Default)]
pub(super) struct FactsCache {
    facts: Arc<std::sync::Mutex<Option<Arc<LedgerFacts>>>>,
    /// The basis of the last measurement, and the earliest time for the next. Held while one runs.
    last: Arc<Mutex<Option<(Basis, Instant)>>>,
}

impl FactsCache {
    pub(super) async fn get(
        &self,
        rpcs: &Arc<dyn FolderApi>,
        status: &v1::Status,
    ) -> Option<Arc<LedgerFacts>> {
        let basis = (status.events, status.folder.as_ref().map(|it| it.files_total));
        if let Ok(mut last) = Arc::clone(&self.last).try_lock_owned()
            && last.is_none_or(|(known, due)| known != basis && Instant::now() >= due)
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
                        included: included(&*rpcs, listed).await,
                        last_change: LastChange::find(&*rpcs).await,
                    };
                    *locked(&facts) = Some(Arc::new(measured));
                    *last = Some((basis, Instant::now() + start.elapsed() * REST));
                }
            });
            let _is_late = tokio::time::timeout(PATIENCE, measuring).await.is_err();
        }
        locked(&self.facts).clone()
    }
}

async fn included(rpcs: &dyn FolderApi, top: v1::ListPartsResponse) -> (u64, u64) {
    let (mut sum, mut pending) = ((0, 0_u64), vec![top]);
    let mut add = |files, bytes| sum = (sum.0 + files, sum.1.saturating_add(bytes));
    while let Some(listed) = pending.pop() {
        add(listed.loose_files, listed.loose_bytes);
        for part in listed
            .parts
            .into_iter()
            .filter(|part| part.held() != v1::PartHeld::No)
        {
            if part.held() == v1::PartHeld::Partly
                && let Ok(below) = rpcs
                    .list_parts(Request::new(v1::ListPartsRequest { path: part.path }))
                    .await
            {
                pending.push(below.into_inner());
            } else {
                add(part.files, part.bytes);
            }
        }
    }
    sum
}
