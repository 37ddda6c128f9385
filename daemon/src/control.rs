//! The control service: the gRPC API `p2psync.v1` on a Unix socket.
//!
//! The service is stateless. Queries are answered from the published [`StatusSnapshot`]. Actions become a
//! [`ControlCommand`] with a oneshot reply, which the event loop passes to the engine, the network or the
//! journal. Events are streamed from the [`Notification`] channel to subscribers. A crash loses only the
//! calls in progress.
//!
//! The rights of a caller are determined once per connection, from the kernel's credentials of the peer ([`Access`]);
//! every rpc, health and reflection included, is refused to others with `PERMISSION_DENIED` (`control/caller.rs`).
//! Errors become statuses in one place (`control/status.rs`).

mod authority;
mod caller;
mod choosing;
mod conflicts;
mod convert;
mod deadline;
pub(crate) mod devices;
mod doctor;
mod elsewhere;
mod guards;
mod health;
mod history;
mod ignoring;
mod ledger;
mod limits;
mod locks;
mod mass_changes;
mod members;
pub(crate) mod merges;
mod modes;
mod naming;
mod page;
mod pairing;
mod permission;
mod progress;
mod quarantine;
mod recovery;
mod request;
mod scrub;
mod server;
mod service;
mod socket;
mod status;
mod ticket_addresses;
mod transfers;
mod undo;
pub(crate) mod versions;
mod watch;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::engine::{
    CommandError, JoinChoice, LockCommand, LockReply, MembersCommand, Notification, Reply, Status, WhyReport,
};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::ledger::Person;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::ticket::Ticket;
use tokio::sync::{broadcast, mpsc, oneshot, watch as latest};

pub(crate) use caller::require_own_user;
pub use caller::{Access, Reach};
pub use choosing::ChoiceCommand;
pub use conflicts::ConflictCommand;
pub(crate) use health::peer_list;
pub use ledger::LedgerCommand;
pub(crate) use mass_changes::warnings as mass_change_warnings;
pub(crate) use page::{FolderSource, Pages, WebUi};
pub use pairing::{Approved, JoinStep, PairingCommand};
pub use quarantine::QuarantineCommand;
pub(crate) use request::own_reply;
pub(crate) use scrub::{ScrubCommand, ScrubReply};
pub use server::{ControlService, ServeError, refuse_waiting};
pub(crate) use server::{Router, Served, Target, serve_folders};
pub use socket::{ControlSocket, SocketError};
pub(crate) use status::{error_text, from_error, with_reason};
pub(crate) use transfers::{FetchState, LoopRequest};
pub(crate) use undo::UndoCommand;

#[doc(hidden)]
pub use crate::history_query::{
    Accepted, AtHand, Dropped, HistoryPage, PathVersion, Pick, QuarantinePage, QuarantinePlace, Quarantined,
    RestoreProblem, RestoreStep, VersionPart,
};
use crate::ignore_rules::Rules;
use crate::in_use::Purpose;
#[doc(hidden)]
pub use crate::ledger_query::{EventRef, FollowPart, ProveTarget, Proven, VerifyStep};
use crate::speed_limits::{Choice, LimitsNow, Report as LimitsReport};

/// Commands that may wait for the event loop. Each belongs to a call that waits, so more would only wait longer.
pub const COMMAND_QUEUE: usize = 64;
/// Notifications buffered for a slow watcher; one that falls further behind receives the number of dropped ones.
pub const NOTIFICATION_QUEUE: usize = 1_024;

/// The sender of a command's answer. A closed receiver means that the caller has gone, which is no error.
pub type ReplyTo<T> = oneshot::Sender<Result<T, ControlError>>;

