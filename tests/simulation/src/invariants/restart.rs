//! Restarting a group that is in sync changes no folder. Otherwise a daemon said "in sync" while it had work left.

use std::collections::BTreeMap;

use p2p_sync_core::engine::FolderState;
use p2p_sync_core::rel_path::RelPath;

use crate::device::Device;
use crate::disk::Kind;
use crate::world::World;

/// Long enough to connect, scan and carry a version in another device's place.
const AFTER_MS: u64 = 60_000;

pub(super) fn check(world: &mut World) -> Result<(), String> {
    let insiders = world.insiders();
    if insiders.iter().any(|it| it.status().state != FolderState::InSync) {
        return Ok(());
    }
    let before: Vec<_> = insiders.iter().map(|it| (it.index, entries(it))).collect();
    // A start reminds users of mass changes, which they might undo.
    world.answers_holds = false;
    for (device, _) in &before {
        world.restart_with(*device, world.devices[*device].rules.clone())?;
    }
    world.pass(AFTER_MS)?;
    for (device, before) in before {
        let after = entries(&world.devices[device]);
        let mut paths = before.keys().chain(after.keys());
        if let Some(path) = paths.find(|path| before.get(*path) != after.get(*path)) {
            return Err(format!("device {device} changed {path}"));
        }
    }
    Ok(())
}

fn entries(device: &Device) -> BTreeMap<RelPath, Kind> {
    let tree = device.disk.tree();
    let visible = tree.iter().filter(|(path, _)| !path.is_own());
    visible
        .map(|(path, inode)| (path.clone(), inode.kind.clone()))
        .collect()
}
