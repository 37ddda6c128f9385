//! No user data is lost: every written content is in a folder, unless a user knowingly replaced or deleted
//! it. These may survive only as old versions: the parents of a merge, and the saves that the intent check excuses.

use p2p_sync_core::ids::ContentHash;

use super::intent::is_excused;
use crate::device::Device;
use crate::disk::Disk;
use crate::oracle::Oracle;
use crate::world::World;

pub(super) fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
    for (content, author) in &world.users.authors {
        if world.users.given_up.contains(content) {
            continue;
        }
        let disks = || world.devices.iter().flat_map(Device::disks);
        let in_folder =
            |disk: &Disk| (disk.tree().values()).any(|inode| inode.entry().node.content() == Some(*content));
        if !disks().any(in_folder) {
            let aside = world.purged.contains(content) || disks().any(|disk| disk.put_aside(content));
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
