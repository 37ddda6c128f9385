//! The contract with the shell: the parts of inputs and outputs here; those two, commands, peer messages, reports and the stored
//! state in the submodules.

mod command;
mod config;
mod copies;
mod error;
mod folder_command;
mod input;
mod install_context;
pub(super) mod locks;
mod members;
pub(super) mod merge_rules;
pub(super) mod merges;
mod message;
mod mode;
mod output;
mod pairing;
pub mod purging;
pub mod scrub;
mod settings;
mod status;
pub(super) mod view;

use std::collections::BTreeMap;
use std::sync::Arc;

pub use self::command::{Command, JoinChoice, Reply};
pub use self::config::{DELETE_GUARD, EngineConfig};
pub use self::copies::{CopyDepth, CopyReport, CopyState};
pub use self::error::{CommandError, NextStep, RefusedBy};
pub use self::folder_command::{
    AbsentChange, AbsentChanges, CopyCheck, EvictionReport, ExcludeRequest, FolderCommand, LEASED,
    OverrideOutcome, OverrideReport, SelectionError, TrimRequest, WithdrawalReport,
};
pub use self::input::{Editor, Fact, Input, OwnLogSize, WriteEvidence};
pub use self::install_context::{InstallContext, LocalCopy};
pub use self::locks::{LockCommand, LockReply, LockReport, VoterReport, VotersError, VotersReport};
pub use self::members::{
    Cut, InviteReport, LeaveError, LeaveReport, MemberReport, MembersCommand, MembersReply, Membership,
    RecoverySecret, Removal, UnseenRemoval,
};
pub use self::message::{
    FileAt, GossipMessage, Head, Here, Lacks, MAX_FILES_ASKED, MAX_PAGE_BYTES, MAX_PRESENT_BYTES,
    MAX_PUSH_BYTES, Redeem, RefuseReason, Request, Response, Summary,
};
pub use self::mode::{FolderMode, ParseModeError, RECEIVE_ONLY_LOCAL, SEND_ONLY_DIFFERS};
pub use self::output::{FetchChanges, Output};
pub use self::pairing::{JoinRequest, LanDevice, PairCode, PairCommand, PairError, PairReply};
pub use self::settings::is_known_setting;
pub use self::status::{
    Cause, FolderState, JoinCounts, MassChange, MassCounts, PeerStatus, RestoreFailure, RestoreOutcome,
    RestoreReport, Status, WhyReport,
};
pub use self::view::StateView;
use crate::access::Role;
use crate::content::Manifest;
use crate::fold::{PathState, Version};
use crate::ids::{ContentHash, DeviceId, Dot, EventId, ShortId};
use crate::ledger::{LogState, SignedEvent};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Hlc};
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// The id of a request that this device sent, valid until its response arrives; counts up from 1 within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u64);

/// The id of a peer's request, valid until it is answered; assigned by the network service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct InboundId(pub u64);

/// The id of a user's command, valid until its reply; assigned by the control service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct CommandId(pub u64);

/// The number of a write batch, from 1 within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct BatchNo(pub u64);

/// The number of a full scan that the engine requested, from 1 within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ScanNo(pub u64);

/// The number of an [`Output::Look`], unique within one run.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct LookNo(pub u64);

/// An install that reached the disk before a crash but was not yet recorded in the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecoveredInstall {
    /// The path at which something was installed.
    pub path: RelPath,
    /// The fingerprint of what it replaced; `None`: nothing was there.
    pub before: Option<Fingerprint>,
    /// The entry that is there now, with its fingerprint; `None`: it was removed.
    pub now: Option<(Entry, Fingerprint)>,
    /// Where it was moved from.
    pub moved_from: Option<RelPath>,
}

/// A request that was not answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestFailed;

/// Why a content could not be fetched.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FetchFailure {
    /// None of the named peers has it, or none is connected.
    NoSource,
    /// The disk failed or is full.
    Disk(String),
}

/// One path that differs from what was installed there.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalChange {
    /// The path that changed.
    pub path: RelPath,
    /// When the path was examined, or earlier. Observations from before an install at the path finished are ignored.
    pub seen_at: BootInstant,
    /// The entry found; `None`: proven absent (ENOENT with intact parents and the right root).
    pub after: Option<Observed>,
    /// How it was found.
    pub found_by: FoundBy,
}