/// A user's command. Exactly one answer is sent to each `reply`.
#[derive(Debug)]
pub enum ControlCommand {
    /// Make a snapshot of now for `status`.
    Refresh {
        /// When it is made.
        reply: ReplyTo<()>,
    },
    /// Make an invite and a ticket for it with this device's addresses.
    CreateInvite {
        /// The role that it grants; never owner.
        role: Role,
        /// When it ends; `None`: never.
        expires: Option<SystemTime>,
        /// The number of times it may be redeemed, 1 to [`MAX_INVITE_USES`].
        max_uses: u32,
        /// The paths that it lets write.
        scopes: Scopes,
        /// The person whose devices it admits, if it names one.
        person: Option<Person>,
        /// The ticket.
        reply: ReplyTo<Ticket>,
    },
    /// Ask or change something about members.
    Members {
        /// The command.
        command: MembersCommand,
        /// The engine's reply, from which the module `request` takes the answer.
        reply: ReplyTo<Reply>,
    },
    /// Ask or change something about locks.
    Lock {
        /// The command.
        command: LockCommand,
        /// The outcome. A lock is released at once if its requester has gone.
        reply: ReplyTo<LockReply>,
    },
    /// Redeem a ticket; answered when the device is in the group, or cannot be.
    Join {
        /// The ticket, already known to be well formed.
        ticket: Ticket,
        /// The choice for differing files; `None`: hold them if there are many.
        choice: Option<JoinChoice>,
        /// The group and the role.
        reply: ReplyTo<Joined>,
    },
    /// Pair by name on the local network.
    Pairing(PairingCommand),
    /// Decide about the files that a join left held.
    ResolveJoin {
        /// The choice.
        choice: JoinChoice,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Scan the folder or what lies below a path; answered when it is under way.
    Rescan {
        /// `None`: the whole folder.
        path: Option<RelPath>,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Publish the deletions that are held, or bring the files back; answered when it is under way.
    ConfirmDeletes {
        /// Whether to bring the files back.
        restore: bool,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Let the mass changes of a device through, or bring the files back; answered when it is under way.
    ReviewChanges {
        /// The device that made them.
        device: DeviceId,
        /// Whether to bring the files back.
        restore: bool,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Report what blocks or delays a path.
    Why {
        /// The path that is asked about.
        path: RelPath,
        /// The report.
        reply: ReplyTo<WhyAnswer>,
    },
    /// Pause or resume changes of the folder and publishing.
    SetPaused {
        /// Whether to pause or to resume.
        paused: bool,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Leave the group.
    Leave {
        /// The group that this device is alone in.
        reply: ReplyTo<GroupId>,
    },
    /// Keep dialling an address; answered at once.
    ConnectPeer {
        /// The address, in a form that [`crate::typed_address::parse_address`] accepts.
        address: String,
        /// Done.
        reply: ReplyTo<()>,
    },
    /// Report the ignore patterns in use.
    IgnoreRules {
        /// The patterns.
        reply: ReplyTo<Arc<Rules>>,
    },
    /// Report how fast contents may travel, after changes if there are some.
    Limits {
        /// The changes, in order.
        choices: Vec<Choice>,
        /// The limits.
        reply: ReplyTo<LimitsReport>,
    },
    /// Report the content of the crash journal.
    GetJournal {
        /// The journal.
        reply: ReplyTo<JournalSummary>,
    },
    /// List the known versions of a path.
    GetHistory {
        /// The path.
        path: RelPath,
        /// Versions to leave out, newest first.
        skip: usize,
        /// Versions wanted at most.
        limit: usize,
        /// The versions.
        reply: ReplyTo<HistoryPage>,
    },
    /// Read a version, wherever its bytes are.
    ReadVersion {
        /// Of which path.
        path: RelPath,
        /// The version to read.
        pick: Pick,
        /// The version and its bytes; closed when it is complete. A closed receiver cancels it.
        parts: mpsc::Sender<Result<VersionPart, ControlError>>,
    },
    /// Ask or decide about what is in quarantine.
    Quarantine(QuarantineCommand),
    /// Ask or decide about conflicts.
    Conflict(ConflictCommand),
    /// Ask or decide which directories this device holds.
    Choice(ChoiceCommand),
    /// Read the ledger.
    Ledger(LedgerCommand),
    /// Put versions at their paths as edits of this device's.
    Restore {
        /// The path; with a time also everything below it. `None`: the whole folder.
        path: Option<RelPath>,
        /// The version.
        pick: Pick,
        /// Its progress. A closed receiver cancels it.
        steps: mpsc::Sender<Result<RestoreStep, ControlError>>,
    },
}

/// Times that one invite may be redeemed: a classroom, not the internet.
pub const MAX_INVITE_USES: u32 = 1_000;

/// The group that was joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Joined {
    /// The group.
    pub group: GroupId,
    /// This device's role in it.
    pub role: Role,
}

/// The state of a path, from the engine and from the scanner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WhyAnswer {
    /// The engine's.
    pub report: WhyReport,
    /// Why the scanner skips it; takes precedence over the engine's report.
    pub obstacle: Option<Obstacle>,
    /// Remaining entries of a directory that is to be removed.
    pub blockers: Vec<RelPath>,
}

/// The reason why the scanner skips a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Obstacle {
    /// It is ignored by its name or a pattern.
    Ignored,
    /// It is unreadable, or of a kind that is not synced.
    Unreadable(String),
}

/// The content of the crash journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct JournalSummary {
    /// Whether the last run stopped cleanly; a first run counts as clean.
    pub last_stop_clean: bool,
    /// Paths that were in use when the last run crashed, and were looked at first; relative to the folder; `.` is all of it.
    pub recovered: Vec<PathBuf>,
    /// Paths in use now, relative to the folder.
    pub in_use: Vec<PathBuf>,
    /// The purposes of each of them.
    pub uses: BTreeMap<PathBuf, BTreeSet<Purpose>>,
    /// Installs begun and not finished.
    pub open_installs: u64,
    /// Bytes of the journal file.
    pub size_bytes: u64,
}

/// The error of a command.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The engine refused it.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// The address cannot be dialled.
    #[error("Cannot connect to {address}: unsupported address")]
    BadAddress {
        /// The address as given.
        address: String,
    },
    /// The disk refused.
    #[error("Cannot read {}", path.display())]
    Io {
        /// The unreadable path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// The disk refused to keep something.
    #[error("Cannot write {}", path.display())]
    Write {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// There is no such version.
    #[error("{0}")]
    NoVersion(String),
    /// This device may not write there.
    #[error(
        "Permission denied: writing {path} needs the editor role; this device's role is {}{}",
        role.map_or("none", Role::as_str),
        if role.is_some_and(Role::may_write) { ", for other paths only" } else { "" }
    )]
    MayNotWrite {
        /// The path that the role does not cover.
        path: RelPath,
        /// This device's role.
        role: Option<Role>,
    },
    /// The path is left out by its name or a pattern.
    #[error("{path} is ignored on this device, so it would not be published")]
    Ignored {
        /// The ignored path.
        path: RelPath,
    },
    /// No connected device has the bytes.
    #[error("No connected device has the content of this version")]
    NotAtHand,
    /// There is no conflict of the path.
    #[error("{path} has no conflict")]
    NoConflict {
        /// The path that was named.
        path: RelPath,
    },
    /// Something is other than the caller has seen.
    #[error("{path} changed in the meantime and was left as it is")]
    Changed {
        /// The path that changed.
        path: RelPath,
    },
    /// A conflict copy was not installed yet.
    #[error("{path} has not been downloaded yet")]
    CopyMissing {
        /// The name of the copy.
        path: RelPath,
    },
    /// The folder could not be changed as the user wants it.
    #[error("Cannot change {path}: {why}")]
    NotChanged {
        /// The path that stays as it is.
        path: RelPath,
        /// The reason.
        why: String,
    },
    /// The program that puts such files together did not.
    #[error("{program} {why}; nothing was changed")]
    NotMerged {
        /// The program.
        program: String,
        /// What it did instead.
        why: String,
    },
    /// The group's folder has no such directory; `None`: it is empty.
    #[error("No such directory in the synced folder: {}", path.as_ref().map_or_else(String::new, ToString::to_string))]
    NoDirectory {
        /// The path that was named.
        path: Option<RelPath>,
    },
    /// A directory has more paths than can be compared at once.
    #[error("{path} contains too many files for one operation; specify its subdirectories")]
    TooMany {
        /// The directory.
        path: RelPath,
    },
    /// No pattern of this device's own ignores the directory.
    #[error("Cannot ignore {path} on this device; see: syncctl ignore test")]
    NotIgnored {
        /// The directory.
        path: RelPath,
    },
    /// A directory above is left out as a whole.
    #[error("{path} is inside the excluded directory {above}")]
    LeftOutAbove {
        /// The directory that was named.
        path: RelPath,
        /// The one above it.
        above: RelPath,
    },
    /// Directories are being left out or taken in, or the ignore patterns change.
    #[error("Another selective sync change is in progress")]
    Choosing,
    /// The first scan of the folder is not complete yet.
    #[error("The initial scan is still in progress")]
    NotReady,
    /// Another restore is under way.
    #[error("Another restore is in progress")]
    Restoring,
    /// Installs took a fetched content away each time before it was read.
    #[error(
        "The downloaded file keeps disappearing from .p2p-sync/tmp; stop any program that cleans that directory, then try again"
    )]
    TakenAway,
    /// What was written without the right to is still in the folder.
    #[error("{path} is still being reverted on this device")]
    Changing {
        /// The path that was asked about.
        path: RelPath,
    },
    /// A version could not be read.
    #[error("Cannot read the version: {0}")]
    Read(String),
    /// The ledger could not be read.
    #[error("Cannot read the ledger: {0}")]
    Ledger(String),
    /// There is no such event, path or device in the ledger.
    #[error("{0}")]
    NoSuchEvent(String),
    /// An item of the ledger cannot be proven.
    #[error("{0}")]
    NotProvable(String),
    /// The ledger is not what was once checked and stored.
    #[error("The ledger is damaged: {0}")]
    LedgerDamaged(String),
    /// The ledger has the maximum number of readers.
    #[error("The ledger is busy: {0}")]
    LedgerBusy(&'static str),
    /// The folder is not synchronised any more; the text has the reason and what to do.
    #[error("{0}")]
    Failed(String),
    /// The daemon contradicts itself, or the operating system refuses what it never does.
    #[error("Internal error: {0}")]
    Internal(&'static str),
    /// The daemon did not get to it in time.
    #[error("The request timed out in the daemon")]
    TimedOut,
    /// The daemon is stopping.
    #[error("The daemon is stopping")]
    Stopping,
}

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
    /// The failure after which the folder is not synchronised; `None` without one.
    pub failure: Option<String>,
    /// Directories of the group's folder that this device does not hold.
    pub left_out: Vec<RelPath>,
    /// More that a person should look at. Conflicts, held files, stuck paths and the watcher are added to it when it
    /// is shown.
    pub warnings: Vec<Warning>,
    /// Bytes of the events of each author that had any, in order of their ids.
    pub author_bytes: Vec<(DeviceId, u64)>,
    /// The number of them above which there is a warning; 0: never.
    pub author_quota: u64,
    /// Bytes of content received from peers since the start.
    pub bytes_in: u64,
    /// Bytes of content sent to peers since the start.
    pub bytes_out: u64,
    /// The speeds in force.
    pub limits: LimitsNow,
    /// The progress.
    pub progress: Arc<crate::progress::Progress>,
}

