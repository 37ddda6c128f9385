//! User commands, their replies and their errors.

use std::collections::BTreeSet;

use super::locks::{LockCommand, LockReply};
use super::members::{MembersCommand, MembersReply};
use super::merges::MergeWrite;
use super::pairing::{PairCommand, PairReply};
use super::scrub::ScrubReport;
use super::status::WhyReport;
use super::{
    CopyReport, EvictionReport, FolderCommand, LeaveReport, OverrideReport, RestoreReport, WithdrawalReport,
};
use crate::access::{Role, Scopes};
use crate::ids::{DeviceId, EventId, GroupId};
use crate::ledger::Person;
use crate::rel_path::RelPath;

/// A command to the engine. It gets one reply, once its effects are durable; joining by name gets two.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// Create an invite.
    CreateInvite {
        /// The role that it grants; never owner.
        role: Role,
        /// When it ends, milliseconds since 1970; `None`: never.
        expires_ms: Option<u64>,
        /// How often it may be redeemed.
        max_uses: u32,
        /// The scopes that it grants.
        scopes: Scopes,
        /// The person whose devices it admits, if given.
        person: Option<Person>,
        /// 32 fresh random bytes: the invite's secret key.
        secret: [u8; 32],
    },
    /// List or change members and invites.
    Members(MembersCommand),
    /// Acquire, release or list locks, and choose voters and policies.
    Lock(LockCommand),
    /// Redeem a ticket.
    Join {
        /// The ticket as it was printed.
        ticket: String,
    },
    /// Pair by name on the local network.
    Pair(PairCommand),
    /// Scan the folder, or the part below a path.
    Rescan {
        /// The part; `None`: all.
        path: Option<RelPath>,
    },
    /// Decide what to do with files of a joiner that differ from the group's and are held.
    ResolveJoin {
        /// The user's decision.
        choice: JoinChoice,
    },
    /// Publish the held deletions, or restore the files.
    ConfirmDeletes {
        /// Whether to restore the files.
        restore: bool,
    },
    /// Let the mass changes of a device through, or publish again what stood there before.
    ReviewChanges {
        /// The device that made them.
        device: DeviceId,
        /// Whether to restore the files.
        restore: bool,
    },
    /// Report why a path is not in sync.
    Why {
        /// The path in question.
        path: RelPath,
    },
    /// Pause or resume: while paused, the engine changes nothing in the folder, and publishes and fetches nothing.
    SetPaused {
        /// Whether to pause.
        paused: bool,
    },
    /// Leave the group at once and found a new one with only this device. The files stay as they are.
    Leave,
    /// Leave the group after handing over this device's changes, locks, vote and ownership. It waits as long as there is progress.
    Depart {
        /// The member that becomes an owner.
        successor: Option<DeviceId>,
    },
    /// Start a new ledger for a folder that was never shared, so that it forgets the files that are ignored now. Only lock
    /// policies are kept. The reply is that of [`Command::Leave`].
    ResetLedger,
    /// Create a replacement recovery phrase, which [`MembersCommand::ShowRecovery`] then returns.
    RenewRecovery,
    /// Return the group to automatic voters, starting with the best members that are online. The reply is that of
    /// [`LockCommand::SetVoters`].
    AutomateVoters {
        /// Whether to do so without a quorum of the present voters.
        is_forced: bool,
    },
    /// Undo a device's mass change.
    RestoreChanges {
        /// The device, and the number of a listed change; without one, its held changes.
        change: (DeviceId, Option<u64>),
        /// The paths to restore; changes outside them stay held or listed. `None`: all.
        within: Option<BTreeSet<RelPath>>,
    },
    /// Restore the held deletions, and reply when the files are back or no more can be fetched.
    RestoreDeletions,
    /// Order a purge of a file's past versions, with one order for each of its names.
    Purge(RelPath),
    /// Approve or reject those of these purges that are held on this device.
    ReviewPurges {
        /// The orders.
        purges: Vec<EventId>,
        /// Whether to carry them out.
        approve: bool,
    },
    /// Set the location of this device's vault, or with `None` remove it.
    SetVault(Option<Vec<u8>>),
    /// Act on the folder's files.
    Folder(FolderCommand),
}

impl From<FolderCommand> for Command {
    fn from(command: FolderCommand) -> Self {
        Self::Folder(command)
    }
}

/// What to do with a joiner's files that differ from the group's, when there are many.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum JoinChoice {
    /// Publish them; they become conflict copies.
    KeepBoth,
    /// The group's version replaces them; their bytes are kept as old versions on this device.
    PreferGroup,
}

/// The answer to a [`Command`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    /// Done, without a result.
    Done,
    /// An invite was created; the shell adds the addresses to the ticket.
    Invited {
        /// The group.
        group: GroupId,
        /// The invite's secret key.
        secret: [u8; 32],
    },
    /// The group was joined.
    Joined {
        /// The group.
        group: GroupId,
        /// This device's role in it.
        role: Role,
    },
    /// The result of a [`Command::Pair`]; another reply follows [`PairReply::Code`].
    Pair(PairReply),
    /// The result of a [`Command::Members`].
    Members(MembersReply),
    /// The result of a [`Command::Lock`].
    Lock(Box<LockReply>),
    /// Why a path is not in sync.
    Why(Box<WhyReport>),
    /// The group was left.
    Left {
        /// The new group, whose only member is this device.
        group: GroupId,
    },
    /// The result of a [`Command::Depart`].
    Departed(Box<LeaveReport>),
    /// The outcomes of a restore in which no file failed; see [`CommandError::NotRestored`](super::CommandError::NotRestored).
    Restored(RestoreReport),
    /// The result of a [`FolderCommand::Override`].
    Overridden(OverrideReport),
    /// The result of a [`FolderCommand::Withdraw`].
    Withdrawn(WithdrawalReport),
    /// The result of a [`FolderCommand::Exclude`] or [`FolderCommand::Trim`].
    Excluded(EvictionReport),
    /// The paths that a [`FolderCommand::ChangeAbsent`] has left as they were, with the reasons.
    Skipped(std::collections::BTreeMap<RelPath, &'static str>),
    /// The result of a [`FolderCommand::CheckCopies`].
    Copies(Box<CopyReport>),
    /// The result of a [`FolderCommand::Scrub`].
    Scrubbed(Box<ScrubReport>),
    /// The result of a [`FolderCommand::BeginMerge`].
    MergeBegun(Box<MergeWrite>),
    /// The paths that the command has acted on.
    Paths(Vec<RelPath>),
    /// The number that the command's description names.
    Count(u64),
}
