//! Locks that this device's user requests or holds: from the command to the ledger, and back to the voters
//! (docs/internals/locks.md).
//!
//! The [`LockManager`] sends the requests to the voters. A granted lock is recorded once all events that the voters know
//! for its path are present, in the ledger and on the disk (the *quorum read*), so the holder of a lock has the newest
//! version. A lock is released after its user's last changes were scanned and published, so the next holder has those.

pub(in crate::engine) mod acquiring;
pub(in crate::engine) mod ending;
mod leases;
mod moving;
mod releasing;
mod requests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::leases::Granted;
use crate::engine::folder::locks::LockMove;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, LockReply, LockReport, LookNo};
use crate::engine::peers::Peers;
use crate::engine::timers;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::lock::{AskNo, Certificate, LockError, LockManager, LockNo, Resource, Voted};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// This device's part as a holder of locks.
#[derive(Debug)]
pub(in crate::engine) struct Holding {
    pub(in crate::engine) manager: LockManager,
    pub(in crate::engine) wishes: BTreeMap<LockNo, Wish>,
    /// This device's locks, by the items that recorded them.
    pub(in crate::engine) own: BTreeMap<Dot, LockNo>,
    /// Locks to be released once their paths were examined.
    pub(in crate::engine) ending: BTreeMap<Dot, Ending>,
    /// When locks are to be released because they expire.
    pub(in crate::engine) expires: BTreeMap<Dot, BootInstant>,
    /// Refused commands whose conflicting lock is not in the ledger yet, with the time until which to wait for it.
    refused: Vec<(CommandId, LockError, BootInstant)>,
    pub(in crate::engine) lock_moves: LockMoves,
    looks: u64,
    /// The hash of the set of voters that the manager knows.
    voters: [u8; 32],
}

/// A lock that the user requested.
#[derive(Debug)]
pub(in crate::engine) struct Wish {
    pub(in crate::engine) command: CommandId,
    pub(in crate::engine) resource: Resource,
    pub(in crate::engine) until_ms: Option<u64>,
    pub(in crate::engine) note: String,
    pub(in crate::engine) granted: Option<Granted>,
    /// The item that recorded it, once it is in the ledger.
    pub(in crate::engine) dot: Option<Dot>,
}

impl Wish {
    pub(in crate::engine) const fn new(
        command: CommandId,
        resource: Resource,
        until_ms: Option<u64>,
        note: String,
    ) -> Self {
        Self {
            command,
            resource,
            until_ms,
            note,
            granted: None,
            dot: None,
        }
    }
}

#[derive(Debug)]
pub(in crate::engine) struct Ending {
    pub(in crate::engine) command: Option<CommandId>,
    look: LookNo,
    pub(in crate::engine) is_looked: bool,
    pub(in crate::engine) until: BootInstant,
    /// The lock as it was, once its end is in the ledger.
    pub(in crate::engine) report: Option<LockReport>,
}

/// The locks that are being moved.
#[derive(Debug, Default)]
pub(in crate::engine) struct LockMoves {
    /// By the item that granted the old lock.
    pub(in crate::engine) moves: BTreeMap<Dot, LockMove>,
    /// The state of the ledger and the number of peers at the last attempt.
    pub(in crate::engine) tried_at: (u64, usize),
}

impl LockMoves {
    pub(in crate::engine) fn deadline(&self) -> Option<BootInstant> {
        let times = self
            .moves
            .values()
            .flat_map(|moving| [moving.due, moving.last_try]);
        times.flatten().min()
    }

    /// Returns the new paths that could not be locked, with the reason to report.
    pub(in crate::engine) fn stuck(&self) -> impl Iterator<Item = (RelPath, String)> {
        let failed = self
            .moves
            .values()
            .filter(|moving| !moving.is_acquired && moving.attempts > 1);
        failed.map(|LockMove { from, to, .. }| {
            let reason = format!("your lock on {from} has not followed its move yet; to see why, lock {to}");
            (to.path().clone(), reason)
        })
    }
}

impl Holding {
    pub(in crate::engine) fn new(me: DeviceId) -> Self {
        Self {
            manager: LockManager::new(me),
            wishes: BTreeMap::new(),
            own: BTreeMap::new(),
            ending: BTreeMap::new(),
            expires: BTreeMap::new(),
            refused: Vec::new(),
            lock_moves: LockMoves::default(),
            looks: 0,
            voters: [0; 32],
        }
    }

