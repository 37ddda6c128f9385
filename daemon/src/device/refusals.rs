//! The refusals to add or move a folder that suggest commands.

use std::path::Path;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::action::{advice, on_device};
use p2p_sync_proto::words::shell_word;

use super::FolderError;
use super::plan::Plan;

/// Refuses a directory that has the identity of the folder `name`.
pub(super) fn copy_refusal(path: &Path, name: &str) -> FolderError {
    let locate = on_device("If it was moved, run", "folder move NAME PATH");
    let actions = [
        advice("To sync a copy separately, first delete its .p2p-sync directory"),
        locate
            .fill("PATH", path.as_os_str().as_bytes())
            .fill("NAME", name),
    ];
    FolderError::explained(
        format!("{} is the folder {name} or a copy of it", path.display()),
        actions,
    )
}

/// Refuses to join with a directory of another group, whose `.p2p-sync` is in `parent`.
pub(super) fn other_group_refusal(path: &Path, parent: &Path) -> FolderError {
    let actions = [
        advice(format!(
            "To sync it with this group, first delete {}/.p2p-sync, which holds its old versions",
            parent.display()
        )),
        on_device("To resume the other group, run", "folder add PATH")
            .fill("PATH", path.as_os_str().as_bytes()),
    ];
    FolderError::explained(
        format!("{} was synced with another group", path.display()),
        actions,
    )
}

/// Refuses a move to another file system.
pub(super) fn copy_by_hand(plan: &Plan, to: &Path) -> FolderError {
    let copy = format!("cp -aT {} {}", shell_word(plan.path()), shell_word(to));
    let actions = [
        on_device("First pause it", "--folder NAME pause"),
        advice(format!("copy it: {copy}")),
        on_device("move it to the copy", "folder move NAME PATH").fill("PATH", to.as_os_str().as_bytes()),
        on_device("delete the original, and resume", "--folder NAME resume"),
    ];
    let sentence = format!("Cannot move {} to another file system", plan.name);
    FolderError::explained(sentence, actions.map(|it| it.fill("NAME", &plan.name)))
}