impl StatusSnapshot {
    /// Returns all that a person should look at.
    #[must_use]
    pub fn all_warnings(&self) -> Vec<Warning> {
        convert::all_warnings(self)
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
            failure: None,
            left_out: Vec::new(),
            warnings: Vec::new(),
            author_bytes: Vec::new(),
            author_quota: 0,
            bytes_in: 0,
            bytes_out: 0,
            limits: LimitsNow::default(),
            progress: Arc::default(),
        }
    }
}

/// Returns the members except this device.
pub(crate) fn other_members(status: &Status) -> impl Iterator<Item = &p2p_sync_core::engine::PeerStatus> {
    let peers = status.peers.iter();
    peers.filter(|peer| peer.role.is_some() && Some(peer.device) != status.device)
}

/// Something that a person should look at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Warning {
    /// A stable identifier in capitals.
    pub code: &'static str,
    /// One sentence.
    pub message: String,
}

/// The service's ends of the channels to the event loop.
#[derive(Debug, Clone)]
pub struct Backend {
    /// Takes commands; make it with room for [`COMMAND_QUEUE`].
    pub commands: mpsc::Sender<ControlCommand>,
    /// The newest snapshot.
    pub status: latest::Receiver<Arc<StatusSnapshot>>,
    /// Notifications; each watcher subscribes. Its capacity is [`NOTIFICATION_QUEUE`].
    pub notifications: broadcast::Sender<Notification>,
}
