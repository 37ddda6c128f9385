//! Roles and locks that prevent a rename from being published.

use super::Renames;
use crate::engine::context::Store;
use crate::engine::context::lock_queries::Grant;
use crate::engine::global::GlobalState;
use crate::lock::Resource;
use crate::rel_path::RelPath;

/// Why a rename cannot be published now.
#[derive(Debug)]
pub(super) enum Obstacle {
    /// This device may write the old path but not the new one.
    Role,
    /// Another device has a lease at one end.
    Lease,
    /// The rename waits for a user, for this reason.
    Held(String),
}

/// Returns the resource of a lock that a rename would change.
pub(super) fn locked<'g>(lock: &'g Grant, from: &RelPath, to: &RelPath) -> Option<&'g Resource> {
    let mut resources = lock.item.resources.iter();
    resources.find(|resource| {
        [from, to]
            .iter()
            .any(|end| resource.covers(end) || resource.path().is_below(end))
    })
}

fn not_synced(from: &RelPath, why: &str) -> String {
    format!("the move from {from} is not synced: {why}")
}

/// Returns the reason to report for a move that overlaps a held one.
pub(super) fn waits_for(from: &RelPath, held: &RelPath) -> String {
    not_synced(from, &format!("it waits for the move of {held}"))
}

impl Renames {
    /// Returns what prevents a rename; `locks` are those of other devices.
    pub(super) fn obstacle(
        &self,
        from: &RelPath,
        to: &RelPath,
        locks: &[Grant],
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<Obstacle> {
        if !global.replica.may_write(from) {
            // The source is restored like any other deletion that the role forbids.
            return None;
        }
        if !global.replica.may_write(to) {
            return Some(Obstacle::Role);
        }
        let held = |why: String| Some(Obstacle::Held(not_synced(from, &why)));
        let in_the_way = locks
            .iter()
            .filter_map(|lock| Some((lock, locked(lock, from, to)?)));
        let in_the_way = in_the_way.max_by_key(|(lock, _)| lock.item.durable);
        if let Some((lock, resource)) = in_the_way.filter(|(lock, _)| lock.item.durable) {
            let holder = global.holder_name(lock);
            return held(format!(
                "{holder} has locked {resource}; wait for the lock to end, or move it back"
            ));
        }
        if global.requires_lock(from, store) {
            let is_dir = store.installed(from).is_some_and(|row| row.entry.node.is_dir());
            let slash = if is_dir { "/" } else { "" };
            return held(format!(
                "it requires a lock; first lock {from}{slash}, or move it back"
            ));
        }
        let overlaps = |a: &RelPath| [from, to].iter().any(|b| a.is_within(b) || b.is_below(a));
        let mut open = self.open.iter();
        let other = open.find(|(old, rename)| {
            rename.held.is_some() && *old != from && (overlaps(old) || overlaps(&rename.to))
        });
        match other {
            Some((old, _)) => Some(Obstacle::Held(waits_for(from, old))),
            None => in_the_way.map(|_| Obstacle::Lease),
        }
    }
}
