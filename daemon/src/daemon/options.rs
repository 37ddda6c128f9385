//! The settings of one folder, and the services that its device provides.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::{FolderMode, Notification};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_folder::free_space::Reserve;
use p2p_sync_folder::ignore_rules::RuleSource;
use p2p_sync_folder::installer::Retention;
use p2p_sync_folder::lock_files::Conventions;
use p2p_sync_folder::vfs::Modes;
use tokio::sync::{broadcast, mpsc};

use crate::sync::event_loop::changing::Changeable;
use crate::sync::health::Health;
use p2p_sync_daemon_network::{Attachment, ReceivedOffer};
use p2p_sync_daemon_transfer::bandwidth::{Limiter, Limits};

/// The settings of a folder; every path is absolute.
#[derive(Debug, Clone)]
pub(crate) struct Options {
    /// The folder; made if missing.
    pub folder: PathBuf,
    /// The directory of key and store; created if missing.
    pub state_dir: PathBuf,
    /// Multiaddresses to listen on.
    pub listen: Vec<libp2p::Multiaddr>,
    /// Whether to take a free port when the wanted one is taken.
    pub fallback_port: bool,
    /// Addresses to keep dialling.
    pub peers: Vec<String>,
    /// The device's name, for people.
    pub name: String,
    /// A ticket to redeem at the start.
    pub join: Option<Ticket>,
    /// Whether to use mDNS.
    pub mdns: bool,
    /// Whether devices of the local network receive this one's name and may request to join.
    pub lan_pairing: bool,
    /// Whether to admit devices of the local network without asking.
    pub trust_lan: bool,
    /// Whether members are reached through this device, and this device through members.
    pub relay: bool,
    /// Whether to have the router forward the port.
    pub map_port: bool,
    /// The addresses of relays that are no members.
    pub relays: Vec<libp2p::Multiaddr>,
    /// The permission bits that are synchronised.
    pub modes: Modes,
    /// The source of the ignore patterns.
    pub ignore: RuleSource,
    /// The retention of old versions.
    pub retention: Retention,
    /// A message for each limit that has two likely readings.
    pub ambiguous: Vec<String>,
    /// Whether to take the folder for this state's, whatever it is, and to compare every file.
    pub rebind: bool,
    /// The space to leave free on the folder's file system.
    pub min_free: Reserve,
    /// Bytes of one author's events in the ledger above which there is a warning; 0: never.
    pub author_quota: u64,
    /// Whether many unobserved deletions are held until the user confirms them.
    pub delete_guard: bool,
    /// Whether changes of different lines of a text are put together without a question.
    pub merge_texts: bool,
    /// The programs that put versions of files together, with their arguments, by the pattern of the files.
    pub merge_with: BTreeMap<String, Vec<String>>,
    /// Whether the last versions of deleted files stay for good.
    pub keep_deleted: bool,
    /// The shortest time between two scans where the watcher is incomplete.
    pub scan_interval: Duration,
    /// Whether a file is locked for as long as it is being changed.
    pub automatic_locks: bool,
    /// Whether a document is locked for as long as an office program has it open.
    pub document_locks: bool,
    /// How fast contents may travel.
    pub speed_limits: Limits,
    /// The directions in which the folder syncs.
    pub mode: FolderMode,
    /// The public key of the phrase with which a new folder founds its group.
    pub recovery_key: Option<DeviceId>,
    /// The time between two scrubs; `None` disables them.
    pub scrub_interval: Option<Duration>,
    /// The budget for copies of own saves, in bytes.
    pub own_saves: u64,
    /// The lock files of programs.
    pub conventions: Conventions,
    /// How long a member may be offline without a warning; zero disables it.
    pub absent_after: Duration,
}

/// The services of the device, which outlive a run of the folder.
#[derive(Debug)]
pub(crate) struct DeviceServices {
    pub(crate) attachment: Attachment,
    pub(crate) limiter: Arc<Limiter>,
    pub(crate) traffic: crate::sync::adapters::Traffic,
    pub(crate) lenders: crate::sync::adapters::lending::Lenders,
    pub(crate) offers: mpsc::Sender<ReceivedOffer>,
    pub(crate) notifications: broadcast::Sender<Notification>,
}

impl Options {
    /// Replaces the options that can change while the daemon runs.
    pub(crate) fn set_changeable(&mut self, to: Changeable) {
        Changeable {
            peers: self.peers,
            lan_pairing: self.lan_pairing,
            ignore: self.ignore,
            retention: self.retention,
            ambiguous: self.ambiguous,
            min_free: self.min_free,
            author_quota: self.author_quota,
            automatic_locks: self.automatic_locks,
            document_locks: self.document_locks,
            speed_limits: self.speed_limits,
        } = to;
    }

    /// Returns the part of the options that can change while the daemon runs.
    #[must_use]
    pub(crate) fn changeable(&self) -> Changeable {
        Changeable {
            peers: self.peers.clone(),
            lan_pairing: self.lan_pairing,
            ignore: self.ignore.clone(),
            ambiguous: self.ambiguous.clone(),
            retention: self.retention,
            min_free: self.min_free,
            author_quota: self.author_quota,
            automatic_locks: self.automatic_locks,
            document_locks: self.document_locks,
            speed_limits: self.speed_limits.clone(),
        }
    }

    /// Returns empty monitoring data for a folder with these options.
    pub(crate) fn health(&self) -> Health {
        Health::new(
            self.folder.clone(),
            self.state_dir.clone(),
            &self.listen,
            self.min_free,
        )
    }
}
