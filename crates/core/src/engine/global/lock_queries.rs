//! Queries about the current locks and voters, for the layers that publish, vote, hold locks and leave.

use std::collections::{BTreeMap, BTreeSet};

use super::GlobalState;
use crate::access::Role;
use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::io::CommandError;
use crate::engine::io::locks::{NOTE, client_note};
use crate::engine::replica::group::Group;
use crate::fold::{Fences, PathState};
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{Item, LockBreak, LogState, Policy};
use crate::lock::{Electorate, Resource, Slot, SlotId};
use crate::rel_path::RelPath;
use crate::tree::Node;

impl GlobalState {
    pub(in crate::engine) fn electorate(&self) -> Electorate {
        let group = self.replica.group.as_ref();
        let epoch = group.map_or(0, |group| group.epoch());
        Electorate {
            group: group.map_or(crate::ids::GroupId::new([0; 32]), |group| group.id),
            epoch,
            voters: group.and_then(|group| group.voters(epoch)).unwrap_or_default(),
            highest: self.locks.highest(epoch),
        }
    }

    pub(in crate::engine) fn document_note(&self, path: &RelPath) -> String {
        let editor = self.editors.as_ref().and_then(|editors| editors.get(path));
        editor.map_or_else(|| NOTE.to_owned(), |editor| client_note(editor.user.as_deref()))
    }

    /// Returns the resource to lock for a document that was opened, or why it needs no lock.
    pub(in crate::engine) fn document_resource(
        &self,
        path: RelPath,
        store: Store<'_>,
    ) -> Result<Resource, CommandError> {
        if self.replica.policy(&path) == Policy::Off {
            return Err(CommandError::Invalid("Automatic locking is off for this path"));
        }
        let want = self.want(&path, store);
        if !want.is_some_and(|want| matches!(want.entry.node, Node::File { .. })) {
            return Err(CommandError::Invalid("No such file in the synced folder"));
        }
        let resource = Resource::file(path).map_err(|_| CommandError::NotAllowed)?;
        if !self.replica.has_other_editor(&resource) {
            return Err(CommandError::Invalid(
                "No other device has write access to this path",
            ));
        }
        Ok(resource)
    }

    /// Returns the items that break the locks of devices that are about to be removed, as far as this device may; the holders
    /// will not release them. `outcome` is the group after the removal.
    pub(in crate::engine) fn breaks_of(
        &self,
        holders: &BTreeSet<DeviceId>,
        outcome: &Group,
        reason: &str,
        store: Store<'_>,
    ) -> Vec<Item> {
        let mut locks = self.held_locks(store);
        for holder in holders {
            locks.extend(self.replica.locks_reopened_by_cut(holder, outcome, store));
        }
        locks.retain(|lock| {
            holders.contains(&lock.holder) && self.replica.may_lock(&self.replica.me, &lock.item.resources)
        });
        let broken = |lock: Grant| {
            Item::LockBreak(LockBreak {
                grant: lock.dot,
                reason: reason.to_owned(),
            })
        };
        locks.into_iter().map(broken).collect()
    }

