//! Locks that this device's user requests or holds: from the command to the ledger, and back to the voters
//! (docs/internals/locks.md).
//!
//! The [`LockManager`] sends the requests to the voters. A granted lock is recorded once all events that the voters know
//! for its path are present, in the ledger and on the disk (the *quorum read*), so the holder of a lock has the newest
//! version. A lock is released after its user's last changes were scanned and published, so the next holder has those.

mod asking;
mod documents;
mod ending;
mod following;
mod own;
mod recording;
mod types;

use std::collections::BTreeMap;
use std::time::Duration;

pub(super) use self::following::NO_COMMAND;
pub use self::types::{LockCommand, LockReply, LockReport};
use super::locks::Grant;
use super::replication::Asked;
use super::{
    CommandError, CommandId, Context, Folder, LookNo, Merge, Output, Parts, Peers, Phase, Reply, Request,
    Store,
};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EndReason, EventKind, Item, LockEnd, MAX_ITEMS};
use crate::lock::{
    AskNo, Certificate, Electorate, LockError, LockManager, LockNo, LockOutput, Resource, Voted,
};
use crate::time::{BootInstant, Now};

/// How long to wait for missing events and content after the voters granted a lock.
const READ_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the event of a conflicting lock that a voter reported.
const HEAR_TIMEOUT: Duration = Duration::from_secs(2);
/// How long to wait for pending changes to be published before their lock is released.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(10);

/// This device's part as a holder of locks.
#[derive(Debug)]
pub(super) struct Holding {
    pub(super) manager: LockManager,
    wishes: BTreeMap<LockNo, Wish>,
    /// This device's locks, by the items that recorded them.
    pub(super) own: BTreeMap<Dot, LockNo>,
    /// Locks to be released once their paths were examined.
    ending: BTreeMap<Dot, Ending>,
    /// When locks are to be released because they expire.
    expires: BTreeMap<Dot, BootInstant>,
    /// Refused commands whose conflicting lock is not in the ledger yet, with the time until which to wait for it.
    refused: Vec<(CommandId, LockError, BootInstant)>,
    pub(super) lock_moves: following::LockMoves,
    looks: u64,
    /// The hash of the set of voters that the manager knows.
    voters: [u8; 32],
}

/// A lock that the user requested.
#[derive(Debug)]
struct Wish {
    command: CommandId,
    resource: Resource,
    until_ms: Option<u64>,
    note: String,
    granted: Option<Granted>,
    /// The item that recorded it, once it is in the ledger.
    place: Option<Dot>,
}

impl Wish {
    const fn new(command: CommandId, resource: Resource, until_ms: Option<u64>, note: String) -> Self {
        Self {
            command,
            resource,
            until_ms,
            note,
            granted: None,
            place: None,
        }
    }
}

/// The voters' grant, kept until all events that they reported are present.
#[derive(Debug)]
pub(super) struct Granted {
    pub(super) certificate: Certificate,
    pub(super) has: BTreeMap<ShortId, u64>,
    pub(super) until: BootInstant,
}

#[derive(Debug)]
struct Ending {
    command: Option<CommandId>,
    look: LookNo,
    is_looked: bool,
    until: BootInstant,
    /// The lock as it was, once its end is in the ledger.
    report: Option<LockReport>,
}

impl Holding {
    pub(super) fn new(me: DeviceId) -> Self {
        Self {
            manager: LockManager::new(me),
            wishes: BTreeMap::new(),
            own: BTreeMap::new(),
            ending: BTreeMap::new(),
            expires: BTreeMap::new(),
            refused: Vec::new(),
            lock_moves: following::LockMoves::default(),
            looks: 0,
            voters: [0; 32],
        }
    }

    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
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
}

impl Context<'_> {
    pub(super) fn reply_lock(&mut self, id: CommandId, reply: Result<LockReply, CommandError>) {
        if id == NO_COMMAND {
            return;
        }
        let reply = reply.map(|reply| Reply::Lock(Box::new(reply)));
        self.emit(Output::Reply { id, reply });
    }
}

impl Merge {
    pub(super) fn electorate(&self) -> Electorate {
        let group = self.replica.group.as_ref();
        let epoch = group.map_or(0, |group| group.epoch());
        Electorate {
            group: group.map_or(crate::ids::GroupId::new([0; 32]), |group| group.id),
            epoch,
            voters: group.and_then(|group| group.voters(epoch)).unwrap_or_default(),
            highest: self.locks.highest(epoch),
        }
    }
}

