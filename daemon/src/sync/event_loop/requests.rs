//! Runs the requests of the queue, and defines those that belong to no other subject.

use std::sync::Arc;

use p2p_sync_core::engine::{Command, CommandError, FolderCommand, Reply, Verdict};
use p2p_sync_core::ids::{GroupId, ShortId};
use p2p_sync_core::ledger::VerifiedEvent;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_network::NetworkCommand;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ControlError, JournalSummary, own_reply};
use crate::sync::handle::{LoopHandle, Pause, Request};

impl EventLoop {
    pub(super) fn request(&mut self, request: Request) -> Result<(), LoopError> {
        match request {
            Request::Run(action) => action(self),
            Request::Inspect(read) => {
                read(self);
                Ok(())
            }
            Request::Pause(pause, reply) => {
                let command = match pause {
                    Pause::Begin => Command::SetPaused { paused: true },
                    Pause::Until(wall_ms) => FolderCommand::PauseUntil(wall_ms).into(),
                    Pause::End => Command::SetPaused { paused: false },
                };
                self.submit(command, Waiting::Done(reply))
            }
        }
    }
}

impl LoopHandle {
    /// Passes a command to the engine, and returns its reply.
    pub(super) async fn command(&self, command: impl Into<Command>) -> Result<Reply, ControlError> {
        let command = command.into();
        self.call(|this, reply| this.submit(command, Waiting::Reply(reply)))
            .await?
    }

    /// Like [`Self::command`], for a reply that lists paths.
    pub(super) async fn command_for_paths(
        &self,
        command: FolderCommand,
    ) -> Result<Vec<RelPath>, ControlError> {
        own_reply(self.command(command).await?, |reply| match reply {
            Reply::Paths(paths) => Some(paths),
            _ => None,
        })
    }

    /// Like [`Self::command`], for a reply that is a number.
    pub(super) async fn command_for_count(&self, command: FolderCommand) -> Result<u64, ControlError> {
        own_reply(self.command(command).await?, |reply| match reply {
            Reply::Count(count) => Some(count),
            _ => None,
        })
    }

    /// Starts a scan of a path, or of the whole folder.
    pub(crate) async fn rescan(&self, path: Option<RelPath>) -> Result<(), ControlError> {
        self.call(|this, reply| {
            this.ignore.read_stignore_problems();
            // The engine may defer the scan, but new patterns must apply before the next hint is scanned.
            this.ignore.reload(&this.services);
            this.submit(Command::Rescan { path }, Waiting::Done(reply))
        })
        .await?
    }

    /// Keeps dialling an address.
    pub(crate) async fn connect_peer(&self, address: String) -> Result<(), ControlError> {
        self.read(|this| this.services.send(NetworkCommand::Dial { address }))
            .await
    }

    /// Returns the end of a timed pause, in milliseconds since 1970.
    pub(crate) async fn paused_until(&self) -> Result<Option<u64>, ControlError> {
        self.read(|this| this.engine.paused_until()).await
    }

    pub(crate) async fn journal(&self) -> Result<JournalSummary, ControlError> {
        self.inspect(|this| this.services.journal_summary()).await
    }

    pub(crate) async fn group(&self) -> Result<GroupId, ControlError> {
        let group = self.inspect(|this| this.engine.status().group).await?;
        Ok(group.ok_or(CommandError::NoGroup)?)
    }

    /// Returns which items of each event are authorized; an event comes with the log that stores it.
    pub(crate) async fn verdicts(
        &self,
        events: Vec<(ShortId, Arc<VerifiedEvent>)>,
    ) -> Result<Vec<Verdict>, ControlError> {
        self.inspect(move |this| {
            events
                .iter()
                .map(|(log, event)| this.engine.verdict(*log, event))
                .collect()
        })
        .await
    }
}