/// How a change was found, which determines how certain it is that somebody made it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FoundBy {
    /// The watcher reported the path or one above it: the change was observed as it happened, and is never held.
    Watcher,
    /// The path was examined by name.
    Look,
    /// A full scan found it; the change itself was not observed.
    Scan,
}

/// What the scanner found at a path; it did not change while it was hashed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Observed {
    /// Kind, content, mode, mtime.
    pub entry: Entry,
    /// The result of `lstat`, equal before and after hashing.
    pub fingerprint: Fingerprint,
    /// The chunks, for a file of more than one chunk.
    pub manifest: Option<Arc<Manifest>>,
}

/// Writes that become durable together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Batch {
    /// The batch number; increases by one.
    pub no: BatchNo,
    /// In order; a later write to the same key wins.
    pub writes: Vec<Write>,
}

/// One write. `None` as a value deletes the row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Write {
    /// Appends an event. The order of these writes is the order of arrival.
    Event(StoredEvent),
    /// Replaces the state of a log.
    Log(ShortId, LogState),
    /// Adds a version to a path's history, or removes it.
    Version(RelPath, Dot, Option<Version>),
    /// Records, or removes the record, that an item names a path without being a version of it: a Discard, or a Put or Del
    /// without authority.
    Mention(RelPath, Dot, bool),
    /// Replaces a path's state.
    PathState(RelPath, Option<PathState>),
    /// Records that the greatest write at this path that replaced this node has this order, or that none has replaced it.
    Replaced(RelPath, Node, Option<(Hlc, EventId)>),
    /// Replaces the record of what is installed on disk.
    Installed(RelPath, Option<Installed>),
    /// Records that the plain name of some conflict copy of `origin` is `name`.
    CopyName {
        /// The name on disk.
        name: RelPath,
        /// The path it is a copy of; `None` if the copy no longer exists.
        origin: Option<RelPath>,
    },
    /// Marks a path whose state on disk differs from the wanted one, or removes the mark.
    Need(RelPath, bool),
    /// Stores a manifest.
    Manifest(Arc<Manifest>),
    /// Stores a small value under a name.
    Setting(&'static str, Option<Vec<u8>>),
    /// Deletes group, events, logs, versions, path states, installed rows, needs and settings; manifests stay.
    Forget,
}

/// An event with the columns by which the store indexes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StoredEvent {
    /// The author.
    pub author: DeviceId,
    /// The log that contains it.
    pub log: ShortId,
    /// Its position in the log.
    pub seq: u64,
    /// Its id.
    pub id: EventId,
    /// The header's `kind`; 0 and 1 (Genesis, Admin) are read again at start.
    pub kind: u16,
    /// The signed bytes.
    pub event: SignedEvent,
}

/// A content to fetch.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FetchJob {
    /// Its name, and the name of the temporary file.
    pub content: ContentHash,
    /// Its length in bytes.
    pub size: u64,
    /// Connected members to ask, best first.
    pub from: Vec<DeviceId>,
    /// How many of `from`, from the first on, have reported that they have the content. The others are asked only when none
    /// of these is left: a request to a device that is asleep and cannot have it would delay everybody.
    pub sure: usize,
    /// Older versions, which share most chunks with a file that was modified in place: one that was superseded while it was
    /// being fetched, and the one now at the path.
    pub bases: Vec<ContentHash>,
    /// A content that may have much in common with it, going by the names of their files; only if there are no older versions.
    pub similar: Option<ContentHash>,
}

/// A path to bring into a state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstallJob {
    /// The path; may be in the daemon's own directory (conflict copies of `.git` files).
    pub path: RelPath,
    /// The fingerprint that must be found there before; `None`: the path must not exist.
    pub expect: Option<Fingerprint>,
    /// What to do.
    pub action: InstallAction,
}

/// What to do at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstallAction {
    /// Create or replace the entry. A file's bytes are in the temporary directory under its content's name; an empty file
    /// needs none. Missing parents are created. `keep` is set if the temporary file is needed again for another path.
    Put {
        /// The entry.
        entry: Entry,
        /// Copy the temporary file instead of moving it.
        keep: bool,
    },
    /// Set mode and mtime only; kind and content stay.
    SetMeta {
        /// The entry with the wanted mode and mtime.
        entry: Entry,
    },
    /// Move the file or link at `from` here, then set mode and mtime. A directory is moved as it is, with its entries; if that
    /// is refused, the entries are moved one by one.
    Move {
        /// Its current path.
        from: RelPath,
        /// The fingerprint that must be found there.
        from_expect: Fingerprint,
        /// The entry with the wanted mode and mtime.
        entry: Entry,
    },
    /// Remove the entry; a directory only if it is empty.
    Remove,
}

