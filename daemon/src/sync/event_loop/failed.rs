//! Operation after a failure of the store, the journal or a service such as the network.
//!
//! Nothing is written, installed, published or acknowledged any more, and no failed write is ever tried again
//! as if it might succeed: pending outputs of the engine are discarded. The process keeps running, so that
//! `status` can show the reason and peers can still read contents; those are checked against their hashes
//! when they are read. The next start resumes from the durable state, as after a crash.

use std::time::Duration;

use p2p_sync_daemon_api::folder::Failure;
use tracing::error;

use super::{Channels, EventLoop, LoopError};
use crate::sync::handle::Request;
use p2p_sync_daemon_network::NetworkEvent;
use p2p_sync_daemon_store::StoreError;

/// The instructions at the end of a failure's text.
const AFTER_CRASH: &str =
    "sync has stopped and resumes automatically. This is a bug; the log has the details";
const AFTER_RESTORE: &str = "sync has stopped until you confirm that the restore is complete";
const AFTER_STORAGE_FAILURE: &str =
    "sync has stopped and resumes automatically. If this lasts, free disk space or check the disk";

/// The time between two snapshots for `status`: little changes any more.
const FAILED_STATUS_INTERVAL: Duration = Duration::from_secs(1);

/// How long the writer may take to report the failure because of which it refuses batches.
const CAUSE_WAIT: Duration = Duration::from_secs(1);

impl LoopError {
    /// Replaces the writer's refusal of a batch by the failure that caused it.
    pub(crate) async fn find_cause(&mut self, channels: &mut Channels) {
        while matches!(self, Self::Store(StoreError::Refused))
            && let Ok(Some(result)) = tokio::time::timeout(CAUSE_WAIT, channels.persisted.recv()).await
        {
            if let Err(cause) = result {
                *self = Self::Store(cause);
            }
        }
    }

    const fn next_step(&self) -> (Failure, &'static str) {
        match self {
            Self::Store(_) | Self::View | Self::Journal(_) => (Failure::Temporary, AFTER_STORAGE_FAILURE),
            Self::ServiceEnded(_) => (Failure::Temporary, AFTER_CRASH),
            Self::Restored => (Failure::Restored, AFTER_RESTORE),
        }
    }
}

impl EventLoop {
    /// Returns whether something that had to be durable is not.
    pub(crate) const fn has_failed(&self) -> bool {
        self.fatal.is_some()
    }

    /// Fails after a restore, before the engine's outputs take effect. A pause queues changes, which may have been scanned before
    /// the restore reached the journal, so its end needs a new check.
    pub(super) fn check_restore(&self, was_paused: bool) -> Result<(), LoopError> {
        let stamp = &self.services.stamp;
        let has_resumed = was_paused && !self.engine.is_paused();
        if stamp.was_restored() || (has_resumed && stamp.detect_restore()) {
            return Err(LoopError::Restored);
        }
        Ok(())
    }

    /// Reports the failure until shutdown is requested.
    pub(crate) async fn run_failed(&mut self, channels: &mut Channels, error: &LoopError) {
        let (kind, next_step) = error.next_step();
        let why = format!("{}; {next_step}", p2p_sync_folder::error_chain(error));
        error!(error = %why, "Sync stopped");
        self.stand_still(kind, why);
        self.services.changing.confirm = None;
        channels.requests.mark_failed();
        let mut status = tokio::time::interval(FAILED_STATUS_INTERVAL);
        let mut alive = p2p_sync_daemon_support::systemd::alive_ticks();
        loop {
            tokio::select! {
                biased;
                _ = channels.shutdown.changed() => return,
                _ = alive.tick() => p2p_sync_daemon_support::systemd::alive(),
                _ = status.tick() => self.publish_status(),
                // The caller of any other request finds the reason in the status.
                Some(request) = channels.requests.recv() => if let Request::Inspect(read) = request {
                    read(self);
                },
                // Only contents are served: any other answer could rest on state that is not durable.
                Some(event) = channels.network.recv() => if let NetworkEvent::Stream { from, stream } = event {
                    self.transfers.serve(from, stream);
                },
                Some(_) = channels.fetch.recv() => {}
                Some(_) = channels.disk.recv() => {}
                Some(_) = channels.persisted.recv() => {}
            }
        }
    }

    /// Publishes the kind of the folder's failure, and returns its text.
    pub(super) fn publish_failure(&self) -> Option<String> {
        let (kind, text) = self.fatal.clone().or_else(|| self.failure.clone()).unzip();
        self.services.monitor.health.lock().failure = kind.flatten();
        text
    }

    fn stand_still(&mut self, kind: Failure, why: String) {
        self.services.journal.refuse(&why);
        self.services.writer.refuse();
        self.transfers.fetcher.cancel_all();
        self.fatal = Some((Some(kind), why));
        self.publish_status();
        // Callers that wait find the reason in the status.
        self.callers.waiting.clear();
        self.refreshing = super::Refreshing::default();
        self.waits = super::waits::Waits::default();
    }
}
