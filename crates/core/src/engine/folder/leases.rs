//! Automatic locks, which are taken for a save without a request by the user (docs/internals/locks.md).
//!
//! Before a change of an existing file is published, it waits for a lock on the file: a **lease**. It waits a
//! fraction of a second for the voters ([`timers::LEASE_VOTE_MAX`]), and longer only if another device has a lease: then that
//! device is asked to end it, and its changes come first. Without a lock the change is published anyway. A lease is
//! recorded in the same event as its save. It is held while saves continue, and ends soon after the last one.
//!
//! Only the items in the ledger are durable: after a start, the leases of the previous run are ended.

pub(super) mod awaiting_lock;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::run_state::RunState;
use super::unpublished::Unpublished;
use super::work::Work;
use super::work::waiting::missing_copy;
use crate::engine::context::Store;
use crate::engine::context::lock_queries::Grant;
use crate::engine::context::path_map::below;
use crate::engine::global::GlobalState;
use crate::engine::replica::Replica;
use crate::engine::timers;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::lock::{AskNo, Certificate, LockNo, Resource};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// The number of late answers in a row after which saves do not wait for a voter any more.
const MAX_MISSES: u32 = 2;

/// The reason reported for a change that waits for another device's lease.
const TAKEN: &str = "another device is editing this file; your change will sync within a minute";
/// The reason reported for a change that requires a lock.
const BARRED: &str = "it was changed without the required lock; lock it to send the change";

/// This device's leases, and the changes that wait for locks.
#[derive(Debug)]
pub(in crate::engine) struct Leasing {
    pub(in crate::engine) is_automatic: bool,
    pub(in crate::engine) tries: BTreeMap<LockNo, LeaseRequest>,
    pub(in crate::engine) waiting: BTreeMap<RelPath, LeaseWait>,
    /// This device's leases, by the items that recorded them.
    pub(in crate::engine) held: BTreeMap<Dot, HeldLease>,
    /// The open requests to voters, with the times when they were sent.
    asked: BTreeMap<AskNo, (DeviceId, BootInstant)>,
    /// The last response time of each voter.
    pub(in crate::engine) trips: BTreeMap<DeviceId, Duration>,
    misses: BTreeMap<DeviceId, Misses>,
    /// Whether the leases of the previous run have been ended.
    pub(in crate::engine) is_swept: bool,
}

/// The number of a voter's late answers in a row, and the time of the last one.
#[derive(Debug, Default)]
struct Misses {
    count: u32,
    last: BootInstant,
}

/// The voters' grant, kept until all events that they reported are present.
#[derive(Debug)]
pub(in crate::engine) struct Granted {
    pub(in crate::engine) certificate: Certificate,
    pub(in crate::engine) has: BTreeMap<ShortId, u64>,
    pub(in crate::engine) until: BootInstant,
}

/// A request for a lease.
#[derive(Debug)]
pub(in crate::engine) struct LeaseRequest {
    pub(in crate::engine) paths: BTreeSet<RelPath>,
    pub(in crate::engine) started: BootInstant,
    pub(in crate::engine) until: BootInstant,
    pub(in crate::engine) granted: Option<Granted>,
    /// Whether all events that the voters reported for the files are present.
    pub(in crate::engine) is_complete: bool,
}

