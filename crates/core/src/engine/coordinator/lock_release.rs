//! Publishes the end of locks and leases: released, broken, unused, or replaced because their files moved.

use std::ops::ControlFlow;
use std::time::Duration;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::io::{CommandError, LockReply, LockReport};
use crate::engine::locks::holding::Holding;
use crate::ids::Dot;
use crate::ledger::EventKind;
use crate::lock::Resource;

impl Parts {
    pub(super) fn break_lock(
        &mut self,
        resource: &Resource,
        reason: String,
        cx: &mut Context<'_>,
    ) -> Result<LockReply, CommandError> {
        let (lock, item) = self
            .holding
            .plan_break(resource, reason, &self.global, &self.folder, cx)?;
        self.publish(EventKind::Work, vec![item], cx);
        Ok(LockReply::Ended {
            lock,
            by_majority: false,
        })
    }

    /// Ends the locks whose paths were examined, and in which no change waits to be published.
    pub(super) fn end_looked(&mut self, cx: &mut Context<'_>) {
        let Some((open, reports)) = self.holding.open_endings(&self.global, &self.folder, cx) else {
            return;
        };
        for dot in open {
            if self.holding.may_end(dot, &reports, &mut self.folder, cx) {
                self.publish_ends(&[dot], cx);
                self.holding.release_at_voters(dot, &self.global, cx);
            }
        }
    }

    /// Takes the next step for each lock whose file or directory was moved.
    pub(super) fn move_locks(&mut self, cx: &mut Context<'_>) {
        let Some((locks, mut before)) =
            self.holding
                .begin_moves(&self.global, &mut self.folder, &self.peers, cx)
        else {
            return;
        };
        let with_move = |lock: &LockReport| {
            let known = before.remove(&lock.place);
            Holding::current_move(known, lock, &self.global, &self.folder, cx)
        };
        let moves: Vec<_> = locks.iter().map(with_move).collect();
        let leaving = locks.iter().zip(&moves).filter(|(_, moving)| moving.is_some());
        let leaving: Vec<Dot> = leaving.map(|(lock, _)| lock.place).collect();
        for (lock, moving) in locks.iter().zip(moves) {
            if let Some(mut moving) = moving
                && let ControlFlow::Continue(wish) =
                    self.holding
                        .step_lock_move(lock, &mut moving, &locks, &leaving, cx)
            {
                // A refusal is reported by `stuck`, and the request is repeated.
                if let Some(wish) = wish {
                    let _refused = self.acquire_lock(wish, Duration::ZERO, cx);
                }
                self.holding.lock_moves.moves.insert(lock.place, moving);
            }
        }
    }

    /// Advances the requests for leases, and ends leases that are no longer used.
    pub(super) fn lease(&mut self, cx: &mut Context<'_>) {
        let left_over = self.holding.left_over_leases(&self.global, &mut self.folder, cx);
        self.publish_ends(&left_over, cx);
        let idle = self.holding.idle_leases(&self.global, &mut self.folder, cx);
        self.release_leases(&idle, cx);
        self.holding
            .advance_tries(&self.global, &mut self.folder, &mut self.peers, cx);
    }

    /// Ends leases: in the ledger, then at the voters.
    fn release_leases(&mut self, places: &[Dot], cx: &mut Context<'_>) {
        let locks = self.holding.take_leases(places, &mut self.folder);
        self.publish_ends(places, cx);
        let last = self.global.replica.own_log().size();
        for lock in locks {
            self.holding.manager.release_lock(lock, last, None, cx.now.boot);
        }
    }

    /// Handles that another device wants to write files on which this one has leases: ends those without waiting changes.
    pub(super) fn recalled(&mut self, resources: &[Resource], cx: &mut Context<'_>) {
        let unused = self.folder.leasing.unused_leases(
            Some(resources),
            &self.folder.state,
            &self.folder.unpublished,
            &self.global,
        );
        self.release_leases(&unused, cx);
    }

    /// Ends all leases without waiting changes.
    pub(super) fn end_all_leases(&mut self, cx: &mut Context<'_>) {
        let unused = self.folder.leasing.unused_leases(
            None,
            &self.folder.state,
            &self.folder.unpublished,
            &self.global,
        );
        self.release_leases(&unused, cx);
    }
}
