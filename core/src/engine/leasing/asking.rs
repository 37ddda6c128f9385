//! Requests for leases: which changes wait for one, and the handling of the results.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{
    LAPSE, MAX_BATCH, MAX_BATCH_BYTES, MAX_PAUSE, MAX_WAIT, MAX_WAITING, MIN_WAIT, Stage, Try, UNKNOWN_TRIP,
};
use crate::engine::Peers;
use crate::engine::holding::Granted;
use crate::engine::holding::Holding;
use crate::engine::locks::Grant;
use crate::engine::publish::{Change, Draft, entry_over};
use crate::engine::replication::Asked;
use crate::engine::{Context, Folder, Merge, Parts, Request, Store};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EndReason, Item, LockEnd, LockGrant, MAX_ITEMS, Policy};
use crate::lock::{Certificate, LockError, LockNo, Resource, Wanted, quorum};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Node;

impl Merge {
    /// Returns another device's lock on a path, according to the ledger.
    pub(in crate::engine) fn open_lock_of_other(&self, path: &RelPath, store: Store<'_>) -> Option<Grant> {
        let place = self
            .open_fences(path, store)
            .into_iter()
            .find(|(_, holder)| *holder != self.replica.me)?
            .0;
        store.read_grant(place)
    }
}

impl Folder {
    /// Returns whether the installed entry at a path is the current version, and all conflict copies are present.
    pub(super) fn is_on_head(&self, path: &RelPath, store: Store<'_>) -> bool {
        if self.missing_copy(path, store).is_some() {
            return false;
        }
        let have = store.installed(path);
        let state = store.path_state(path).unwrap_or_default();
        match state.winner().filter(|winner| winner.entry.is_some()) {
            Some(winner) => have.is_some_and(|have| have.dots.contains(&winner.dot)),
            None => have.is_none(),
        }
    }

    /// Makes a change wait for another device's lease.
    pub(in crate::engine) fn wait_for(&mut self, path: RelPath, grant: Option<&Grant>, now: Now) {
        let wait = self.leasing.waiting.entry(path).or_default();
        let until = *wait.until.get_or_insert(now.boot.after(LAPSE));
        let again = now.boot.after(wait.pause);
        wait.stage = Stage::Taken {
            shown: grant.map(|grant| grant.place),
            again: if now.boot < until { again.min(until) } else { again },
        };
        wait.pause = (wait.pause * 2).min(MAX_PAUSE);
        wait.is_unanswered = false;
    }
}

impl Holding {
    /// Releases a lease of which some files are no longer to be published under it; for the others a new one is requested.
    fn release_stale(&mut self, lock: LockNo, stale: &[RelPath], now: Now, folder: &mut Folder) {
        if let Some(tried) = folder.leasing.tries.remove(&lock) {
            for path in tried.paths {
                if stale.is_empty() || stale.contains(&path) {
                    folder.leasing.set_stage(&path, Stage::Free);
                } else {
                    folder.leasing.waiting.remove(&path);
                }
            }
        }
        self.release_try(lock, now);
    }

    /// Releases a lease, or its pending request, at the voters.
    pub(in crate::engine) fn release_try(&mut self, lock: LockNo, now: Now) {
        let lapsed = Some(LockError::Lapsed);
        self.manager.release_lock(lock, 0, lapsed, now.boot);
    }

    /// Returns whether this device holds a lock on a path that is still valid.
    fn is_held_here(
        &self,
        path: &RelPath,
        now: Now,
        merge: &Merge,
        folder: &Folder,
        store: Store<'_>,
    ) -> bool {
        let own = merge
            .open_fences(path, store)
            .into_iter()
            .filter(|(_, holder)| *holder == merge.replica.me);
        own.into_iter().any(|(place, _)| {
            let lock = self.own.get(&place);
            lock.is_some_and(|lock| !folder.leasing.is_lease(place) || self.manager.holds(*lock, now.boot))
        })
    }
}

