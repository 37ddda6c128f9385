//! Connects the services of a folder to its event loop, runs them, and stops them in order.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use crate::sync::handle::{LoopHandle, Requests};
use crate::sync::history::Mergers;
use p2p_sync_core::engine::{Input, SyncEngine};
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::InstallToken;
use p2p_sync_folder::journal::FolderStamp;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tracing::error;

use super::opened::Opened;
use super::wiring::Wiring;
use super::{DaemonError, DeviceServices, network};
use crate::config::Settings;
use crate::sync::api::StatusSnapshot;
use crate::sync::event_loop::{Channels, EventLoop, LoopError};
use crate::sync::tasks::scan::{CHANGE_BATCHES, ScanTask};
use crate::sync::tasks::versions::VersionsTask;
use crate::sync::vault::Vault;
use crate::watcher::FileWatcher;
use p2p_sync_daemon_network::{NetworkCommand, StreamOpener, peer_of};
use p2p_sync_daemon_store::StoreWriter;
use p2p_sync_daemon_support::worker::Worker;

/// The folder's ends of the channels to its `FolderRun`.
pub(super) struct Ends {
    pub(super) handle: LoopHandle,
    pub(super) requests: Requests,
    pub(super) confirm: watch::Sender<Arc<Settings>>,
    pub(super) status: watch::Sender<Arc<StatusSnapshot>>,
    pub(super) stopping: watch::Receiver<bool>,
}

/// A folder whose services are started and connected.
pub(super) struct Running {
    pub(super) opener: StreamOpener,
    database: p2p_sync_daemon_store::LedgerFile,
    pub(super) has_failed: watch::Sender<bool>,
    pub(super) event_loop: EventLoop,
    channels: Channels,
    first: Option<(Arc<Rules>, Input, InstallToken)>,
    stamp: FolderStamp,
    writer: Arc<StoreWriter>,
    network: mpsc::UnboundedSender<NetworkCommand>,
    network_task: JoinHandle<()>,
    workers: Workers,
}

/// The threads that must end before the store is closed.
pub(super) struct Workers {
    pub(super) scan: ScanTask,
    pub(super) install: Worker,
    pub(super) watcher: Arc<FileWatcher>,
    pub(super) versions: VersionsTask,
    pub(super) vault: Vault,
}

impl Workers {
    /// Blocks until the threads have ended. The event loop, which holds their senders, must be dropped first.
    fn join(self) {
        self.vault.close();
        drop(self.watcher);
        drop(self.scan.commands);
        self.scan.worker.join();
        self.install.join();
        self.versions.end();
    }
}

impl Running {
    pub(super) fn start(
        settings: &Settings,
        device: &DeviceServices,
        secret: [u8; 32],
        (engine, mergers): (SyncEngine, Mergers),
        opened: Opened,
        ends: Ends,
    ) -> Result<Self, DaemonError> {
        let (persisted_sender, persisted) = mpsc::unbounded_channel();
        let wiring = Wiring::new(settings, device, &opened, &ends, persisted_sender)?;
        let (mut network, network_events) = network::prepare(settings, device, secret, &engine)?;
        let rules = Arc::new(settings.rule_source().read()?);
        let saves = wiring.save_checks(&engine, &rules);
        let (transfers, fetch, stale) = wiring.start_transfers(engine.device(), &network, &rules)?;
        let (scan_sender, scan) = mpsc::channel(CHANGE_BATCHES);
        let (scanning, hints, scrubbed) = wiring.start_scanning(&rules, scan_sender)?;
        let peer = peer_of(&engine.device()).map_err(|_| DaemonError::DeviceId)?;
        let (storage, disk) = wiring.start_storage(mergers)?;
        let summaries = network.service.summaries();
        let (services, workers) = wiring.finish(
            (&network, summaries.sender),
            scanning,
            storage,
            (saves, wiring.start_vault(engine.device(), secret, &transfers)),
        )?;
        let (writer, installs) = (wiring.writer, opened.installs);
        let channels = Channels {
            persisted,
            disk,
            scan,
            hints,
            network: network_events,
            summaries: summaries.receiver,
            fetch,
            stale,
            requests: ends.requests,
            scrubbed,
            reloads: device.reloads.clone(),
            shutdown: ends.stopping,
        };
        Ok(Self {
            opener: network.opener.clone(),
            event_loop: EventLoop::new(engine, services, transfers, peer.to_string(), opened.left),
            channels,
            first: Some((rules, Input::Start { installs }, opened.recovery_token)),
            stamp: opened.stamp,
            writer,
            database: opened.store.ledger(),
            has_failed: watch::Sender::new(false),
            network: network.commands.clone(),
            network_task: network::run(network),
            workers,
        })
    }

    pub(super) async fn run(mut self, join: Option<Ticket>, started: SystemTime) -> Result<(), DaemonError> {
        let mut result = self.run_loop(join).await;
        if let Err(error) = &mut result {
            error.find_cause(&mut self.channels).await;
            // Only the user knows when a restore is complete, so the folder is not reopened.
            let is_restored = matches!(error, LoopError::Restored);
            self.has_failed.send_replace(!is_restored);
            self.event_loop.run_failed(&mut self.channels, error).await;
            if is_restored {
                result = Ok(());
            }
        }
        self.event_loop.wind_down(&mut self.channels, started).await;
        let _ = self.network.send(NetworkCommand::Shutdown);
        if tokio::time::timeout(Duration::from_secs(1), &mut self.network_task)
            .await
            .is_err()
        {
            self.network_task.abort();
            let _ = (&mut self.network_task).await;
        }
        self.workers.scan.stop.store(true, Ordering::Relaxed);
        let clean = result.is_ok() && !self.event_loop.has_failed();
        let Self {
            event_loop,
            channels,
            workers,
            writer,
            stamp,
            ..
        } = self;
        let end = tokio::task::spawn_blocking(move || {
            drop(event_loop);
            drop(channels);
            workers.join();
            writer.close();
            if clean { stamp.end() } else { Ok(()) }
        });
        if let Ok(Err(error)) = end.await {
            error!(error = %p2p_sync_folder::error_chain(&error), "Cannot mark the journal clean");
        }
        result.map_err(|error| DaemonError::Loop(p2p_sync_folder::error_chain(&error)))
    }

    async fn run_loop(&mut self, join: Option<Ticket>) -> Result<(), LoopError> {
        if let Some((rules, first, token)) = self.first.take() {
            self.event_loop.begin(rules, first, token)?;
        }
        if let Some(ticket) = join {
            self.event_loop.join_at_start(ticket)?;
        }
        tokio::select! {
            result = self.event_loop.run(&mut self.channels) => result,
            () = self.database.watch_for_faults() => Err(LoopError::View),
        }
    }
}
