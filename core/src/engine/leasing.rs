//! Automatic locks, which are taken for a save without a request by the user (docs/internals/locks.md).
//!
//! Before a change of an existing file is published, it waits for a lock on the file: a **lease**. It waits a
//! fraction of a second for the voters ([`MAX_WAIT`]), and longer only if another device has a lease: then that
//! device is asked to end it, and its changes come first. Without a lock the change is published anyway. A lease is
//! recorded in the same event as its save. It is held while saves continue, and ends soon after the last one.
//!
//! Only the items in the ledger are durable: after a start, the leases of the previous run are ended.

mod asking;
mod awaiting_lock;
mod ending;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::holding::Granted;
use super::{Context, Folder, Parts, Replica, below};
use crate::ids::{DeviceId, Dot};
use crate::lock::{AskNo, LockNo, Resource};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of files of one lease; if more change at once, none is locked.
const MAX_BATCH: usize = 64;
/// The maximum total length of their paths, in bytes.
const MAX_BATCH_BYTES: usize = 48 << 10;
/// The maximum number of waiting changes. Further ones are published without a lock, unless another device has a lease on
/// their files.
const MAX_WAITING: usize = 1_024;
/// The limits of the time that a save waits for voters, which is four times their last response time.
const MIN_WAIT: Duration = Duration::from_millis(50);
const MAX_WAIT: Duration = Duration::from_millis(300);
/// The assumed response time of a voter that has not answered yet.
const UNKNOWN_TRIP: Duration = Duration::from_millis(75);
/// The number of late answers in a row after which saves do not wait for a voter any more, and for how long they do not.
const MAX_MISSES: u32 = 2;
const MISSED: Duration = Duration::from_mins(1);
/// How long a save waits for another device's lease, which ends within 60 s unless it is renewed; clocks may differ in speed
/// by five per cent.
const LAPSE: Duration = Duration::from_secs(63);
/// The reason reported for a change that waits for another device's lease.
const TAKEN: &str = "another device is editing this file; your change will sync within a minute";
/// The reason reported for a change that requires a lock.
const BARRED: &str = "it was changed without the required lock; to sync the change, run: syncctl lock PATH";
/// The time before another device's lease is requested again; doubled each time, up to `MAX_PAUSE`.
const PAUSE: Duration = Duration::from_millis(250);
const MAX_PAUSE: Duration = Duration::from_secs(5);
/// How long a lease is held after the last save.
const HOLD_TIME: Duration = Duration::from_secs(30);

/// This device's leases, and the changes that wait for locks.
#[derive(Debug)]
pub(super) struct Leasing {
    is_automatic: bool,
    tries: BTreeMap<LockNo, Try>,
    waiting: BTreeMap<RelPath, Wait>,
    /// This device's leases, by the items that recorded them.
    held: BTreeMap<Dot, Held>,
    /// The open requests to voters, with the times when they were sent.
    asked: BTreeMap<AskNo, (DeviceId, BootInstant)>,
    /// The last response time of each voter.
    trips: BTreeMap<DeviceId, Duration>,
    misses: BTreeMap<DeviceId, Misses>,
    /// Whether the leases of the previous run have been ended.
    is_swept: bool,
}

/// The number of a voter's late answers in a row, and the time of the last one.
#[derive(Debug, Default)]
struct Misses {
    count: u32,
    last: BootInstant,
}

/// A request for a lease.
#[derive(Debug)]
struct Try {
    paths: BTreeSet<RelPath>,
    started: BootInstant,
    until: BootInstant,
    granted: Option<Granted>,
    /// Whether all events that the voters reported for the files are present.
    is_complete: bool,
}

