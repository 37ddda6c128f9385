//! Passes the engine's scheduling decisions to the transfer service, and users' requests about transfers to the engine.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{
    CommandId, FetchFailure, FetchJob, Input, Notification, Remaining, StateView as _,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;

use super::{EventLoop, LoopError, Waiting};
use crate::sync::api::{FetchState, LoopRequest, other_members};
use crate::sync::tasks::scan::ScanCommand;
use crate::transfer::FetchEvent;

/// Who cancelled a fetch. The engine and the tasks of `history` share the fetcher, and neither may take the other's cancellation
/// for a failure.
#[derive(Debug, Clone, Copy)]
pub(super) enum Canceller {
    Engine,
    Task,
}

/// Cancellations that the fetcher has not answered yet.
pub(super) type Cancelled = BTreeMap<ContentHash, Canceller>;

impl EventLoop {
    pub(super) fn fetch(&mut self, event: FetchEvent) -> Result<(), LoopError> {
        match event {
            FetchEvent::Fetched(contents) => {
                let contents = self.came(contents);
                self.input(Input::Fetched(contents))
            }
            FetchEvent::Failed { content, reason } => self.fetch_failed(content, reason),
            FetchEvent::Misbehaved { device, reason } => {
                self.notify(Notification::PeerMisbehaved { device, reason });
                Ok(())
            }
            FetchEvent::Stale(path) => {
                self.to_scan(ScanCommand::Doubt(vec![path]));
                Ok(())
            }
        }
    }

    pub(super) fn steer_transfers(&mut self) {
        self.services.provider.set_paused(self.engine.is_paused());
        let changes = self.engine.poll_fetch_changes();
        if !changes.cancelled.is_empty() {
            let contents = changes.cancelled.iter().map(|(content, _)| *content);
            self.services.fetcher.cancel(contents.collect());
        }
        for (content, size) in changes.cancelled {
            self.cancelled.insert(content, Canceller::Engine);
            if self.wanted.is_awaited(&content) {
                self.fetch_for_task(content, size);
            }
        }
        if !changes.recent.is_empty() {
            self.services.fetcher.hasten(changes.recent);
        }
        if !changes.urgent.is_empty() {
            self.services.fetcher.prioritize(changes.urgent);
        }
    }

    pub(super) fn start_fetches(&self, jobs: Vec<FetchJob>) {
        self.services.lender.set_members(&self.engine.status());
        self.services.fetcher.fetch(jobs);
    }

    /// Fetches a content that a task of `history` waits for.
    pub(super) fn fetch_for_task(&self, content: ContentHash, size: u64) {
        let peers = self.engine.status().peers.into_iter();
        let members = peers.filter(|peer| peer.connected && peer.role.is_some());
        self.start_fetches(vec![FetchJob {
            content,
            size,
            from: members.map(|peer| peer.device).collect(),
            sure: 0,
            bases: Vec::new(),
            similar: None,
        }]);
        self.services.fetcher.prioritize(vec![content]);
    }

    /// Cancels the fetch of a content that its tasks gave up waiting for.
    pub(super) fn cancel_for_task(&mut self, content: ContentHash) {
        self.cancelled.insert(content, Canceller::Task);
        self.services.fetcher.cancel(vec![content]);
    }

    pub(super) fn fetch_failed(
        &mut self,
        content: ContentHash,
        reason: FetchFailure,
    ) -> Result<(), LoopError> {
        match self.cancelled.remove(&content) {
            Some(Canceller::Task) => {
                if !self.engine.uses_content(&content) {
                    self.drop_content(vec![content]);
                }
                return Ok(());
            }
            Some(Canceller::Engine) => {}
            None => self.wanted.answer(&content, &Err(reason.clone())),
        }
        self.input(Input::FetchFailed { content, reason })
    }

    /// Handles a request of the control service. A caller that has gone needs no reply.
    pub(super) fn request(&mut self, request: LoopRequest) -> Result<(), LoopError> {
        match request {
            LoopRequest::Undo(command) => self.undo(command)?,
            LoopRequest::Device(command) => self.device_command(command)?,
            LoopRequest::Scrub(command) => self.scrub_command(command)?,
            LoopRequest::Rules(command) => self.rules_command(command)?,
            LoopRequest::Wait(command) => self.wait_command(command)?,
            LoopRequest::OwnLockFiles(paths, reply) => drop(reply.send(self.own_lock_files(paths))),
            LoopRequest::PurgeMark(reply) => drop(reply.send(Ok(self.purge_mark()))),
            LoopRequest::Files(command) => self.services.history.browse(command),
            LoopRequest::ReadChunk(chunk, reply) => {
                let status = Arc::clone(&self.services.status.borrow());
                let members = other_members(&status.engine).filter(|peer| peer.connected);
                let members = members.map(|peer| peer.device).collect();
                let reader = Arc::clone(&self.services.chunk_reader);
                self.services.history.read_chunk(reader, chunk, members, reply);
            }
            LoopRequest::SetOptIn(is_opt_in, reply) => self.set_opt_in(is_opt_in, reply)?,
            LoopRequest::PauseUntil(wall_ms, reply) => {
                self.next_command += 1;
                let id = CommandId(self.next_command);
                self.waiting.insert(id, Waiting::Done(reply));
                self.with_engine(|engine, now, view| engine.pause_until(id, wall_ms, now, view))?;
            }
            LoopRequest::PauseEnd(reply) => drop(reply.send(Ok(self.engine.paused_until()))),
            LoopRequest::Fetch(path, reply) => match self.may_not_choose() {
                Some(error) => drop(reply.send(Err(error))),
                None => drop(reply.send(Ok(self.fetch_first(&path)?))),
            },
        }
        Ok(())
    }

    fn fetch_first(&mut self, path: &RelPath) -> Result<FetchState, LoopError> {
        if self.engine.is_paused() {
            return Ok(FetchState::Paused);
        }
        let mut remaining = Remaining::default();
        self.with_engine(|engine, now, view| remaining = engine.fetch_first(path, now, view))?;
        if remaining.files > 0 || self.engine.is_installed(path, &self.services.view) {
            return Ok(FetchState::Known(remaining));
        }
        let is_wanted = self
            .services
            .view
            .path_state(path)
            .is_some_and(|state| state.winner().is_some());
        let is_ignored = |is_dir| {
            self.rules
                .as_ref()
                .is_some_and(|rules| rules.is_ignored(path, is_dir))
        };
        Ok(if self.engine.is_excluded(path) {
            FetchState::Excluded
        } else if is_ignored(false) || (is_wanted && is_ignored(true)) {
            FetchState::Ignored
        } else {
            FetchState::Unknown
        })
    }
}