    pub(in crate::engine) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let reading = self.wishes.values().filter_map(|wish| wish.granted.as_ref());
        let reading = reading.map(|granted| granted.until);
        let ending = self.ending.values().filter(|ending| ending.report.is_none());
        let ending = ending.map(|ending| ending.until);
        let refused = self.refused.iter().map(|(.., until)| *until);
        let asked = self.manager.poll_timeout().into_iter().chain(refused);
        let all = reading
            .chain(ending)
            .chain(self.expires.values().copied())
            .chain(self.lock_moves.deadline())
            .chain(asked);
        all.min().map(|at| (at, "go on with locks"))
    }

    /// Resumes this device's locks after a start.
    pub(in crate::engine) fn start_holding(&mut self, now: Now, global: &GlobalState, store: Store<'_>) {
        self.meet_voters(now, global);
        for grant in global.held_locks(store) {
            if grant.holder == global.replica.me && grant.item.durable {
                self.resume_lock(&grant, now, global);
            }
        }
    }

    pub(in crate::engine) fn resume_lock(&mut self, grant: &Grant, now: Now, global: &GlobalState) {
        let claim = grant.item.certificate(global.replica.me).claim;
        let electorate = global.electorate();
        let lock = self.manager.resume(claim, electorate, now.boot);
        self.own.insert(grant.dot, lock);
        self.note_expiry(grant.dot, grant.item.until_ms, now);
    }

    /// Resets the state and fails all waiting commands, because the group is left.
    pub(in crate::engine) fn forget_holding(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let left = std::mem::replace(self, Self::new(global.replica.me));
        folder.leasing.clear();
        let wishes = left.wishes.into_values().map(|wish| wish.command);
        let ending = left.ending.into_values().filter_map(|ending| ending.command);
        let refused = left.refused.into_iter().map(|(command, ..)| command);
        for command in wishes.chain(ending).chain(refused).collect::<Vec<_>>() {
            cx.reply_lock(command, Err(CommandError::NoGroup));
        }
    }

    /// Drops a lock of this device that has ended according to the ledger.
    pub(in crate::engine) fn forget_lock(&mut self, dot: Dot, folder: &mut Folder, cx: &mut Context<'_>) {
        self.expires.remove(&dot);
        folder.leasing.forget(dot);
        if self.ending.contains_key(&dot) {
            return;
        }
        let Some(lock) = self.own.remove(&dot) else {
            return;
        };
        self.manager.forget(lock);
        if let Some(wish) = self.wishes.remove(&lock) {
            cx.reply_lock(wish.command, Err(CommandError::Lock(LockError::Lapsed)));
        }
    }

    pub(in crate::engine) fn reports(
        &self,
        now: Now,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Vec<LockReport> {
        let grants = global.held_locks(store).into_iter();
        let report = |grant: Grant| {
            let own = self.own.get(&grant.dot);
            LockReport {
                place: grant.dot,
                resources: grant.item.resources,
                holder: grant.holder,
                token: grant.item.token,
                durable: grant.item.durable,
                since_ms: grant.hlc.wall_ms(),
                until_ms: grant.item.until_ms,
                note: grant.item.note,
                is_own: grant.holder == global.replica.me,
                is_confirmed: own.is_some_and(|lock| self.manager.holds(*lock, now.boot)),
            }
        };
        grants.map(report).collect()
    }

    pub(in crate::engine) fn note_expiry(&mut self, dot: Dot, until_ms: Option<u64>, now: Now) {
        if let Some(until) = until_ms {
            let left = Duration::from_millis(until.saturating_sub(now.wall_ms));
            self.expires.insert(dot, now.boot.after(left));
        }
    }

    /// Handles a voter's answer, or the failure of the request.
    pub(in crate::engine) fn vote_answered(
        &mut self,
        ask: AskNo,
        voted: Option<Voted>,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        folder.leasing.note_answer(ask, voted.is_some(), cx.now.boot);
        let (random, manager) = (&mut *cx.random, &mut self.manager);
        manager.handle_answer(ask, voted, cx.now.boot, &mut || random.bytes16());
    }

    /// Passes a new set of voters to the manager.
    pub(in crate::engine) fn meet_voters(&mut self, now: Now, global: &GlobalState) {
        let group = global.replica.group.as_ref();
        let voters = group.and_then(|group| group.epoch_at(group.epoch()));
        if let Some(set) = voters.map(|voters| voters.set)
            && std::mem::replace(&mut self.voters, set) != set
        {
            let electorate = global.electorate();
            self.manager.replace_voters(&electorate, now.boot);
        }
    }

    pub(in crate::engine) fn lock_held(&mut self, lock: LockNo, global: &GlobalState, cx: &mut Context<'_>) {
        let Some(wish) = self.wishes.remove(&lock) else {
            return;
        };
        let report = self
            .reports(cx.now, global, cx.store())
            .into_iter()
            .find(|report| Some(report.place) == wish.dot);
        let reply = report
            .map(LockReply::Held)
            .ok_or(CommandError::Lock(LockError::Lapsed));
        cx.reply_lock(wish.command, reply);
    }

    /// Answers refused commands once the conflicting lock is known: its holder, its start and its note.
    pub(in crate::engine) fn answer_refused(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        if self.refused.is_empty() {
            return;
        }
        let reports = self.reports(cx.now, global, cx.store());
        for (command, error, until) in std::mem::take(&mut self.refused) {
            let known = match &error {
                LockError::Busy { token, .. } => reports.iter().find(|lock| lock.token == *token),
                _ => None,
            };
            let error = match known {
                Some(lock) => CommandError::Locked(Box::new(lock.clone())),
                None if cx.now.boot < until => {
                    self.refused.push((command, error, until));
                    continue;
                }
                None => CommandError::Lock(error),
            };
            cx.reply_lock(command, Err(error));
        }
    }

    pub(in crate::engine) fn lock_released(
        &mut self,
        lock: LockNo,
        by_majority: bool,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        let dot = self.own.iter().find(|(_, own)| **own == lock);
        let Some(dot) = dot.map(|(dot, _)| *dot) else {
            return;
        };
        self.own.remove(&dot);
        folder.leasing.forget(dot);
        if let Some(wish) = self.wishes.remove(&lock) {
            cx.reply_lock(wish.command, Err(CommandError::Lock(LockError::Lapsed)));
        }
        let Some(ending) = self.ending.remove(&dot) else {
            return;
        };
        if let (Some(id), Some(lock)) = (ending.command, ending.report) {
            cx.reply_lock(id, Ok(LockReply::Ended { lock, by_majority }));
        }
    }

    pub(in crate::engine) fn lock_granted(
        &mut self,
        lock: LockNo,
        certificate: Certificate,
        has: BTreeMap<ShortId, u64>,
        global: &GlobalState,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let until = cx.now.boot.after(timers::LOCK_SYNC_TIMEOUT);
        let until = self.manager.granted_until(lock).map_or(until, |at| at.min(until));
        peers.catch_up(certificate.votes.iter().map(|vote| vote.voter), &has, global, cx);
        if let Some(wish) = self.wishes.get_mut(&lock) {
            wish.granted = Some(Granted {
                certificate,
                has,
                until,
            });
        }
    }

    pub(in crate::engine) fn list_locks(
        &self,
        now: Now,
        global: &GlobalState,
        peers: &Peers,
        store: Store<'_>,
    ) -> Result<LockReply, CommandError> {
        let voters = peers.voters_report(global)?.voters;
        let mut locks = self.reports(now, global, store);
        locks.sort_by(|a, b| a.resources.cmp(&b.resources));
        Ok(LockReply::List { locks, voters })
    }

    pub(in crate::engine) fn holding_timeout(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) {
        let (random, manager) = (&mut *cx.random, &mut self.manager);
        manager.handle_timeout(cx.now.boot, &mut || random.bytes16());
        if folder.state.may_hold(global).is_err() {
            // Nothing may be published now, so expired locks wait.
            let later = cx.now.boot.after(timers::UNLOCK_PUBLISH_TIMEOUT);
            self.expires.values_mut().for_each(|at| *at = later.max(*at));
            return;
        }
        let over = self.expires.extract_if(.., |_, at| *at <= cx.now.boot);
        let over: Vec<Dot> = over.map(|(dot, _)| dot).collect();
        let locks = if over.is_empty() {
            Vec::new()
        } else {
            self.reports(cx.now, global, cx.store())
        };
        for lock in locks {
            if over.contains(&lock.place) && !self.ending.contains_key(&lock.place) {
                self.look_and_release(&lock, None, cx);
            }
        }
    }

    /// Returns the items that grant this device's locks, including automatic ones; in order.
    pub(in crate::engine) fn own_locks(&self) -> impl Iterator<Item = Dot> + '_ {
        self.own.keys().copied()
    }

    /// Returns the resources of this device's locks, including automatic ones.
    pub(in crate::engine) fn own_locked(&self, store: Store<'_>) -> BTreeSet<Resource> {
        let grants = self.own_locks().filter_map(|dot| store.read_grant(dot));
        grants.flat_map(|grant| grant.item.resources).collect()
    }
}
