//! Handles lock commands, passes claims to the voters, and records granted locks in the ledger.
//!
//! Locks on documents that an office program has open are explicit locks, because only those make files read-only on other
//! devices. A reserved note (`users_note`) distinguishes them from a user's locks, even after a restart. A user's own lock
//! replaces them.

use std::ops::ControlFlow;
use std::time::Duration;

use super::Parts;
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::io::locks::NOTE;
use crate::engine::io::{CommandError, CommandId, LockCommand, LockReply, Request};
use crate::engine::locks::holding::Wish;
use crate::engine::locks::holding::ending::users_note;
use crate::engine::peers::Asked;
use crate::ids::Dot;
use crate::ledger::{EndReason, EventKind, Item, LockEnd, LockGrant, MAX_ITEMS, Policy};
use crate::lock::{LockError, LockNo, LockOutput, Wanted};
use crate::rel_path::RelPath;

/// The minimum time for a request while another device has a lease, which that device ends on request.
const GIVE_WAY: Duration = Duration::from_secs(3);

impl Parts {
    /// Handles a command about locks, and answers it if it is done at once.
    pub(super) fn lock_command(&mut self, id: CommandId, command: LockCommand, cx: &mut Context<'_>) {
        let reply = match command {
            LockCommand::List => self
                .holding
                .list_locks(cx.now, &self.merge, &self.peers, cx.store())
                .map(Some),
            LockCommand::Acquire {
                resource,
                until_ms,
                note,
                wait,
            } => {
                let wish = Wish::new(id, resource, until_ms, users_note(note));
                self.acquire_lock(wish, wait, cx)
            }
            LockCommand::DocumentOpened { path, until_ms } => self.document_opened(id, path, until_ms, cx),
            LockCommand::DocumentClosed { path } => self
                .holding
                .document_closed(id, &path, &self.merge, &self.folder, cx)
                .map(|()| None),
            LockCommand::Release { resource } => self
                .holding
                .release_lock(
                    id,
                    |lock| lock.resources.contains(&resource),
                    &self.merge,
                    &self.folder,
                    cx,
                )
                .map(|()| None),
            LockCommand::Break { resource, reason } => self.break_lock(&resource, reason, cx).map(Some),
            LockCommand::SetVoters { voters, is_forced } => {
                self.set_voters(id, voters, is_forced, cx).map(|()| None)
            }
            LockCommand::ListVoters => self
                .peers
                .voters_report(&self.merge)
                .map(LockReply::Voters)
                .map(Some),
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
        if self.folder.may_hold(&self.merge).is_ok() {
            self.publish_ends(&[place], cx);
        } else if let Some(grant) = cx.store().read_grant(place).filter(|grant| grant.item.durable) {
            // Nothing can be published now; the voters will report the same again later.
            self.holding.resume_lock(&grant, cx.now, &self.merge);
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
                let voted = self.voting.vote(&voter, &request, &self.merge, &self.folder, cx);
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
            } if self.folder.leasing.asks_for(lock) => {
                self.peers
                    .lease_granted(lock, certificate, has, &self.merge, &mut self.folder, cx);
            }
            LockOutput::Failed { lock, error } if self.folder.leasing.asks_for(lock) => {
                self.peers
                    .lease_refused(lock, &error, &self.merge, &mut self.folder, cx);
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
        if let Some(place) = wish.place.filter(|_| self.folder.may_hold(&self.merge).is_ok()) {
            // The lock is in the ledger although the voters no longer have it; other devices need not wait for it.
            self.holding.own.remove(&place);
            self.publish_ends(&[place], cx);
        }
        self.holding
            .refuse(wish.command, error, cx.now, &self.merge, &self.peers);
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

    pub(super) fn acquire_lock(
        &mut self,
        wish: Wish,
        wait: Duration,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        wish.check(&self.merge, &self.folder, cx)?;
        let resource = wish.resource.clone();
        let (leases, documents) = match self.holding.find_overlaps(&wish, wait, &self.merge, cx)? {
            ControlFlow::Break(own) => return Ok(Some(LockReply::Held(own))),
            ControlFlow::Continue(yielding) => yielding,
        };
        // Leases give way to a user's lock, including this device's own.
        for lease in &leases {
            if lease.is_own {
                self.recalled(&lease.resources, cx);
            } else {
                self.peers
                    .request_release(&lease.holder, lease.resources.clone(), &self.merge, cx);
            }
        }
        for document in &documents {
            if !self.holding.ending.contains_key(&document.place) {
                self.holding.look_and_release(document, None, cx);
            }
        }
        let wait = if leases.is_empty() && documents.is_empty() {
            wait
        } else {
            wait.max(GIVE_WAY)
        };
        let wanted = Wanted {
            resources: vec![resource],
            durable: true,
            wait_until: (!wait.is_zero()).then(|| cx.now.boot.after(wait)),
        };
        let lock = self.holding.ask_voters(wanted, &self.merge, cx);
        self.holding.wishes.insert(lock, wish);
        Ok(None)
    }

    fn document_opened(
        &mut self,
        id: CommandId,
        path: RelPath,
        until_ms: u64,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        let resource = self.merge.document_resource(path, cx.store())?;
        let wish = Wish::new(id, resource, Some(until_ms), NOTE.to_owned());
        self.acquire_lock(wish, Duration::ZERO, cx)
    }

    /// Records the granted locks for which all events and content that the voters reported are present, and gives up those
    /// that have waited too long.
    fn record_granted(&mut self, cx: &mut Context<'_>) {
        let open = self
            .holding
            .wishes
            .iter()
            .filter(|(_, wish)| wish.granted.is_some());
        let open: Vec<LockNo> = open.map(|(lock, _)| *lock).collect();
        for lock in open {
            let Some(wish) = self.holding.wishes.get(&lock) else {
                continue;
            };
            let Some(granted) = &wish.granted else { continue };
            self.folder.prioritize_locked(&wish.resource, cx.store());
            let behind = match self.merge.replica.missing(&granted.has) {
                Some(log) => Some(
                    self.merge
                        .replica
                        .group
                        .as_ref()
                        .and_then(|group| group.device(log)),
                ),
                None => self
                    .folder
                    .missing_author(&wish.resource, &self.merge.replica, cx.store()),
            };
            let error = match behind {
                None if self.folder.may_hold(&self.merge).is_ok() => {
                    self.record_lock(lock, cx);
                    continue;
                }
                // By the time it could be recorded, another device may have the lock.
                None => LockError::Lapsed,
                Some(device) => LockError::Behind { device },
            };
            if cx.now.boot >= granted.until {
                if let Some(wish) = self.holding.wishes.get_mut(&lock) {
                    wish.granted = None;
                }
                self.holding
                    .manager
                    .release_lock(lock, 0, Some(error), cx.now.boot);
            }
        }
    }

    fn record_lock(&mut self, lock: LockNo, cx: &mut Context<'_>) {
        let Some(wish) = self.holding.wishes.get_mut(&lock) else {
            return;
        };
        let Some(granted) = wish.granted.take() else {
            return;
        };
        let until_ms = wish.until_ms;
        let item = LockGrant::new(granted.certificate, until_ms, wish.note.clone());
        let item = Item::LockGrant(item);
        let log = self.merge.replica.own_log();
        let place = Dot {
            device: log.name,
            seq: log.size(),
            item: 0,
        };
        if let Some(wish) = self.holding.wishes.get_mut(&lock) {
            wish.place = Some(place);
        }
        self.holding.own.insert(place, lock);
        self.holding.note_expiry(place, until_ms, cx.now);
        self.publish(EventKind::Work, vec![item], cx);
        self.holding.manager.recorded(lock, cx.now.boot);
    }

    /// Sets the policy at and below a path, if it differs from the present one.
    fn set_policy(
        &mut self,
        path: Option<RelPath>,
        policy: Policy,
        cx: &mut Context<'_>,
    ) -> Result<LockReply, CommandError> {
        let group = self.folder.group_to_change(&self.merge)?;
        if group.role(&self.merge.replica.me) != Some(Role::Owner) {
            return Err(CommandError::NotAllowed);
        }
        if group.policy_set_at(path.as_ref()) != Some(policy) {
            let items = vec![Item::Policy { path, policy }];
            self.publish(EventKind::Admin, items, cx);
        }
        self.merge.replica.policies()
    }
}
