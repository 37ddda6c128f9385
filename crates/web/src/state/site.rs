//! The web UI's access to one run of a folder.
//!
//! All work for a folder runs on that folder's runtime, so a folder that hangs blocks neither the server nor other folders.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use p2p_sync_daemon_api::folder::{FolderApi, run_on};
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::FolderState;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::Now;
use super::ledger_facts::FactsCache;
use super::lock_queue::LockQueue;
use super::pairing::Pairing;
use super::samples::Samples;
use super::thumbnails::Thumbnails;

/// How long a status query may stay unanswered before the folder is reported as not responding.
pub(crate) const HUNG_AFTER: Duration = Duration::from_secs(4);
/// How long an answer stands in for a newer query that is still unanswered.
const FRESH_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Site {
    pub(crate) rpcs: Arc<dyn FolderApi>,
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

impl Site {
    pub fn new(rpcs: Arc<dyn FolderApi>, runtime: Handle) -> Self {
        Self {
            rpcs,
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

    pub(crate) fn is_running(&self) -> bool {
        let status = self.rpcs.last_status();
        !status.has_warning(Code::FOLDER_EJECTED)
            && status.folder.is_some_and(|it| it.state() != FolderState::Failed)
    }

    /// Returns whether this device's role allows any change, which decides whether buttons are shown.
    pub(crate) fn may_write(&self) -> bool {
        self.rpcs.role().is_some_and(|role| role.may_write()) && !self.rpcs.is_receive_only()
    }

    pub(crate) fn device_name(&self) -> String {
        self.rpcs.device_name()
    }

    /// Runs `work` on the folder's runtime, so that it ends with the run. Dropping the future cancels it.
    pub(crate) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Status> {
        run_on(&self.runtime, work).await
    }

    /// Queries the status, and waits until the query is `patience` old. A hung folder therefore delays only the first caller.
    pub(crate) async fn report(self: &Arc<Self>, patience: Duration) -> Report {
        let start = || drop(self.runtime.spawn(Arc::clone(self).answer_query()));
        wait_for_report(&self.query, patience, start).await
    }

    async fn answer_query(self: Arc<Self>) {
        // `GetStatus` falls back to the last snapshot, which would show a hung folder as in sync.
        self.rpcs.wait_for_status().await;
        let now = Now::of(&self).await.ok();
        self.query.send_replace(StatusQuery::answered(now));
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