/// A change that waits to be published.
#[derive(Debug)]
pub(in crate::engine) struct LeaseWait {
    pub(in crate::engine) stage: LeaseStage,
    /// Until when it waits for another device's lease, and the time before that is requested again.
    pub(in crate::engine) until: Option<BootInstant>,
    pause: Duration,
    /// Whether the voters' last answers left open whether another device still has the lease.
    pub(in crate::engine) is_unanswered: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum LeaseStage {
    /// A lock was requested from the voters.
    Asked(LockNo),
    /// Another device has a lease; `shown`: the item that recorded it.
    Taken { shown: Option<Dot>, again: BootInstant },
    /// The change can be published, without a lock or with a granted one.
    Free,
    /// The change requires a lock, which the user must acquire.
    Barred,
}

#[derive(Debug)]
pub(in crate::engine) struct HeldLease {
    pub(in crate::engine) lock: LockNo,
    pub(in crate::engine) resources: Vec<Resource>,
    pub(in crate::engine) used_at: BootInstant,
}

impl HeldLease {
    /// Returns when it ends unless it is used before.
    pub(in crate::engine) fn idle_at(&self) -> BootInstant {
        self.used_at.after(timers::LEASE_IDLE)
    }
}

impl Default for LeaseWait {
    fn default() -> Self {
        Self {
            stage: LeaseStage::Free,
            until: None,
            pause: timers::LEASE_RETRY_MIN,
            is_unanswered: false,
        }
    }
}

impl Leasing {
    pub(in crate::engine) const fn set_automatic(&mut self, is_automatic: bool) {
        self.is_automatic = is_automatic;
    }

    pub(super) const fn new(is_automatic: bool) -> Self {
        Self {
            is_automatic,
            tries: BTreeMap::new(),
            waiting: BTreeMap::new(),
            held: BTreeMap::new(),
            asked: BTreeMap::new(),
            trips: BTreeMap::new(),
            misses: BTreeMap::new(),
            is_swept: false,
        }
    }

    /// Resets the state, because the group is left.
    pub(in crate::engine) fn clear(&mut self) {
        *self = Self::new(self.is_automatic);
    }

    /// Returns whether a change at a path must not be published yet; `is_dir`: the path is a directory after it.
    pub(super) fn blocks(&self, path: &RelPath, is_dir: bool) -> bool {
        self.is_any_near(path, is_dir, |stage| stage != LeaseStage::Free)
    }

    /// Returns whether no change waits.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns whether a change at a path can be published: it does not wait, or what it waited for was granted.
    pub(super) fn allows_publishing(&self, path: &RelPath, is_dir: bool) -> bool {
        !self.is_any_near(path, is_dir, |stage| match stage {
            LeaseStage::Free => false,
            LeaseStage::Taken { .. } | LeaseStage::Barred => true,
            LeaseStage::Asked(lock) => self.tries.get(&lock).is_some_and(|tried| !tried.is_complete),
        })
    }

    /// Returns whether a predicate holds for a change that waits at a path, or above or below it where one replaced the
    /// other. If only half of a replacement of a file by a directory, or the reverse, were published, it would turn the other
    /// half into a conflict copy.
    fn is_any_near(&self, path: &RelPath, is_dir: bool, is_so: impl Fn(LeaseStage) -> bool) -> bool {
        if self.waiting.is_empty() {
            return false;
        }
        let is_so_at = |path: &RelPath| self.waiting.get(path).is_some_and(|wait| is_so(wait.stage));
        let is_below = || below(&self.waiting, path).any(|(_, wait)| is_so(wait.stage));
        is_so_at(path) || path.ancestors().any(|dir| is_so_at(&dir)) || (!is_dir && is_below())
    }

    /// Returns the maximum time that a change at a path still waits for another device's lease; `None` if it does not wait
    /// for one.
    pub(super) fn waits_for_other(&self, path: &RelPath, now: BootInstant) -> Option<Duration> {
        let wait = self.waiting.get(path)?;
        let is_taken = matches!(wait.stage, LeaseStage::Taken { .. });
        is_taken.then(|| wait.until.map_or(timers::LEASE_LAPSE, |until| until.since(now)))
    }

    /// Returns the changes that wait for another device's lease or for a lock by the user, with the reason to report.
    pub(in crate::engine) fn stuck(&self) -> impl Iterator<Item = (RelPath, String)> {
        let all = self.waiting.iter();
        all.filter_map(|(path, wait)| match wait.stage {
            LeaseStage::Taken { .. } => Some((path.clone(), TAKEN.to_owned())),
            LeaseStage::Barred => Some((path.clone(), BARRED.to_owned())),
            LeaseStage::Asked(_) | LeaseStage::Free => None,
        })
    }

