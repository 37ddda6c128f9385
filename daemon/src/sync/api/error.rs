//! The error of a command, and its message.

use std::path::PathBuf;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{CommandError, RefuseReason};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::error_chain;
use p2p_sync_proto::action::Action;
use p2p_sync_proto::words::size;

/// The error of a command.
#[derive(Debug, thiserror::Error)]
pub enum ControlError {
    /// The engine refused it.
    #[error(transparent)]
    Command(#[from] CommandError),
    /// An error with the actions that it suggests.
    #[error("{0}")]
    Advised(Box<Self>, Vec<Action>),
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
    /// The group's folder has no such entry.
    #[error("No such file or directory in the synced folder: {0}")]
    NoEntry(RelPath),
    /// A directory has more paths than can be compared at once.
    #[error("{path} contains too many files for one operation; specify its subdirectories")]
    TooMany {
        /// The directory.
        path: RelPath,
    },
    /// No pattern of this device's own ignores the directory.
    #[error("Cannot ignore {path} on this device")]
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
    /// Files to download do not fit on the disk.
    #[error("Not enough disk space: {} needed, {} available", size(*needed), size(*room))]
    NoRoom {
        /// The disk space that they take.
        needed: u64,
        /// The space that is free or can be freed, without the reserve.
        room: u64,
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

/// Returns the message of an error, with its causes.
pub(crate) fn error_text(error: &ControlError) -> String {
    if let ControlError::Command(CommandError::Refused(by)) = error {
        return format!("{error}: {}", refusal_text(*by));
    }
    error_chain(error)
}

impl ControlError {
    pub(crate) fn suggest(self, action: Action) -> Self {
        Self::Advised(Box::new(self), vec![action])
    }
}

/// Returns the reason of a refusal; the message of [`CommandError::Refused`] has none.
fn refusal_text(by: RefuseReason) -> &'static str {
    match by {
        RefuseReason::BadInvite => "the invite is unknown or was revoked",
        RefuseReason::OtherGroup => "it is in another group",
        RefuseReason::Expired => "the invite has expired",
        RefuseReason::UsedUp => "the invite has no uses left",
        RefuseReason::NotMember => "this device is not a member of its group",
        RefuseReason::MayNotAdmit => "it is not allowed to add members",
        RefuseReason::Busy => "it is busy",
        RefuseReason::NotAsked => "it has no such join request",
    }
}

/// Takes the answer to a command out of the engine's reply.
pub(crate) fn own_reply<R, T>(reply: R, answer: impl FnOnce(R) -> Option<T>) -> Result<T, ControlError> {
    let answer = answer(reply);
    debug_assert!(answer.is_some(), "the engine replied to another command");
    answer.ok_or(ControlError::Internal("the engine replied to another command"))
}

/// Runs work that blocks on a thread of its own.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ControlError> + Send + 'static,
) -> Result<T, ControlError> {
    let done = tokio::task::spawn_blocking(work).await;
    done.unwrap_or(Err(ControlError::Stopping))
}

/// Runs work in a task of its own, so that a caller who disconnects does not interrupt it.
pub(crate) async fn run_to_end<T, E>(
    work: impl Future<Output = Result<T, E>> + Send + 'static,
) -> Result<T, E>
where
    T: Send + 'static,
    E: From<ControlError> + Send + 'static,
{
    let done = tokio::spawn(work).await;
    done.unwrap_or_else(|_| Err(ControlError::Stopping.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_says_if_the_role_covers_other_paths() {
        for (role, has_others) in [(Role::Editor, true), (Role::Viewer, false)] {
            let (path, role) = (RelPath::parse("a").unwrap(), Some(role));
            let text = ControlError::MayNotWrite { path, role }.to_string();
            assert_eq!(text.ends_with(", for other paths only"), has_others, "{text}");
        }
    }
}
