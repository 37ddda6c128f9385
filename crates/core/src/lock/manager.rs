//! The requesting side of locks, from the request to the end of a lock (docs/internals/locks.md).
//!
//! [`LockManager`] sends requests to voters, retries with a greater token if one was too low, waits if another device holds a
//! conflicting lock, and releases unsuccessful claims at every voter. Two things must be reported by its caller: whether all
//! events that the voters listed are present here ([`LockOutput::Granted`]), and when the ledger contains the lock
//! ([`LockManager::recorded`]) or its end ([`LockManager::release_lock`]).

mod steps;
mod types;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use self::steps::{Entry, Kind, Stage, Then, keeping};
pub use self::types::{AskNo, Electorate, LockError, LockNo, LockOutput, Wanted};
use super::claim::Claim;
use super::lease::Lease;
use super::voter::{Answer, Voted};
use crate::ids::DeviceId;
use crate::time::BootInstant;

/// How long voters keep a claim that is not renewed.
pub(crate) const LEASE: Duration = Duration::from_mins(1);
/// The first delay before asking a voter again that lacks an event, which is usually on its way; doubled each time up to
/// `NOT_YET_MAX`. After `NOT_YET_TRIES` the event is probably not coming, and the delay is doubled further.
const NOT_YET: Duration = Duration::from_millis(5);
const NOT_YET_MAX: Duration = Duration::from_millis(500);
const NOT_YET_TRIES: u32 = 30;
/// The delay before asking a voter again that could not be reached; doubled each time for locks that are held anyway.
const LOST: Duration = Duration::from_secs(2);
/// The longest delay.
const LONGEST: Duration = Duration::from_mins(10);
/// The delay before asking a voter again that refused to keep a lock.
const REFUSED: Duration = Duration::from_secs(10);

/// All locks that this device requests or holds. The voters' answers are passed to [`Self::handle_answer`]. After each call,
/// [`Self::poll_output`] must be called until it returns `None`.
#[derive(Debug)]
pub struct LockManager {
    me: DeviceId,
    entries: BTreeMap<LockNo, Entry>,
    asks: BTreeMap<AskNo, (LockNo, DeviceId, Kind)>,
    next: u64,
    out: VecDeque<LockOutput>,
}

/// A source of random bytes.
pub(super) type Fresh<'f> = &'f mut dyn FnMut() -> [u8; 16];

impl LockManager {
    /// The time limit for releasing a lock at the voters after the ledger contains its end.
    pub const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

    /// Creates a manager without locks.
    #[must_use]
    pub const fn new(me: DeviceId) -> Self {
        Self {
            me,
            entries: BTreeMap::new(),
            asks: BTreeMap::new(),
            next: 0,
            out: VecDeque::new(),
        }
    }

    /// Requests a lock. [`LockOutput::Granted`] or [`LockOutput::Failed`] follows.
    pub fn acquire_lock(
        &mut self,
        wanted: Wanted,
        electorate: Electorate,
        now: BootInstant,
        fresh: Fresh<'_>,
    ) -> LockNo {
        let above = electorate.highest;
        let lock = self.add(wanted, electorate, Stage::Waiting(now, above));
        self.ask_for(lock, now, fresh);
        lock
    }

    /// Restores a durable lock from the ledger after a start. [`LockOutput::Held`] follows once the voters have confirmed it, or
    /// [`LockOutput::Failed`].
    pub fn resume(&mut self, claim: Claim, electorate: Electorate, now: BootInstant) -> LockNo {
        let wanted = Wanted {
            resources: claim.resources.clone(),
            durable: claim.durable,
            wait_until: None,
        };
        let lease = Lease::unproven(claim.ttl, now);
        let lock = self.add(wanted, electorate, keeping(claim, lease));
        if let Some(entry) = self.entries.get_mut(&lock) {
            entry.resumed = true;
        }
        self.keep(lock, now);
        lock
    }

    /// Handles that the ledger contains the lock: if it is durable, the voters are asked to keep it without a time limit.
    pub fn recorded(&mut self, lock: LockNo, now: BootInstant) {
        let Some(entry) = self.entries.get_mut(&lock) else {
            return;
        };
        let Stage::Granted(claim, started) = &entry.stage else {
            return;
        };
        let lease = Lease::new(*started, claim.ttl);
        entry.stage = keeping(claim.clone(), lease);
        self.keep(lock, now);
    }

