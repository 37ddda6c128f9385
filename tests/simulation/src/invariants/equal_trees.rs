//! 18: every disk matches the ledger, including directories and their recorded dates, so all folders are
//! equal.

use std::collections::BTreeMap;

use p2p_sync_core::fold::PathState;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;

use crate::actions::is_copy;
use crate::device::Device;
use crate::disk::{Inode, Kind, Tree};
use crate::oracle::{Lock, Oracle, Standing};
use crate::world::World;

pub(super) fn check(world: &World, oracle: &Oracle) -> Result<(), String> {
    let names = super::copy_names::names(&world.devices[0]);
    let wanted = oracle.tree(&names);
    // A missing file also keeps its directory from getting its date, and is the more useful report.
    let mut dates = Ok(());
    for device in world.insiders() {
        let all = device.disk.tree();
        let tree = visible(&all);
        let writable = oracle.rights.writable(&device.id);
        let keeps_modes = device.disk.habits().keeps_modes;
        for (path, standing) in &wanted {
            let out_of_reach = |standing: &Standing| {
                content_of(standing).is_some_and(|content| world.is_out_of_reach(&content))
            };
            let lacks =
                |(other, standing): (&RelPath, &Standing)| other.is_below(path) && out_of_reach(standing);
            let lacks_below = || wanted.iter().any(lacks);
            if out_of_reach(standing) || (*standing == Standing::AnyDir && lacks_below()) {
                continue;
            }
            let inode = tree.get(path).copied();
            // A directory gets its date after everything in it.
            let date = inode.and_then(|inode| wrong_date(inode, oracle.states.get(path)?));
            // A change in it that the device may not publish also sets the date, and FAT's dates are too coarse to compare.
            let has_exact_date = writable.covers(path) && device.disk.habits().name() != "fat";
            if let Some(date) = date.filter(|_| has_exact_date && !lacks_below()) {
                dates = Err(format!("device {} has {path} with the date {date}", device.index));
            }
            // A directory stays for what its user left there and may not publish; others may wait for that.
            let left = |other: &RelPath| !writable.covers(other) && !wanted.contains_key(other);
            let needs = &device.store.durable().needs;
            let held = tree
                .keys()
                .any(|other| left(other) && (other.is_below(path) || needs.contains(path)));
            // So does one that he put in the place of a copy in the daemon's own directory, if he may not give up the copy.
            let mut origins = names
                .iter()
                .filter(|(_, name)| *name == path)
                .map(|((origin, _), _)| origin);
            let below = |other: &RelPath| other.is_below(path);
            let in_place = origins.any(|origin| !writable.covers(origin)) && all.keys().any(below);
            let is_copy = names.values().any(|name| name == path);
            let locked = as_locked(path, standing, device, oracle);
            let standing = if is_copy { standing } else { &locked };
            if !held && !in_place && !inode.is_some_and(|inode| is_as(inode, standing, keeps_modes)) {
                let entry = inode.map(Inode::entry);
                return Err(format!(
                    "device {} has {entry:?} at {path}, not {standing:?}",
                    device.index
                ));
            }
        }
        // An edited copy in the daemon's directory is its user's and stays where it is.
        // So is what a device may not publish, where the group has nothing.
        let visible = tree
            .iter()
            .filter(|(path, _)| !path.is_own() && writable.covers(path));
        // A conflict copy stays until the version that resolved the conflict has arrived.
        let awaits_origin = |path: &RelPath| {
            let row = device.store.durable().installed.get(path);
            let origin = row.and_then(|row| wanted.get(row.copy_of.as_ref()?));
            (origin.and_then(content_of)).is_some_and(|content| world.is_out_of_reach(&content))
        };
        let mut extra = visible.filter(|(path, _)| !wanted.contains_key(path));
        if let Some((path, inode)) = extra.find(|(path, _)| !awaits_origin(path)) {
            let entry = inode.entry();
            return Err(format!(
                "device {} has {entry:?} at {path}, where nothing should be",
                device.index
            ));
        }
    }
    dates
}

/// Returns the date of a directory for which the ledger has another. Users give none to those that they make in the place of others.
fn wrong_date(inode: &Inode, state: &PathState) -> Option<i64> {
    const TWO_SECONDS: u64 = 2_000_000_000;
    let entry = state.winner()?.entry.as_ref()?;
    let is_dated = inode.is_dir() && entry.node.is_dir() && inode.mtime_ns != 0 && entry.mtime_ns != 0;
    (is_dated && inode.mtime_ns.abs_diff(entry.mtime_ns) >= TWO_SECONDS).then_some(inode.mtime_ns)
}

/// A file, but no conflict copy, is read-only for those who do not have the lock on it, if anybody has or must have.
fn as_locked(path: &RelPath, standing: &Standing, device: &Device, oracle: &Oracle) -> Standing {
    let locks = &oracle.locks;
    let open = locks.0.iter().filter(|lock| lock.ends.is_empty());
    let (own, others): (Vec<&Lock>, Vec<&Lock>) = open
        .filter(|lock| lock.is_newest_on(path, locks))
        .partition(|lock| lock.holder == device.id);
    let is_shut = others.iter().any(|lock| lock.item.durable)
        || (own.is_empty() && oracle.rules.is_required(path, |_| true));
    match standing {
        Standing::Entry(node @ Node::File { .. }, mode) if is_shut => {
            Standing::Entry(node.clone(), mode & !0o222)
        }
        _ => standing.clone(),
    }
}

/// The folder without the daemon's own directory, but for the conflict copies in it.
fn visible(all: &Tree) -> BTreeMap<&RelPath, &Inode> {
    all.iter()
        .filter(|(path, inode)| !path.is_own() || (is_copy(path) && inode.kind != Kind::Dir))
        .collect()
}

fn content_of(standing: &Standing) -> Option<ContentHash> {
    match standing {
        Standing::AnyDir => None,
        Standing::Entry(node, _) => node.content(),
    }
}

fn is_as(inode: &Inode, standing: &Standing, keeps_modes: bool) -> bool {
    let entry = inode.entry();
    match standing {
        Standing::AnyDir => entry.node.is_dir(),
        Standing::Entry(node, mode) => entry.node == *node && (entry.mode == *mode || !keeps_modes),
    }
}
