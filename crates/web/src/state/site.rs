//! The web UI's access to one run of a folder.
//!
//! All work for a folder runs on that folder's runtime, so a folder that hangs blocks neither the server nor other folders.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use futures::TryFutureExt as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::client::Client;
use p2p_sync_daemon_api::files::Files;
use p2p_sync_daemon_api::folder::run_on;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::{self, FolderMode, FolderState};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Status;
use tonic::service::Routes;

use super::ledger_facts::FactsCache;
use super::lock_queue::LockQueue;
use super::pairing::Pairing;
use super::samples::Samples;
use super::thumbnails::Thumbnails;
use super::{Now, empty, locked};

/// How long a status query may stay unanswered before the folder is reported as not responding.
pub(crate) const HUNG_AFTER: Duration = Duration::from_secs(4);
/// How long an answer stands in for a newer query that is still unanswered.
const FRESH_FOR: Duration = Duration::from_secs(10);

/// One user's access to the folder.
#[derive(Debug)]
pub(crate) struct Site {
    pub(crate) rpcs: Client,
    pub(crate) files: Arc<dyn Files>,
    pub(crate) shared: Arc<FolderUi>,
}

/// The folder's services, and the state that all sessions share.
#[derive(Debug)]
pub struct FolderUi {
    routes: Routes,
    files: Arc<dyn Files>,
    /// The last snapshot, and when it was requested.
    snapshot: Mutex<(Instant, Arc<v1::GetSnapshotResponse>)>,
    pub(crate) samples: Mutex<Samples>,
    /// By device id.
    pub(crate) peer_samples: Mutex<BTreeMap<String, Samples>>,
    pub(crate) facts: FactsCache,
    pub(crate) thumbnails: Thumbnails,
    pub(crate) lock_queue: LockQueue,
    pub(crate) pairing: Pairing,
    runtime: Handle,
    query: watch::Sender<StatusQuery>,
}

/// At most one status query per folder is in progress, however many pages wait for it.
#[derive(Debug, Default)]
struct StatusQuery {
    pending_since: Option<Instant>,
    last: Option<(Instant, Arc<Now>)>,
}

/// What is known about a folder's state.
#[derive(Debug, Clone)]
pub(crate) enum Report {
    Answered(Arc<Now>),
    /// The folder is starting, or between two runs.
    Starting,
    /// The first answer is still to come.
    Pending,
    Hung,
}

impl StatusQuery {
    fn answered(now: Option<Now>) -> Self {
        Self {
            pending_since: None,
            last: now.map(|now| (Instant::now(), Arc::new(now))),
        }
    }

    fn report(&self, now: Instant) -> Report {
        match (self.pending_since, &self.last) {
            (Some(since), _) if now >= since + HUNG_AFTER => Report::Hung,
            (_, Some((at, last))) if now < *at + FRESH_FOR => Report::Answered(Arc::clone(last)),
            _ => Report::Pending,
        }
    }
}

impl FolderUi {
    pub fn new(
        routes: Routes,
        files: Arc<dyn Files>,
        first: v1::GetSnapshotResponse,
        runtime: Handle,
    ) -> Self {
        Self {
            routes,
            files,
            snapshot: Mutex::new((Instant::now(), Arc::new(first))),
            samples: Mutex::default(),
            peer_samples: Mutex::default(),
            facts: FactsCache::default(),
            thumbnails: Thumbnails::default(),
            lock_queue: LockQueue::default(),
            pairing: Pairing::default(),
            runtime,
            query: watch::Sender::default(),
        }
    }
}

impl Site {
    pub(super) fn new(shared: Arc<FolderUi>, uid: u32) -> Self {
        Self {
            rpcs: Client::new(shared.routes.clone(), uid),
            files: Arc::clone(&shared.files),
            shared,
        }
    }

    /// Fetches the folder's last published state, without waiting for the folder. Every request begins with this.
    pub(crate) async fn reload(&self) -> Result<(), Status> {
        let requested = Instant::now();
        let snapshot = self.rpcs.control().get_snapshot(empty()).await?.into_inner();
        let mut last = locked(&self.shared.snapshot);
        if last.0 <= requested {
            *last = (requested, Arc::new(snapshot));
        }
        Ok(())
    }

    /// Waits, without a time limit, until the folder has published a new state or has stopped, and fetches that.
    pub(crate) async fn refresh(&self) -> Result<(), Status> {
        self.rpcs
            .control()
            .get_snapshot(v1::GetSnapshotRequest { wait: true })
            .await?;
        self.reload().await
    }

    /// Returns the state as of the last [`reload`](Self::reload), as do the following methods.
    pub(crate) fn snapshot(&self) -> Arc<v1::GetSnapshotResponse> {
        Arc::clone(&locked(&self.shared.snapshot).1)
    }

