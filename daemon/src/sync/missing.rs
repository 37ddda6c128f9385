//! The advice for a folder that is not at its path.

use std::path::Path;

pub(crate) fn has_entries(dir: &Path) -> bool {
    dir.read_dir().is_ok_and(|mut entries| entries.next().is_some())
}

/// Returns the sentences that fit what is at the path now. Blocks.
pub(crate) fn advice(folder: &Path, name: &str) -> String {
    let case = match has_entries(folder) {
        true => {
            "Another directory is in its place. If that is a complete copy, confirm its location to resume. To do so"
        }
        false => {
            "Sync resumes when it is put back or its disk is mounted. If it was deleted, choose Download again in the web \
             UI (syncctl open). If it was moved"
        }
    };
    format!("{case}, run: syncctl folder move {name} PATH")
}
