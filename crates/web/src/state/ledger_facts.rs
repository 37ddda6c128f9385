//! A folder's size, recent changes and backlogs. Measuring them reads every path, so the result is cached until its [`Basis`] changes.

use std::sync::Arc;
use std::time::{Duration, Instant};

use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use tokio::sync::Mutex;

use super::changes::RecentChange;
use super::{empty, locked};

/// How long a page waits. A later result appears with the next refresh.
const PATIENCE: Duration = Duration::from_millis(100);
/// The pause after a measurement, as a multiple of its duration.
const REST: u32 = 20;
const NAMED_CONFLICTS: i32 = 3;
/// The changes in a device's row, and on a page of the full list.
const NAMED_CHANGES: u32 = 10;

#[derive(Debug)]
pub(crate) struct LedgerFacts {
    pub(crate) files: u64,
    pub(crate) bytes: u64,
    pub(crate) local: v1::GetLocalSizeResponse,
    pub(crate) recent: Vec<RecentChange>,
    pub(crate) backlogs: Option<v1::ListBacklogsResponse>,
    /// The first few.
    pub(crate) conflicts: v1::ListConflictsResponse,
    /// Without the built-in ones.
    pub(crate) ignore_patterns: Vec<String>,
    /// The open ones.
    pub(crate) invites: Vec<v1::Invite>,
    pub(crate) basis: Basis,
}

impl LedgerFacts {
    /// Subtracts the files that the group ignores from those that a member leaves out. If the amounts do not fit, the member
    /// overrides the group's rules or does not have them yet.
    pub(crate) fn discount_group_ignored(&self, member: &mut v1::PeerDetails) {
        let (files, bytes) = (self.local.group_ignored_files, self.local.group_ignored_bytes);
        if let Some(files) = member.omitted_files.and_then(|all| all.checked_sub(files))
            && let Some(bytes) = member.omitted_bytes.checked_sub(bytes)
            && (files > 0 || bytes == 0)
        {
            (member.omitted_files, member.omitted_bytes) = (Some(files), bytes);
        }
    }
}

/// What the facts depend on.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Basis {
    events: u64,
    /// The entries on this device, and those that it needs.
    entries: Option<(u64, u64)>,
    /// A change of the ignore rules causes a scan.
    last_scan: Option<prost_types::Timestamp>,
    /// The events that each member has not confirmed, and the bytes that it needs.
    unconfirmed: Vec<(Option<u64>, Option<u64>)>,
}

impl Basis {
    pub(crate) fn of(status: &v1::Status, peers: &[v1::Peer], overview: &v1::GetOverviewResponse) -> Self {
        Self {
            events: status.events,
            entries: status.folder.as_ref().map(|it| (it.files_total, it.files_needed)),
            last_scan: overview.last_scan,
            unconfirmed: peers
                .iter()
                .filter_map(|peer| peer.health.as_ref())
                .map(|it| (it.backlog_events, it.backlog_bytes))
                .collect(),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct FactsCache {
    facts: Arc<std::sync::Mutex<Option<Arc<LedgerFacts>>>>,
    /// The earliest time for the next measurement. Held while one runs.
    due: Arc<Mutex<Option<Instant>>>,
}

impl FactsCache {
    /// The result may have an earlier basis.
    pub(crate) async fn get(&self, rpcs: &Client, basis: Basis) -> Option<Arc<LedgerFacts>> {
        let is_outdated = locked(&self.facts)
            .as_ref()
            .is_none_or(|facts| facts.basis != basis);
        if is_outdated
            && let Ok(mut due) = Arc::clone(&self.due).try_lock_owned()
            && due.is_none_or(|due| Instant::now() >= due)
        {
            let (rpcs, facts, start) = (rpcs.clone(), Arc::clone(&self.facts), Instant::now());
            let measuring = tokio::spawn(async move {
                if let Some(measured) = measure(&rpcs, basis).await {
                    *locked(&facts) = Some(Arc::new(measured));
                    *due = Some(Instant::now() + start.elapsed() * REST);
                }
            });
            let _is_late = tokio::time::timeout(PATIENCE, measuring).await.is_err();
        }
        locked(&self.facts).clone()
    }
}

async fn measure(rpcs: &Client, basis: Basis) -> Option<LedgerFacts> {
    let listed = rpcs.choose().list_parts(empty()).await.ok()?.into_inner();
    let sizes = listed.parts.iter().map(|part| part.bytes);
    let conflicts = rpcs
        .conflict()
        .list_conflicts(v1::ListConflictsRequest {
            page_size: NAMED_CONFLICTS,
            ..Default::default()
        })
        .await;
    let patterns = rpcs.ignore().list_ignore_patterns(empty()).await;
    let patterns = patterns
        .into_iter()
        .flat_map(|listed| listed.into_inner().patterns);
    let local = rpcs.choose().get_local_size(empty()).await.ok()?.into_inner();
    let files = listed.loose_files + listed.parts.iter().map(|part| part.files).sum::<u64>();
    let invites = rpcs.invite().list_invites(empty()).await;
    let invites = invites.into_iter().flat_map(|listed| listed.into_inner().invites);
    Some(LedgerFacts {
        invites: invites.filter(|it| it.state() == v1::InviteState::Open).collect(),
        ignore_patterns: patterns
            .filter(|it| it.source() != v1::IgnoreSource::BuiltIn)
            .map(|it| it.text)
            .collect(),
        files: files.saturating_sub(local.group_ignored_files),
        bytes: sizes
            .fold(listed.loose_bytes, u64::saturating_add)
            .saturating_sub(local.group_ignored_bytes),
        local,
        recent: RecentChange::list(rpcs).await,
        backlogs: rpcs
            .progress()
            .list_backlogs(v1::ListBacklogsRequest {
                limit: NAMED_CHANGES,
                ..Default::default()
            })
            .await
            .map(tonic::Response::into_inner)
            .ok(),
        conflicts: conflicts.map(tonic::Response::into_inner).unwrap_or_default(),
        basis,
    })
}
