//! The advice for a folder that is not at its path.

use std::path::Path;

use p2p_sync_daemon_api::folder::Failure;

pub(crate) fn has_entries(dir: &Path) -> bool {
    dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

/// Classifies what is at the path now, and returns the sentences that fit. Blocks.
pub(crate) fn advice(folder: &Path, name: &str) -> (Failure, String) {
    let (kind, case) = match has_entries(folder) {
        true => (
            Failure::Replaced,
            "Another directory is in its place. If that is a complete copy, confirm its location to resume. To do so",
        ),
        false => (
            Failure::Gone,
            "Sync resumes when it is put back or its disk is mounted. If it was deleted, choose Download again in the web \
             UI (syncctl open). If it was moved",
        ),
    };
    (kind, format!("{case}, run: syncctl folder move {name} PATH"))
}
