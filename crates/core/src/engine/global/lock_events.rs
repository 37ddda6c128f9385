//! Applies lock grants and lock ends to the paths, and evaluates them again when rights change.
//!
//! That starts from the mentions of a path and of the directories above it. It reads the items of all locks that they ever had,
//! and is done only where the rights of a device turned out to be different, or where an event arrived after events that had
//! seen it.

use std::collections::BTreeSet;

use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::replica::locks::Before;
use crate::fold::Past;
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{Item, LogState};
use crate::rel_path::RelPath;

/// The state of a lock that was evaluated again.
pub(in crate::engine) enum LockVerdict {
    Held,
    /// It counted as held before.
    JustEnded,
    Ended,
}

impl GlobalState {
    /// Applies a grant, if it counts; returns the paths whose state changed, with whether each was live.
    pub(in crate::engine) fn apply_grant(
        &mut self,
        grant: &Grant,
        log: &LogState,
        cx: &mut Context<'_>,
    ) -> Option<Vec<(RelPath, bool)>> {
        self.mention_lock(&grant.item, grant.dot, cx);
        if !self.replica.counts_as_grant(grant) {
            return None;
        }
        self.locks.held.insert(grant.dot);
        self.locks.top = self.locks.top.max(grant.item.token);
        let mut touched = Vec::new();
        let fence = grant.fence(self.replica.cuts_after(grant));
        let before = Before { log, dot: grant.dot };
        for resource in &grant.item.resources {
            let mut paths = BTreeSet::new();
            if resource.is_subtree() {
                let tree = self.locks.trees.entry(resource.path().clone()).or_default();
                tree.add(fence.clone());
                let stretches = self.replica.unseen_by(log);
                cx.store().collect_paths(&stretches, resource, &mut paths);
            } else {
                let path = resource.path();
                let mut state = cx.store().path_state_to_change(path);
                state.fences.add(fence.clone());
                cx.pending.set_path_state(path, Some(state));
                paths.insert(path.clone());
            }
            for path in paths {
                touched.extend(self.replica.meet_lock(&path, grant.item.token, &before, cx));
            }
        }
        Some(touched)
    }

    /// Returns the lock that an item ends, if its author had the right to.
    pub(in crate::engine) fn lock_ended_by(
        &mut self,
        author: &DeviceId,
        item: &Item,
        before: &Before<'_>,
        cx: &mut Context<'_>,
    ) -> Option<Grant> {
        let (replica, dot) = (&self.replica, before.dot);
        let ended = replica.lock_named(item.ended_lock()?, before.log, dot.seq, cx.store())?;
        if !before.has(ended.dot) {
            return None;
        }
        self.mention_lock(&ended.item, dot, cx);
        let counts = self
            .replica
            .counts_as_end(&ended, author, dot, before.log.hlc, item);
        counts.then_some(ended)
    }

    /// Records the end of a lock in the fences of its paths.
    pub(in crate::engine) fn end_fences(&mut self, ended: &Grant, before: &Before<'_>, cx: &mut Context<'_>) {
        for resource in &ended.item.resources {
            let path = resource.path();
            if resource.is_subtree() {
                let tree = self.locks.trees.get_mut(path);
                tree.into_iter().for_each(|fences| before.end(fences, ended.dot));
            } else if let Some(state) = cx.store().path_state(path) {
                let mut state = std::sync::Arc::unwrap_or_clone(state);
                before.end(&mut state.fences, ended.dot);
                cx.pending.set_path_state(path, Some(state));
            }
        }
    }

    /// Evaluates again the lock that an item concerns, and adds the paths whose writes may now relate to it differently.
    pub(in crate::engine) fn judge_lock(
        &mut self,
        item_dot: Dot,
        item: &Item,
        paths: &mut BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) -> Option<(Grant, LockVerdict)> {
        let grant = match item {
            Item::LockGrant(_) => cx.store().read_grant(item_dot),
            item => item.ended_lock().and_then(|dot| {
                let log = self.replica.past_of(item_dot.device, item_dot.seq, cx.store())?;
                self.replica.lock_named(dot, &log, item_dot.seq, cx.store())
            }),
        }?;
        for resource in &grant.item.resources {
            self.fence_again(resource, cx);
            if resource.is_subtree() {
                let stretches = self.replica.unseen_at_grant(&grant, cx.store());
                cx.store().collect_paths(&stretches, resource, paths);
            } else {
                paths.insert(resource.path().clone());
            }
        }
        let facts = self.replica.facts_at(grant.item.resources[0].path(), cx.store());
        let fact = facts.iter().find(|fact| fact.grant.dot == grant.dot);
        let verdict = if fact.is_some_and(|fact| fact.ends.is_empty()) {
            self.locks.held.insert(grant.dot);
            self.locks.top = self.locks.top.max(grant.item.token);
            LockVerdict::Held
        } else if self.locks.held.remove(&grant.dot) {
            LockVerdict::JustEnded
        } else {
            LockVerdict::Ended
        };
        Some((grant, verdict))
    }

    /// Returns the events that granted the locks which were open at cuts, as ranges of logs. Each cut is a log and a size.
    pub(in crate::engine) fn grants_open_at(
        &self,
        cuts: &[(ShortId, u64)],
        store: Store<'_>,
    ) -> Vec<(ShortId, u64, u64)> {
        let mut events = Vec::new();
        for (name, size) in cuts.iter().filter(|(_, size)| self.locks.any && *size < u64::MAX) {
            if let Some(log) = self.replica.logs.get(name) {
                let grants = store.unreleased_grants(*name, log.size().min(*size));
                events.extend(grants.iter().map(|grant| (*name, grant.seq, grant.seq + 1)));
            }
        }
        events
    }
}
