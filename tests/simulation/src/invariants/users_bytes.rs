//! No user data is lost: every written content is in a folder, unless a user knowingly replaced or deleted
//! it. These may survive only as old versions: writes in the daemon's own directory, which the next copy of
//! that name replaces; a save quickly followed by another while others also wrote the file; files that two
//! users concurrently renamed to each other's names; files dating from the backup of a restored state;
//! unauthorized writes; all but the last save under another device's lock; and writes and moves on a device
//! whose mass changes were undone.

use crate::world::World;

pub(super) fn check(world: &World) -> Result<(), String> {
    for (content, author) in &world.users.authors {
        // What lies in the daemon's own directory never leaves its machine.
        let switched_off = world.devices.iter().any(|device| device.twin_keeps(content));
        if world.users.given_up.contains(content) || switched_off {
            continue;
        }
        let in_folder = |device: &crate::device::Device| {
            device
                .disk
                .tree()
                .values()
                .any(|inode| inode.entry().node.content() == Some(*content))
        };
        if !world.devices.iter().any(in_folder) {
            let aside = world.devices.iter().any(|device| device.disk.put_aside(content));
            let may_be_aside = world.plan.restores()
                || world.plan.changes_roles()
                || world.plan.locks()
                || world.users.merged.contains(content)
                || world.users.unsynced.contains(content)
                || world.users.saved_again.contains(content)
                || world.users.undone.contains(content)
                || world.users.crossed(content);
            if aside && may_be_aside {
                continue;
            }
            let also = if aside { ", only among old versions" } else { "" };
            return Err(format!(
                "{content:?}, written on device {author}, is in no folder{also}"
            ));
        }
    }
    Ok(())
}
