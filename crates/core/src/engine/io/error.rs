//! The reasons for which a command fails.

use super::locks::{LockReport, VotersError};
use super::merges::MergeError;
use super::message::RefuseReason;
use super::pairing::PairError;
use super::scrub::ScrubError;
use super::{LeaveError, RestoreReport, SelectionError};
use crate::lock::LockError;

/// What helps after [`CommandError::Blocked`]. The daemon turns it into commands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum NextStep {
    /// Read the folder's status.
    Status,
    /// Resume the folder.
    Resume,
    /// Read the file's history.
    History,
    /// Back up the recovery phrase.
    ShowRecovery,
    /// Leave the group.
    Leave,
    /// Add the vault again.
    AddVault,
    /// Undo the changes of other devices.
    Override,
    /// Answer on the named device, whose own guard may hold deletions that it has not published.
    AnswerThere,
}

/// Why a command was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum CommandError {
    /// There is no group yet.
    #[error("This device is not in a group yet")]
    NoGroup,
    /// The role is too low.
    #[error("Permission denied: this device's role does not allow this")]
    NotAllowed,
    /// The grant to be changed was made by a device at least as senior as this one.
    #[error("Permission denied: this requires a device with a higher role or more seniority")]
    Outranked,
    /// There is no such member.
    #[error("That device is not a member of the group")]
    NoMember,
    /// There is no such invite.
    #[error("No such invite")]
    NoInvite,
    /// This device does not have the recovery key's secret.
    #[error(
        "The recovery phrase is not stored on this device: it was already shown, or another device \
        created the group"
    )]
    NoRecovery,
    /// The secret is not that of the group's recovery key.
    #[error("Wrong recovery phrase for this group")]
    WrongRecovery,
    /// The arguments are invalid.
    #[error("{0}")]
    Invalid(&'static str),
    /// The command is not possible as things are, and another one helps.
    #[error("{0}")]
    Blocked(&'static str, NextStep),
    /// The text is not a ticket.
    #[error("The invite is invalid or incomplete")]
    BadTicket,
    /// This device is already in a group with others.
    #[error("This directory is already shared with other devices")]
    AlreadyInGroup,
    /// Another join is in progress.
    #[error("Another join is in progress")]
    Busy,
    /// The group was just joined, and its ledger is not complete yet.
    #[error("This device is still downloading the group's ledger")]
    CatchingUp,
    /// An old copy of the state was restored, and this device's own newest events are still missing.
    #[error(
        "This device's database is an old copy; it must first download its latest events from another member"
    )]
    OwnEventsMissing,
    /// The inviting device refused.
    #[error("The inviting device rejected the ticket")]
    Refused(RefusedBy),
    /// None of the ticket's devices could be reached in time.
    #[error("Cannot reach the inviting device at any address in the invite")]
    Unreachable,
    /// The lock was not granted.
    #[error(transparent)]
    Lock(LockError),
    /// The voters were not changed.
    #[error(transparent)]
    Voters(VotersError),
    /// Another lock conflicts.
    #[error("The path is locked")]
    Locked(Box<LockReport>),
    /// There is no lock on exactly this path.
    #[error("There is no lock on this exact path")]
    NoLock,
    /// Pairing by name failed.
    #[error(transparent)]
    Pair(PairError),
    /// The device has not left its group.
    #[error(transparent)]
    Leave(Box<LeaveError>),
    /// A restore has ended, and at least one of its files failed.
    #[error("Some files could not be restored")]
    NotRestored(RestoreReport),
    /// Directories were not excluded or included.
    #[error(transparent)]
    Selection(#[from] SelectionError),
    /// A scrub was not started, or damage not accepted.
    #[error(transparent)]
    Scrub(#[from] ScrubError),
    /// A merge was not approved.
    #[error(transparent)]
    Merge(#[from] MergeError),
}

impl CommandError {
    /// Returns whether the same join may succeed if tried again a little later.
    #[must_use]
    pub const fn is_passing(&self) -> bool {
        matches!(
            self,
            Self::Unreachable | Self::Busy | Self::Refused(RefusedBy::Busy)
        )
    }
}

/// The reason for a refusal, as the peer sent it.
pub type RefusedBy = RefuseReason;
