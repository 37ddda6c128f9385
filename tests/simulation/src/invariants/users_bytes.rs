//! No user data is lost: every written content is in a folder, unless a user knowingly replaced or deleted
//! it. These may survive only as old versions: the parents of a merge, and the saves that the intent check excuses.

use p2p_sync_core::ids::ContentHash;

use super::intent::is_excused;
use crate::oracle::Oracle;
use crate::world::World;

pub(super) fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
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
            let mut saves = (world.users.saves.all()).filter(|save| ContentHash::of(&save.bytes) == *content);
            let may_be_aside =
                world.users.merged.contains(content) || saves.any(|save| is_excused(save, world, oracle));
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
