//! The handlers' connection to the event loop.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot, watch};
use tonic::Status;

use super::permission::Requirement;
use super::status::from_error;
use crate::sync::api::files::FilesCommand;
use crate::sync::api::{Backend, ControlCommand, ControlError, LoopRequest, ReplyTo, StatusSnapshot};

/// How long a command may take. A join dials every address of the ticket; nothing else takes more than moments.
pub(super) const REPLY_TIMEOUT: Duration = Duration::from_secs(120);
/// How long `status` waits for a new snapshot before it shows the last one.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(1);

/// Sends commands and requests to the event loop, and reads the status that it publishes.
#[derive(Debug, Clone)]
pub(super) struct LoopClient {
    pub(super) backend: Backend,
    /// `None` if the folder has failed to start.
    pub(super) requests: Option<mpsc::Sender<LoopRequest>>,
}

impl LoopClient {
    /// Borrows the last status. The event loop cannot publish another until the borrow ends.
    pub(super) fn status(&self) -> watch::Ref<'_, Arc<StatusSnapshot>> {
        self.backend.status.borrow()
    }

    /// Sends a command whose replies have a channel of their own.
    pub(super) async fn hand_over(&self, command: ControlCommand) -> Result<(), Status> {
        let sent = self.backend.commands.send(command).await;
        sent.map_err(|_| from_error(&ControlError::Stopping))
    }

    /// Sends a command and waits for its reply, at most for [`REPLY_TIMEOUT`].
    pub(super) async fn ask<T: Send>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> ControlCommand + Send,
    ) -> Result<T, Status> {
        self.ask_explaining(command, |_| None).await
    }

    /// Like [`ask`](Self::ask); `explain` can replace the message of an error.
    pub(super) async fn ask_explaining<T: Send>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> ControlCommand + Send,
        explain: fn(&ControlError) -> Option<String>,
    ) -> Result<T, Status> {
        let (result, requirement) = self.exchange(command, REPLY_TIMEOUT).await?;
        result.map_err(|error| match explain(&error) {
            Some(message) => super::status::with_message(&error, message),
            None => requirement.status(&error, self.own_role()),
        })
    }

    /// Returns a command's result and the role that the command requires. Fails only after `timeout`.
    pub(super) async fn exchange<T>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> ControlCommand,
        timeout: Duration,
    ) -> Result<(Result<T, ControlError>, Requirement), Status> {
        let (reply, answer) = oneshot::channel();
        let command = command(reply);
        let requirement = Requirement::of(&command, &self.status());
        let exchange = async {
            let sent = self.backend.commands.send(command).await;
            sent.map_err(|_| self.no_answer())?;
            answer.await.map_err(|_| self.no_answer())?
        };
        match tokio::time::timeout(timeout, exchange).await {
            Ok(result) => Ok((result, requirement)),
            Err(_) => Err(from_error(&ControlError::TimedOut)),
        }
    }

    /// Sends a request to the event loop and waits for its reply, without a time limit.
    pub(super) async fn request<T>(
        &self,
        request: impl FnOnce(ReplyTo<T>) -> LoopRequest,
    ) -> Result<Result<T, ControlError>, Status> {
        Ok(self.send(request).await?.unwrap_or_else(|| Err(self.no_answer())))
    }

    /// Like [`Self::request`], for any type of reply. Returns `None` if the event loop dropped the request.
    pub(super) async fn send<T>(
        &self,
        request: impl FnOnce(oneshot::Sender<T>) -> LoopRequest,
    ) -> Result<Option<T>, Status> {
        let requests = self.request_queue()?;
        let (reply, answer) = oneshot::channel();
        // A request that cannot be sent drops its reply channel.
        let _ = requests.send(request(reply)).await;
        Ok(answer.await.ok())
    }

    pub(super) fn request_queue(&self) -> Result<&mpsc::Sender<LoopRequest>, Status> {
        self.requests.as_ref().ok_or_else(|| self.not_running())
    }

    /// Like [`Self::request`], with the error converted to a status.
    pub(super) async fn ask_loop<T>(
        &self,
        request: impl FnOnce(ReplyTo<T>) -> LoopRequest,
    ) -> Result<T, Status> {
        self.request(request).await?.map_err(|error| from_error(&error))
    }

    pub(super) async fn read_files<T>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> FilesCommand,
    ) -> Result<T, Status> {
        self.ask_loop(|reply| LoopRequest::Files(command(reply))).await
    }

    pub(super) fn own_role(&self) -> Option<p2p_sync_core::access::Role> {
        self.status().engine.role
    }

    /// Renews the snapshot, so that `status` is not older than other answers that the caller has. A busy daemon shows
    /// the last one.
    pub(super) async fn refresh(&self) {
        let (reply, made) = oneshot::channel();
        if self
            .backend
            .commands
            .try_send(ControlCommand::Refresh { reply })
            .is_ok()
        {
            let _ = tokio::time::timeout(REFRESH_TIMEOUT, made).await;
        }
    }

    /// Returns why the event loop does not answer.
    pub(super) fn no_answer(&self) -> ControlError {
        let failure = self.status().why_stopped();
        failure.map_or(ControlError::Stopping, ControlError::Failed)
    }

    /// Returns the error for a call that needs a running folder, with the reason if its start failed.
    pub(super) fn not_running(&self) -> Status {
        from_error(&self.no_answer())
    }
}
