//! Requests leases for the changes that wait for one, and records those that were granted.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::Holding;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::leases::{Granted, HeldLease, LeaseRequest, LeaseStage};
use crate::engine::folder::unpublished::change::Change;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::peers::Peers;
use crate::engine::peers::publishing::lapsed;
use crate::engine::timers;
use crate::ids::Dot;
use crate::ledger::{Item, LockGrant, MAX_ITEMS};
use crate::lock::{LockError, LockNo, Resource, Wanted};
use crate::rel_path::RelPath;
use crate::time::Now;

/// The maximum number of files of one lease; if more change at once, none is locked.
const MAX_BATCH: usize = 64;
/// The maximum total length of their paths, in bytes.
const MAX_BATCH_BYTES: usize = 48 << 10;
/// The maximum number of waiting changes. Further ones are published without a lock, unless another device has a lease on
/// their files.
const MAX_WAITING: usize = 1_024;

impl Holding {
    /// Adds the granted leases, and the ends of other devices' lapsed ones, to a draft, and requests the leases that are still
    /// missing. Returns the granted leases and their files.
    pub(in crate::engine) fn add_leases(
        &mut self,
        draft: &mut Draft,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> (Vec<LockNo>, BTreeSet<RelPath>) {
        let granted = self.record_leases(draft, cx.now, global, folder, peers, cx.store());
        let lapsed = self.ask_leases(draft, global, folder, peers, cx);
        lapsed.into_iter().for_each(|item| draft.add(item));
        granted
    }

    /// Notifies the lock manager that the event which records these leases was published.
    pub(in crate::engine) fn leases_published(&mut self, leases: Vec<LockNo>, now: Now) {
        for lock in leases {
            self.manager.recorded(lock, now.boot);
        }
    }

    /// Completes the requests for leases, and gives up those that are over.
    pub(in crate::engine) fn advance_tries(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        folder.leasing.forget_done(&folder.unpublished);
        folder.leasing.complete_requests(&global.replica);
        let takes = folder.state.takes_leases(global);
        let tries = folder.leasing.tries.iter();
        let is_over = |tried: &LeaseRequest| {
            let mut paths = tried.paths.iter();
            match tried.is_complete {
                true => !paths.any(|path| folder.unpublished.queue().get(path).is_some()),
                false => cx.now.boot >= tried.until,
            }
        };
        let over = tries.filter(|(_, tried)| !takes || is_over(tried));
        let over: Vec<LockNo> = over.map(|(lock, _)| *lock).collect();
        for lock in over {
            let tried = folder.leasing.tries.get(&lock);
            if let Some(started) = tried.filter(|t| t.granted.is_none()).map(|t| t.started) {
                folder.leasing.note_misses(started, cx.now.boot);
            }
            peers.publish_without_lease(lock, global, folder, cx);
            self.release_try(lock, cx.now);
        }
    }

    /// Releases a lease of which some files are no longer to be published under it; for the others a new one is requested.
    fn release_stale(&mut self, lock: LockNo, stale: &[RelPath], now: Now, folder: &mut Folder) {
        if let Some(tried) = folder.leasing.tries.remove(&lock) {
            for path in tried.paths {
                if stale.is_empty() || stale.contains(&path) {
                    folder.leasing.set_stage(&path, LeaseStage::Free);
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
        global: &GlobalState,
        folder: &Folder,
        store: Store<'_>,
    ) -> bool {
        let own = global
            .open_fences(path, store)
            .into_iter()
            .filter(|(_, holder)| *holder == global.replica.me);
        own.into_iter().any(|(dot, _)| {
            let lock = self.own.get(&dot);
            lock.is_some_and(|lock| !folder.leasing.is_lease(dot) || self.manager.holds(*lock, now.boot))
        })
    }

    fn record_lease(
        &mut self,
        (lock, tried): (LockNo, &LeaseRequest),
        draft: &mut Draft,
        now: Now,
        global: &GlobalState,
        folder: &mut Folder,
        store: Store<'_>,
    ) {
        let Some(Granted { certificate, .. }) = &tried.granted else {
            return;
        };
        let over = tried
            .paths
            .iter()
            .filter_map(|path| global.open_lock_of_other(path, store));
        let over: BTreeMap<_, _> = over.map(|grant| (grant.dot, grant)).collect();
        // These leases have lapsed, or the voters would not have granted this one.
        for grant in over.values().filter(|grant| !grant.item.durable) {
            draft.add(lapsed(grant));
        }
        let dot = draft.next_dot(global.replica.own_log().name);
        let resources = certificate.claim.resources.clone();
        let grant = LockGrant::new(certificate.clone(), None, String::new());
        draft.add(Item::LockGrant(grant));
        for path in &tried.paths {
            folder.leasing.set_stage(path, LeaseStage::Free);
        }
        self.hold_lease(dot, lock, resources, now, folder);
    }

    /// Requests leases for changes that are about to be published, and releases the changes whose wait is over. Returns the
    /// items that record lapsed leases of other devices.
    fn ask_leases(
        &mut self,
        draft: &Draft,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Vec<Item> {
        folder.leasing.forget_done(&folder.unpublished);
        let lapsed = peers.end_waits(cx.now, global, folder, cx.store());
        if folder.state.takes_leases(global) {
            let changes = folder.unpublished.queue().iter().take(MAX_ITEMS);
            let wanted = changes
                .filter(|&(path, change)| self.wants_lease((path, change), draft, global, folder, peers, cx));
            let wanted = wanted.map(|(path, _)| path.clone());
            let wanted: Vec<RelPath> = wanted.take(MAX_BATCH + 1).collect();
            let is_full = folder.leasing.waiting.len() >= MAX_WAITING;
            if !wanted.is_empty() && (is_full || batch_len(&wanted) < wanted.len()) {
                self.wait_for_all(draft, global, folder, peers, cx);
            } else if !wanted.is_empty() {
                self.ask_for_lease(wanted, global, folder, peers, cx);
            }
        }
        // Changes for which no lease is requested again now are published without one.
        let locks = &global.locks;
        let is_over = |dot: Dot| !locks.is_held(dot);
        for wait in folder.leasing.waiting.values_mut() {
            if let LeaseStage::Taken { shown, again } = wait.stage
                && (cx.now.boot >= again || shown.is_some_and(is_over))
            {
                wait.stage = LeaseStage::Free;
            }
        }
        lapsed
    }

    fn wants_lease(
        &self,
        (path, change): (&RelPath, &Change),
        draft: &Draft,
        global: &GlobalState,
        folder: &Folder,
        peers: &Peers,
        cx: &Context<'_>,
    ) -> bool {
        let (now, store) = (cx.now, cx.store());
        let due = match folder.leasing.waiting.get(path).map(|wait| wait.stage) {
            None => true,
            Some(LeaseStage::Taken { shown, again }) => {
                now.boot >= again || shown.is_some_and(|dot| !global.locks.is_held(dot))
            }
            Some(LeaseStage::Asked(_) | LeaseStage::Free | LeaseStage::Barred) => false,
        };
        due && peers.is_lockable(path, change, draft, global, folder, store)
            && !self.is_held_here(path, now, global, folder, store)
    }

    /// Of a large number of changes, makes those wait on which another device has a lease; the others need no lock. For
    /// changes that have waited the maximum time, leases are requested in batches.
    fn wait_for_all(
        &mut self,
        draft: &Draft,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        if !global.locks.any_of_others(global.replica.me.short()) {
            return;
        }
        let changes = folder.unpublished.queue().iter().take(MAX_ITEMS);
        let wanted = changes
            .filter(|&(path, change)| self.wants_lease((path, change), draft, global, folder, peers, cx));
        let wanted: Vec<RelPath> = wanted.map(|(path, _)| path.clone()).collect();
        let (mut over, waits): (Vec<RelPath>, _) = wanted
            .into_iter()
            .partition(|path| folder.leasing.is_wait_over(path, cx.now.boot));
        let next = over.split_off(batch_len(&over));
        peers.wait_for_others(waits.into_iter().chain(next), global, folder, cx);
        if !over.is_empty() {
            self.ask_for_lease(over, global, folder, peers, cx);
        }
    }

    fn ask_for_lease(
        &mut self,
        paths: Vec<RelPath>,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let Some((needed, voters)) = peers.reachable_voters(cx.now, global, folder) else {
            // No lease can be granted. Changes still wait for other devices' leases, but for nothing else.
            peers.wait_for_others(paths, global, folder, cx);
            return;
        };
        let mut trips: Vec<Duration> = voters
            .iter()
            .map(|voter| {
                folder
                    .leasing
                    .trips
                    .get(voter)
                    .copied()
                    .unwrap_or(timers::VOTER_INITIAL_RTT)
            })
            .collect();
        trips.sort();
        let trip = trips.get(needed.saturating_sub(1)).filter(|_| needed > 0);
        let wait =
            (trip.copied().unwrap_or_default() * 4).clamp(timers::LEASE_VOTE_MIN, timers::LEASE_VOTE_MAX);
        let wanted = Wanted {
            resources: paths
                .iter()
                .filter_map(|path| Resource::file(path.clone()).ok())
                .collect(),
            durable: false,
            wait_until: None,
        };
        let lock = self.ask_voters(wanted, global, cx);
        for path in &paths {
            let wait = folder.leasing.waiting.entry(path.clone()).or_default();
            wait.stage = LeaseStage::Asked(lock);
        }
        let tried = LeaseRequest {
            paths: paths.into_iter().collect(),
            started: cx.now.boot,
            until: cx.now.boot.after(wait),
            granted: None,
            is_complete: false,
        };
        folder.leasing.tries.insert(lock, tried);
    }

    /// Adds the granted leases to a draft event, if all events that the voters reported for their files are present and the
    /// changes are based on the newest versions; returns the leases and their files.
    fn record_leases(
        &mut self,
        draft: &mut Draft,
        now: Now,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &Peers,
        store: Store<'_>,
    ) -> (Vec<LockNo>, BTreeSet<RelPath>) {
        let granted = folder.leasing.tries.iter().filter(|(_, tried)| tried.is_complete);
        let granted: Vec<LockNo> = granted.map(|(lock, _)| *lock).collect();
        let (mut recorded, mut all) = (Vec::new(), BTreeSet::new());
        for lock in granted {
            let Some(tried) = folder.leasing.tries.get(&lock) else {
                continue;
            };
            let is_good = |path: &RelPath| {
                let change = folder.unpublished.queue().get(path);
                change.is_some_and(|change| peers.is_lockable(path, change, draft, global, folder, store))
            };
            let is_valid = self
                .manager
                .granted_until(lock)
                .is_some_and(|until| now.boot < until);
            if !is_valid || !tried.paths.iter().all(is_good) {
                let stale = tried.paths.iter().filter(|path| !is_good(path));
                let stale: Vec<RelPath> = stale.cloned().collect();
                self.release_stale(lock, &stale, now, folder);
                continue;
            }
            let Some(tried) = folder.leasing.tries.remove(&lock) else {
                continue;
            };
            self.record_lease((lock, &tried), draft, now, global, folder, store);
            recorded.push(lock);
            all.extend(tried.paths);
        }
        (recorded, all)
    }

    /// Adds a lease whose record is about to be published.
    fn hold_lease(
        &mut self,
        dot: Dot,
        lock: LockNo,
        resources: Vec<Resource>,
        now: Now,
        folder: &mut Folder,
    ) {
        self.own.insert(dot, lock);
        let used_at = now.boot;
        let held = HeldLease {
            lock,
            resources,
            used_at,
        };
        folder.leasing.held.insert(dot, held);
    }

    pub(in crate::engine) fn drop_lease(&mut self, dot: Dot, folder: &mut Folder) {
        self.own.remove(&dot);
        if let Some(held) = folder.leasing.held.remove(&dot) {
            self.manager.forget(held.lock);
            folder.leasing.is_swept = false;
        }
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