/// The result of one [`InstallJob`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct InstallResult {
    /// The job's path.
    pub path: RelPath,
    /// What happened.
    pub outcome: InstallOutcome,
    /// Parent directories that were created for it, with the fingerprint of each.
    pub made: Vec<(RelPath, Fingerprint)>,
    /// For a directory whose mode or date was set, the time of its last change according to its disk, in nanoseconds since
    /// 1970; 0: not read.
    pub date_ns: i64,
}

/// What happened at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstallOutcome {
    /// Done and durable, with the new fingerprint (`None` after [`InstallAction::Remove`]).
    Done(Option<Fingerprint>),
    /// The entry found was not the expected one: nothing was replaced, and the path must be examined again.
    Changed,
    /// There was nothing to remove: the user had already removed it.
    Gone,
    /// The temporary file is missing or damaged, and must be fetched again.
    ContentMissing,
    /// A directory to remove or replace is not empty. Contains some or all of its entries; may be empty.
    NotEmpty(Vec<RelPath>),
    /// The system returned an error.
    Failed(String),
}

/// Something that happened, for `watch` and the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Notification {
    /// A path was brought into the state that the ledger wants.
    PathSynced {
        /// The path that was brought into the wanted state.
        path: RelPath,
        /// Whether it was removed.
        removed: bool,
        /// Who wrote the version; `None` for implied directories.
        author: Option<ShortId>,
    },
    /// This device published a change.
    PathPublished {
        /// The path that was published.
        path: RelPath,
        /// Whether it was deleted.
        removed: bool,
    },
    /// A conflict copy appeared.
    ConflictCopy {
        /// Its name on disk.
        path: RelPath,
        /// The path it is a copy of.
        origin: RelPath,
    },
    /// A member joined.
    MemberAdded {
        /// The new member.
        device: DeviceId,
        /// Its name.
        name: String,
        /// Its role.
        role: Role,
    },
    /// A nearby device asks to join.
    JoinRequested(JoinRequest),
    /// A change in the folder was not published: this device's role does not let it write there.
    ChangeRejected {
        /// The path of the refused change.
        path: RelPath,
    },
    /// An event contains something that its author's role did not allow; it has no effect.
    Denied {
        /// The device that exceeded its role.
        device: DeviceId,
        /// The first path that it would have changed; `None`: a membership.
        path: Option<RelPath>,
    },
    /// A device is no longer a member.
    MemberRemoved {
        /// The removed device.
        device: DeviceId,
        /// Its name.
        name: String,
    },
    /// A device connected as a member.
    PeerConnected {
        /// The peer.
        device: DeviceId,
    },
    /// A member's last connection was closed.
    PeerDisconnected {
        /// The peer.
        device: DeviceId,
    },
    /// An event contains a critical item of an unknown kind: this daemon needs a newer version.
    UpgradeNeeded {
        /// The event's author.
        device: DeviceId,
    },
    /// A path cannot be brought into the wanted state.
    PathStuck {
        /// The path that cannot be synced.
        path: RelPath,
        /// The reason, for display.
        reason: String,
    },
    /// A peer sends events faster than they are accepted unrequested; the rest is pulled. Sent at most once a minute.
    PeerLimited {
        /// The peer that is limited.
        device: DeviceId,
    },
    /// A peer violated the protocol.
    PeerMisbehaved {
        /// The peer that was cut off.
        device: DeviceId,
        /// The violation, for display.
        reason: &'static str,
    },
}

/// The durable state at the start of the daemon; read once.
#[derive(Debug, Default)]
pub struct Recovered {
    /// All logs.
    pub logs: BTreeMap<ShortId, LogState>,
    /// Genesis and Admin events, in order of arrival.
    pub admin_events: Vec<StoredEvent>,
    /// Paths marked by [`Write::Need`].
    pub needs: Vec<RelPath>,
    /// Values stored by [`Write::Setting`].
    pub settings: BTreeMap<String, Vec<u8>>,
    /// The number of paths with an installed row.
    pub installed_count: u64,
    /// Conflict copies that are installed.
    pub copies_count: u64,
}
