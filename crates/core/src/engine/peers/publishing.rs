//! Decides when a change must wait for another device's lease.

use std::collections::{BTreeMap, BTreeSet};

use super::{Asked, Peers};
use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::leases::{Granted, LeaseStage, is_on_head};
use crate::engine::folder::unpublished::change::{Change, entry_over};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Request;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{EndReason, Item, LockEnd, Policy};
use crate::lock::{Certificate, LockError, LockNo, Resource, quorum};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Node;

impl Peers {
    /// Returns whether both this device and another connected one may change a path.
    fn has_editors(&self, path: &RelPath, global: &GlobalState) -> bool {
        let Ok(resource) = Resource::file(path.clone()) else {
            return false;
        };
        let one = std::slice::from_ref(&resource);
        let mut others = self.connected();
        global.replica.mode.sends()
            && global.replica.may_lock(&global.replica.me, one)
            && others.any(|(device, _)| global.replica.may_lock(device, one))
    }

    /// Returns the voters for which saves wait, without this device, and how many of them are needed; `None`: too few for a
    /// majority.
    pub(in crate::engine) fn reachable_voters(
        &self,
        now: Now,
        global: &GlobalState,
        folder: &Folder,
    ) -> Option<(usize, Vec<DeviceId>)> {
        let voters = global.electorate().voters;
        let is_there =
            |voter: &&DeviceId| self.get(voter).is_some() && folder.leasing.is_prompt(voter, now.boot);
        let there: Vec<DeviceId> = voters.iter().filter(is_there).copied().collect();
        let own = usize::from(voters.contains(&global.replica.me));
        let needed = quorum(voters.len()).saturating_sub(own);
        (!voters.is_empty() && there.len() >= needed).then_some((needed, there))
    }

    /// Asks the holder of a lease to end it.
    pub(in crate::engine) fn request_release(
        &mut self,
        holder: &DeviceId,
        resources: Vec<Resource>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if *holder != global.replica.me && self.get(holder).is_some() {
            self.ask(*holder, Asked::Recall, Request::Recall { resources }, cx);
        }
    }

    /// Releases the changes that need not wait any more.
    pub(in crate::engine) fn end_waits(
        &self,
        now: Now,
        global: &GlobalState,
        folder: &mut Folder,
        store: Store<'_>,
    ) -> Vec<Item> {
        let waiting = folder.leasing.waiting.iter();
        let taken = waiting.filter(|(_, wait)| matches!(wait.stage, LeaseStage::Taken { .. }));
        let taken: Vec<(RelPath, bool)> = taken
            .map(|(path, wait)| (path.clone(), wait.is_unanswered))
            .collect();
        let has_voters = self.reachable_voters(now, global, folder).is_some();
        let mut ends = BTreeMap::new();
        for (path, is_unanswered) in taken {
            let is_stale = !is_on_head(&folder.work, &path, store);
            // If enough voters can be reached, their answer decides whether the other device's lease has ended.
            let is_over = folder.leasing.is_wait_over(&path, now.boot) && (is_unanswered || !has_voters);
            if !is_over && !is_stale && folder.state.takes_leases(global) {
                continue;
            }
            folder.leasing.set_stage(&path, LeaseStage::Free);
            let grant = global
                .open_lock_of_other(&path, store)
                .filter(|_| is_over && !is_stale);
            if let Some(grant) =
                grant.filter(|grant| !grant.item.durable && self.get(&grant.holder).is_none())
            {
                ends.insert(grant.dot, lapsed(&grant));
            }
        }
        ends.into_values().collect()
    }

