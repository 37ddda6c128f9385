//! The inputs of the engine.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use super::merges::{MergeError, MergePlan};
use super::purging::{PurgeJob, PurgeOutcome};
use super::scrub::{Check, ScrubJob};
use super::{
    BatchNo, Command, CommandError, CommandId, FetchFailure, GossipMessage, InboundId, InstallResult,
    LocalChange, LookNo, RecoveredInstall, Request, RequestFailed, RequestId, Response, ScanNo, Summary,
};
#[cfg(doc)]
use super::{Output, StateView};
use crate::ids::{ContentHash, DeviceId, EventId, GroupId};
use crate::ignore::{IgnoreRules, Sighting};
use crate::ledger::Rewind;
use crate::rel_path::RelPath;

/// Everything that the engine can be told.
#[derive(Debug)]
pub enum Input {
    /// The shell is ready. Sent once, before any other input except [`Input::IgnoreRules`] and facts. `installs` are those that
    /// recovery found in the journal and that the store has not recorded.
    Start {
        /// In the order in which they happened.
        installs: Vec<RecoveredInstall>,
    },
    /// The ignore rules that apply from now on. Sent before [`Input::Start`], and again when they change. The scanner applies
    /// the same rules before it reports any change under them.
    IgnoreRules(Arc<dyn IgnoreRules>),
    /// Paths at which the scanner found something other than [`StateView::installed`]. A change may
    /// also repeat what is installed.
    LocalChanges(Vec<LocalChange>, Option<Box<dyn WriteEvidence>>),
    /// Entries that the scanner has seen. They must precede the changes about them.
    Sightings(Vec<Sighting>),
    /// A full scan has sent its last [`Input::LocalChanges`]. It began after the request with this number, and before the
    /// next one.
    ScanFinished(ScanNo),
    /// The paths of an [`Output::Look`] were examined: all changes made there before the request have been reported.
    Looked(LookNo),
    /// A full scan failed: paths that it did not report may still exist.
    ScanFailed,
    /// A connection to a device is up; the first of possibly several.
    Connected {
        /// The peer.
        device: DeviceId,
        /// How it was reached, a multiaddress, for display.
        address: String,
        /// Whether it was found on the local network (by mDNS).
        local: bool,
        /// Whether `local` holds, or its address is in a local network or on this machine.
        near: bool,
    },
    /// The last connection to a device was closed.
    Disconnected {
        /// The peer.
        device: DeviceId,
    },
    /// A device on the local network, connected or not, is willing to share a group (with `--trust-lan`).
    LanPeer {
        /// The device that was found.
        device: DeviceId,
        /// The group it is in; `None` while it waits for one.
        group: Option<GroupId>,
    },
    /// A peer sent a request.
    Request {
        /// The sender, authenticated by the transport.
        from: DeviceId,
        /// The id to use in [`Output::Respond`].
        id: InboundId,
        /// The request.
        request: Request,
    },
    /// A peer responded, or the request failed (connection lost, time-out, protocol not supported).
    Response {
        /// Which request.
        id: RequestId,
        /// The answer.
        result: Result<Response, RequestFailed>,
    },
    /// A member's broadcast arrived.
    Gossip {
        /// The neighbour that passed it on.
        from: DeviceId,
        /// The message.
        message: GossipMessage,
    },
    /// Batches up to and including this one are durable.
    Persisted(BatchNo),
    /// Contents are complete and verified in the temporary directory, ready to install.
    Fetched(Vec<ContentHash>),
    /// A content could not be fetched.
    FetchFailed {
        /// The content that is missing.
        content: ContentHash,
        /// The reason.
        reason: FetchFailure,
    },
    /// The number of bytes already received of each incomplete content; replaces the previous report. Only for display: no
    /// decision depends on it.
    Parts(BTreeMap<ContentHash, u64>),
    /// All new files that a program is still writing; replaces the previous set. A file is published only after it leaves the
    /// set, so that other devices do not get half of a copy.
    Unfinished(BTreeSet<RelPath>),
    /// The outcome of an [`Output::Install`], in the same order.
    Installed(Vec<InstallResult>),
    /// A user's command.
    Command {
        /// The id to use in [`Output::Reply`].
        id: CommandId,
        /// The command.
        command: Command,
    },
    /// The daemon is about to stop: nothing more is published or installed, and automatic locks are released. Peers have
    /// received these events once [`SyncEngine::is_telling`](crate::engine::SyncEngine::is_telling) returns `false`.
    Stop,
    /// A deadline from [`SyncEngine::poll_timeout`](crate::engine::SyncEngine::poll_timeout) may have passed.
    Timeout,
    /// A fact that the engine only records.
    Fact(Fact),
    /// A connected device sent an [`Output::Summary`].
    Summary(DeviceId, Summary),
    /// Ask the connected members for events that this device lacks. It is not in sync until they have answered.
    Compare,
    /// Download a path before all others, even if it is excluded. Below a directory that is synced, the exclusions are skipped.
    FetchFirst(RelPath),
    /// The files that are needed fit on the disk, so the downloads after a join may begin.
    HasRoom,
    /// Store a [default size of the cache](crate::engine::SyncEngine::default_cache), unless there is one.
    DefaultCache(u64),
    /// These files were moved to another synced folder. That confirms this device's mass change if it has no others.
    MovedOut(BTreeSet<RelPath>),
    /// Start or end opt-in mode, in which only included directories are downloaded. Files that are present stay and keep syncing.
    OptIn(bool),
    /// Directories that an earlier release excluded by ignore patterns. Only the first such input for a store has an effect.
    FormerExclusions(Vec<RelPath>),
    /// Stop applying the moved patterns with these texts.
    DropMovedPatterns(Vec<String>),
    /// This device's user has removed a pattern from the group's rules, so its entries are not withheld. Sent after the new rules.
    WaivePattern(Arc<dyn IgnoreRules>),
    /// Publish the withheld entries at and below these paths.
    ReleaseWithheld(BTreeSet<RelPath>),
    /// The file of a pending merge was not written.
    MergeCancelled(RelPath),
    /// The outcome of an [`Output::Merge`]: its result was written to the folder, or why not.
    MergeFinished(Box<MergePlan>, Result<(), MergeError>),
    /// The outcome of an [`Output::Scrub`], in the order of its files.
    ScrubChecked(ScrubJob, Vec<Check>),
    /// The outcome of an [`Output::Purge`].
    Purged(PurgeJob, PurgeOutcome),
    /// All readable events of a group's vault were offered and its contents can be fetched, or reading it failed.
    VaultRead {
        /// The vault's group.
        group: GroupId,
        /// Whether it was read.
        is_online: bool,
    },
    /// The contents of these purges are gone from the vault, so that they can be confirmed.
    VaultErased(BTreeSet<EventId>),
}