    /// Returns what the group would miss if this device left without telling it; completes "this device ...".
    pub(in crate::engine) fn duty(&self, is_delivered: bool, cx: &Context<'_>) -> Option<&'static str> {
        let me = self.replica.me;
        if self.replica.my_role() == Some(Role::Owner) {
            Some("is an owner")
        } else if self.electorate().voters.contains(&me) {
            Some("is a lock voter")
        } else if (self.held_locks(cx.store()).iter()).any(|lock| lock.holder == me && lock.item.durable) {
            Some("holds locks")
        } else {
            (!is_delivered).then_some("may have changes that the others lack")
        }
    }

    /// Returns the slots for the locks that are held according to the ledger.
    pub(in crate::engine) fn slots_in_ledger(&self, store: Store<'_>) -> BTreeMap<SlotId, Slot> {
        let slot = |grant: Grant| {
            let claim = grant.item.certificate(grant.holder).claim;
            let durable = claim.durable;
            (claim.id(), Slot { claim, durable })
        };
        self.held_locks(store).into_iter().map(slot).collect()
    }

    /// Returns the log sizes that the next holder must have received: for a file, up to the events with its versions and
    /// locks; for a directory, all logs, since any may name a path below it.
    pub(in crate::engine) fn log_sizes_for(
        &self,
        resources: &[Resource],
        store: Store<'_>,
    ) -> Vec<(ShortId, u64)> {
        let mut has: BTreeMap<ShortId, u64> = BTreeMap::new();
        // Events beyond the cut of a removed device's log cannot be received.
        let up_to_cut = |(log, size): (ShortId, u64)| (log, size.min(self.replica.log_limit(log)));
        if resources.iter().any(Resource::is_subtree) {
            return self.replica.sizes().into_iter().map(up_to_cut).collect();
        }
        for resource in resources {
            let state = store.path_state(resource.path()).unwrap_or_default();
            let heads = state.heads.iter().map(|head| head.dot);
            let above = self.locks.above(resource.path()).into_iter();
            let fences = above.chain([&state.fences]).flat_map(Fences::as_slice);
            let locks =
                fences.flat_map(|fence| std::iter::once(fence.grant).chain(fence.ends.iter().copied()));
            for dot in heads.chain(locks) {
                let size = has.entry(dot.device).or_default();
                *size = (dot.seq + 1).max(*size);
            }
        }
        has.into_iter().map(up_to_cut).collect()
    }

    /// Returns another device's lock on a path, according to the ledger.
    pub(in crate::engine) fn open_lock_of_other(&self, path: &RelPath, store: Store<'_>) -> Option<Grant> {
        let dot = self
            .open_fences(path, store)
            .into_iter()
            .find(|(_, holder)| *holder != self.replica.me)?
            .0;
        store.read_grant(dot)
    }

    /// Returns whether a change of a path requires a lock that this device does not hold.
    pub(in crate::engine) fn lacks_lock(&self, path: &RelPath, state: &PathState) -> bool {
        if self.replica.policy(path) != Policy::Required {
            return false;
        }
        let above = self.locks.above(path).into_iter();
        let mut fences = above.chain([&state.fences]).flat_map(Fences::as_slice);
        !fences.any(|fence| fence.holder == self.replica.me && self.locks.is_held(fence.grant))
    }

    /// Returns why a lock keeps this device from moving a file from or to a path.
    pub(in crate::engine) fn why_locked(&self, path: &RelPath, store: Store<'_>) -> Option<String> {
        if let Some(lock) = self.open_lock_of_other(path, store) {
            return Some(format!("{} has locked {path}", self.holder_name(&lock)));
        }
        let mut own = self
            .open_fences(path, store)
            .into_iter()
            .filter_map(|(dot, _)| store.read_grant(dot));
        if own.any(|lock| lock.is_of_document()) {
            return Some(format!("{path} is open in an office program"));
        }
        let requires_lock = store.is_live(path) && !self.is_free(path, store);
        requires_lock.then(|| format!("it requires a lock; first lock {path}"))
    }

    pub(in crate::engine) fn locks_of_others(&self, store: Store<'_>) -> Vec<Grant> {
        if !self.locks.any_of_others(self.replica.me.short()) {
            return Vec::new();
        }
        let mut locks = self.held_locks(store);
        locks.retain(|lock| lock.holder != self.replica.me);
        locks
    }

    /// Returns a number that changes whenever roles, policies or locks may have changed.
    pub(in crate::engine) fn rights_version(&self) -> u64 {
        self.replica.logs.values().map(LogState::size).sum()
    }

    /// Returns the name of a lock's holder.
    pub(in crate::engine) fn holder_name(&self, lock: &Grant) -> &str {
        self.replica
            .group
            .as_ref()
            .map_or("", |group| group.name_of(&lock.holder))
    }

    /// Returns whether deleting a path and all below it requires a lock that this device does not hold.
    pub(in crate::engine) fn requires_lock(&self, path: &RelPath, store: Store<'_>) -> bool {
        let rules = self.replica.group.iter().flat_map(|group| group.rules());
        let required = rules.filter(|rule| rule.policy == Policy::Required);
        let inside = required.filter_map(|rule| rule.path.as_ref().filter(|ruled| ruled.is_below(path)));
        inside.chain([path]).any(|path| {
            let state = store.path_state(path).unwrap_or_default();
            state.is_live(path) && self.lacks_lock(path, &state)
        })
    }
}
