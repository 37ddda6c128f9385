//! Why a folder cannot be selected, added, moved, removed or shared.

use std::io;
use std::path::PathBuf;

use p2p_sync_proto::action::Action;
use p2p_sync_proto::v1::Explanation;

use crate::daemon::DaemonError;
use crate::sync::api::ControlError;

/// The error of an operation on the set of folders.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FolderError {
    /// No folder has this name.
    #[error("There is no folder named {name}; the folders are: {}", if known.is_empty() { "none".to_owned() } else { known.join(", ") })]
    Unknown {
        /// The name that was given.
        name: String,
        /// The names of all folders.
        known: Vec<String>,
    },
    /// The daemon has no folder.
    #[error("The daemon syncs no folder")]
    NoFolders,
    /// A call named no folder, and there is no default.
    #[error("The daemon syncs several folders: {}", .0.join(", "))]
    Ambiguous(Vec<String>),
    /// The folder is starting, or recovering from a failure.
    #[error("The folder {0} is starting or recovering; try again shortly")]
    Starting(String),
    /// A name, path or device is not usable; the text has the reason and the remedy.
    #[error("{0}")]
    Refused(String),
    /// Like [`Self::Refused`], with the remedies as actions.
    #[error("{}", .0.text(None))]
    Explained(Explanation),
    /// A directory may be a copy of a folder, but lacks its identity.
    #[error(
        "{} is not recognized as {label}. If it is a copy, confirm that under Locate folder in the web UI, or restore it \
         with its hidden directory .p2p-sync",
        path.display()
    )]
    Unrecognized {
        /// The directory.
        path: PathBuf,
        /// The folder's label.
        label: String,
    },
    /// The daemon cannot write to a directory.
    #[error("Cannot use {}: {error}{remedy}", path.display())]
    Unreachable {
        /// The directory.
        path: PathBuf,
        /// The system's error.
        error: io::Error,
        /// The commands that fix it, each on its own line; empty if none is known.
        remedy: String,
    },
    /// The folder cannot start, or the list of folders cannot be written.
    #[error(transparent)]
    Daemon(#[from] DaemonError),
    /// The folder refused a command.
    #[error(transparent)]
    Command(#[from] ControlError),
}

impl FolderError {
    pub(super) fn explained(sentence: String, actions: impl IntoIterator<Item = Action>) -> Self {
        let actions = actions.into_iter().collect();
        Self::Explained(Explanation { sentence, actions })
    }
}
