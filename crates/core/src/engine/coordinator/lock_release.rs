//! Publishes the end of locks and leases: released, broken, unused, or replaced because their files moved.
//!
//! A lock covers a path, so after a move the holder acquires a second lock on the new path and then releases the first. The new
//! path is derived from the ledger, so this resumes after a restart. Locks on open documents follow their lock files instead.

use std::time::Duration;

use super::Parts;
use crate::engine::context::{Context, NO_COMMAND};
use crate::engine::folder::Phase;
use crate::engine::folder::leases::Held;
use crate::engine::folder::locks::{LockMove, is_in_use};
use crate::engine::io::{CommandError, LockReply, LockReport};
use crate::engine::locks::holding::{PUBLISH_TIMEOUT, Wish};
use crate::ids::Dot;
use crate::ledger::EventKind;
use crate::lock::Resource;
use crate::rel_path::RelPath;

/// How long both locks are held. Some editors save by renaming the file and writing a new one at its path.
const OVERLAP: Duration = Duration::from_secs(2);
/// The number of requests after which the next one waits for a new event or connection.
const MAX_ATTEMPTS: u32 = 3;
/// Leases that would end within this time end together with the first one, in one event.
const SOON: Duration = Duration::from_secs(5);

impl Parts {
    pub(super) fn break_lock(
        &mut self,
        resource: &Resource,
        reason: String,
        cx: &mut Context<'_>,
    ) -> Result<LockReply, CommandError> {
        let (lock, item) = self
            .holding
            .plan_break(resource, reason, &self.merge, &self.folder, cx)?;
        self.publish(EventKind::Work, vec![item], cx);
        Ok(LockReply::Ended {
            lock,
            by_majority: false,
        })
    }

    /// Ends the locks whose paths were examined, and in which no change waits to be published.
    pub(super) fn end_looked(&mut self, cx: &mut Context<'_>) {
        let open = self
            .holding
            .ending
            .iter()
            .filter(|(_, ending)| ending.report.is_none());
        let open: Vec<Dot> = open.map(|(place, _)| *place).collect();
        if open.is_empty() {
            return;
        }
        if self.folder.may_hold(&self.merge).is_err() {
            // Nothing may be published now, so the locks wait.
            let later = cx.now.boot.after(PUBLISH_TIMEOUT);
            let endings = self.holding.ending.values_mut();
            endings.for_each(|ending| ending.until = later.max(ending.until));
            return;
        }
        let reports = self.holding.reports(cx.now, &self.merge, cx.store());
        for place in open {
            let Some(ending) = self.holding.ending.get_mut(&place) else {
                continue;
            };
            let Some(report) = reports.iter().find(|report| report.place == place) else {
                // The lock was broken in the meantime.
                let command = ending.command;
                self.holding.ending.remove(&place);
                self.holding.forget_lock(place, &mut self.folder, cx);
                if let Some(id) = command {
                    cx.reply_lock(id, Err(CommandError::NoLock));
                }
                continue;
            };
            let is_barred = |path: &RelPath| self.folder.leasing.is_barred(path);
            let waits = |resource: &Resource| self.folder.local.waits_in(resource, is_barred);
            if ending.is_looked && !report.resources.iter().any(waits) {
                ending.report = Some(report.clone());
                self.publish_ends(&[place], cx);
                self.holding.release_at_voters(place, &self.merge, cx);
            } else if cx.now.boot >= ending.until {
                let command = ending.command;
                self.holding.ending.remove(&place);
                if let Some(id) = command {
                    let text =
                        "Cannot unlock: a locked file is still being written or is unreadable; try again";
                    cx.reply_lock(id, Err(CommandError::Invalid(text)));
                } else {
                    self.holding
                        .expires
                        .insert(place, cx.now.boot.after(PUBLISH_TIMEOUT));
                }
            }
        }
    }

    /// Takes the next step for each lock whose file or directory was moved.
    pub(super) fn move_locks(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.boot;
        if self.folder.rests()
            || self.folder.phase != Phase::Running
            || self.folder.may_hold(&self.merge).is_err()
        {
            self.holding
                .lock_moves
                .moves
                .values_mut()
                .for_each(|moving| moving.due = None);
            self.holding.lock_moves.tried_at = (0, 0);
            return;
        }
        let has_moved = self.folder.local.take_has_moved() && !self.holding.own.is_empty();
        if !has_moved && self.holding.lock_moves.moves.is_empty() {
            return;
        }
        let state = (self.merge.rights_version(), self.peers.connected().count());
        let is_news = std::mem::replace(&mut self.holding.lock_moves.tried_at, state) != state;
        if !has_moved && !is_news && self.holding.lock_moves.deadline().is_none_or(|due| now < due) {
            return;
        }
        let mut locks = self.holding.reports(cx.now, &self.merge, cx.store());
        locks.retain(|lock| {
            lock.is_own
                && lock.durable
                && !lock.is_of_document()
                && !self.holding.ending.contains_key(&lock.place)
        });
        let mut before = std::mem::take(&mut self.holding.lock_moves.moves);
        for lock in &locks {
            let (known, found) = (
                before.remove(&lock.place),
                self.folder.lock_move(lock, &self.merge, cx.store()),
            );
            let is_current = |known: &LockMove| {
                known.is_acquired || found.as_ref().is_none_or(|found| found.to == known.to)
            };
            if let Some(mut moving) = known.filter(is_current).or(found)
                && self.step_lock_move(lock, &mut moving, &locks, cx)
            {
                self.holding.lock_moves.moves.insert(lock.place, moving);
            }
        }
    }

