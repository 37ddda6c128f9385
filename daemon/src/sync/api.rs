//! The types of a running folder's interface: arguments, results, errors and the status snapshot.
//!
//! The [`control`](crate::control) module translates them to gRPC.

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

pub(crate) use self::error::ControlError;
pub(crate) use self::error::{blocking, error_text, own_reply, run_to_end};
pub(crate) use self::request::{
    Approved, FetchState, InviteTerms, JoinStep, Joined, JournalSummary, MAX_INVITE_USES, Obstacle,
    UndoTarget, WhyAnswer,
};
pub use self::status::StatusSnapshot;
pub(crate) use self::status::Warning;
pub(crate) use self::status::{WITHHELD_REASON, other_members, warning};
pub(crate) use self::warnings::{mass_change_warnings, missing_voters, rejected_by_role};

/// The sender of a request's reply. A closed receiver means that the caller has gone, which is no error.
pub(crate) type ReplyTo<T> = oneshot::Sender<Result<T, ControlError>>;

/// Notifications buffered for a slow watcher; one that falls further behind receives the number of dropped ones.
pub(crate) const NOTIFICATION_QUEUE: usize = 1_024;