impl Holding {
    /// Resumes this device's locks after a start.
    pub(super) fn start_holding(&mut self, now: Now, merge: &Merge, store: Store<'_>) {
        self.meet_voters(now, merge);
        for grant in merge.held_locks(store) {
            if grant.holder == merge.replica.me && grant.item.durable {
                self.resume_lock(&grant, now, merge);
            }
        }
    }

    pub(super) fn resume_lock(&mut self, grant: &Grant, now: Now, merge: &Merge) {
        let claim = grant.item.certificate(merge.replica.me).claim;
        let electorate = merge.electorate();
        let lock = self.manager.resume(claim, electorate, now.boot);
        self.own.insert(grant.place, lock);
        self.note_expiry(grant.place, grant.item.until_ms, now);
    }

    /// Resets the state and fails all waiting commands, because the group is left.
    pub(super) fn forget_holding(&mut self, merge: &Merge, folder: &mut Folder, cx: &mut Context<'_>) {
        let left = std::mem::replace(self, Self::new(merge.replica.me));
        folder.leasing.clear();
        let wishes = left.wishes.into_values().map(|wish| wish.command);
        let ending = left.ending.into_values().filter_map(|ending| ending.command);
        let refused = left.refused.into_iter().map(|(command, ..)| command);
        for command in wishes.chain(ending).chain(refused).collect::<Vec<_>>() {
            cx.reply_lock(command, Err(CommandError::NoGroup));
        }
    }

    /// Drops a lock of this device that has ended according to the ledger.
    pub(super) fn forget_lock(&mut self, place: Dot, folder: &mut Folder, cx: &mut Context<'_>) {
        self.expires.remove(&place);
        folder.leasing.forget(place);
        if self.ending.contains_key(&place) {
            return;
        }
        let Some(lock) = self.own.remove(&place) else {
            return;
        };
        self.manager.forget(lock);
        if let Some(wish) = self.wishes.remove(&lock) {
            cx.reply_lock(wish.command, Err(CommandError::Lock(LockError::Lapsed)));
        }
    }

    pub(super) fn reports(&self, now: Now, merge: &Merge, store: Store<'_>) -> Vec<LockReport> {
        let grants = merge.held_locks(store).into_iter();
        let report = |grant: Grant| {
            let own = self.own.get(&grant.place);
            LockReport {
                place: grant.place,
                resources: grant.item.resources,
                holder: grant.holder,
                token: grant.item.token,
                durable: grant.item.durable,
                since_ms: grant.hlc.wall_ms(),
                until_ms: grant.item.until_ms,
                note: grant.item.note,
                is_own: grant.holder == merge.replica.me,
                is_confirmed: own.is_some_and(|lock| self.manager.holds(*lock, now.boot)),
            }
        };
        grants.map(report).collect()
    }

    fn note_expiry(&mut self, place: Dot, until_ms: Option<u64>, now: Now) {
        if let Some(until) = until_ms {
            let left = Duration::from_millis(until.saturating_sub(now.wall_ms));
            self.expires.insert(place, now.boot.after(left));
        }
    }

