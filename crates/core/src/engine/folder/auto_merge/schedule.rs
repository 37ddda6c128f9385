//! Decides when this device merges a conflict.
//!
//! Devices take turns, so that usually one merges and the others receive the result: first the author of the file, then the
//! authors of the copies, then the rest. Turns only save work. Two merges by lines give the same bytes, and two different
//! results of a program have no unique ancestor and stay a conflict.

use std::time::Duration;

use super::writing::check_automatic;
use super::{AutoMerge, MergeDeps};
use crate::engine::context::Context;
use crate::engine::folder::run_state::{Phase, RunState};
use crate::engine::global::GlobalState;
use crate::engine::merging::{MergeError, MergePlan, is_empty_file};
use crate::engine::replica::versions::conflicting;
use crate::engine::timers;
use crate::ids::Dot;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// Attempts after which a conflict is left to the user, if a version is missing or the disk refuses the result.
const MAX_ATTEMPTS: u8 = 4;
/// The maximum number of waiting conflicts, which are stored as one value. Further ones are left to the user.
const MAX_CANDIDATES: usize = 1_024;

/// A conflict that this device will try to merge.
#[derive(Debug, Default)]
pub(in crate::engine) struct Candidate {
    due: BootInstant,
    /// The index into `timers::MERGE_TURN` and `AutoMerge::running`; `None` until the turn is assigned.
    lane: Option<usize>,
    backoff: Duration,
    pub(in crate::engine) attempts: u8,
}

impl AutoMerge {
    /// Handles a change of a path's conflict copies. Only a new copy starts a merge: a user who edits the file of an older
    /// conflict may be resolving it.
    pub(in crate::engine::folder) fn copies_changed(
        &mut self,
        path: &RelPath,
        old: &[(RelPath, Dot)],
        new: &[(RelPath, Dot)],
    ) {
        let has_new_copy = new
            .iter()
            .any(|(_, dot)| old.iter().all(|(_, known)| known != dot));
        // Few conflicts of other kinds involve an empty file, so they must not use up the room.
        let room = || MAX_CANDIDATES / if self.rules.needs_ancestor(path) { 1 } else { 2 };
        if new.is_empty() {
            self.drop_candidate(path);
        } else if has_new_copy && self.candidates.len() < room() && self.rules.method(path).is_some() {
            self.is_dirty |= self
                .candidates
                .insert(path.clone(), Candidate::default())
                .is_none();
        }
    }

    pub(in crate::engine) fn drop_candidate(&mut self, path: &RelPath) {
        if self.candidates.remove(path).is_some() {
            self.is_dirty = true;
            self.dropped.push(path.clone());
        }
    }

    /// Returns the paths whose conflict, if it still exists, this device has given up merging.
    pub(in crate::engine) fn take_unmerged(&mut self) -> Vec<RelPath> {
        let mut paths = std::mem::take(&mut self.dropped);
        paths.retain(|path| !self.pending.contains_key(path) && !self.candidates.contains_key(path));
        paths
    }

    /// Returns the earliest candidate that does not wait for a running merge.
    fn next(&self) -> Option<(BootInstant, &RelPath)> {
        let candidates = self.candidates.iter();
        let free = candidates.filter(|(_, candidate)| candidate.lane.is_none_or(|lane| !self.running[lane]));
        free.map(|(path, candidate)| (candidate.due, path)).min()
    }

    fn next_merge(&self, state: &RunState) -> Option<(BootInstant, &RelPath)> {
        self.next()
            .filter(|_| state.phase == Phase::Running && !state.is_suspended())
    }

    pub(in crate::engine::folder) fn deadline(
        &self,
        state: &RunState,
    ) -> Option<(BootInstant, &'static str)> {
        self.next_merge(state).map(|(due, _)| (due, "merge a conflict"))
    }

    /// Plans the merges that are due.
    pub(in crate::engine) fn plan_due(
        &mut self,
        deps: MergeDeps<'_>,
        global: &GlobalState,
        cx: &Context<'_>,
    ) {
        self.cooldown.retain(|_, until| *until > cx.now.boot);
        while let Some((_, path)) = self.next_merge(deps.state).filter(|(due, _)| *due <= cx.now.boot) {
            let path = path.clone();
            match self.try_merge(&path, deps, global, cx) {
                Ok(()) | Err(MergeError::Busy | MergeError::Locked) => {}
                Err(_) => self.drop_candidate(&path),
            }
        }
    }

    /// Assigns a new candidate its turn, or plans the merge of one whose turn has come.
    fn try_merge(
        &mut self,
        path: &RelPath,
        deps: MergeDeps<'_>,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<(), MergeError> {
        let method = self.rules.method(path).ok_or(MergeError::UnsupportedKind)?;
        let lane = usize::from(method.program().is_some());
        let state = cx.store().path_state(path).ok_or(MergeError::NoConflict)?;
        if !self.rules.needs_ancestor(path) && !conflicting(&state).into_iter().any(is_empty_file) {
            return Err(MergeError::UnsupportedKind);
        }
        let candidate = self.candidates.get_mut(path).ok_or(MergeError::NoConflict)?;
        if candidate.lane.replace(lane).is_none() {
            let start = self.cooldown.get(path).unwrap_or(&cx.now.boot);
            candidate.due = start.after(
                timers::MERGE_FIRST_TURN + timers::MERGE_TURN[lane] * global.replica.merge_turn(&state),
            );
            return Ok(());
        }
        candidate.backoff = (candidate.backoff * 2).clamp(timers::MERGE_FIRST_TURN, timers::MERGE_RETRY_MAX);
        candidate.due = cx.now.boot.after(candidate.backoff);
        if candidate.attempts == MAX_ATTEMPTS {
            return Err(MergeError::Unavailable);
        }
        let parents: Vec<Dot> = conflicting(&state).iter().map(|version| version.dot).collect();
        self.check_mergeable(path, &parents, deps, global, cx)?;
        check_automatic(path, &state, deps, global, cx)?;
        let plan = MergePlan::new(cx.view, path, &self.rules)?;
        self.candidates
            .entry(path.clone())
            .and_modify(|candidate| candidate.attempts += 1);
        self.running[usize::from(plan.program().is_some())] = true;
        self.plans.push_back(plan);
        Ok(())
    }
}
