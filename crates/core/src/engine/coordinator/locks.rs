//! Routes lock commands and the lock manager's outputs, and publishes granted locks.

use std::ops::ControlFlow;
use std::time::Duration;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, CommandId, LockCommand, LockReply};
use crate::engine::locks::holding::Wish;
use crate::engine::locks::holding::acquiring::LockAction;
use crate::engine::locks::holding::ending::users_note;
use crate::engine::membership::commands::plan_policy;
use crate::ids::Dot;
use crate::ledger::{EndReason, EventKind, Item, LockEnd, MAX_ITEMS, Policy};
use crate::lock::{LockError, LockNo};
use crate::rel_path::RelPath;

impl Parts {
    /// Handles a command about locks, and answers it if it is done at once.
    pub(super) fn lock_command(&mut self, id: CommandId, command: LockCommand, cx: &mut Context<'_>) {
        let reply = match command {
            LockCommand::List => self
                .holding
                .list_locks(cx.now, &self.global, &self.peers, cx.store())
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
                .document_closed(id, &path, &self.global, &self.folder, cx)
                .map(|()| None),
            LockCommand::Release { resource } => self
                .holding
                .release_lock(
                    id,
                    |lock| lock.resources.contains(&resource),
                    &self.global,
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
                .voters_report(&self.global)
                .map(LockReply::Voters)
                .map(Some),
            LockCommand::SetPolicy { path, policy } => self.set_policy(path, policy, cx).map(Some),
            LockCommand::ListPolicies => self.global.replica.policies().map(Some),
        };
        match reply {
            Ok(None) => {}
            Ok(Some(reply)) => cx.reply_lock(id, Ok(reply)),
            Err(error) => cx.reply_lock(id, Err(error)),
        }
    }

    /// Advances all locks as far as possible.
    pub(super) fn hold(&mut self, cx: &mut Context<'_>) {
        self.holding.meet_voters(cx.now, &self.global);
        self.lease(cx);
        self.move_locks(cx);
        loop {
            self.record_granted(cx);
            self.end_looked(cx);
            self.holding.answer_refused(&self.global, cx);
            let Some(output) = self.holding.manager.poll_output() else {
                return;
            };
            match self
                .holding
                .take_lock_output(output, &self.global, &mut self.folder, &mut self.peers, cx)
            {
                Some(LockAction::Vote(ask, request)) => {
                    let voted =
                        self.voting
                            .vote(&self.global.replica.me, &request, &self.global, &self.folder, cx);
                    self.holding.vote_answered(ask, Some(voted), &mut self.folder, cx);
                }
                Some(LockAction::Failed(lock, error)) => self.lock_failed(lock, error, cx),
                None => {}
            }
        }
    }

    fn lock_failed(&mut self, lock: LockNo, error: LockError, cx: &mut Context<'_>) {
        let (command, dot) = self.holding.drop_failed(lock, &self.global, &mut self.folder, cx);
        self.publish_ends(dot.as_slice(), cx);
        if let Some(command) = command {
            self.holding
                .refuse(command, error, cx.now, &self.global, &self.peers);
        }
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
        wish.check(&self.global, &self.folder, cx)?;

        let (leases, documents) = match self.holding.find_overlaps(&wish, wait, &self.global, cx)? {
            ControlFlow::Break(own) => return Ok(Some(LockReply::Held(own))),
            ControlFlow::Continue(yielding) => yielding,
        };
        // Leases give way to a user's lock, including this device's own.
        for lease in &leases {
            if lease.is_own {
                self.recalled(&lease.resources, cx);
            } else {
                self.peers
                    .request_release(&lease.holder, lease.resources.clone(), &self.global, cx);
            }
        }
        self.holding
            .request_lock(wish, wait, (&leases, &documents), &self.global, cx);
        Ok(None)
    }

    fn document_opened(
        &mut self,
        id: CommandId,
        path: RelPath,
        until_ms: u64,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        let note = self.global.document_note(&path);
        let resource = self.global.document_resource(path, cx.store())?;
        let wish = Wish::new(id, resource, Some(until_ms), note);
        self.acquire_lock(wish, Duration::ZERO, cx)
    }

    /// Records the granted locks that are ready.
    fn record_granted(&mut self, cx: &mut Context<'_>) {
        for lock in self.holding.granted_locks() {
            if let Some(item) = self
                .holding
                .grant_to_record(lock, &self.global, &mut self.folder, cx)
            {
                self.publish(EventKind::Work, vec![item], cx);
                self.holding.manager.recorded(lock, cx.now.boot);
            }
        }
    }

    /// Sets the policy at and below a path, if it differs from the present one.
    fn set_policy(
        &mut self,
        path: Option<RelPath>,
        policy: Policy,
        cx: &mut Context<'_>,
    ) -> Result<LockReply, CommandError> {
        if let Some(item) = plan_policy(&self.folder.state, path, policy, &self.global)? {
            self.publish(EventKind::Admin, vec![item], cx);
        }
        self.global.replica.policies()
    }
}
