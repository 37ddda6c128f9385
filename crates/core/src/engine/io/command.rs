//! User commands, their replies and their errors.

use super::locks::{LockCommand, LockReply};
use super::members::{MembersCommand, MembersReply};
use super::pairing::{PairCommand, PairReply};
use super::status::WhyReport;
use crate::access::{Role, Scopes};
use crate::ids::{DeviceId, GroupId};
use crate::ledger::Person;
use crate::rel_path::RelPath;

/// A user's command to the engine.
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
    /// Leave the group and found a new one with only this device. The files stay as they are.
    Leave,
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
}