/// Knowledge of the shell that causes no output by itself.
#[derive(Debug)]
pub enum Fact {
    /// The caller of a departure, a check for copies or a scrub has gone, so the command ends without a reply. A departure that is
    /// recorded already continues.
    Abandoned(CommandId),
    /// By how many minutes local time is ahead of UTC, for the names of conflict copies; initially 0.
    UtcOffset(i16),
    /// Who is editing which file through a file server; `None` if none shares the folder. In a shared folder, a save never
    /// supersedes this device's conflict copies.
    Editors(Option<BTreeMap<RelPath, Editor>>),
    /// New values of the two settings that can change while the engine runs.
    Reconfigured {
        /// See [`EngineConfig::lan_pairing`](super::EngineConfig::lan_pairing).
        lan_pairing: bool,
        /// See [`EngineConfig::automatic_locks`](super::EngineConfig::automatic_locks).
        automatic_locks: bool,
    },
    /// Whether git can recreate each of these files. Sent before their changes.
    GitTracked(BTreeMap<RelPath, bool>),
    /// While set, the local changes that are published are marked as one rewind.
    Rewinding(Option<Rewind>),
    /// The files that the next restore of a mass change publishes without downloading them, if they are absent: a member syncs
    /// each path, and can get its content.
    KeptByMembers(BTreeMap<RelPath, ContentHash>),
    /// Why the ticket that the device was started with was refused; `None` once that is resolved.
    TicketRefused(Option<CommandError>),
    /// A page of an [`Output::KeptBack`] of an earlier run. Sent before the first ignore rules.
    KeptBack(Vec<u8>),
    /// The size that this device's log is known to have had, from sources other than the store. Sent before the start.
    OwnLog(OwnLogSize),
    /// The store was lost, but not the key of this member of a group. The members present their own admission to it; it fetches the
    /// ledger from them, its own events included, and compares its folder as a joiner does. Sent before the start.
    StoreLost(GroupId),
    /// The folder belonged to a group of which this device was never a member, because it has a new key. Sent before the start.
    KeyLost(GroupId),
    /// When the folder's former directory was found deleted, in milliseconds since 1970. The deletions that led up to that are
    /// taken back. Sent before the start.
    FolderLost(u64),
    /// No member will complete a rebuilt ledger, so the rebuild ends if this device's admission is here. Sent before the start.
    NoPeersForRebuild,
}

/// The shell's knowledge of files beyond their fingerprints, which tells edits from damage. The engine asks only about suspect
/// files. Times are in nanoseconds since 1970.
pub trait WriteEvidence: Send + Sync {
    /// Returns when a file was last known to be written or created. With both its present and its recorded path, the writes to
    /// another file that has taken the latter can be left out.
    fn written_at(&self, _path: &RelPath, _recorded_at: &RelPath) -> Option<i64> {
        None
    }

    /// Returns when the watcher last saw a file's metadata set, unless it saw a write to the file after `since`.
    fn touched_at(&self, _path: &RelPath, _since: i64) -> Option<i64> {
        None
    }

    /// Returns whether a file has several hard links. Adding one sets the change time.
    fn is_linked(&self, _path: &RelPath) -> bool {
        false
    }
}

/// Knows nothing.
impl WriteEvidence for () {}

impl fmt::Debug for dyn WriteEvidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WriteEvidence")
    }
}

/// Who has a file open for writing, or had a moment ago.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Editor {
    /// The user's name; `None` if it is unknown, or if there are several users.
    pub user: Option<String>,
    /// When the file was found open, in milliseconds since 1970.
    pub opened_ms: Option<u64>,
    /// When the file was found closed, in milliseconds since 1970. A later change may be another user's.
    pub closed_ms: Option<u64>,
}

/// The size of this device's log, and of the group whose members may have parts of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnLogSize {
    /// The number of events that this device made.
    pub events: u64,
    /// The number of members of the group, including this device.
    pub members: u64,
    /// How often this device changed the state that it must retain as a voter.
    pub votes: u64,
}