impl Peers {
    /// Returns whether both this device and another connected one may change a path.
    fn has_editors(&self, path: &RelPath, merge: &Merge) -> bool {
        let Ok(resource) = Resource::file(path.clone()) else {
            return false;
        };
        let one = std::slice::from_ref(&resource);
        let mut others = self.connected();
        merge.replica.mode.sends()
            && merge.replica.may_lock(&merge.replica.me, one)
            && others.any(|(device, _)| merge.replica.may_lock(device, one))
    }

    /// Returns the voters for which saves wait, without this device, and how many of them are needed; `None`: too few for a
    /// majority.
    fn reachable_voters(&self, now: Now, merge: &Merge, folder: &Folder) -> Option<(usize, Vec<DeviceId>)> {
        let voters = merge.electorate().voters;
        let is_there =
            |voter: &&DeviceId| self.get(voter).is_some() && folder.leasing.is_prompt(voter, now.boot);
        let there: Vec<DeviceId> = voters.iter().filter(is_there).copied().collect();
        let own = usize::from(voters.contains(&merge.replica.me));
        let needed = quorum(voters.len()).saturating_sub(own);
        (!voters.is_empty() && there.len() >= needed).then_some((needed, there))
    }

    /// Asks the holder of a lease to end it.
    pub(in crate::engine) fn request_release(
        &mut self,
        holder: &DeviceId,
        resources: Vec<Resource>,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        if *holder != merge.replica.me && self.get(holder).is_some() {
            self.ask(*holder, Asked::Recall, Request::Recall { resources }, cx);
        }
    }
}

impl Parts {
    fn record_lease(&mut self, lock: LockNo, tried: &Try, draft: &mut Draft, now: Now, store: Store<'_>) {
        let Some(Granted { certificate, .. }) = &tried.granted else {
            return;
        };
        let over = tried
            .paths
            .iter()
            .filter_map(|path| self.merge.open_lock_of_other(path, store));
        let over: BTreeMap<_, _> = over.map(|grant| (grant.place, grant)).collect();
        // These leases have lapsed, or the voters would not have granted this one.
        for grant in over.values().filter(|grant| !grant.item.durable) {
            draft.add(lapsed(grant));
        }
        let place = draft.next_dot(self.merge.replica.own_log().name);
        let resources = certificate.claim.resources.clone();
        let grant = LockGrant::new(certificate.clone(), None, String::new());
        draft.add(Item::LockGrant(grant));
        for path in &tried.paths {
            self.folder.leasing.set_stage(path, Stage::Free);
        }
        self.holding
            .hold_lease(place, lock, resources, now, &mut self.folder);
    }

    /// Requests leases for changes that are about to be published, and releases the changes whose wait is over. Returns the
    /// items that record lapsed leases of other devices.
    pub(in crate::engine) fn ask_leases(&mut self, draft: &Draft, cx: &mut Context<'_>) -> Vec<Item> {
        self.folder.forget_done();
        let lapsed = self.end_waits(cx.now, cx.store());
        if self.takes_leases() {
            let changes = self.folder.local.queue().take(MAX_ITEMS);
            let wanted =
                changes.filter(|(path, change)| self.wants_lease(path, change, draft, cx.now, cx.store()));
            let wanted = wanted.map(|(path, _)| path.clone());
            let wanted: Vec<RelPath> = wanted.take(MAX_BATCH + 1).collect();
            let is_full = self.folder.leasing.waiting.len() >= MAX_WAITING;
            if !wanted.is_empty() && (is_full || batch_len(&wanted) < wanted.len()) {
                self.wait_for_all(draft, cx);
            } else if !wanted.is_empty() {
                self.ask_for_lease(wanted, cx);
            }
        }
        // Changes for which no lease is requested again now are published without one.
        let locks = &self.merge.locks;
        let is_over = |place: Dot| !locks.is_held(place);
        for wait in self.folder.leasing.waiting.values_mut() {
            if let Stage::Taken { shown, again } = wait.stage
                && (cx.now.boot >= again || shown.is_some_and(is_over))
            {
                wait.stage = Stage::Free;
            }
        }
        lapsed
    }

