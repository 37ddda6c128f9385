//! Passes the engine's scheduling decisions to the transfer service, and users' requests about transfers to the engine.

use std::collections::BTreeMap;
use std::sync::Arc;

use p2p_sync_core::engine::{
    FetchChanges, FetchFailure, FetchJob, Input, Notification, StateView as _, SyncEngine,
};
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_transfer::bandwidth::{Choice, Report};
use p2p_sync_folder::ignore_rules::Rules;
use tokio::sync::watch;

use super::{ContentRequests, EventLoop, LoopError};
use crate::sync::adapters::StreamLimits;
use crate::sync::adapters::lending::Lender;
use crate::sync::adapters::vault::VaultContents;
use crate::sync::api::{ControlError, FetchState, other_members};
use crate::sync::handle::LoopHandle;
use crate::sync::tasks::scan::ScanCommand;
use p2p_sync_daemon_transfer::{ChunkReader, FetchEvent, FetchHandle, Provider, TransferStats};

/// Who cancelled a fetch. The engine and the tasks of `history` share the fetcher, and neither may take the other's cancellation
/// for a failure.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Canceller {
    Engine,
    Task,
}

/// The services that download and upload contents, and the downloads that tasks wait for.
pub(crate) struct Transfers {
    pub(crate) fetcher: FetchHandle,
    pub(crate) lender: Arc<Lender>,
    pub(crate) provider: Provider,
    /// Reads contents for the vault.
    pub(crate) backup_provider: Provider,
    pub(crate) vault: Arc<VaultContents>,
    /// The rules whose paths the provider does not send.
    pub(crate) served_rules: watch::Sender<Arc<Rules>>,
    pub(crate) chunk_reader: Arc<ChunkReader>,
    pub(crate) limits: StreamLimits,
    pub(crate) stats: Arc<TransferStats>,
    /// Contents that are wanted to read or restore old versions.
    pub(crate) wanted: ContentRequests,
    /// Cancellations that the fetcher has not answered yet.
    pub(crate) cancelled: BTreeMap<ContentHash, Canceller>,
}

impl LoopHandle {
    /// Returns the reader of single chunks, and the devices that it may ask.
    pub(crate) async fn chunk_sources(&self) -> Result<(Arc<ChunkReader>, Vec<DeviceId>), ControlError> {
        self.read(|this| {
            let status = Arc::clone(&this.services.status.borrow());
            let members = other_members(&status.engine).filter(|peer| peer.connected);
            let sources = members
                .map(|peer| peer.device)
                .chain(this.transfers.vault.source());
            (Arc::clone(&this.transfers.chunk_reader), sources.collect())
        })
        .await
    }

    /// Applies the bandwidth limits that a user chose, and returns all limits.
    pub(crate) async fn change_limits(&self, choices: Vec<Choice>) -> Result<Report, ControlError> {
        self.call(|this, reply| {
            this.transfers.change_limits(&this.engine, choices, reply);
            Ok(())
        })
        .await?
    }
}

impl Transfers {
    pub(super) fn steer(&mut self, engine: &SyncEngine, changes: FetchChanges) {
        if !changes.cancelled.is_empty() {
            let contents = changes.cancelled.iter().map(|(content, _)| *content);
            self.fetcher.cancel(contents.collect());
        }
        for (content, size) in changes.cancelled {
            self.cancelled.insert(content, Canceller::Engine);
            if self.wanted.is_awaited(&content) {
                self.fetch_for_task(engine, content, size);
            }
        }
        if !changes.recent.is_empty() {
            self.fetcher.hasten(changes.recent);
        }
        if !changes.urgent.is_empty() {
            self.fetcher.prioritize(changes.urgent);
        }
    }

    pub(super) fn start_fetches(&self, engine: &SyncEngine, mut jobs: Vec<FetchJob>) {
        let vault = self.vault.source();
        jobs.iter_mut().for_each(|job| job.from.extend(vault));
        self.lender.set_members(&engine.status());
        self.fetcher.fetch(jobs);
    }

    /// Fetches a content that a task of `history` waits for.
    pub(super) fn fetch_for_task(&self, engine: &SyncEngine, content: ContentHash, size: u64) {
        let peers = engine.status().peers.into_iter();
        let members = peers.filter(|peer| peer.connected && peer.role.is_some());
        let from: Vec<_> = members.map(|peer| peer.device).collect();
        self.start_fetches(
            engine,
            vec![FetchJob {
                content,
                size,
                // The vault is asked last.
                sure: self.vault.source().map_or(0, |_| from.len()),
                from,
                bases: Vec::new(),
                similar: None,
            }],
        );
        self.fetcher.prioritize(vec![content]);
    }

    /// Cancels the fetch of a content that its tasks gave up waiting for.
    pub(super) fn cancel_for_task(&mut self, content: ContentHash) {
        self.cancelled.insert(content, Canceller::Task);
        self.fetcher.cancel(vec![content]);
    }

    /// Notifies tasks of the contents that arrived; returns those that are for the engine.
    pub(super) fn record_arrivals(
        &mut self,
        engine: &SyncEngine,
        mut contents: Vec<ContentHash>,
    ) -> Vec<ContentHash> {
        contents.retain(|content| {
            self.cancelled.remove(content);
            let wanted = self.wanted.contains(content);
            self.wanted.answer(content, &Ok(()));
            !wanted || engine.is_fetching(content)
        });
        contents
    }
}

impl EventLoop {
    pub(super) fn fetch(&mut self, event: FetchEvent) -> Result<(), LoopError> {
        match event {
            FetchEvent::Fetched(contents) => {
                let contents = self.transfers.record_arrivals(&self.engine, contents);
                self.input(Input::Fetched(contents))?;
            }
            FetchEvent::Failed { content, reason } => self.fetch_failed(content, reason)?,
            FetchEvent::Misbehaved { device, reason } => {
                self.services
                    .notify(Notification::PeerMisbehaved { device, reason });
            }
            FetchEvent::Stale(path) => self.services.to_scan(ScanCommand::Doubt(vec![path])),
        }
        Ok(())
    }

    pub(super) fn fetch_failed(
        &mut self,
        content: ContentHash,
        reason: FetchFailure,
    ) -> Result<(), LoopError> {
        match self.transfers.cancelled.remove(&content) {
            Some(Canceller::Task) => {
                if !self.engine.uses_content(&content) {
                    self.drop_content(vec![content]);
                }
                return Ok(());
            }
            Some(Canceller::Engine) => {}
            None => self.transfers.wanted.answer(&content, &Err(reason.clone())),
        }
        self.input(Input::FetchFailed { content, reason })
    }

    pub(super) fn fetch_first(&mut self, path: &RelPath) -> Result<FetchState, LoopError> {
        if self.engine.is_paused() {
            return Ok(FetchState::Paused);
        }
        self.input(Input::FetchFirst(path.clone()))?;
        let remaining = self.engine.remaining(path);
        if remaining.files > 0 || self.engine.is_installed(path, &self.services.view) {
            return Ok(FetchState::Known(remaining));
        }
        let is_wanted = self
            .services
            .view
            .path_state(path)
            .is_some_and(|state| state.winner().is_some());
        let is_ignored = |is_dir| self.ignore.is_ignored(path, is_dir);
        Ok(if is_ignored(false) || (is_wanted && is_ignored(true)) {
            FetchState::Ignored
        } else {
            FetchState::Unknown
        })
    }
}
