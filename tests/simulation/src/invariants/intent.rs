//! Every save is the current file, a named conflict, or was replaced by someone who had seen it. Surviving only as
//! an old version is a failure. docs/internals/testing.md lists the exceptions and their reasons.
//!
//! One member's folder is enough here: `equal_trees` checks that the others have the same.

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;

use crate::device::Device;
use crate::disk::{Disk, Kind};
use crate::oracle::Oracle;
use crate::saves::Save;
use crate::world::World;

pub fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
    let (users, members) = (&world.users, world.insiders());
    for save in users.outstanding() {
        let content = ContentHash::of(&save.bytes);
        let mut synced = members.iter().flat_map(|device| device.disks());
        let is_not_durable = users.has_lost_writes && users.given_up.contains(&content);
        if is_not_durable || synced.any(|disk| shows(disk, save)) {
            continue;
        }
        let mut disks = world.devices.iter().flat_map(Device::disks);
        let is_kept = world.purged.contains(&content)
            || disks.any(|disk| shows(disk, save) || disk.put_aside(&content));
        if !(is_kept && is_excused(save, world, oracle)) {
            return Err(format!(
                "the save {} [{:?} at {:?} on device {}]",
                if is_kept {
                    "survives only as an old version"
                } else {
                    "is lost"
                },
                String::from_utf8_lossy(&save.bytes),
                save.paths,
                save.device,
            ));
        }
    }
    Ok(())
}

/// Returns whether a save may survive only as an old version, or on a removed device.
pub(super) fn is_excused(save: &Save, world: &World, oracle: &Oracle) -> bool {
    let (users, content) = (&world.users, ContentHash::of(&save.bytes));
    users.undone.contains(&content)
        || users.unsynced.contains(&content)
        || users.in_restored_folder.contains(&content)
        || users.crossed(&content)
        || users.earlier_copies.contains(&content)
        || users.dropped.contains(&content)
        || users.forbidden_without_copy.contains(&(save.device, content))
        || is_left_behind(save, world, oracle)
        || is_cut(save, world)
        || is_stranded(save, world, oracle)
        || is_cut_off(&content, world)
        || is_moved_out_of_sight(save, world)
        || is_withdrawn(save, world, oracle)
}

fn shows(disk: &Disk, save: &Save) -> bool {
    let tree = disk.tree();
    tree.values()
        .any(|inode| matches!(&inode.kind, Kind::File(bytes) if save.is_contained_in(bytes)))
}

/// Returns whether a save is still in the folder of its author, which was removed, and the group does not count it.
fn is_left_behind(save: &Save, world: &World, oracle: &Oracle) -> bool {
    let (content, device) = (ContentHash::of(&save.bytes), &world.devices[save.device]);
    oracle.rights.role(&device.id).is_none()
        && device.disks().any(|disk| shows(disk, save))
        && !(save.paths.last()).is_some_and(|path| is_counted(&content, path, world))
}

/// Returns whether a save does not count, and an admin has cut the log of a device that published it, or demoted that at once.
fn is_cut(save: &Save, world: &World) -> bool {
    let content = ContentHash::of(&save.bytes);
    let mut authors = world.users.published.iter().filter(|(_, it)| *it == content);
    authors.any(|(device, _)| world.was_cut(*device))
        && !(save.paths.last()).is_some_and(|path| is_counted(&content, path, world))
}

/// Returns whether the members want a save, or a merge with it, and report it as missing because only a removed device has it.
fn is_stranded(save: &Save, world: &World, oracle: &Oracle) -> bool {
    let trees: Vec<_> = world.devices.iter().map(|device| device.disk.tree()).collect();
    let inodes = trees.iter().flat_map(|tree| tree.values());
    let merges = inodes.filter_map(|inode| match &inode.kind {
        Kind::File(bytes) if save.is_contained_in(bytes) => Some(ContentHash::of(bytes)),
        _ => None,
    });
    merges.chain([ContentHash::of(&save.bytes)]).any(|content| {
        let mut heads = (oracle.states.values()).flat_map(|state| state.heads.iter().chain(&state.fenced));
        world.is_out_of_reach(&content)
            && heads.any(|head| head.node().and_then(Node::content) == Some(content))
    })
}

/// Returns whether a content is among the authorized versions of a path.
fn is_counted(content: &ContentHash, path: &RelPath, world: &World) -> bool {
    let versions = world.devices[0].store.durable().versions.get(path);
    let mut versions = versions.into_iter().flat_map(|all| all.values());
    versions.any(|version| version.node().and_then(Node::content) == Some(*content))
}

/// Returns whether an admin's cut fell between the two events of a rename: the removed device's deletion counts, and its new
/// file is in the quarantine.
fn is_cut_off(content: &ContentHash, world: &World) -> bool {
    let (tables, members) = (world.devices[0].store.durable(), world.insiders());
    let removed =
        (tables.events.values()).filter(|stored| members.iter().all(|device| device.id != stored.author));
    let mut events = removed.filter_map(|stored| stored.event.read_stored().ok());
    events.any(|event| {
        let items = &event.body.items;
        let lacks_source = |from: &RelPath| {
            !(items.iter()).any(|item| matches!(item, Item::Del { path, .. } if path == from))
        };
        items.iter().any(|item| {
            let Item::Put(put) = item else { return false };
            put.entry.node.content() == Some(*content)
                && put.moved_from.as_ref().is_some_and(lacks_source)
                && !is_counted(content, &put.path, world)
        })
    })
}

/// Returns whether a device was removed after it had published only the old end of a rename, because it ignored the new
/// one. The save is at the new path on that device.
fn is_moved_out_of_sight(save: &Save, world: &World) -> bool {
    let (tables, members) = (world.devices[0].store.durable(), world.insiders());
    let is_removed = |device: &&Device| members.iter().all(|member| member.id != device.id);
    let has_only_old_end = |device: &Device| {
        let own = tables.events.values().filter(|stored| stored.author == device.id);
        let events = own.filter_map(|stored| stored.event.read_stored().ok());
        let items: Vec<Item> = events.flat_map(|event| event.body.items).collect();
        let is_old_end =
            |item: &Item| matches!(item, Item::Del { path, moved_to: None, .. } if save.paths.contains(path));
        items.iter().any(is_old_end)
            && device.disk.tree().iter().any(|(path, inode)| {
                matches!(&inode.kind, Kind::File(bytes) if *bytes == save.bytes)
                    && !is_counted(&ContentHash::of(&save.bytes), path, world)
            })
    };
    let mut ignoring = world
        .devices
        .iter()
        .filter(|device| world.has_ignored(device.index));
    ignoring.any(|device| is_removed(&device) && has_only_old_end(device))
}

/// Returns whether a user kept a file in an ignored path, and lost the right to publish it before the patterns were dropped.
fn is_withdrawn(save: &Save, world: &World, oracle: &Oracle) -> bool {
    let members = world.insiders();
    world.ignored_at_end.iter().any(|(device, path, bytes)| {
        let member = members.iter().find(|member| member.index == *device);
        save.is_contained_in(bytes)
            && member.is_none_or(|member| !oracle.rights.writable(&member.id).covers(path))
    })
}
