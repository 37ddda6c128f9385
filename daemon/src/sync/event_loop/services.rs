//! The event loop's connections to the services: the channels that it reads and the handles that it calls.

use std::sync::Arc;

use p2p_sync_core::engine::merging::MergeRecord;
use p2p_sync_core::engine::{BatchNo, Notification, Summary};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::journal::{FolderStamp, JournalService};
use tokio::sync::{broadcast, mpsc, watch};

use super::{Activity, LoopError, Monitor, changing};
use crate::config::Settings;
use crate::sync::api::StatusSnapshot;
use crate::sync::api::history::MergeText;
use crate::sync::handle::Requests;
use crate::sync::history::History;
use crate::sync::ledger::Ledger;
use crate::sync::tasks::install::{DiskCommand, DiskEvent};
use crate::sync::tasks::scan::{ScanCommand, ScanEvent};
use crate::sync::tasks::scrub::{Scrubbed, Scrubber};
use crate::sync::tasks::versions::OldVersions;
use crate::watcher::{FileWatcher, Hints};
use p2p_sync_daemon_network::{NetworkCommand, NetworkEvent, Slot};
use p2p_sync_daemon_store::{StoreError, StoreView, StoreWriter};
use p2p_sync_daemon_support::worker;
use p2p_sync_daemon_transfer::FetchEvent;

/// The loop's ends of all channels.
#[derive(Debug)]
pub(crate) struct Channels {
    pub(crate) persisted: mpsc::UnboundedReceiver<Result<BatchNo, StoreError>>,
    pub(crate) disk: mpsc::UnboundedReceiver<DiskEvent>,
    pub(crate) scan: mpsc::Receiver<ScanEvent>,
    pub(crate) hints: Hints,
    pub(crate) network: mpsc::Receiver<NetworkEvent>,
    pub(crate) summaries: mpsc::Receiver<(DeviceId, Summary)>,
    pub(crate) fetch: mpsc::Receiver<FetchEvent>,
    pub(crate) stale: mpsc::UnboundedReceiver<RelPath>,
    pub(crate) requests: Requests,
    pub(crate) scrubbed: mpsc::UnboundedReceiver<Scrubbed>,
    pub(crate) reloads: watch::Receiver<Arc<Settings>>,
    pub(crate) shutdown: watch::Receiver<bool>,
}

/// The services that the loop drives.
pub(crate) struct Services {
    pub(crate) view: StoreView,
    /// The database that was set aside as damaged, and when.
    pub(crate) damaged_copy: Option<(std::path::PathBuf, std::time::SystemTime)>,
    pub(crate) writer: Arc<StoreWriter>,
    pub(crate) journal: Arc<JournalService>,
    pub(crate) stamp: FolderStamp,
    pub(crate) activity: Activity,
    pub(crate) disk: worker::Sender<DiskCommand>,
    pub(crate) scan: worker::Sender<ScanCommand>,
    pub(crate) scrubber: Scrubber,
    pub(crate) watcher: Arc<FileWatcher>,
    pub(crate) network: mpsc::UnboundedSender<NetworkCommand>,
    pub(crate) summaries: mpsc::Sender<(DeviceId, Summary)>,
    /// The folder's place at the device's port.
    pub(crate) slot: Slot,
    /// Members that a newcomer can reach.
    pub(crate) doors: watch::Receiver<Vec<libp2p::Multiaddr>>,
    pub(crate) monitor: Monitor,
    pub(crate) changing: changing::Changing,
    pub(crate) history: Arc<History>,
    /// Words a merge for the log.
    pub(crate) describe_merge: fn(&MergeRecord, &StatusSnapshot) -> Option<MergeText>,
    pub(crate) versions: Arc<OldVersions>,
    pub(crate) vault: crate::sync::vault::Vault,
    pub(crate) saves: super::SaveChecks,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) status: watch::Sender<Arc<StatusSnapshot>>,
    pub(crate) notifications: broadcast::Sender<Notification>,
    pub(crate) is_shared: bool,
    pub(crate) lock_files: super::LockFiles,
}

impl Services {
    /// Queues a command for the network. The queue keeps the order and never refuses.
    pub(super) fn send(&self, command: NetworkCommand) {
        // The task ends only after this loop; its end is noticed by its events ending.
        let _ = self.network.send(command);
    }

    pub(super) fn to_disk(&self, command: DiskCommand) {
        // The thread ends only after this loop.
        let _ = self.disk.send(command);
    }

    pub(super) fn to_scan(&self, command: ScanCommand) {
        let _ = self.scan.send(command);
    }

    pub(super) fn rescan(&self, paths: Vec<RelPath>) {
        self.to_scan(ScanCommand::Paths(paths));
    }

    /// Fails if the journal refuses further writes.
    pub(super) fn check_journal(&self) -> Result<(), LoopError> {
        self.journal
            .failure()
            .map_or(Ok(()), |why| Err(LoopError::Journal(why)))
    }
}