    /// Releases the changes that need not wait any more.
    fn end_waits(&mut self, now: Now, store: Store<'_>) -> Vec<Item> {
        let waiting = self.folder.leasing.waiting.iter();
        let taken = waiting.filter(|(_, wait)| matches!(wait.stage, Stage::Taken { .. }));
        let taken: Vec<(RelPath, bool)> = taken
            .map(|(path, wait)| (path.clone(), wait.is_unanswered))
            .collect();
        let has_voters = self
            .peers
            .reachable_voters(now, &self.merge, &self.folder)
            .is_some();
        let mut ends = BTreeMap::new();
        for (path, is_unanswered) in taken {
            let is_stale = !self.folder.is_on_head(&path, store);
            // If enough voters can be reached, their answer decides whether the other device's lease has ended.
            let is_over = self.folder.leasing.is_wait_over(&path, now.boot) && (is_unanswered || !has_voters);
            if !is_over && !is_stale && self.takes_leases() {
                continue;
            }
            self.folder.leasing.set_stage(&path, Stage::Free);
            let grant = self
                .merge
                .open_lock_of_other(&path, store)
                .filter(|_| is_over && !is_stale);
            if let Some(grant) =
                grant.filter(|grant| !grant.item.durable && self.peers.get(&grant.holder).is_none())
            {
                ends.insert(grant.place, lapsed(&grant));
            }
        }
        ends.into_values().collect()
    }

    fn wants_lease(
        &self,
        path: &RelPath,
        change: &Change,
        draft: &Draft,
        now: Now,
        store: Store<'_>,
    ) -> bool {
        let due = match self.folder.leasing.waiting.get(path).map(|wait| wait.stage) {
            None => true,
            Some(Stage::Taken { shown, again }) => {
                now.boot >= again || shown.is_some_and(|place| !self.merge.locks.is_held(place))
            }
            Some(Stage::Asked(_) | Stage::Free | Stage::Barred) => false,
        };
        due && self.is_lockable(path, change, draft, store)
            && !self
                .holding
                .is_held_here(path, now, &self.merge, &self.folder, store)
    }

    /// Returns whether a change must wait for a lock: a change of an existing file that another device could change too; and
    /// any change, including a deletion, of a file on which another device has a lease, since it would have no effect. Where
    /// a lock is required, the user must acquire it.
    fn is_lockable(&self, path: &RelPath, change: &Change, draft: &Draft, store: Store<'_>) -> bool {
        if path.is_own()
            || change.is_import()
            || self.folder.work.is_busy(path)
            || self.folder.local.holds(path)
        {
            return false;
        }
        // An entry observed before an install looks like an edit of the installed one.
        if self.folder.is_outdated(path, change, store) {
            return false;
        }
        let other = self.merge.open_lock_of_other(path, store);
        // Only the mode or name of a suspect file is published, and a lease would let its bytes win afterwards.
        let is_automatic = self.folder.leasing.is_automatic
            && self.merge.replica.policy(path) == Policy::Auto
            && !self.folder.scrub.suspects.contains_key(path);
        if other.is_none() && !is_automatic || other.as_ref().is_some_and(|grant| grant.item.durable) {
            return false;
        }
        let (have, after) = (store.installed(path), change.after());
        let is_file = (have.as_ref()).is_some_and(|have| !matches!(have.entry.node, Node::Dir));
        // The checks below read more from the store, and most entries that change in large numbers are new.
        if other.is_none() && !(is_file && self.peers.has_editors(path, &self.merge)) {
            return false;
        }
        let is_copy = have.as_ref().is_some_and(|have| have.copy_of.is_some());
        let found = after.map(|after| {
            have.as_ref()
                .map_or(after.entry.clone(), |have| entry_over(have, after))
        });
        let is_same = have.as_ref().map(|have| &have.entry) == found.as_ref();
        if is_copy || is_same || !self.folder.is_on_head(path, store) {
            return false;
        }
        let Some((after, found)) = after.zip(found) else {
            return other.is_some();
        };
        let want = self.merge.want(path, store);
        if want.is_some_and(|want| want.is_met_by(&found)) {
            return false;
        }
        other.is_some() || !draft.was_moved(after)
    }