    /// Releases a lock at the voters. If the lock was granted but not recorded, `why` is the reason. If its end is in the ledger,
    /// the next holder must have `last` events of this holder's log.
    pub fn release_lock(&mut self, lock: LockNo, last: u64, why: Option<LockError>, now: BootInstant) {
        let Some(entry) = self.entries.get_mut(&lock) else {
            return;
        };
        match (&entry.stage, why) {
            (Stage::Waiting(..), why) => self.fail(lock, why.unwrap_or(LockError::Lapsed)),
            (Stage::Granted(..) | Stage::Asking(_), why) => {
                let error = why.unwrap_or(LockError::Lapsed);
                self.take_back(lock, Then::Fail(error), now);
            }
            (Stage::Keeping { claim, .. }, _) => {
                let claim = claim.clone();
                entry.lacking = 0;
                let again = entry.electorate.voters.iter().map(|voter| (*voter, now));
                entry.stage = Stage::Ending {
                    claim,
                    last,
                    freed: BTreeSet::new(),
                    again: again.collect(),
                    until: now.after(Self::RELEASE_TIMEOUT),
                };
                self.ask_again(lock, now);
            }
            (Stage::TakingBack { .. } | Stage::Ending { .. }, _) => {}
        }
    }

    /// Replaces the set of voters. The new voters know the locks that the previous ones granted.
    pub fn replace_voters(&mut self, electorate: &Electorate, now: BootInstant) {
        let locks: Vec<LockNo> = self.entries.keys().copied().collect();
        for lock in locks {
            self.meet_voters(lock, electorate, now);
        }
    }

    /// Handles that a voter can be reached again: pending requests to it are sent immediately. Locks that it should have are
    /// confirmed again, because its state may have been replaced by an old copy.
    pub fn voter_connected(&mut self, voter: &DeviceId, now: BootInstant) {
        for entry in self.entries.values_mut() {
            entry.lost.remove(voter);
            match &mut entry.stage {
                Stage::Keeping {
                    again, held, claim, ..
                } if (!*held || claim.durable) && entry.electorate.voters.contains(voter) => {
                    again.insert(*voter, now);
                }
                Stage::Keeping { again, .. } | Stage::Ending { again, .. } => {
                    again.entry(*voter).and_modify(|at| *at = now);
                }
                Stage::Waiting(at, _) if entry.electorate.voters.contains(voter) => *at = now,
                Stage::Waiting(..) | Stage::Asking(_) | Stage::Granted(..) | Stage::TakingBack { .. } => {}
            }
        }
    }

    /// Removes a lock that has ended without contacting its voters, which learn of the end from the ledger.
    pub fn forget(&mut self, lock: LockNo) {
        self.entries.remove(&lock);
        self.asks.retain(|_, (of, ..)| *of != lock);
    }

    /// Handles that a voter refuses all requests of this device: it is not asked again for locks that it should keep, until it
    /// reconnects.
    pub fn handle_refused(&mut self, ask: AskNo, now: BootInstant, fresh: Fresh<'_>) {
        let lock = self.asks.get(&ask).map(|(lock, ..)| *lock);
        let entry = lock.and_then(|lock| self.entries.get(&lock));
        match entry.map(|entry| (&entry.stage, entry.resumed)) {
            Some((Stage::Keeping { held: true, .. }, _) | (Stage::Keeping { .. }, true)) => {
                self.asks.remove(&ask);
            }
            _ => self.handle_answer(ask, None, now, fresh),
        }
    }

