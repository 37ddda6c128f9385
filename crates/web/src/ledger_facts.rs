//! A folder's size, last change and backlogs. Measuring them reads every path, so the result is cached until its [`Basis`] changes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_daemon_api::backlog::Backlogs;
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
const NAMED_CONFLICTS: i32 = 3;

#[derive(Debug)]
pub(super) struct LedgerFacts {
    pub(super) files: u64,
    pub(super) bytes: u64,
    /// The files and bytes outside wholly excluded directories.
    pub(super) included: (u64, u64),
    pub(super) last_change: Option<LastChange>,
    pub(super) backlogs: Option<Backlogs>,
    /// The first few.
    pub(super) conflicts: v1::ListConflictsResponse,
    pub(super) basis: Basis,
}

/// What the facts depend on.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Basis {
    events: u64,
    /// The entries on this device, which change with the selection and with conflict copies.
    entries: Option<u64>,
    /// The number of events that each member has not confirmed.
    unconfirmed: Vec<Option<u64>>,
}

impl Basis {
    pub(super) fn of(status: &v1::Status, peers: &[v1::Peer]) -> Self {
        Self {
            events: status.events,
            entries: status.folder.as_ref().map(|it| it.files_total),
            unconfirmed: peers
                .iter()
                .filter_map(|peer| Some(peer.health.as_ref()?.backlog_events))
                .collect(),
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct FactsCache {
    facts: Arc<std::sync::Mutex<Option<Arc<LedgerFacts>>>>,
    /// The earliest time for the next measurement. Held while one runs.
    due: Arc<Mutex<Option<Instant>>>,
}

impl FactsCache {
    /// The result may have an earlier basis.
    pub(super) async fn get(&self, rpcs: &Arc<dyn FolderApi>, basis: Basis) -> Option<Arc<LedgerFacts>> {
        let is_outdated = locked(&self.facts)
            .as_ref()
            .is_none_or(|facts| facts.basis != basis);
        if is_outdated
            && let Ok(mut due) = Arc::clone(&self.due).try_lock_owned()
            && due.is_none_or(|due| Instant::now() >= due)
        {
            let (rpcs, facts, start) = (Arc::clone(rpcs), Arc::clone(&self.facts), Instant::now());
            let measuring = tokio::spawn(async move {
                if let Some(measured) = measure(&*rpcs, basis).await {
                    *locked(&facts) = Some(Arc::new(measured));
                    *due = Some(Instant::now() + start.elapsed() * REST);
                }
            });
            let _is_late = tokio::time::timeout(PATIENCE, measuring).await.is_err();
        }
        locked(&self.facts).clone()
    }
}

async fn measure(rpcs: &dyn FolderApi, basis: Basis) -> Option<LedgerFacts> {
    let listed = rpcs.list_parts(Request::new(v1::ListPartsRequest::default()));
    let listed = listed.await.ok()?.into_inner();
    let sizes = listed.parts.iter().map(|part| part.bytes);
    let conflicts = rpcs.list_conflicts(Request::new(v1::ListConflictsRequest {
        page_size: NAMED_CONFLICTS,
        ..Default::default()
    }));
    Some(LedgerFacts {
        files: listed.loose_files + listed.parts.iter().map(|part| part.files).sum::<u64>(),
        bytes: sizes.fold(listed.loose_bytes, u64::saturating_add),
        included: included(rpcs, listed).await,
        last_change: LastChange::find(rpcs).await,
        backlogs: rpcs.backlogs().await.ok(),
        conflicts: conflicts
            .await
            .map(tonic::Response::into_inner)
            .unwrap_or_default(),
        basis,
    })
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
