//! Passes the engine's scheduling decisions to the transfer service, and users' requests about transfers to the engine.

use std::collections::BTreeMap;

use p2p_sync_core::engine::{
    FetchChanges, FetchFailure, FetchJob, FolderInput, Input, Notification, Remaining, StateView as _,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;

use super::{EventLoop, LoopError};
use crate::sync::api::FetchState;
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

    pub(super) fn steer_transfers(&mut self, changes: FetchChanges) {
        if !changes.cancelled.is_empty() {
            let contents = changes.cancelled.iter().map(|(content, _)| *content);
            self.transfers.fetcher.cancel(contents.collect());
        }
        for (content, size) in changes.cancelled {
            self.cancelled.insert(content, Canceller::Engine);
            if self.wanted.is_awaited(&content) {
                self.fetch_for_task(content, size);
            }
        }
        if !changes.recent.is_empty() {
            self.transfers.fetcher.hasten(changes.recent);
        }
        if !changes.urgent.is_empty() {
            self.transfers.fetcher.prioritize(changes.urgent);
        }
    }

    pub(super) fn start_fetches(&self, jobs: Vec<FetchJob>) {
        self.transfers.lender.set_members(&self.engine.status());
        self.transfers.fetcher.fetch(jobs);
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
        self.transfers.fetcher.prioritize(vec![content]);
    }

    /// Cancels the fetch of a content that its tasks gave up waiting for.
    pub(super) fn cancel_for_task(&mut self, content: ContentHash) {
        self.cancelled.insert(content, Canceller::Task);
        self.transfers.fetcher.cancel(vec![content]);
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

    pub(super) fn fetch_first(&mut self, path: &RelPath) -> Result<FetchState, LoopError> {
        if self.engine.is_paused() {
            return Ok(FetchState::Paused);
        }
        let mut remaining = Remaining::default();
        self.input(FolderInput::FetchFirst {
            path,
            remaining: &mut remaining,
        })?;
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