    /// Returns whether a change must wait for a lock: a change of an existing file that another device could change too; and
    /// any change, including a deletion, of a file on which another device has a lease, since it would have no effect. Where
    /// a lock is required, the user must acquire it.
    pub(in crate::engine) fn is_lockable(
        &self,
        path: &RelPath,
        change: &Change,
        draft: &Draft,
        global: &GlobalState,
        folder: &Folder,
        store: Store<'_>,
    ) -> bool {
        if path.is_own()
            || change.is_import()
            || folder.work.is_busy(path)
            || folder.unpublished.awaits_join_choice(path)
        {
            return false;
        }
        // An entry observed before an install looks like an edit of the installed one.
        if change.is_outdated(path, &folder.work, store) {
            return false;
        }
        let other = global.open_lock_of_other(path, store);
        // Only the mode or name of a suspect file is published, and a lease would let its bytes win afterwards.
        let is_automatic = folder.leasing.is_automatic
            && global.replica.policy(path) == Policy::Auto
            && !folder.scrub.is_suspect(path);
        if other.is_none() && !is_automatic || other.as_ref().is_some_and(|grant| grant.item.durable) {
            return false;
        }
        let (have, after) = (store.installed(path), change.after());
        let is_file = (have.as_ref()).is_some_and(|have| !matches!(have.entry.node, Node::Dir));
        // The checks below read more from the store, and most entries that change in large numbers are new.
        if other.is_none() && !(is_file && self.has_editors(path, global)) {
            return false;
        }
        let is_copy = have.as_ref().is_some_and(|have| have.copy_of.is_some());
        let found = after.map(|after| {
            have.as_ref()
                .map_or(after.entry.clone(), |have| entry_over(have, after))
        });
        let is_same = have.as_ref().map(|have| &have.entry) == found.as_ref();
        if is_copy || is_same || !is_on_head(&folder.work, path, store) {
            return false;
        }
        let Some((after, found)) = after.zip(found) else {
            return other.is_some();
        };
        let want = global.want(path, store);
        if want.is_some_and(|want| want.is_met_by(&found)) {
            return false;
        }
        other.is_some() || !draft.was_moved(after)
    }

    /// Makes changes wait for other devices' leases on their files, and asks the holders to end them.
    pub(in crate::engine) fn wait_for_others(
        &mut self,
        paths: impl IntoIterator<Item = RelPath>,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let mut asked = BTreeMap::new();
        for path in paths {
            let grant = global.open_lock_of_other(&path, cx.store());
            if let Some(grant) = grant.filter(|grant| !grant.item.durable) {
                folder.leasing.wait_for(path, Some(&grant), cx.now);
                asked.insert(grant.dot, grant);
            }
        }
        for grant in asked.into_values() {
            self.request_release(&grant.holder, grant.item.resources, global, cx);
        }
    }

    /// Gives up a request that the voters did not answer, so that its changes are published without a lock, except those on
    /// whose files another device has a lease.
    pub(in crate::engine) fn publish_without_lease(
        &mut self,
        lock: LockNo,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let paths = folder.leasing.give_up(lock);
        if !folder.state.takes_leases(global) {
            return;
        }
        self.wait_for_others(paths.iter().cloned(), global, folder, cx);
        for path in paths {
            folder.leasing.note_unanswered(&path, cx.now.boot);
        }
    }

    /// Handles that the voters granted a lease.
    pub(in crate::engine) fn lease_granted(
        &mut self,
        lock: LockNo,
        certificate: Certificate,
        has: BTreeMap<ShortId, u64>,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        self.catch_up(certificate.votes.iter().map(|vote| vote.voter), &has, global, cx);
        if let Some(tried) = folder.leasing.tries.get_mut(&lock) {
            tried.granted = Some(Granted {
                certificate,
                has,
                until: tried.until,
            });
        }
        folder.leasing.complete_requests(&global.replica);
    }

    /// Handles that the voters refused a lease.
    pub(in crate::engine) fn lease_refused(
        &mut self,
        lock: LockNo,
        error: &LockError,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let LockError::Busy {
            holder, resources, ..
        } = error
        else {
            self.publish_without_lease(lock, global, folder, cx);
            return;
        };
        let Some(tried) = folder.leasing.tries.remove(&lock) else {
            return;
        };
        let mut taken = BTreeSet::new();
        for path in tried.paths {
            if !resources.iter().any(|resource| resource.covers(&path)) {
                // A lease for this file is requested again without the others.
                folder.leasing.waiting.remove(&path);
                continue;
            }
            match global.open_lock_of_other(&path, cx.store()) {
                // The previous run requested the lease and crashed, so no other device can have it.
                None if *holder == global.replica.me => folder.leasing.set_stage(&path, LeaseStage::Free),
                Some(grant) if grant.item.durable => folder.leasing.set_stage(&path, LeaseStage::Free),
                _ if folder.leasing.is_wait_over(&path, cx.now.boot) => {
                    folder.leasing.set_stage(&path, LeaseStage::Free);
                }
                grant => {
                    taken.insert(path.clone());
                    folder.leasing.wait_for(path, grant.as_ref(), cx.now);
                }
            }
        }
        if !taken.is_empty() {
            self.request_release(holder, resources.clone(), global, cx);
        }
    }
}

/// Returns the item that ends another device's lease that was not renewed.
pub(in crate::engine) fn lapsed(grant: &Grant) -> Item {
    Item::LockEnd(LockEnd {
        grant: grant.dot,
        reason: EndReason::Lapsed,
    })
}
