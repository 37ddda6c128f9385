//! The interface of a running folder: commands, their answers and errors, and the status snapshot.
//!
//! It consists of plain types and channels. The [`control`](crate::control) module translates them to gRPC.

mod backend;
mod command;
mod error;
pub(crate) mod files;
pub(crate) mod history;
pub(crate) mod ledger;
mod request;
pub(crate) mod rewind;
pub(crate) mod selection;
mod status;
pub(crate) mod waiting;
mod warnings;

use tokio::sync::oneshot;

pub(crate) use self::backend::{Backend, COMMAND_QUEUE, NOTIFICATION_QUEUE};
pub(crate) use self::backend::{MergeBackend, MergeText, NameFor, Unmerged, VersionsBackend};
pub(crate) use self::command::{
    Approved, ChoiceCommand, ConflictCommand, ControlCommand, JoinStep, Joined, JournalSummary,
    LedgerCommand, MAX_INVITE_USES, Obstacle, PairingCommand, QuarantineCommand, WhyAnswer,
};
pub(crate) use self::error::ControlError;
pub(crate) use self::error::{blocking, error_text, own_reply};
pub(crate) use self::request::{
    DeviceCommand, FetchState, LeaveReply, LoopRequest, PurgeCommand, RulesCommand, ScrubCommand, ScrubReply,
    UndoCommand, UndoTarget, VaultCommand,
};
pub use self::status::StatusSnapshot;
pub(crate) use self::status::Warning;
pub(crate) use self::status::{WITHHELD_REASON, other_members, warning};
pub(crate) use self::warnings::{mass_change_warnings, missing_voters, rejected_by_role};

/// The sender of a command's answer. A closed receiver means that the caller has gone, which is no error.
pub(crate) type ReplyTo<T> = oneshot::Sender<Result<T, ControlError>>;