    /// Advances the move of a lock; returns `false` when it is over.
    fn step_lock_move(
        &mut self,
        lock: &LockReport,
        moving: &mut LockMove,
        locks: &[LockReport],
        cx: &mut Context<'_>,
    ) -> bool {
        let covers = |other: &&LockReport| {
            other
                .resources
                .iter()
                .any(|resource| resource.covers(moving.to.path()))
        };
        let new = locks.iter().find(covers);
        moving.is_acquired |= new.is_some();
        if moving.due.is_some_and(|due| cx.now.boot < due) {
            return true;
        }
        moving.due = Some(cx.now.boot.after(OVERLAP));
        if self
            .holding
            .wishes
            .values()
            .any(|wish| wish.resource == moving.to)
        {
            return true;
        }
        if is_in_use(moving.from.path(), cx.store()) {
            // The user locked a name that is in use again, so the lock stays there.
            if let Some(new) = new.filter(|new| moving.attempts > 0 && new.resources.contains(&moving.to)) {
                self.holding.look_and_release(new, None, cx);
            }
            return false;
        }
        if moving.is_acquired {
            self.holding.look_and_release(lock, None, cx);
            return false;
        }
        moving.attempts += 1;
        moving.due = moving.due.filter(|_| moving.attempts < MAX_ATTEMPTS);
        let wish = Wish::new(NO_COMMAND, moving.to.clone(), lock.until_ms, lock.note.clone());
        // A refusal is reported by `stuck`, and the request is repeated.
        let _ = self.acquire_lock(wish, Duration::ZERO, cx);
        true
    }

    /// Advances the requests for leases, and ends leases that are no longer used.
    pub(super) fn lease(&mut self, cx: &mut Context<'_>) {
        self.end_leases(cx);
        self.holding
            .advance_tries(&self.merge, &mut self.folder, &mut self.peers, cx);
    }

    /// Ends the leases that were not used for a while, and those of the previous run.
    fn end_leases(&mut self, cx: &mut Context<'_>) {
        let may = self.folder.may_hold(&self.merge).is_ok();
        if may
            && self.folder.phase == Phase::Running
            && !std::mem::replace(&mut self.folder.leasing.is_swept, true)
        {
            self.end_left_over(cx);
        }
        let held = &self.folder.leasing.held;
        if !held.values().any(|held| held.idle_at() <= cx.now.boot) {
            return;
        }
        let soon = cx.now.boot.after(SOON);
        let idle = held.iter().filter(|(_, held)| held.idle_at() <= soon);
        let idle: Vec<Dot> = idle.map(|(place, _)| *place).collect();
        let mut over = Vec::new();
        for place in idle {
            if !may {
                // The voters drop the lease when it is not renewed; its end is recorded in the ledger once that is possible.
                self.holding.drop_lease(place, &mut self.folder);
            } else if self.folder.is_unused(place) {
                over.push(place);
            } else if let Some(held) = self.folder.leasing.held.get_mut(&place) {
                held.used_at = cx.now.boot;
            }
        }
        self.release_leases(&over, cx);
    }

    /// Ends this device's leases that are in the ledger but unknown to this run, and resumes such durable locks.
    fn end_left_over(&mut self, cx: &mut Context<'_>) {
        let mut over = Vec::new();
        for grant in self.merge.held_locks(cx.store()) {
            if grant.holder != self.merge.replica.me || self.holding.own.contains_key(&grant.place) {
                continue;
            }
            if grant.item.durable {
                self.holding.resume_lock(&grant, cx.now, &self.merge);
            } else {
                over.push(grant.place);
            }
        }
        self.publish_ends(&over, cx);
    }

    /// Ends leases: in the ledger, then at the voters.
    fn release_leases(&mut self, places: &[Dot], cx: &mut Context<'_>) {
        let mut locks = Vec::new();
        for place in places {
            self.holding.own.remove(place);
            locks.extend(self.folder.leasing.held.remove(place).map(|held| held.lock));
        }
        self.publish_ends(places, cx);
        let last = self.merge.replica.own_log().size();
        for lock in locks {
            self.holding.manager.release_lock(lock, last, None, cx.now.boot);
        }
    }

    /// Handles that another device wants to write files on which this one has leases: ends those without waiting changes.
    pub(super) fn recalled(&mut self, resources: &[Resource], cx: &mut Context<'_>) {
        let overlaps = |held: &Held| {
            let mut own = held.resources.iter();
            own.any(|own| resources.iter().any(|other| own.overlaps(other)))
        };
        self.end_unused(overlaps, cx);
    }

    /// Ends all leases without waiting changes.
    pub(super) fn end_all_leases(&mut self, cx: &mut Context<'_>) {
        self.end_unused(|_| true, cx);
    }

    fn end_unused(&mut self, is_wanted: impl Fn(&Held) -> bool, cx: &mut Context<'_>) {
        if self.folder.may_hold(&self.merge).is_err() {
            return;
        }
        let wanted = self
            .folder
            .leasing
            .held
            .iter()
            .filter(|(_, held)| is_wanted(held));
        let mut wanted: Vec<Dot> = wanted.map(|(place, _)| *place).collect();
        wanted.retain(|place| self.folder.is_unused(*place));
        self.release_leases(&wanted, cx);
    }
}