/// A change that waits to be published.
#[derive(Debug)]
struct Wait {
    stage: Stage,
    /// Until when it waits for another device's lease, and the time before that is requested again.
    until: Option<BootInstant>,
    pause: Duration,
    /// Whether the voters' last answers left open whether another device still has the lease.
    is_unanswered: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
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
struct Held {
    lock: LockNo,
    resources: Vec<Resource>,
    used_at: BootInstant,
}

impl Held {
    /// Returns when it ends unless it is used before.
    fn idle_at(&self) -> BootInstant {
        self.used_at.after(HOLD_TIME)
    }
}

impl Default for Wait {
    fn default() -> Self {
        Self {
            stage: Stage::Free,
            until: None,
            pause: PAUSE,
            is_unanswered: false,
        }
    }
}

impl Leasing {
    pub(super) const fn set_automatic(&mut self, is_automatic: bool) {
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
    pub(super) fn clear(&mut self) {
        *self = Self::new(self.is_automatic);
    }

    /// Returns whether a change at a path must not be published yet; `is_dir`: the path is a directory after it.
    pub(super) fn blocks(&self, path: &RelPath, is_dir: bool) -> bool {
        self.is_any_near(path, is_dir, |stage| stage != Stage::Free)
    }

    /// Returns whether no change waits.
    pub(super) fn is_idle(&self) -> bool {
        self.waiting.is_empty()
    }

    /// Returns whether a change at a path can be published: it does not wait, or what it waited for was granted.
    pub(super) fn allows_publishing(&self, path: &RelPath, is_dir: bool) -> bool {
        !self.is_any_near(path, is_dir, |stage| match stage {
            Stage::Free => false,
            Stage::Taken { .. } | Stage::Barred => true,
            Stage::Asked(lock) => self.tries.get(&lock).is_some_and(|tried| !tried.is_complete),
        })
    }

    /// Returns whether a predicate holds for a change that waits at a path, or above or below it where one replaced the
    /// other. If only half of a replacement of a file by a directory, or the reverse, were published, it would turn the other
    /// half into a conflict copy.
    fn is_any_near(&self, path: &RelPath, is_dir: bool, is_so: impl Fn(Stage) -> bool) -> bool {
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
        let is_taken = matches!(wait.stage, Stage::Taken { .. });
        is_taken.then(|| wait.until.map_or(LAPSE, |until| until.since(now)))
    }

    /// Returns the changes that wait for another device's lease or for a lock by the user, with the reason to report.
    pub(super) fn stuck(&self) -> impl Iterator<Item = (RelPath, String)> {
        let all = self.waiting.iter();
        all.filter_map(|(path, wait)| match wait.stage {
            Stage::Taken { .. } => Some((path.clone(), TAKEN.to_owned())),
            Stage::Barred => Some((path.clone(), BARRED.to_owned())),
            Stage::Asked(_) | Stage::Free => None,
        })
    }

    /// Returns whether a granted lease is ready to be published.
    pub(super) fn is_ready(&self) -> bool {
        self.tries.values().any(|tried| tried.is_complete)
    }

    /// Returns whether a lock was requested as a lease.
    pub(super) fn asks_for(&self, lock: LockNo) -> bool {
        self.tries.contains_key(&lock)
    }

    /// Removes a lease that has ended.
    pub(super) fn forget(&mut self, place: Dot) {
        self.held.remove(&place);
    }

    pub(super) fn is_lease(&self, place: Dot) -> bool {
        self.held.contains_key(&place)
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
    pub(super) fn note_asked(&mut self, ask: AskNo, voter: DeviceId, now: BootInstant) {
        self.asked.insert(ask, (voter, now));
    }

    /// Records a voter's answer, or that it cannot answer.
    pub(super) fn note_answer(&mut self, ask: AskNo, is_answer: bool, now: BootInstant) {
        if let Some((voter, at)) = self.asked.remove(&ask)
            && is_answer
        {
            self.trips.insert(voter, now.since(at));
            self.misses.remove(&voter);
        }
    }

    /// Returns whether saves wait for a connected voter, because it usually answers in time.
    fn is_prompt(&self, voter: &DeviceId, now: BootInstant) -> bool {
        let missed = |misses: &Misses| misses.count >= MAX_MISSES && now < misses.last.after(MISSED);
        !self.misses.get(voter).is_some_and(missed)
    }

    /// Returns the time of the next step; `next_at`: when the next change can be published.
    pub(super) fn deadline(&self, next_at: Option<BootInstant>) -> Option<(BootInstant, &'static str)> {
        let open = self.tries.values().filter(|tried| !tried.is_complete);
        let tries = open.map(|tried| tried.until);
        let waiting = self.waiting.values().filter_map(|wait| match wait.stage {
            Stage::Taken { again, .. } => Some(again.max(next_at?)),
            Stage::Asked(_) | Stage::Free | Stage::Barred => None,
        });
        let held = self.held.values().map(Held::idle_at);
        let all = tries.chain(waiting).chain(held);
        all.min().map(|at| (at, "go on with leases"))
    }

    /// Gives up a request, so that its changes can be published without a lock, and returns their paths.
    fn give_up(&mut self, lock: LockNo) -> BTreeSet<RelPath> {
        let paths = self
            .tries
            .remove(&lock)
            .map(|tried| tried.paths)
            .unwrap_or_default();
        for path in &paths {
            self.set_stage(path, Stage::Free);
        }
        paths
    }

    /// Returns whether a change has waited the maximum time for another device's lease.
    fn is_wait_over(&self, path: &RelPath, now: BootInstant) -> bool {
        let until = self.waiting.get(path).and_then(|wait| wait.until);
        until.is_some_and(|until| now >= until)
    }

    /// Records that the voters' answers left open whether another device still has a lease; if the maximum time is over, the
    /// wait ends.
    fn note_unanswered(&mut self, path: &RelPath, now: BootInstant) {
        let Some(wait) = self.waiting.get_mut(path) else {
            return;
        };
        wait.is_unanswered = true;
        if let (Stage::Taken { again, .. }, Some(until)) = (&mut wait.stage, wait.until)
            && now >= until
        {
            *again = now;
        }
    }

    fn set_stage(&mut self, path: &RelPath, stage: Stage) {
        if let Some(wait) = self.waiting.get_mut(path) {
            wait.stage = stage;
        }
    }

    /// Records which voters did not answer a request in time.
    fn note_misses(&mut self, started: BootInstant, now: BootInstant) {
        let late = self.asked.values().filter(|(_, at)| *at >= started);
        let late: BTreeSet<DeviceId> = late.map(|(voter, _)| *voter).collect();
        for voter in late {
            let misses = self.misses.entry(voter).or_default();
            misses.count = misses.count.saturating_add(1);
            misses.last = now;
        }
    }
}

impl Folder {
    /// Removes the entries of changes that no longer wait to be published.
    fn forget_done(&mut self) {
        let local = &self.local;
        self.leasing
            .waiting
            .retain(|path, _| local.queued(path).is_some());
    }

    /// Marks the requests for which all events that the voters reported are present.
    fn complete_tries(&mut self, replica: &Replica) {
        let open = self.leasing.tries.iter().filter(|(_, tried)| !tried.is_complete);
        let complete = open.filter(|(_, tried)| {
            let granted = tried.granted.as_ref();
            granted.is_some_and(|granted| replica.missing(&granted.has).is_none())
        });
        let complete: Vec<LockNo> = complete.map(|(lock, _)| *lock).collect();
        for lock in complete {
            if let Some(tried) = self.leasing.tries.get_mut(&lock) {
                tried.is_complete = true;
            }
        }
    }
}

impl Parts {
    /// Returns whether this device takes leases now.
    fn takes_leases(&self) -> bool {
        !self.folder.rests() && self.may_hold().is_ok()
    }

    /// Advances the requests for leases, and ends leases that are no longer used.
    pub(super) fn lease(&mut self, cx: &mut Context<'_>) {
        self.end_leases(cx);
        self.folder.forget_done();
        self.folder.complete_tries(&self.merge.replica);
        let takes = self.takes_leases();
        let tries = self.folder.leasing.tries.iter();
        let is_over = |tried: &Try| {
            let mut paths = tried.paths.iter();
            match tried.is_complete {
                true => !paths.any(|path| self.folder.local.queued(path).is_some()),
                false => cx.now.boot >= tried.until,
            }
        };
        let over = tries.filter(|(_, tried)| !takes || is_over(tried));
        let over: Vec<LockNo> = over.map(|(lock, _)| *lock).collect();
        for lock in over {
            let tried = self.folder.leasing.tries.get(&lock);
            if let Some(started) = tried.filter(|t| t.granted.is_none()).map(|t| t.started) {
                self.folder.leasing.note_misses(started, cx.now.boot);
            }
            self.publish_without_lease(lock, cx);
            self.holding.release_try(lock, cx.now);
        }
    }
}