    /// Handles a voter's answer; `None` if there was none.
    pub fn handle_answer(&mut self, ask: AskNo, answer: Option<Voted>, now: BootInstant, fresh: Fresh<'_>) {
        let Some((lock, voter, kind)) = self.asks.remove(&ask) else {
            return;
        };
        let Some(entry) = self.entries.get_mut(&lock) else {
            return;
        };
        match (&mut entry.stage, kind) {
            (Stage::Asking(attempt), Kind::Acquire) => {
                let progress = match &answer {
                    Some(voted) => {
                        let group = entry.electorate.group;
                        attempt.handle_answer(&group, &voter, &voted.answer, voted.sig, now)
                    }
                    None => attempt.handle_lost(&voter, now),
                };
                if let Some(voted) = answer.filter(|voted| voted.answer == Answer::Granted) {
                    for (log, size) in voted.has {
                        let known = entry.has.entry(log).or_default();
                        *known = size.max(*known);
                    }
                }
                self.progress(lock, progress, now, fresh);
            }
            (Stage::TakingBack { open, .. }, _) => {
                open.remove(&ask);
            }
            (
                Stage::Keeping {
                    claim,
                    lease,
                    again,
                    held,
                    freed,
                    ..
                },
                Kind::Renew(round),
            ) => match answer.map(|voted| voted.answer) {
                Some(Answer::Granted) => {
                    entry.lost.remove(&voter);
                    freed.remove(&voter);
                    if lease.handle_granted(&voter, round) && !std::mem::replace(held, true) {
                        self.out.push_back(LockOutput::Held { lock });
                    }
                }
                Some(Answer::NotYet) => drop(again.insert(voter, now.after(not_yet(&mut entry.lacking)))),
                // The voter's answer stays the same until new voters are chosen or this device's permissions change.
                Some(Answer::Forgot | Answer::Denied) => {}
                // The voter has seen a greater token, so it will never keep this lock again. The other voters either suffice or
                // do not.
                Some(Answer::Stale { .. }) => drop(freed.insert(voter)),
                Some(Answer::Busy { token, .. }) if token > claim.token => drop(freed.insert(voter)),
                Some(_) => drop(again.insert(voter, now.after(REFUSED))),
                None => {
                    let lost = entry.lost.entry(voter).or_default();
                    let tries = if *held || entry.resumed { *lost } else { 0 };
                    *lost = lost.saturating_add(1);
                    again.insert(voter, now.after(doubled(LOST, tries, LONGEST)));
                }
            },
            (Stage::Ending { freed, again, .. }, Kind::Release) => match answer.map(|voted| voted.answer) {
                Some(Answer::Done | Answer::Gone) => drop(freed.insert(voter)),
                Some(Answer::NotYet) => drop(again.insert(voter, now.after(not_yet(&mut entry.lacking)))),
                Some(_) | None => drop(again.insert(voter, now.after(LOST))),
            },
            _ => {}
        }
        self.go_on(lock, now, fresh);
    }

    /// Performs the actions that are due.
    pub fn handle_timeout(&mut self, now: BootInstant, fresh: Fresh<'_>) {
        let locks: Vec<LockNo> = self.entries.keys().copied().collect();
        for lock in locks {
            self.go_on(lock, now, fresh);
        }
    }

    /// Returns the next output; to be called until it returns `None`.
    pub fn poll_output(&mut self) -> Option<LockOutput> {
        self.out.pop_front()
    }

    /// Returns the next deadline.
    #[must_use]
    pub fn poll_timeout(&self) -> Option<BootInstant> {
        let due = |entry: &Entry| match &entry.stage {
            Stage::Asking(attempt) => Some(attempt.deadline()),
            Stage::TakingBack { until, .. } => Some(*until),
            Stage::Waiting(at, _) => Some(*at),
            Stage::Granted(..) => None,
            Stage::Keeping {
                lease,
                again,
                held,
                claim,
                renew_at,
                ..
            } => {
                let ends = (!held || !claim.durable) && !entry.resumed;
                let over = lease.until().filter(|_| ends).into_iter().chain(*renew_at);
                again.values().min().copied().into_iter().chain(over).min()
            }
            Stage::Ending { again, until, .. } => {
                again.values().min().map(|at| *at.min(until)).or(Some(*until))
            }
        };
        self.entries.values().filter_map(due).min()
    }

    /// Returns until when a granted lock may be recorded; after that, the voters may grant it to others.
    #[must_use]
    pub fn granted_until(&self, lock: LockNo) -> Option<BootInstant> {
        match &self.entries.get(&lock)?.stage {
            Stage::Granted(claim, started) => Lease::new(*started, claim.ttl).until(),
            _ => None,
        }
    }

    /// Returns whether a lock is held: the voters have granted it, and it has not expired.
    #[must_use]
    pub fn holds(&self, lock: LockNo, now: BootInstant) -> bool {
        let stage = self.entries.get(&lock).map(|entry| &entry.stage);
        matches!(stage, Some(Stage::Keeping { lease, held: true, .. }) if lease.holds(now))
    }
}

/// Returns the next delay for a voter that lacked an event `lacking` times in a row.
fn not_yet(lacking: &mut u32) -> Duration {
    let tries = *lacking;
    *lacking = tries.saturating_add(1);
    match tries.checked_sub(NOT_YET_TRIES) {
        None => doubled(NOT_YET, tries, NOT_YET_MAX),
        Some(more) => doubled(NOT_YET_MAX, more, LONGEST),
    }
}

/// Returns a delay after doubling it this many times.
fn doubled(first: Duration, times: u32, longest: Duration) -> Duration {
    first.saturating_mul(1 << times.min(20)).min(longest)
}

#[cfg(test)]
mod tests;