    /// Of a large number of changes, makes those wait on which another device has a lease; the others need no lock. For
    /// changes that have waited the maximum time, leases are requested in batches.
    fn wait_for_all(&mut self, draft: &Draft, cx: &mut Context<'_>) {
        if !self.merge.locks.any_of_others(self.merge.replica.me.short()) {
            return;
        }
        let changes = self.folder.local.queue().take(MAX_ITEMS);
        let wanted =
            changes.filter(|(path, change)| self.wants_lease(path, change, draft, cx.now, cx.store()));
        let wanted: Vec<RelPath> = wanted.map(|(path, _)| path.clone()).collect();
        let (mut over, waits): (Vec<RelPath>, _) = wanted
            .into_iter()
            .partition(|path| self.folder.leasing.is_wait_over(path, cx.now.boot));
        let next = over.split_off(batch_len(&over));
        self.wait_for_others(waits.into_iter().chain(next), cx);
        if !over.is_empty() {
            self.ask_for_lease(over, cx);
        }
    }

    /// Makes changes wait for other devices' leases on their files, and asks the holders to end them.
    fn wait_for_others(&mut self, paths: impl IntoIterator<Item = RelPath>, cx: &mut Context<'_>) {
        let mut asked = BTreeMap::new();
        for path in paths {
            let grant = self.merge.open_lock_of_other(&path, cx.store());
            if let Some(grant) = grant.filter(|grant| !grant.item.durable) {
                self.folder.wait_for(path, Some(&grant), cx.now);
                asked.insert(grant.place, grant);
            }
        }
        for grant in asked.into_values() {
            self.peers
                .request_release(&grant.holder, grant.item.resources, &self.merge, cx);
        }
    }

    fn ask_for_lease(&mut self, paths: Vec<RelPath>, cx: &mut Context<'_>) {
        let Some((needed, voters)) = self.peers.reachable_voters(cx.now, &self.merge, &self.folder) else {
            // No lease can be granted. Changes still wait for other devices' leases, but for nothing else.
            self.wait_for_others(paths, cx);
            return;
        };
        let mut trips: Vec<Duration> = voters
            .iter()
            .map(|voter| {
                self.folder
                    .leasing
                    .trips
                    .get(voter)
                    .copied()
                    .unwrap_or(UNKNOWN_TRIP)
            })
            .collect();
        trips.sort();
        let trip = trips.get(needed.saturating_sub(1)).filter(|_| needed > 0);
        let wait = (trip.copied().unwrap_or_default() * 4).clamp(MIN_WAIT, MAX_WAIT);
        let wanted = Wanted {
            resources: paths
                .iter()
                .filter_map(|path| Resource::file(path.clone()).ok())
                .collect(),
            durable: false,
            wait_until: None,
        };
        let lock = self.holding.ask_voters(wanted, &self.merge, cx);
        for path in &paths {
            let wait = self.folder.leasing.waiting.entry(path.clone()).or_default();
            wait.stage = Stage::Asked(lock);
        }
        let tried = Try {
            paths: paths.into_iter().collect(),
            started: cx.now.boot,
            until: cx.now.boot.after(wait),
            granted: None,
            is_complete: false,
        };
        self.folder.leasing.tries.insert(lock, tried);
    }

    /// Gives up a request that the voters did not answer, so that its changes are published without a lock, except those on
    /// whose files another device has a lease.
    pub(super) fn publish_without_lease(&mut self, lock: LockNo, cx: &mut Context<'_>) {
        let paths = self.folder.leasing.give_up(lock);
        if !self.takes_leases() {
            return;
        }
        self.wait_for_others(paths.iter().cloned(), cx);
        for path in paths {
            self.folder.leasing.note_unanswered(&path, cx.now.boot);
        }
    }

