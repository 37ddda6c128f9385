//! Receives and dispatches the requests of the control service and of other tasks.

use std::sync::Arc;

use p2p_sync_core::engine::{FolderCommand, Reply};
use tokio::sync::mpsc;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{ControlCommand, LoopRequest, other_members};

/// The queues of requests. Released programs hold a sender of [`ControlCommand`], which therefore has its own.
#[derive(Debug)]
pub(crate) struct Inbox {
    control: mpsc::Receiver<ControlCommand>,
    requests: mpsc::Receiver<LoopRequest>,
}

impl Inbox {
    pub(crate) const fn new(
        control: mpsc::Receiver<ControlCommand>,
        requests: mpsc::Receiver<LoopRequest>,
    ) -> Self {
        Self { control, requests }
    }

    /// Returns the next request. Cancelling the call loses none.
    pub(crate) async fn recv(&mut self) -> Option<LoopRequest> {
        tokio::select! {
            biased;
            Some(command) = self.control.recv() => Some(LoopRequest::Control(command)),
            Some(request) = self.requests.recv() => Some(request),
            else => None,
        }
    }
}

impl EventLoop {
    /// Handles a request. A caller that has gone needs no reply.
    pub(super) fn request(&mut self, request: LoopRequest) -> Result<(), LoopError> {
        match request {
            LoopRequest::Control(command) => self.control(command)?,
            LoopRequest::Undo(command) => self.undo(command)?,
            LoopRequest::Device(command) => self.device_command(command)?,
            LoopRequest::Scrub(command) => self.scrub_command(command)?,
            LoopRequest::Rules(command) => self.rules_command(command)?,
            LoopRequest::Wait(command) => self.wait_command(command)?,
            LoopRequest::Vault(command) => super::vault::command(self, command)?,
            LoopRequest::OwnLockFiles(paths, reply) => drop(reply.send(self.own_lock_files(paths))),
            LoopRequest::UnlockOutdated(path, reply) => {
                self.submit_for(FolderCommand::UnlockOutdated(path), reply, |it| match it {
                    Reply::Paths(paths) => Some(paths.len()),
                    _ => None,
                })?
            }
            LoopRequest::PurgeMark(reply) => drop(reply.send(Ok(self.purge_mark()))),
            LoopRequest::Files(command) => self.services.history.browse(command),
            LoopRequest::ReadChunk(chunk, reply) => {
                let status = Arc::clone(&self.services.status.borrow());
                let members = other_members(&status.engine).filter(|peer| peer.connected);
                let members = members
                    .map(|peer| peer.device)
                    .chain(self.transfers.vault.source())
                    .collect();
                let reader = Arc::clone(&self.transfers.chunk_reader);
                self.services
                    .history
                    .tree
                    .read_chunk(reader, chunk, members, reply);
            }
            LoopRequest::SetOptIn(is_opt_in, reply) => self.set_opt_in(is_opt_in, reply)?,
            LoopRequest::PauseUntil(wall_ms, reply) => {
                self.submit(FolderCommand::PauseUntil(wall_ms).into(), Waiting::Done(reply))?;
            }
            LoopRequest::PauseEnd(reply) => drop(reply.send(Ok(self.engine.paused_until()))),
            LoopRequest::Fetch(path, reply) => match self.may_not_choose() {
                Some(error) => drop(reply.send(Err(error))),
                None => drop(reply.send(Ok(self.fetch_first(&path)?))),
            },
        }
        Ok(())
    }
}
