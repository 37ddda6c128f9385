//! The advice for a folder that is not at its path.

use std::path::Path;

use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_proto::action::{Action, on_device};

pub(crate) fn has_entries(dir: &Path) -> bool {
    dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

/// Classifies what is at the path now, and returns the description that follows the folder's name. Blocks.
pub(crate) fn describe(folder: &Path) -> (Failure, &'static str) {
    match has_entries(folder) {
        true => (
            Failure::Replaced,
            "was moved or deleted, and another directory is in its place. If that is a complete copy, confirm its location to resume",
        ),
        false => (
            Failure::Gone,
            "was moved or deleted, or its disk is not connected. Sync resumes when it is back. If it was deleted, choose \
             Download again in the web UI",
        ),
    }
}

/// Returns the actions for a folder that has failed in this way.
pub(crate) fn actions(failure: Option<Failure>) -> Vec<Action> {
    let text = match failure {
        Some(Failure::Gone) => "If it was moved, run",
        Some(Failure::Replaced | Failure::Restored) => "To confirm, run",
        Some(Failure::Temporary) | None => return Vec::new(),
    };
    vec![on_device(text, "folder move NAME PATH")]
}