    /// Returns whether a granted lease is ready to be published.
    pub(in crate::engine) fn is_ready(&self) -> bool {
        self.tries.values().any(|tried| tried.is_complete)
    }

    /// Returns whether a lock was requested as a lease.
    pub(in crate::engine) fn asks_for(&self, lock: LockNo) -> bool {
        self.tries.contains_key(&lock)
    }

    /// Removes a lease that has ended.
    pub(in crate::engine) fn forget(&mut self, dot: Dot) {
        self.held.remove(&dot);
    }

    pub(in crate::engine) fn is_lease(&self, dot: Dot) -> bool {
        self.held.contains_key(&dot)
    }

    /// Handles that a change was published, which extends the leases on its path.
    pub(super) fn published(&mut self, path: &RelPath, now: BootInstant) {
        self.waiting.remove(path);
        for held in self.held.values_mut() {
            if held.resources.iter().any(|resource| resource.covers(path)) {
                held.used_at = now;
            }
        }
    }

    /// Records a request to a voter.
    pub(in crate::engine) fn note_asked(&mut self, ask: AskNo, voter: DeviceId, now: BootInstant) {
        self.asked.insert(ask, (voter, now));
    }

    /// Records a voter's answer, or that it cannot answer.
    pub(in crate::engine) fn note_answer(&mut self, ask: AskNo, is_answer: bool, now: BootInstant) {
        if let Some((voter, at)) = self.asked.remove(&ask)
            && is_answer
        {
            self.trips.insert(voter, now.since(at));
            self.misses.remove(&voter);
        }
    }

    /// Returns whether saves wait for a connected voter, because it usually answers in time.
    pub(in crate::engine) fn is_prompt(&self, voter: &DeviceId, now: BootInstant) -> bool {
        let missed = |misses: &Misses| {
            misses.count >= MAX_MISSES && now < misses.last.after(timers::SLOW_VOTER_BACKOFF)
        };
        !self.misses.get(voter).is_some_and(missed)
    }

    /// Returns the time of the next step; `next_at`: when the next change can be published.
    pub(super) fn deadline(&self, next_at: Option<BootInstant>) -> Option<(BootInstant, &'static str)> {
        let open = self.tries.values().filter(|tried| !tried.is_complete);
        let tries = open.map(|tried| tried.until);
        let waiting = self.waiting.values().filter_map(|wait| match wait.stage {
            LeaseStage::Taken { again, .. } => Some(again.max(next_at?)),
            LeaseStage::Asked(_) | LeaseStage::Free | LeaseStage::Barred => None,
        });
        let held = self.held.values().map(HeldLease::idle_at);
        let all = tries.chain(waiting).chain(held);
        all.min().map(|at| (at, "go on with leases"))
    }

    /// Gives up a request, so that its changes can be published without a lock, and returns their paths.
    pub(in crate::engine) fn give_up(&mut self, lock: LockNo) -> BTreeSet<RelPath> {
        let paths = self
            .tries
            .remove(&lock)
            .map(|tried| tried.paths)
            .unwrap_or_default();
        for path in &paths {
            self.set_stage(path, LeaseStage::Free);
        }
        paths
    }

    /// Returns whether a change has waited the maximum time for another device's lease.
    pub(in crate::engine) fn is_wait_over(&self, path: &RelPath, now: BootInstant) -> bool {
        let until = self.waiting.get(path).and_then(|wait| wait.until);
        until.is_some_and(|until| now >= until)
    }

    /// Records that the voters' answers left open whether another device still has a lease; if the maximum time is over, the
    /// wait ends.
    pub(in crate::engine) fn note_unanswered(&mut self, path: &RelPath, now: BootInstant) {
        let Some(wait) = self.waiting.get_mut(path) else {
            return;
        };
        wait.is_unanswered = true;
        if let (LeaseStage::Taken { again, .. }, Some(until)) = (&mut wait.stage, wait.until)
            && now >= until
        {
            *again = now;
        }
    }

