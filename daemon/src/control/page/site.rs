//! The web UI's access to one run of a folder.
//!
//! All work for a folder runs on that folder's runtime, so a folder that hangs blocks neither the server nor other folders.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::runtime::Handle;
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};
use tonic::Status;

use super::files::thumbnails::Thumbnails;
use super::now::Now;
use super::samples::Samples;
use crate::control::from_error;
use crate::control::service::Rpcs;
use crate::sync::api::{ControlCommand, ControlError};

/// How long a status query may stay unanswered before the folder is reported as not responding.
pub(super) const HUNG_AFTER: Duration = Duration::from_secs(4);
/// How long an answer stands in for a newer query that is still unanswered.
const FRESH_FOR: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(in crate::control) struct Site {
    pub(super) rpcs: Rpcs,
    pub(super) samples: Mutex<Samples>,
    pub(super) thumbnails: Thumbnails,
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
pub(super) enum Report {
    Answered(Arc<Now>),
    /// The folder is starting, or between two runs.
    Starting,
    /// The first answer is still to come.
    Pending,
    Hung,
}

impl StatusQuery {
    fn report(&self, now: Instant) -> Report {
        match (self.pending_since, &self.last) {
            (Some(since), _) if now >= since + HUNG_AFTER => Report::Hung,
            (_, Some((at, last))) if now < *at + FRESH_FOR => Report::Answered(Arc::clone(last)),
            _ => Report::Pending,
        }
    }
}

impl Site {
    pub(in crate::control) fn new(rpcs: Rpcs, runtime: Handle) -> Self {
        Self {
            rpcs,
            samples: Mutex::default(),
            thumbnails: Thumbnails::default(),
            runtime,
            query: watch::Sender::default(),
        }
    }

    pub(super) fn device_name(&self) -> String {
        self.rpcs.backend.status.borrow().name.clone()
    }

    /// Runs `work` on the folder's runtime, so that it ends with the run. Dropping the future cancels it.
    pub(in crate::control) async fn run<T: Send + 'static>(
        &self,
        work: impl Future<Output = T> + Send + 'static,
    ) -> Result<T, Status> {
        let mut task = JoinSet::new();
        task.spawn_on(work, &self.runtime);
        let done = task.join_next().await.and_then(Result::ok);
        done.ok_or_else(|| from_error(&ControlError::Stopping))
    }

    /// Queries the status, and waits until the query is `patience` old. A hung folder therefore delays only the first caller.
    pub(super) async fn report(self: &Arc<Self>, patience: Duration) -> Report {
        let (mut since, mut is_new) = (Instant::now(), false);
        self.query.send_modify(|query| {
            is_new = query.pending_since.is_none();
            since = *query.pending_since.get_or_insert(since);
        });
        if is_new {
            self.runtime.spawn(Arc::clone(self).answer_query());
        }
        if Instant::now() < since + patience {
            let mut query = self.query.subscribe();
            let answered = query.wait_for(|query| query.pending_since != Some(since));
            let _is_late = timeout_at(since + patience, answered).await.is_err();
        }
        self.query.borrow().report(Instant::now())
    }

    async fn answer_query(self: Arc<Self>) {
        // `GetStatus` falls back to the last snapshot, which would show a hung folder as in sync.
        if self.rpcs.backend.status.borrow().failure.is_none() {
            let (reply, refreshed) = oneshot::channel();
            let _stopped = self.rpcs.hand_over(ControlCommand::Refresh { reply }).await;
            let _stopped = refreshed.await;
        }
        let now = Now::of(&self).await.ok();
        self.query.send_replace(StatusQuery {
            pending_since: None,
            last: now.map(|now| (Instant::now(), Arc::new(now))),
        });
    }
}

#[cfg(test)]
mod tests {
    use std::time::SystemTime;

    use futures::FutureExt as _;
    use tokio::sync::{broadcast, mpsc};

    use super::*;
    use crate::sync::api::{Backend, StatusSnapshot};

    #[tokio::test]
    async fn a_hung_folder_is_asked_once_and_never_shown_with_its_last_state() {
        let (commands, mut received) = mpsc::channel(8);
        let status = StatusSnapshot::starting("anna".to_owned(), "/work".into(), SystemTime::now());
        let rpcs = Rpcs {
            backend: Backend {
                commands,
                status: watch::channel(Arc::new(status)).1,
                notifications: broadcast::channel(1).0,
            },
            merges: None,
            versions: None,
            health: None,
            requests: None,
            stopping: watch::channel(false).1,
        };
        let site = Arc::new(Site::new(rpcs, Handle::current()));
        let report = site.report(Duration::from_millis(1)).await;
        assert!(!matches!(report, Report::Answered(_)), "{report:?}");
        let unanswered = received.recv().await.unwrap();

        site.query.send_modify(|query| {
            query.pending_since = Some(Instant::now() - HUNG_AFTER);
            query.last = Some((Instant::now(), Arc::default()));
        });
        let report = site.report(HUNG_AFTER).now_or_never();
        assert!(matches!(report, Some(Report::Hung)), "{report:?}");
        tokio::task::yield_now().await;
        assert!(received.try_recv().is_err(), "a second query");

        drop((unanswered, received));
        let mut query = site.query.subscribe();
        let query = query
            .wait_for(|query| query.pending_since.is_none())
            .await
            .unwrap();
        let at = query.last.as_ref().unwrap().0;
        assert!(matches!(query.report(at), Report::Answered(_)));
        assert!(matches!(query.report(at + FRESH_FOR), Report::Pending));
    }
}
