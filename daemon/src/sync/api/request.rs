//! Requests to the event loop.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Instant;

use p2p_sync_core::engine::purging::{PurgePreview, PurgeReport};
use p2p_sync_core::engine::scrub::{ScrubError, ScrubReport};
use p2p_sync_core::engine::{
    CommandError, FolderMode, LeaveError, LeaveReport, LockReply, LockStatus, OverrideReport, Remaining,
    RestoreReport, VaultAccess, VaultErasure, WithdrawalReport,
};
use p2p_sync_core::ids::{DeviceId, Dot, EventId, GroupId};
use p2p_sync_core::ignore::{IgnoreRules, MovedPattern};
use p2p_sync_core::ledger::SignedEvent;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::ignore_rules::{RuleSource, Rules};
use tokio::sync::oneshot;

use super::files::FilesCommand;
use super::waiting::WaitCommand;
use super::{ControlCommand, ReplyTo};
use p2p_sync_daemon_transfer::ChunkId;

/// A request to the event loop. New ones go here, since [`ControlCommand`] is released and exhaustive.
#[derive(Debug)]
pub(crate) enum LoopRequest {
    Control(ControlCommand),
    Undo(UndoCommand),
    Device(DeviceCommand),
    Scrub(ScrubCommand),
    Files(FilesCommand),
    Rules(RulesCommand),
    Wait(WaitCommand),
    Vault(VaultCommand),
    /// Report which of these lock files are this device's: ignored, or published by it.
    OwnLockFiles(Vec<RelPath>, oneshot::Sender<Vec<RelPath>>),
    /// Make the outdated files at and below a path writable, and report their number.
    UnlockOutdated(Option<RelPath>, ReplyTo<usize>),
    /// Report a number that changes whenever a purge makes progress on any device.
    PurgeMark(ReplyTo<u64>),
    /// Pause until this time, in milliseconds since 1970.
    PauseUntil(u64, ReplyTo<()>),
    /// Report the end of a timed pause.
    PauseEnd(ReplyTo<Option<u64>>),
    Fetch(RelPath, ReplyTo<FetchState>),
    ReadChunk(ChunkId, ReplyTo<Vec<u8>>),
    /// Start or end the opt-in mode of selective sync; the reply says whether that was a change.
    SetOptIn(bool, ReplyTo<bool>),
}

/// The state of a path that a user wants first.
#[derive(Debug)]
pub(crate) enum FetchState {
    Known(Remaining),
    Excluded,
    Ignored,
    Unknown,
    Paused,
}

/// The published changes to undo.
#[derive(Debug)]
pub(crate) struct UndoTarget {
    /// Their author.
    pub(crate) device: DeviceId,
    /// The number of a listed change; `None` for the held ones.
    pub(crate) listed: Option<u64>,
    /// `None` for the whole folder.
    pub(crate) within: Option<RelPath>,
}

/// A request to undo changes.
#[derive(Debug)]
pub(crate) enum UndoCommand {
    /// Restore files.
    Restore {
        /// `None` for the deletions held by the local guard.
        target: Option<UndoTarget>,
        dry_run: bool,
        reply: ReplyTo<RestoreReport>,
    },
    /// Make the group's folder equal to this send-only one.
    Override {
        dry_run: bool,
        reply: ReplyTo<OverrideReport>,
    },
    /// List the first leftovers, and count all.
    Leftovers(ReplyTo<(Vec<RelPath>, u64)>),
    ResolveLeftovers {
        keep: bool,
        reply: ReplyTo<u64>,
    },
    /// Report the folder's mode.
    Mode(ReplyTo<FolderMode>),
}

pub(crate) type LeaveReply = oneshot::Sender<Result<LeaveReport, LeaveError>>;

/// A request about leaving the group or about the lock voters.
#[derive(Debug)]
pub(crate) enum DeviceCommand {
    /// Hand over and leave. Dropping the receiver cancels it.
    Leave {
        successor: Option<DeviceId>,
        reply: LeaveReply,
    },
    RenewRecovery(ReplyTo<()>),
    ResetLedger(ReplyTo<()>),
    Withdraw(BTreeMap<RelPath, Option<Dot>>, ReplyTo<WithdrawalReport>),
    AutomateVoters {
        is_forced: bool,
        reply: ReplyTo<LockReply>,
    },
    LockStatus(oneshot::Sender<LockStatus>),
}

/// Takes the answer to a [`ScrubCommand`].
pub(crate) type ScrubReply<T> = oneshot::Sender<Result<T, ScrubError>>;

/// A request about scrubbing.
#[derive(Debug)]
pub(crate) enum ScrubCommand {
    /// Scrub these paths, or the whole folder.
    Scrub(Vec<RelPath>, ScrubReply<ScrubReport>),
    /// Publish the suspect bytes at a path.
    Accept(RelPath, ScrubReply<()>),
}

/// A request about purges, for the engine.
#[derive(Debug)]
pub(crate) enum PurgeCommand {
    /// Replies `None` while the file has unpublished changes.
    Preview(RelPath, ReplyTo<Option<PurgePreview>>),
    Order(RelPath, ReplyTo<()>),
    List(ReplyTo<Vec<PurgeReport>>),
    Review {
        ids: Vec<EventId>,
        approve: bool,
        reply: ReplyTo<()>,
    },
}

/// A request about the vault, for the engine.
#[derive(Debug)]
pub(crate) enum VaultCommand {
    /// Store its location, or with `None` remove it.
    Set(Option<Vec<u8>>, ReplyTo<()>),
    /// Report who may read this group's vault.
    Access(GroupId, oneshot::Sender<Result<VaultAccess, CommandError>>),
    /// Apply a page of its events, and count those that lack an earlier one.
    Import(
        GroupId,
        Vec<SignedEvent>,
        oneshot::Sender<Result<u64, CommandError>>,
    ),
    /// It was read completely, or with `false` could not be read.
    Read(GroupId, bool),
    /// Report what must be erased from it.
    Erasure(ReplyTo<VaultErasure>),
    /// These purges are erased from it.
    Erased(BTreeSet<EventId>),
}

/// A request about the ignore rules.
#[derive(Debug)]
pub(crate) enum RulesCommand {
    /// Report where the rules are read from, and the patterns that have followed renames.
    Source(ReplyTo<(RuleSource, Vec<MovedPattern>)>),
    /// Apply rules that the caller has read, unless newer ones apply.
    Apply {
        rules: Arc<Rules>,
        read_at: Instant,
        /// The patterns that the user has just removed from the group's rules.
        waived: Vec<Arc<dyn IgnoreRules>>,
        reply: ReplyTo<()>,
    },
    /// Fail if this device's role or mode keeps it from publishing the group's ignore file, which has this path.
    CheckWritable(RelPath, ReplyTo<()>),
    Withheld(ReplyTo<Vec<RelPath>>),
    /// Release the withheld entries within these paths, or all.
    Release(Option<Vec<RelPath>>, ReplyTo<Vec<RelPath>>),
}
