//! The handlers' connection to their folder.

use std::sync::{Arc, Weak};
use std::time::Duration;

use p2p_sync_core::access::Role;
use tokio::sync::watch;
use tonic::Status;

use super::permission::Requirement;
use crate::sync::api::{ControlError, StatusSnapshot};
use crate::sync::handle::LoopHandle;
use crate::sync::history::History;
use crate::sync::ledger::Ledger;
use crate::sync::tasks::versions::OldVersions;

/// How long a command may take. A join dials every address of the ticket; nothing else takes more than moments.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long `status` waits for a new snapshot before it shows the last one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Reaches the event loop, and the services that handlers call directly.
#[derive(Debug, Clone)]
pub(super) struct LoopClient {
    pub(super) handle: LoopHandle,
    pub(super) readers: Readers,
}

/// The services that read a folder's store. They are held weakly, so that nothing stays open on its disk after its run.
#[derive(Debug, Clone, Default)]
pub(crate) struct Readers {
    pub(crate) history: Weak<History>,
    pub(crate) ledger: Weak<Ledger>,
    pub(crate) versions: Weak<OldVersions>,
}

impl LoopClient {
    /// Borrows the last status. The event loop cannot publish another until the borrow ends.
    pub(super) fn status(&self) -> watch::Ref<'_, Arc<StatusSnapshot>> {
        self.handle.status.borrow()
    }

    pub(super) fn own_role(&self) -> Option<Role> {
        self.status().engine.role
    }

    /// Fails unless the folder runs.
    pub(super) fn history(&self) -> Result<Arc<History>, ControlError> {
        self.handle.check_running()?;
        self.readers
            .history
            .upgrade()
            .ok_or_else(|| self.handle.no_answer())
    }

    pub(super) fn ledger(&self) -> Result<Arc<Ledger>, ControlError> {
        self.readers
            .ledger
            .upgrade()
            .ok_or_else(|| self.handle.no_answer())
    }

    pub(super) fn old_versions(&self) -> Result<Arc<OldVersions>, ControlError> {
        self.readers
            .versions
            .upgrade()
            .ok_or_else(|| self.handle.no_answer())
    }

    /// Waits for a call, at most for [`REPLY_TIMEOUT`]. A denial is explained as one of a write.
    pub(super) async fn ask<T>(
        &self,
        call: impl Future<Output = Result<T, ControlError>>,
    ) -> Result<T, Status> {
        self.explain(&Requirement::write(), within(REPLY_TIMEOUT, call).await)
    }

    /// Converts an error to a status. That of a denial names the required role and this device's.
    pub(super) fn explain<T>(
        &self,
        requirement: &Requirement,
        result: Result<T, ControlError>,
    ) -> Result<T, Status> {
        result.map_err(|error| requirement.status(&error, self.own_role()))
    }

    /// Renews the snapshot, so that `status` is not older than other answers that the caller has. A busy daemon shows
    /// the last one.
    pub(super) async fn refresh(&self) {
        let _busy = within(REFRESH_TIMEOUT, self.handle.refresh()).await;
    }

    /// Returns the error for a call that needs a running folder, with the reason if its start failed.
    pub(super) fn not_running(&self) -> Status {
        self.handle.no_answer().into()
    }
}

/// Gives a call a time limit.
pub(super) async fn within<T>(
    limit: Duration,
    call: impl Future<Output = Result<T, ControlError>>,
) -> Result<T, ControlError> {
    let result = tokio::time::timeout(limit, call).await;
    result.unwrap_or(Err(ControlError::TimedOut))
}
