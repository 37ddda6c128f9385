//! Every save is the current file, a named conflict, or was replaced by someone who had seen it. Surviving only as
//! an old version is a failure. docs/internals/testing.md lists the exceptions and their reasons.
//!
//! One member's folder is enough here: `equal_trees` checks that the others have the same.

use p2p_sync_core::access::LiveGrant;
use p2p_sync_core::engine::StoredEvent;
use p2p_sync_core::ids::{ContentHash, DeviceId};
use p2p_sync_core::ledger::Item;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;

use crate::device::Device;
use crate::disk::Kind;
use crate::oracle::Oracle;
use crate::saves::Save;
use crate::world::World;

pub fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
    let (users, members) = (&world.users, world.insiders());
    for save in users.saves.outstanding() {
        let content = ContentHash::of(&save.bytes);
        // `given_up` also has the writes that a power cut lost before they were durable.
        if users.given_up.contains(&content)
            || members.iter().any(|device| shows(device, save))
            || world.devices.iter().any(|device| device.twin_keeps(&content))
        {
            continue;
        }
        let is_kept = world
            .devices
            .iter()
            .any(|device| shows(device, save) || device.disk.put_aside(&content));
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
        // Undoing a merge saves the same bytes again under another name.
        || (users.saves.all()).any(|same| same.bytes == save.bytes && is_refused(same, world, oracle))
        || is_stranded(save, world, oracle)
        || is_cut_off(&content, world)
        || is_moved_out_of_sight(save, world)
        || is_withdrawn(save, world, oracle)
}

fn shows(device: &Device, save: &Save) -> bool {
    let tree = device.disk.tree();
    tree.values()
        .any(|inode| matches!(&inode.kind, Kind::File(bytes) if save.is_contained_in(bytes)))
}

/// Returns whether the group never accepted a save, because its author lacked the right to the path while it had the file, or
/// lost that right after publishing it.
fn is_refused(save: &Save, world: &World, oracle: &Oracle) -> bool {
    let (content, device) = (ContentHash::of(&save.bytes), &world.devices[save.device]);
    let is_own = |author: &DeviceId| *author == device.id || device.former_ids.contains(author);
    let tables = world.devices[0].store.durable();
    // A refused rename must return to its old path, unless the user has put another file there.
    let is_free =
        |path: &&RelPath| Some(*path) == save.paths.last() || !world.users.saves.is_reused(save, path);
    let histories = save
        .paths
        .iter()
        .filter(is_free)
        .filter_map(|path| oracle.paths.get(path));
    let is_accepted = histories.flat_map(|it| &it.versions).any(|version| {
        let log = tables.logs.get(&version.dot.device);
        log.is_some_and(|log| is_own(&log.author)) && version.node().and_then(Node::content) == Some(content)
    });
    let has_lacked_right = |author: &DeviceId, path: &RelPath| {
        let grants = oracle.rights.grants(author);
        let is_short = |grant: &LiveGrant| !grant.role.may_write() || !grant.scopes.covers(path);
        grants.is_empty() || grants.iter().any(is_short) || world.was_removed(save.device)
    };
    let is_void = |stored: &StoredEvent| {
        let items = stored
            .event
            .read_stored()
            .into_iter()
            .flat_map(|event| event.body.items);
        items.into_iter().any(|item| {
            matches!(item, Item::Put(put) if save.paths.contains(&put.path)
                && put.entry.node.content() == Some(content)
                && has_lacked_right(&stored.author, &put.path))
        })
    };
    !is_accepted
        && (world.users.forbidden.contains(&(save.device, content))
            || oracle.rights.role(&device.id).is_none()
            || tables.events.values().any(|it| is_own(&it.author) && is_void(it)))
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