    /// Handles that the voters granted a lease.
    pub(in crate::engine) fn lease_granted(
        &mut self,
        lock: LockNo,
        certificate: Certificate,
        has: BTreeMap<ShortId, u64>,
        cx: &mut Context<'_>,
    ) {
        self.peers.catch_up(
            certificate.votes.iter().map(|vote| vote.voter),
            &has,
            &self.merge,
            cx,
        );
        if let Some(tried) = self.folder.leasing.tries.get_mut(&lock) {
            tried.granted = Some(Granted {
                certificate,
                has,
                until: tried.until,
            });
        }
        self.folder.complete_tries(&self.merge.replica);
    }

    /// Handles that the voters refused a lease.
    pub(in crate::engine) fn lease_refused(&mut self, lock: LockNo, error: &LockError, cx: &mut Context<'_>) {
        let LockError::Busy {
            holder, resources, ..
        } = error
        else {
            self.publish_without_lease(lock, cx);
            return;
        };
        let Some(tried) = self.folder.leasing.tries.remove(&lock) else {
            return;
        };
        let mut taken = BTreeSet::new();
        for path in tried.paths {
            if !resources.iter().any(|resource| resource.covers(&path)) {
                // A lease for this file is requested again without the others.
                self.folder.leasing.waiting.remove(&path);
                continue;
            }
            match self.merge.open_lock_of_other(&path, cx.store()) {
                // The previous run requested the lease and crashed, so no other device can have it.
                None if *holder == self.merge.replica.me => self.folder.leasing.set_stage(&path, Stage::Free),
                Some(grant) if grant.item.durable => self.folder.leasing.set_stage(&path, Stage::Free),
                _ if self.folder.leasing.is_wait_over(&path, cx.now.boot) => {
                    self.folder.leasing.set_stage(&path, Stage::Free);
                }
                grant => {
                    taken.insert(path.clone());
                    self.folder.wait_for(path, grant.as_ref(), cx.now);
                }
            }
        }
        if !taken.is_empty() {
            self.peers
                .request_release(holder, resources.clone(), &self.merge, cx);
        }
    }

    /// Adds the granted leases to a draft event, if all events that the voters reported for their files are present and the
    /// changes are based on the newest versions; returns the leases and their files.
    pub(in crate::engine) fn record_leases(
        &mut self,
        draft: &mut Draft,
        now: Now,
        store: Store<'_>,
    ) -> (Vec<LockNo>, BTreeSet<RelPath>) {
        let granted = self
            .folder
            .leasing
            .tries
            .iter()
            .filter(|(_, tried)| tried.is_complete);
        let granted: Vec<LockNo> = granted.map(|(lock, _)| *lock).collect();
        let (mut recorded, mut all) = (Vec::new(), BTreeSet::new());
        for lock in granted {
            let Some(tried) = self.folder.leasing.tries.get(&lock) else {
                continue;
            };
            let is_good = |path: &RelPath| {
                let change = self.folder.local.queued(path);
                change.is_some_and(|change| self.is_lockable(path, change, draft, store))
            };
            let is_valid = self
                .holding
                .manager
                .granted_until(lock)
                .is_some_and(|until| now.boot < until);
            if !is_valid || !tried.paths.iter().all(is_good) {
                let stale = tried.paths.iter().filter(|path| !is_good(path));
                let stale: Vec<RelPath> = stale.cloned().collect();
                self.holding.release_stale(lock, &stale, now, &mut self.folder);
                continue;
            }
            let Some(tried) = self.folder.leasing.tries.remove(&lock) else {
                continue;
            };
            self.record_lease(lock, &tried, draft, now, store);
            recorded.push(lock);
            all.extend(tried.paths);
        }
        (recorded, all)
    }
}

/// Returns how many of these files, from the first, fit into one lease.
fn batch_len(paths: &[RelPath]) -> usize {
    let mut bytes = 0;
    let fits = |path: &&RelPath| {
        bytes += path.as_bytes().len();
        bytes <= MAX_BATCH_BYTES
    };
    paths.iter().take(MAX_BATCH).take_while(fits).count()
}

/// Returns the item that ends another device's lease that was not renewed.
fn lapsed(grant: &Grant) -> Item {
    Item::LockEnd(LockEnd {
        grant: grant.place,
        reason: EndReason::Lapsed,
    })
}
