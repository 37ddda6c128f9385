//! Passes lock grants and lock ends to every layer.

use std::collections::BTreeSet;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::context::lock_queries::Grant;
use crate::engine::global::lock_events::LockVerdict;
use crate::engine::replica::locks::Before;
use crate::ids::{Dot, ShortId};
use crate::ledger::{Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;

impl Parts {
    /// Applies an item about a lock; returns the paths whose state changed, with whether each was live.
    pub(super) fn apply_lock_item(
        &mut self,
        event: &VerifiedEvent,
        dot: Dot,
        item: &Item,
        log: &LogState,
        cx: &mut Context<'_>,
    ) -> Vec<(RelPath, bool)> {
        if let Item::LockGrant(item) = item {
            let grant = Grant {
                dot,
                hlc: event.header.hlc,
                holder: event.header.author,
                item: item.clone(),
            };
            return self.lock_granted(&grant, log, cx);
        }
        let (author, before) = (&event.header.author, Before { log, dot });
        if let Some(ended) = self.global.lock_ended_by(author, item, &before, cx) {
            self.breaks
                .note_break(&ended, author, item, &self.global, &self.folder, cx);
            self.global.locks.held.remove(&ended.dot);
            self.drop_ended_lock(&ended, cx);
            self.global.end_fences(&ended, &before, cx);
            self.folder
                .update_needs_in(&ended.item.resources, &self.global, cx);
            self.folder.lock_ends(&ended, &mut self.global, cx);
            self.global.save_locks(cx);
        }
        Vec::new()
    }

    fn lock_granted(&mut self, grant: &Grant, log: &LogState, cx: &mut Context<'_>) -> Vec<(RelPath, bool)> {
        let Some(touched) = self.global.apply_grant(grant, log, cx) else {
            return Vec::new();
        };
        self.breaks.forget_breaks(grant, &self.global, cx);
        self.folder.lock_begins(grant, &mut self.global, cx);
        self.global.save_locks(cx);
        touched
    }

    /// Removes a lock that has ended from this device's state as a voter and as a holder.
    fn drop_ended_lock(&mut self, grant: &Grant, cx: &mut Context<'_>) {
        self.voting.drop_slot(&(grant.holder, grant.item.nonce), cx);
        if grant.holder == self.global.replica.me {
            self.holding.forget_lock(grant.dot, &mut self.folder, cx);
        }
    }

    /// Evaluates the locks that an item of an applied event concerns again, and adds the paths whose writes may now relate to
    /// them differently.
    pub(super) fn judge_lock_item(
        &mut self,
        dot: Dot,
        item: &Item,
        paths: &mut BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) {
        let Some((grant, verdict)) = self.global.judge_lock(dot, item, paths, cx) else {
            return;
        };
        match verdict {
            LockVerdict::Held => self.folder.lock_begins(&grant, &mut self.global, cx),
            LockVerdict::JustEnded => {
                self.drop_ended_lock(&grant, cx);
                self.folder.lock_ends(&grant, &mut self.global, cx);
            }
            LockVerdict::Ended => {}
        }
        self.global.save_locks(cx);
    }

    /// Evaluates again the locks that were open at cuts which were made, moved or lifted. Each cut is a log and a size.
    pub(super) fn judge_locks_at_cuts(&mut self, cuts: &[(ShortId, u64)], cx: &mut Context<'_>) {
        let events = self.global.grants_open_at(cuts, cx.store());
        self.judge_again(&events, cx);
    }
}