    pub(crate) fn status(&self) -> v1::Status {
        self.snapshot().status.clone().unwrap_or_default()
    }

    pub(crate) fn peers(&self) -> Vec<v1::Peer> {
        self.snapshot().peers.clone()
    }

    pub(crate) fn role(&self) -> v1::Role {
        self.snapshot()
            .status
            .as_ref()
            .map(v1::Status::role)
            .unwrap_or_default()
    }

    pub(crate) fn root(&self) -> PathBuf {
        OsStr::from_bytes(&self.status().folder.unwrap_or_default().path).into()
    }

    pub(crate) fn device_name(&self) -> String {
        self.status().device.unwrap_or_default().name
    }

    pub(crate) fn is_running(&self) -> bool {
        let status = self.status();
        !status.has_warning(Code::FOLDER_EJECTED)
            && status.folder.is_some_and(|it| it.state() != FolderState::Failed)
    }

    /// Returns whether the run has yet to publish its first state.
    pub(crate) fn is_loading(&self) -> bool {
        self.status().device.is_none_or(|it| it.id.is_empty()) && self.is_running()
    }

    pub(crate) fn is_send_only(&self) -> bool {
        self.snapshot().mode() == FolderMode::SendOnly
    }

    /// Returns whether this device's role and mode allow any change, which decides whether buttons are shown.
    pub(crate) fn may_write(&self) -> bool {
        self.role() >= v1::Role::Editor && self.snapshot().mode() != FolderMode::ReceiveOnly
    }

    pub(crate) async fn path_state(&self, path: RelPath) -> Result<v1::WhyResponse, Status> {
        let path = path.as_bytes().to_vec();
        let found = self
            .rpcs
            .control()
            .get_path_state(v1::GetPathStateRequest { path })
            .await?;
        Ok(found.into_inner().state.unwrap_or_default())
    }

    /// Returns `None` if the folder has no vault, or does not run.
    pub(crate) async fn vault(&self) -> Option<v1::Vault> {
        self.rpcs
            .vault()
            .get_vault(empty())
            .await
            .ok()?
            .into_inner()
            .vault
    }

    /// Runs `work` on the folder's runtime, so that it ends with the run. Dropping the future cancels it.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Status> {
        run_on(&self.shared.runtime, work).await
    }

    /// Queries the status, and waits until the query is `patience` old. A hung folder therefore delays only the first caller.
    pub(crate) async fn report(self: &Arc<Self>, patience: Duration) -> Report {
        let start = || drop(self.shared.runtime.spawn(Arc::clone(self).answer_query()));
        wait_for_report(&self.shared.query, patience, start).await
    }

    async fn answer_query(self: Arc<Self>) {
        // `GetStatus` falls back to the last snapshot, which would show a hung folder as in sync.
        let now = self.refresh().and_then(|()| Now::of(&self)).await.ok();
        self.shared.query.send_replace(StatusQuery::answered(now));
    }
}

/// Calls `start` unless a query is in progress, and waits until the query is answered or `patience` old.
async fn wait_for_report(
    query: &watch::Sender<StatusQuery>,
    patience: Duration,
    start: impl FnOnce(),
) -> Report {
    let (mut since, mut is_new) = (Instant::now(), false);
    query.send_modify(|query| {
        is_new = query.pending_since.is_none();
        since = *query.pending_since.get_or_insert(since);
    });
    if is_new {
        start();
    }
    if Instant::now() < since + patience {
        let mut query = query.subscribe();
        let answered = query.wait_for(|query| query.pending_since != Some(since));
        let _is_late = timeout_at(since + patience, answered).await.is_err();
    }
    query.borrow().report(Instant::now())
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[tokio::test]
    async fn a_hung_folder_is_asked_once_and_never_shown_with_its_last_state() {
        let (query, mut started) = (watch::Sender::default(), 0);
        let report = wait_for_report(&query, Duration::from_millis(1), || started += 1).await;
        assert!(!matches!(report, Report::Answered(_)), "{report:?}");

        query.send_modify(|query| {
            query.pending_since = Some(Instant::now() - HUNG_AFTER);
            query.last = Some((Instant::now(), Arc::default()));
        });
        let report = wait_for_report(&query, HUNG_AFTER, || started += 1).now_or_never();
        assert!(matches!(report, Some(Report::Hung)), "{report:?}");
        assert_eq!(started, 1);

        let query = StatusQuery::answered(Some(Now::default()));
        let at = query.last.as_ref().unwrap().0;
        assert!(matches!(query.report(at), Report::Answered(_)));
        assert!(matches!(query.report(at + FRESH_FOR), Report::Pending));
    }
}
