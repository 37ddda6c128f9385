//! The event loop's connections to the services: the channels that it reads and the handles that it calls.

use std::sync::Arc;

use p2p_sync_core::engine::merging::MergeRecord;
use p2p_sync_core::engine::{BatchNo, Notification, Summary};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::journal::{FolderStamp, JournalService};
use tokio::sync::{broadcast, mpsc, watch};

use super::{Activity, Inbox, Monitor, changing};
use crate::network::{NetworkCommand, NetworkEvent, Slot};
use crate::store::{StoreError, StoreView, StoreWriter};
use crate::support::worker;
use crate::sync::adapters::StreamLimits;
use crate::sync::api::{MergeText, StatusSnapshot};
use crate::sync::history::{Ask, History};
use crate::sync::ledger::{Judge, Ledger};
use crate::sync::tasks::install::{DiskCommand, DiskEvent};
use crate::sync::tasks::scan::{ScanCommand, ScanEvent};
use crate::sync::tasks::scrub::{Scrubbed, Scrubber};
use crate::sync::tasks::versions::OldVersions;
use crate::transfer::{ChunkReader, FetchEvent, FetchHandle, Provider, TransferStats};
use crate::watcher::{FileWatcher, Hints};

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
    pub(crate) requests: Inbox,
    pub(crate) scrubbed: mpsc::UnboundedReceiver<Scrubbed>,
    pub(crate) asks: mpsc::UnboundedReceiver<Ask>,
    pub(crate) judges: mpsc::UnboundedReceiver<Judge>,
    pub(crate) changes: changing::Changes,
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
    pub(crate) saves: super::SaveChecks,
    pub(crate) ledger: Arc<Ledger>,
    pub(crate) status: watch::Sender<Arc<StatusSnapshot>>,
    pub(crate) notifications: broadcast::Sender<Notification>,
    pub(crate) is_shared: bool,
    pub(crate) documents: crate::sync::documents::Documents,
    /// Takes the lock files that may have changed.
    pub(crate) lock_files: mpsc::UnboundedSender<Vec<RelPath>>,
}

/// The services that download and upload contents.
pub(crate) struct Transfers {
    pub(crate) fetcher: FetchHandle,
    pub(crate) lender: Arc<crate::sync::adapters::lending::Lender>,
    pub(crate) provider: Provider,
    /// The rules whose paths the provider does not send.
    pub(crate) served_rules: watch::Sender<Arc<p2p_sync_folder::ignore_rules::Rules>>,
    pub(crate) chunk_reader: Arc<ChunkReader>,
    pub(crate) limits: StreamLimits,
    pub(crate) stats: Arc<TransferStats>,
}
