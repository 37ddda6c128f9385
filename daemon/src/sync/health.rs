//! Monitoring data beyond the status snapshot: when members were last seen, connection errors, relays, clocks and disks.
//!
//! The event loop publishes a [`Report`]; the control API and the metrics read it. Nothing here affects sync.

mod backlog;
mod disks;
mod presence;
mod receipt;
mod vault;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use libp2p::Multiaddr;
use p2p_sync_core::engine::{FolderMode, RecoveryStatus, VoterStatus};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::own_dir;
use tokio::sync::watch;

pub(crate) use self::disks::{Disk, DiskSpace};
pub(crate) use self::presence::{Contact, LogSizes, Presence, Reported, Sighting};
pub(crate) use self::receipt::Receipt;
pub(crate) use self::vault::{VaultReport, VaultState};
use crate::config::{DEFAULT_ABSENT_AFTER, Settings};
use p2p_sync_daemon_network::{DialFailure, Identity, RelayHealth};

use p2p_sync_daemon_transfer::bandwidth::Both;

/// The paused devices, each with the end of its pause if that is timed.
pub(crate) type PausedDevices = BTreeMap<DeviceId, Option<SystemTime>>;

/// The event loop's latest observations.
#[derive(Debug, Clone, Default)]
pub(crate) struct Report {
    /// Whether the event loop handles the network. After a storage failure it does not, and the rest is outdated.
    pub(crate) is_live: bool,
    /// The other members.
    pub(crate) devices: BTreeMap<DeviceId, DeviceHealth>,
    pub(crate) relays: Vec<RelayHealth>,
    /// How far each device's clock is at least ahead of this one's, judging by its newest event.
    pub(crate) clock_leads: BTreeMap<DeviceId, Duration>,
    /// A configured address that is not listened on, with the reason.
    pub(crate) listen_error: Option<String>,
    /// The configured ports, except 0.
    pub(crate) ports: Vec<u16>,
    pub(crate) mode: FolderMode,
    /// The first of the deletions that await confirmation.
    pub(crate) held_deletions: Vec<RelPath>,
    pub(crate) voters: Vec<VoterStatus>,
    /// Whether this device may edit, but cannot get the locks that a policy requires.
    pub(crate) lacks_required_locks: bool,
    pub(crate) can_reset_ledger: bool,
    pub(crate) recovery: Option<RecoveryStatus>,
    pub(crate) reverted_edits: Vec<RelPath>,
    pub(crate) paused: PausedDevices,
    /// The members that are connected only in other folders.
    pub(crate) online_elsewhere: BTreeSet<DeviceId>,
    pub(crate) last_scan: Option<SystemTime>,
    pub(crate) vault: Option<VaultReport>,
}

/// Another member's connection history and backlog.
#[derive(Debug, Clone, Default)]
pub(crate) struct DeviceHealth {
    pub(crate) last_seen: Option<SystemTime>,
    pub(crate) last_error: Option<DialFailure>,
    /// Other devices' events since it last confirmed being up to date; `None` if it never did.
    pub(crate) events_behind: Option<u64>,
    pub(crate) receipt: Arc<Receipt>,
    pub(crate) reported: Option<Reported>,
    /// Whether it has been offline for longer than `notify.absent_after`.
    pub(crate) is_absent: bool,
    /// Empty while it is offline.
    pub(crate) identity: Identity,
    pub(crate) contact: Contact,
    pub(crate) traffic: Arc<Both<AtomicU64>>,
}

/// The device's other folders, and the offers that came through them.
pub(crate) trait OtherFolders: std::fmt::Debug + Send + Sync {
    /// Returns their connected members. Never waits.
    fn connected(&self) -> BTreeSet<DeviceId>;
    /// Returns the names of the offer that this folder has accepted but not yet redeemed, and of its sender.
    fn awaited_offer(&self) -> Option<(String, String)>;
}

/// A cloneable handle to the monitoring data of one run of the daemon.
#[derive(Debug, Clone)]
pub(crate) struct Health(Arc<Mutex<State>>);

#[derive(Debug)]
pub(crate) struct State {
    folder: PathBuf,
    state_dir: PathBuf,
    /// The configured listen addresses.
    pub(crate) listen: watch::Receiver<Vec<Multiaddr>>,
    pub(crate) min_free: Reserve,
    /// Zero disables the warning.
    pub(crate) absent_after: Duration,
    /// Why the metrics are configured but not served.
    pub(crate) metrics_error: Option<String>,
    /// Why the web UI's settings are not in effect.
    pub(crate) web_problem: Option<watch::Receiver<Option<String>>>,
    pub(crate) paused: Option<watch::Receiver<PausedDevices>>,
    pub(crate) other_folders: Option<Arc<dyn OtherFolders>>,
    pub(crate) report: Arc<Report>,
    /// Set before the status that reports the failure is published.
    pub(crate) failure: Option<Failure>,
    measuring: [disks::Turn; 2],
}

impl Health {
    /// Returns empty monitoring data for a folder.
    pub(crate) fn of(settings: &Settings) -> Self {
        let (folder, state_dir) = (settings.folder.clone(), settings.state_dir.clone());
        Self::new(folder, state_dir, &settings.listen.addresses, settings.min_free)
    }

    pub(crate) fn new(folder: PathBuf, state_dir: PathBuf, listen: &[Multiaddr], min_free: Reserve) -> Self {
        Self(Arc::new(Mutex::new(State {
            folder,
            state_dir,
            listen: watch::channel(listen.to_vec()).1,
            min_free,
            absent_after: DEFAULT_ABSENT_AFTER,
            metrics_error: None,
            web_problem: None,
            paused: None,
            other_folders: None,
            report: Arc::default(),
            failure: None,
            measuring: Default::default(),
        })))
    }

    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn report(&self) -> Arc<Report> {
        self.lock().report.clone()
    }

    /// Measures the file systems of the folder and the state directory.
    pub(crate) async fn disks(&self) -> [Disk; 2] {
        let (folder, state_dir, min_free) = {
            let state = self.lock();
            (state.folder.clone(), state.state_dir.clone(), state.min_free)
        };
        // Nothing is written to the disk of a read-only folder.
        let folder = own_dir::redirected(&folder).unwrap_or(folder);
        let [folder_turn, state_turn] = self.lock().measuring.clone();
        let folder = Disk::measure("folder", folder, min_free, folder_turn);
        let state = Disk::measure(
            "state",
            state_dir,
            Reserve::Bytes(disks::STATE_RESERVE),
            state_turn,
        );
        tokio::join!(folder, state).into()
    }
}
