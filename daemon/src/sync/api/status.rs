//! The status snapshot that the event loop publishes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::{PeerStatus, Status};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::action::{self, Action};
use p2p_sync_proto::findings::Code;

use crate::sync::progress::Progress;
use p2p_sync_daemon_transfer::bandwidth::LimitsNow;

/// All that `status` and `peers` show.
#[derive(Debug, Clone, PartialEq)]
pub struct StatusSnapshot {
    /// The engine's view.
    pub engine: Status,
    /// This device's name.
    pub name: String,
    /// The daemon's version.
    pub version: &'static str,
    /// The path of the folder.
    pub folder: PathBuf,
    /// Multiaddresses at which this device can be reached, with the `/p2p/` part.
    pub listen: Vec<String>,
    /// When the daemon started.
    pub started_at: SystemTime,
    /// Whether the folder was found at the start as it had been at some time before.
    pub was_put_back: bool,
    /// Whether the daemon's own directory was missing in it then.
    pub was_bare: bool,
    /// The reason why changes are found by rescans only; `None` while the watcher works.
    pub watcher_degraded: Option<String>,
    /// Paths that the last scan could not look at, with the reason; at most 100.
    pub unreadable: Vec<(RelPath, String)>,
    /// The number of such paths.
    pub unreadable_count: u64,
    /// The number of those that have data which would be sent if it could be read.
    pub unread: u64,
    /// The failure after which the folder is not synchronised; `None` without one.
    pub failure: Option<String>,
    /// What the user can do about the failure.
    pub failure_actions: Vec<Action>,
    /// Directories of the group's folder that this device does not hold.
    pub left_out: Vec<RelPath>,
    /// More that a person should look at. Conflicts, held files, stuck paths and the watcher are added to it when it
    /// is shown.
    pub warnings: Vec<Warning>,
    /// Bytes of the events of each author that had any, in order of their ids.
    pub author_bytes: Vec<(DeviceId, u64)>,
    /// The number of them above which there is a warning; 0: never.
    pub author_quota: u64,
    /// The limit on the excluded files that are kept here, if anything is excluded.
    pub cache_limit: Option<u64>,
    /// Bytes of content received from peers since the start.
    pub bytes_in: u64,
    /// Bytes of content sent to peers since the start.
    pub bytes_out: u64,
    /// The speeds in force.
    pub limits: LimitsNow,
    /// The progress.
    pub progress: Arc<Progress>,
}

impl StatusSnapshot {
    /// Returns the size of a device's events in the ledger.
    pub(crate) fn event_bytes(&self, device: DeviceId) -> u64 {
        let known = self.author_bytes.binary_search_by_key(&device, |(id, _)| *id);
        known.map_or(0, |at| self.author_bytes[at].1)
    }

    /// Returns the snapshot of a daemon that has only just begun.
    #[must_use]
    pub fn starting(name: String, folder: PathBuf, started_at: SystemTime) -> Self {
        Self {
            engine: Status::default(),
            name,
            version: env!("CARGO_PKG_VERSION"),
            folder,
            listen: Vec::new(),
            started_at,
            was_put_back: false,
            was_bare: false,
            watcher_degraded: None,
            unreadable: Vec::new(),
            unreadable_count: 0,
            unread: 0,
            failure: None,
            failure_actions: Vec::new(),
            left_out: Vec::new(),
            warnings: Vec::new(),
            author_bytes: Vec::new(),
            author_quota: 0,
            cache_limit: None,
            bytes_in: 0,
            bytes_out: 0,
            limits: LimitsNow::default(),
            progress: Arc::default(),
        }
    }
}

/// Something that a person should look at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// A stable identifier in capitals.
    pub code: &'static str,
    /// What is the case, without commands.
    pub message: String,
    /// What the user can do.
    pub actions: Vec<Action>,
}

/// Builds a [`Warning`] from the name of its [`Code`] and the arguments of `format!`.
macro_rules! warning {
    ($code:ident, $($message:tt)+) => {
        $crate::sync::api::Warning::new(p2p_sync_proto::findings::Code::$code, format!($($message)+))
    };
}
pub(crate) use warning;

impl Warning {
    /// Returns a warning with the default actions of its code.
    pub(crate) fn new(code: Code, message: impl Into<String>) -> Self {
        Self {
            code: code.name(),
            message: message.into(),
            actions: code.actions(),
        }
    }

    /// Replaces a placeholder in the commands.
    pub(crate) fn fill(mut self, placeholder: &str, value: &str) -> Self {
        self.actions = self
            .actions
            .into_iter()
            .map(|it| it.fill(placeholder, value))
            .collect();
        self
    }

    /// Appends an action.
    pub(crate) fn and(mut self, action: Action) -> Self {
        self.actions.push(action);
        self
    }

    /// Replaces the default actions.
    pub(crate) fn instead(self, actions: impl Into<Vec<Action>>) -> Self {
        Self {
            actions: actions.into(),
            ..self
        }
    }

    /// Returns the message with its actions.
    #[must_use]
    pub fn text(&self) -> String {
        action::text(&self.message, &self.actions, None)
    }
}

/// The reason that `why` gives for a withheld entry.
pub(crate) const WITHHELD_REASON: &str = "withheld as possibly private";

/// Returns the members except this device.
pub(crate) fn other_members(status: &Status) -> impl Iterator<Item = &PeerStatus> {
    let peers = status.peers.iter();
    peers.filter(|peer| peer.role.is_some() && Some(peer.device) != status.device)
}