    pub(in crate::engine) fn set_stage(&mut self, path: &RelPath, stage: LeaseStage) {
        if let Some(wait) = self.waiting.get_mut(path) {
            wait.stage = stage;
        }
    }

    /// Records which voters did not answer a request in time.
    pub(in crate::engine) fn note_misses(&mut self, started: BootInstant, now: BootInstant) {
        let late = self.asked.values().filter(|(_, at)| *at >= started);
        let late: BTreeSet<DeviceId> = late.map(|(voter, _)| *voter).collect();
        for voter in late {
            let misses = self.misses.entry(voter).or_default();
            misses.count = misses.count.saturating_add(1);
            misses.last = now;
        }
    }

    /// Removes the entries of changes that no longer wait to be published.
    pub(in crate::engine) fn forget_done(&mut self, unpublished: &Unpublished) {
        self.waiting
            .retain(|path, _| unpublished.queue().contains_key(path));
    }

    /// Marks the requests for which all events that the voters reported are present.
    pub(in crate::engine) fn complete_requests(&mut self, replica: &Replica) {
        let open = self.tries.iter().filter(|(_, tried)| !tried.is_complete);
        let complete = open.filter(|(_, tried)| {
            let granted = tried.granted.as_ref();
            granted.is_some_and(|granted| replica.missing(&granted.has).is_none())
        });
        let complete: Vec<LockNo> = complete.map(|(lock, _)| *lock).collect();
        for lock in complete {
            if let Some(tried) = self.tries.get_mut(&lock) {
                tried.is_complete = true;
            }
        }
    }

    /// Makes a change wait for another device's lease.
    pub(in crate::engine) fn wait_for(&mut self, path: RelPath, grant: Option<&Grant>, now: Now) {
        let wait = self.waiting.entry(path).or_default();
        let until = *wait.until.get_or_insert(now.boot.after(timers::LEASE_LAPSE));
        let again = now.boot.after(wait.pause);
        wait.stage = LeaseStage::Taken {
            shown: grant.map(|grant| grant.dot),
            again: if now.boot < until { again.min(until) } else { again },
        };
        wait.pause = (wait.pause * 2).min(timers::LEASE_RETRY_MAX);
        wait.is_unanswered = false;
    }

    /// Returns whether no change waits to be published under a lease.
    pub(in crate::engine) fn is_unused(&self, dot: Dot, unpublished: &Unpublished) -> bool {
        let held = self.held.get(&dot);
        let waits = |held: &HeldLease| {
            held.resources
                .iter()
                .any(|resource| self.waits_in(resource, unpublished))
        };
        held.is_some_and(|held| !waits(held))
    }

    /// Returns the leases without waiting changes: all of them, or those that overlap one of some resources.
    pub(in crate::engine) fn unused_leases(
        &self,
        among: Option<&[Resource]>,
        state: &RunState,
        unpublished: &Unpublished,
        global: &GlobalState,
    ) -> Vec<Dot> {
        if state.may_hold(global).is_err() {
            return Vec::new();
        }
        let overlaps =
            |own: &Resource| among.is_none_or(|others| others.iter().any(|other| own.overlaps(other)));
        let held = self.held.iter();
        let wanted = held.filter(|(_, held)| among.is_none() || held.resources.iter().any(overlaps));
        wanted
            .map(|(dot, _)| *dot)
            .filter(|dot| self.is_unused(*dot, unpublished))
            .collect()
    }
}

/// Returns whether the installed entry at a path is the current version, and all conflict copies are present.
pub(in crate::engine) fn is_on_head(work: &Work, path: &RelPath, store: Store<'_>) -> bool {
    if missing_copy(work, path, store).is_some() {
        return false;
    }
    let have = store.installed(path);
    let state = store.path_state(path).unwrap_or_default();
    match state.winner().filter(|winner| winner.entry.is_some()) {
        Some(winner) => have.is_some_and(|have| have.dots.contains(&winner.dot)),
        None => have.is_none(),
    }
}