    /// Handles a voter's answer, or the failure of the request.
    pub(super) fn vote_answered(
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
    fn meet_voters(&mut self, now: Now, merge: &Merge) {
        let group = merge.replica.group.as_ref();
        let voters = group.and_then(|group| group.epoch_at(group.epoch()));
        if let Some(set) = voters.map(|voters| voters.set)
            && std::mem::replace(&mut self.voters, set) != set
        {
            let electorate = merge.electorate();
            self.manager.replace_voters(&electorate, now.boot);
        }
    }

    fn lock_held(&mut self, lock: LockNo, merge: &Merge, cx: &mut Context<'_>) {
        let Some(wish) = self.wishes.remove(&lock) else {
            return;
        };
        let report = self
            .reports(cx.now, merge, cx.store())
            .into_iter()
            .find(|report| Some(report.place) == wish.place);
        let reply = report
            .map(LockReply::Held)
            .ok_or(CommandError::Lock(LockError::Lapsed));
        cx.reply_lock(wish.command, reply);
    }

    /// Answers refused commands once the conflicting lock is known: its holder, its start and its note.
    fn answer_refused(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if self.refused.is_empty() {
            return;
        }
        let reports = self.reports(cx.now, merge, cx.store());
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

    fn lock_released(&mut self, lock: LockNo, by_majority: bool, folder: &mut Folder, cx: &mut Context<'_>) {
        let place = self.own.iter().find(|(_, own)| **own == lock);
        let Some(place) = place.map(|(place, _)| *place) else {
            return;
        };
        self.own.remove(&place);
        folder.leasing.forget(place);
        if let Some(wish) = self.wishes.remove(&lock) {
            cx.reply_lock(wish.command, Err(CommandError::Lock(LockError::Lapsed)));
        }
        let Some(ending) = self.ending.remove(&place) else {
            return;
        };
        if let (Some(id), Some(lock)) = (ending.command, ending.report) {
            cx.reply_lock(id, Ok(LockReply::Ended { lock, by_majority }));
        }
    }
}

impl Holding {
    fn lock_granted(
        &mut self,
        lock: LockNo,
        certificate: Certificate,
        has: BTreeMap<ShortId, u64>,
        merge: &Merge,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) {
        let until = cx.now.boot.after(READ_TIMEOUT);
        let until = self.manager.granted_until(lock).map_or(until, |at| at.min(until));
        peers.catch_up(certificate.votes.iter().map(|vote| vote.voter), &has, merge, cx);
        if let Some(wish) = self.wishes.get_mut(&lock) {
            wish.granted = Some(Granted {
                certificate,
                has,
                until,
            });
        }
    }
}

impl Parts {
    /// Handles a command about locks, and answers it if it is done at once.
    pub(super) fn lock_command(&mut self, id: CommandId, command: LockCommand, cx: &mut Context<'_>) {
        let reply = match command {
            LockCommand::List => self.list_locks(cx.now, cx.store()).map(Some),
            LockCommand::Acquire {
                resource,
                until_ms,
                note,
                wait,
            } => {
                let wish = Wish::new(id, resource, until_ms, documents::users_note(note));
                self.acquire_lock(wish, wait, cx)
            }
            LockCommand::DocumentOpened { path, until_ms } => self.document_opened(id, path, until_ms, cx),
            LockCommand::DocumentClosed { path } => self.document_closed(id, &path, cx).map(|()| None),
            LockCommand::Release { resource } => self
                .release_lock(id, |lock| lock.resources.contains(&resource), cx)
                .map(|()| None),
            LockCommand::Break { resource, reason } => self.break_lock(&resource, reason, cx).map(Some),
            LockCommand::SetVoters { voters, is_forced } => {
                self.set_voters(id, voters, is_forced, cx).map(|()| None)
            }
            LockCommand::ListVoters => self.voters_report().map(LockReply::Voters).map(Some),
            LockCommand::SetPolicy { path, policy } => self.set_policy(path, policy, cx).map(Some),
            LockCommand::ListPolicies => self.merge.replica.policies().map(Some),
        };
        match reply {
            Ok(None) => {}
            Ok(Some(reply)) => cx.reply_lock(id, Ok(reply)),
            Err(error) => cx.reply_lock(id, Err(error)),
        }
    }

    /// Ends a lock in the ledger that the voters no longer have, so that other devices need not wait for it.
    fn lock_lapsed(&mut self, lock: LockNo, cx: &mut Context<'_>) {
        let place = self.holding.own.iter().find(|(_, own)| **own == lock);
        let Some(place) = place.map(|(place, _)| *place) else {
            return;
        };
        self.holding.drop_lease(place, &mut self.folder);
        if self.may_hold().is_ok() {
            self.publish_ends(&[place], cx);
        } else if let Some(grant) = cx.store().read_grant(place).filter(|grant| grant.item.durable) {
            // Nothing can be published now; the voters will report the same again later.
            self.holding.resume_lock(&grant, cx.now, &self.merge);
        }
    }

    fn list_locks(&self, now: Now, store: Store<'_>) -> Result<LockReply, CommandError> {
        let voters = self.voters_report()?.voters;
        let mut locks = self.holding.reports(now, &self.merge, store);
        locks.sort_by(|a, b| a.resources.cmp(&b.resources));
        Ok(LockReply::List { locks, voters })
    }

    /// Returns an error if this device can hold no locks now.
    pub(super) fn may_hold(&self) -> Result<(), CommandError> {
        if self.merge.replica.group.is_none() || self.folder.phase == Phase::Removed {
            return Err(CommandError::NoGroup);
        }
        if self.folder.phase == Phase::CatchingUp {
            return Err(CommandError::CatchingUp);
        }
        if self.folder.halted {
            return Err(CommandError::Invalid(
                "Sync is stopped until this device is upgraded; see: syncctl status",
            ));
        }
        if self.merge.replica.own_events_missing() > 0 {
            return Err(CommandError::OwnEventsMissing);
        }
        Ok(())
    }

    pub(super) fn holding_timeout(&mut self, cx: &mut Context<'_>) {
        let (random, manager) = (&mut *cx.random, &mut self.holding.manager);
        manager.handle_timeout(cx.now.boot, &mut || random.bytes16());
        if self.may_hold().is_err() {
            // Nothing may be published now, so expired locks wait.
            let later = cx.now.boot.after(PUBLISH_TIMEOUT);
            self.holding
                .expires
                .values_mut()
                .for_each(|at| *at = later.max(*at));
            return;
        }
        let over = self.holding.expires.extract_if(.., |_, at| *at <= cx.now.boot);
        let over: Vec<Dot> = over.map(|(place, _)| place).collect();
        let locks = if over.is_empty() {
            Vec::new()
        } else {
            self.holding.reports(cx.now, &self.merge, cx.store())
        };
        for lock in locks {
            if over.contains(&lock.place) && !self.holding.ending.contains_key(&lock.place) {
                self.holding.look_and_release(&lock, None, cx);
            }
        }
    }

    /// Advances all locks as far as possible.
    pub(super) fn hold(&mut self, cx: &mut Context<'_>) {
        self.holding.meet_voters(cx.now, &self.merge);
        self.lease(cx);
        self.move_locks(cx);
        loop {
            self.record_granted(cx);
            self.end_looked(cx);
            self.holding.answer_refused(&self.merge, cx);
            let Some(output) = self.holding.manager.poll_output() else {
                return;
            };
            self.take_lock_output(output, cx);
        }
    }

    fn take_lock_output(&mut self, output: LockOutput, cx: &mut Context<'_>) {
        match output {
            LockOutput::Ask { voter, ask, request } if voter == self.merge.replica.me => {
                let voted = self.vote(&voter, &request, cx);
                self.holding.vote_answered(ask, Some(voted), &mut self.folder, cx);
            }
            LockOutput::Ask { voter, ask, request } => {
                if self.peers.get(&voter).is_some() {
                    self.folder.leasing.note_asked(ask, voter, cx.now.boot);
                    self.peers
                        .ask(voter, Asked::Lock(ask), Request::Lock(request), cx);
                } else {
                    self.holding.vote_answered(ask, None, &mut self.folder, cx);
                }
            }
            LockOutput::Granted {
                lock,
                certificate,
                has,
            } if self.folder.leasing.asks_for(lock) => self.lease_granted(lock, certificate, has, cx),
            LockOutput::Failed { lock, error } if self.folder.leasing.asks_for(lock) => {
                self.lease_refused(lock, &error, cx);
            }
            // The request was given up in the meantime, so the lock is released.
            LockOutput::Granted { lock, .. } if !self.holding.wishes.contains_key(&lock) => {
                self.holding.release_try(lock, cx.now);
            }
            LockOutput::Granted {
                lock,
                certificate,
                has,
            } => self
                .holding
                .lock_granted(lock, certificate, has, &self.merge, &mut self.peers, cx),
            LockOutput::Held { lock } => self.holding.lock_held(lock, &self.merge, cx),
            LockOutput::Failed { lock, error } => self.lock_failed(lock, error, cx),
            LockOutput::Released { lock, by_majority } => {
                self.holding
                    .lock_released(lock, by_majority, &mut self.folder, cx);
            }
        }
    }

    fn lock_failed(&mut self, lock: LockNo, error: LockError, cx: &mut Context<'_>) {
        let Some(wish) = self.holding.wishes.remove(&lock) else {
            self.lock_lapsed(lock, cx);
            return;
        };
        if let Some(place) = wish.place.filter(|_| self.may_hold().is_ok()) {
            // The lock is in the ledger although the voters no longer have it; other devices need not wait for it.
            self.holding.own.remove(&place);
            self.publish_ends(&[place], cx);
        }
        let until = match &error {
            LockError::Busy { .. } => cx.now.boot.after(HEAR_TIMEOUT),
            _ => cx.now.boot,
        };
        let error = match error {
            // The request failed as soon as too many voters were known to be unreachable, before the others could answer.
            LockError::NoQuorum { reached, needed } => {
                let voters = self.merge.electorate().voters;
                let is_there =
                    |voter: &&DeviceId| **voter == self.merge.replica.me || self.peers.get(voter).is_some();
                let there = voters.iter().filter(is_there).count();
                let reached = reached.max(there.min(needed.saturating_sub(1)));
                LockError::NoQuorum { reached, needed }
            }
            error => error,
        };
        self.holding.refused.push((wish.command, error, until));
    }

    /// Records the ends of locks, in one event unless there are very many.
    pub(super) fn publish_ends(&mut self, grants: &[Dot], cx: &mut Context<'_>) {
        let end = |grant: &Dot| {
            Item::LockEnd(LockEnd {
                grant: *grant,
                reason: EndReason::Released,
            })
        };
        for some in grants.chunks(MAX_ITEMS) {
            self.publish(EventKind::Work, some.iter().map(end).collect(), cx);
        }
    }
}
