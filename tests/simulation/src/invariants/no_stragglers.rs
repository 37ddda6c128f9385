//! Concurrent edits and new files follow a chain of directory renames: no file stays behind at an old path.
//!
//! The right tree is unambiguous only if one user renames, to unused names, and nothing refuses or reverts a rename. Other
//! runs are not checked.

use std::collections::BTreeSet;

use p2p_sync_core::rel_path::RelPath;

use crate::world::World;

pub(super) fn check(world: &World) -> Result<(), String> {
    if !world.plan.has_one_mover() || world.devices.iter().any(|device| device.undoes) {
        return Ok(());
    }
    let mut vacated: BTreeSet<&RelPath> = BTreeSet::new();
    for (from, to) in &world.users.saves.dir_renames {
        let is_vacated = |path: &RelPath| vacated.iter().any(|old| path == *old || path.is_below(old));
        if is_vacated(from) || is_vacated(to) {
            return Ok(());
        }
        vacated.insert(from);
    }
    for (path, inode) in world.devices[0].disk.tree().iter() {
        if !inode.is_dir() && vacated.iter().any(|old| path.is_below(old)) {
            return Err(format!("{path} did not follow its directory"));
        }
    }
    Ok(())
}
