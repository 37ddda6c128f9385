//! Applies lock grants and lock ends to every layer, and re-evaluates them when rights change.
//!
//! Re-evaluation starts from the mentions of a path and of the directories above it. That reads the items of all locks that they
//! ever had, and is done only where the rights of a device turned out to be different, or where an event arrived after events
//! that had seen it.

use std::collections::BTreeSet;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::context::lock_queries::Grant;
use crate::engine::replica::locks::Before;
use crate::fold::Past;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;

impl Parts {
    /// Applies an item about a lock; returns the paths whose state changed, with whether each was live.
    pub(super) fn apply_lock_item(
        &mut self,
        event: &VerifiedEvent,
        place: Dot,
        item: &Item,
        log: &LogState,
        cx: &mut Context<'_>,
    ) -> Vec<(RelPath, bool)> {
        if let Item::LockGrant(item) = item {
            let grant = Grant {
                place,
                hlc: event.header.hlc,
                holder: event.header.author,
                item: item.clone(),
            };
            return self.apply_grant(&grant, log, cx);
        }
        let before = Before { log, place };
        let ended = item.ended_lock();
        if let Some(ended) =
            ended.and_then(|dot| self.merge.replica.lock_named(dot, log, place.seq, cx.store()))
            && before.has(ended.place)
        {
            self.apply_end(&ended, &event.header.author, item, &before, cx);
        }
        Vec::new()
    }

    fn apply_grant(&mut self, grant: &Grant, log: &LogState, cx: &mut Context<'_>) -> Vec<(RelPath, bool)> {
        self.merge.mention_lock(&grant.item, grant.place, cx);
        if !self.merge.replica.counts_as_grant(grant) {
            return Vec::new();
        }
        self.merge.locks.held.insert(grant.place);
        self.merge.locks.top = self.merge.locks.top.max(grant.item.token);
        let mut touched = Vec::new();
        let fence = grant.fence(self.merge.replica.cuts_after(grant));
        let before = Before {
            log,
            place: grant.place,
        };
        for resource in &grant.item.resources {
            let mut paths = BTreeSet::new();
            if resource.is_subtree() {
                let tree = self.merge.locks.trees.entry(resource.path().clone()).or_default();
                tree.add(fence.clone());
                let stretches = self.merge.replica.unseen_by(log);
                cx.store().collect_paths(&stretches, resource, &mut paths);
            } else {
                let path = resource.path();
                let mut state = cx.store().path_state_to_change(path);
                state.fences.add(fence.clone());
                cx.pending.set_path_state(path, Some(state));
                paths.insert(path.clone());
            }
            for path in paths {
                touched.extend(self.merge.replica.meet_lock(&path, grant.item.token, &before, cx));
            }
        }
        self.breaks.forget_breaks(grant, &self.merge, cx);
        self.folder.lock_begins(grant, &mut self.merge, cx);
        self.merge.save_locks(cx);
        touched
    }

    fn apply_end(
        &mut self,
        ended: &Grant,
        author: &DeviceId,
        item: &Item,
        before: &Before<'_>,
        cx: &mut Context<'_>,
    ) {
        self.merge.mention_lock(&ended.item, before.place, cx);
        if !self
            .merge
            .replica
            .counts_as_end(ended, author, before.place, before.log.hlc, item)
        {
            return;
        }
        self.breaks
            .note_break(ended, author, item, &self.merge, &self.folder, cx);
        self.merge.locks.held.remove(&ended.place);
        self.drop_ended_lock(ended, cx);
        let waiting = ended.item.resources.iter();
        let waiting = waiting.flat_map(|resource| self.folder.work.all_needed_in(resource));
        let waiting: Vec<RelPath> = waiting.cloned().collect();
        for resource in &ended.item.resources {
            let path = resource.path();
            if resource.is_subtree() {
                let tree = self.merge.locks.trees.get_mut(path);
                tree.into_iter()
                    .for_each(|fences| before.end(fences, ended.place));
            } else if let Some(state) = cx.store().path_state(path) {
                let mut state = std::sync::Arc::unwrap_or_clone(state);
                before.end(&mut state.fences, ended.place);
                cx.pending.set_path_state(path, Some(state));
            }
        }
        // This device's changes there may become the current version now.
        waiting
            .iter()
            .for_each(|path| self.folder.update_need(path, &self.merge, cx));
        self.folder.lock_ends(ended, &mut self.merge, cx);
        self.merge.save_locks(cx);
    }

    /// Removes a lock that has ended from this device's state as a voter and as a holder.
    fn drop_ended_lock(&mut self, grant: &Grant, cx: &mut Context<'_>) {
        self.voting.drop_slot(&(grant.holder, grant.item.nonce), cx);
        if grant.holder == self.merge.replica.me {
            self.holding.forget_lock(grant.place, &mut self.folder, cx);
        }
    }

    /// Evaluates the locks that an item of an applied event concerns again, and adds the paths whose writes may now relate to
    /// them differently.
    pub(super) fn judge_lock_item(
        &mut self,
        place: Dot,
        item: &Item,
        paths: &mut BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) {
        let grant = match item {
            Item::LockGrant(_) => cx.store().read_grant(place),
            item => item.ended_lock().and_then(|dot| {
                let log = self.merge.replica.past_of(place.device, place.seq, cx.store())?;
                self.merge.replica.lock_named(dot, &log, place.seq, cx.store())
            }),
        };
        let Some(grant) = grant else { return };
        for resource in &grant.item.resources {
            self.merge.fence_again(resource, cx);
            if resource.is_subtree() {
                let stretches = self.merge.replica.unseen_at_grant(&grant, cx.store());
                cx.store().collect_paths(&stretches, resource, paths);
            } else {
                paths.insert(resource.path().clone());
            }
        }
        let facts = self
            .merge
            .replica
            .facts_at(grant.item.resources[0].path(), cx.store());
        let fact = facts.iter().find(|fact| fact.grant.place == grant.place);
        if fact.is_some_and(|fact| fact.ends.is_empty()) {
            self.merge.locks.held.insert(grant.place);
            self.merge.locks.top = self.merge.locks.top.max(grant.item.token);
            self.folder.lock_begins(&grant, &mut self.merge, cx);
        } else if self.merge.locks.held.remove(&grant.place) {
            self.drop_ended_lock(&grant, cx);
            self.folder.lock_ends(&grant, &mut self.merge, cx);
        }
        self.merge.save_locks(cx);
    }

    /// Evaluates again the locks that were open at cuts which were made, moved or lifted. Each cut is a log and a size.
    pub(super) fn judge_locks_at_cuts(&mut self, cuts: &[(ShortId, u64)], cx: &mut Context<'_>) {
        let mut events = Vec::new();
        for (name, size) in cuts
            .iter()
            .filter(|(_, size)| self.merge.locks.any && *size < u64::MAX)
        {
            if let Some(log) = self.merge.replica.logs.get(name) {
                let grants = cx.store().unreleased_grants(*name, log.size().min(*size));
                events.extend(grants.iter().map(|grant| (*name, grant.seq, grant.seq + 1)));
            }
        }
        self.judge_again(&events, cx);
    }
}
