//! The local changes that are not published yet, each with what it [waits for](WaitsFor).
//!
//! A path can wait for several things at once, with a change for each: a directory's date waits beside its new mode, and a
//! joiner's file stays held while a newer report of it is queued. Deletions that nobody observed are only paths, which wait in
//! the [`guard`].
//!
//! Nothing here is durable, except that the guard has asked a question and that a [`first_sync`] is in progress. After a crash
//! the first scan finds the changes again.

pub(in crate::engine) mod change;
mod dates;
mod first_sync;
pub(in crate::engine) mod gap;
mod gone;
pub(super) mod guard;
mod pairs;
mod saves;
mod waiting;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Index, IndexMut};

use self::change::Change;
use self::first_sync::FirstSync;
use self::gone::MAX_RECORDED;
use self::guard::DeletionGuard;
use self::pairs::Pairs;
use self::saves::Saves;
use super::work::Work;
use crate::engine::context::Context;
use crate::engine::context::path_map::{any_below, below};
use crate::engine::context::times::Times;
use crate::engine::io::{LocalChange, Observed, Output};
use crate::lock::Resource;
use crate::rel_path::RelPath;

/// What an unpublished change waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum WaitsFor {
    /// The next event. This is the *queue*, which every change passes last. A change stays queued while it lacks a lock or its
    /// file is still being written.
    Event,
    /// The end of a joiner's scan, or its user's choice: the file is of unknown origin.
    JoinChoice,
    /// The report that the path from which the file was moved is empty.
    MoveSource,
    /// The event with the file that this conflict copy was renamed to. It is queued again before each event.
    MoveTarget,
    /// The other reports of the rename that it is part of.
    Rename,
    /// The end of an install at its path. Only imports wait; other changes are scanned again.
    Install,
    /// The changes below the directory whose date it sets.
    ChangesBelow,
    /// The guard's decision about the entries of the directory that it replaces.
    DeletionsBelow,
}

impl WaitsFor {
    const COUNT: usize = Self::DeletionsBelow as usize + 1;
    /// The changes that say what is on disk and will be published unasked, in the order of precedence.
    const REPORTS: [Self; 3] = [Self::Event, Self::MoveSource, Self::Rename];
}

type Changes = BTreeMap<RelPath, Change>;

#[derive(Debug, Default)]
struct ByReason([Changes; WaitsFor::COUNT]);

impl Index<WaitsFor> for ByReason {
    type Output = Changes;

    fn index(&self, reason: WaitsFor) -> &Changes {
        &self.0[reason as usize]
    }
}

impl IndexMut<WaitsFor> for ByReason {
    fn index_mut(&mut self, reason: WaitsFor) -> &mut Changes {
        &mut self.0[reason as usize]
    }
}

/// All local changes that are not published yet.
#[derive(Debug, Default)]
pub(in crate::engine) struct Unpublished {
    changes: ByReason,
    guard: DeletionGuard,
    first_sync: Option<FirstSync>,
    pairs: Pairs,
    /// Paths that were reported since renames were last detected.
    reported: Vec<RelPath>,
    /// New files that a program is still writing.
    unfinished: BTreeSet<RelPath>,
    saves: Saves,
    /// Paths with an installed entry, and when the engine learned that the store contains it: a scanner that looked earlier may
    /// not have found it there.
    recorded: Times<MAX_RECORDED>,
}

impl Unpublished {
    /// `delete_guard` is as in [`EngineConfig`](crate::engine::EngineConfig).
    pub(super) fn recover(delete_guard: Option<usize>, settings: &BTreeMap<String, Vec<u8>>) -> Self {
        Self {
            guard: DeletionGuard::recover(delete_guard, settings),
            first_sync: FirstSync::recover(settings),
            ..Self::default()
        }
    }

    pub(in crate::engine) fn waiting(&self, reason: WaitsFor) -> &Changes {
        &self.changes[reason]
    }

    pub(in crate::engine) fn queue(&self) -> &Changes {
        &self.changes[WaitsFor::Event]
    }

    pub(in crate::engine) const fn guard(&self) -> &DeletionGuard {
        &self.guard
    }

    pub(super) const fn pairs(&self) -> &Pairs {
        &self.pairs
    }

    pub(in crate::engine) fn insert(&mut self, reason: WaitsFor, path: RelPath, change: Change) {
        self.changes[reason].insert(path, change);
    }

    pub(super) fn remove(&mut self, reason: WaitsFor, path: &RelPath) -> Option<(RelPath, Change)> {
        self.changes[reason].remove_entry(path)
    }

    pub(in crate::engine) fn take_all(&mut self, reason: WaitsFor) -> Changes {
        std::mem::take(&mut self.changes[reason])
    }

    /// Queues a change, unless a newer one of its path is queued.
    pub(super) fn requeue(&mut self, path: RelPath, change: Change) {
        self.changes[WaitsFor::Event].entry(path).or_insert(change);
    }

    /// Takes the first change out of the queue.
    pub(super) fn pop(&mut self) -> Option<(RelPath, Change)> {
        self.changes[WaitsFor::Event].pop_first()
    }

    /// Returns whether nothing waits. Open renames and a joiner's held files are counted separately.
    pub(super) fn is_empty(&self) -> bool {
        let reasons = [
            WaitsFor::Event,
            WaitsFor::MoveSource,
            WaitsFor::MoveTarget,
            WaitsFor::Install,
            WaitsFor::ChangesBelow,
            WaitsFor::DeletionsBelow,
        ];
        reasons.iter().all(|reason| self.changes[*reason].is_empty()) && self.guard.is_empty()
    }

    /// Returns the newest unpublished report of a path.
    pub(super) fn report(&self, path: &RelPath) -> Option<&Change> {
        WaitsFor::REPORTS
            .iter()
            .find_map(|reason| self.changes[*reason].get(path))
    }

    /// Returns all unpublished reports.
    pub(in crate::engine) fn reports(&self) -> impl Iterator<Item = (&RelPath, &Change)> {
        WaitsFor::REPORTS.iter().flat_map(|reason| &self.changes[*reason])
    }

    pub(in crate::engine) fn awaits_join_choice(&self, path: &RelPath) -> bool {
        self.changes[WaitsFor::JoinChoice].contains_key(path)
    }

    /// Returns the observed entry at a path that waits to be published.
    pub(super) fn observed(&self, path: &RelPath) -> Option<&Observed> {
        self.report(path)?.after()
    }

    /// Returns whether a change at a path waits to be published.
    pub(super) fn is_waiting(&self, path: &RelPath) -> bool {
        self.report(path).is_some()
    }

    /// Returns whether a change at a path that a resource covers waits to be published, not counting changes that wait for this
    /// very lock.
    pub(in crate::engine) fn waits_in(
        &self,
        resource: &Resource,
        needs_it: impl Fn(&RelPath) -> bool,
    ) -> bool {
        let path = resource.path();
        let below = || below(&self.changes[WaitsFor::Event], path).any(|(other, _)| !needs_it(other));
        let behind = |other: &RelPath| resource.covers(other);
        (self.is_waiting(path) && !needs_it(path))
            || (resource.is_subtree()
                && (below()
                    || !self.changes[WaitsFor::MoveSource].is_empty()
                    || !self.changes[WaitsFor::Rename].is_empty()))
            || self.changes[WaitsFor::Install].keys().any(behind)
    }

    /// Returns whether a change waits for a program to finish a file: at its path, or above or below it where a file and a
    /// directory replaced each other.
    pub(super) fn is_unfinished(&self, path: &RelPath, is_dir: bool) -> bool {
        if self.unfinished.is_empty() {
            return false;
        }
        let is_it = |path: &RelPath| self.unfinished.contains(path);
        is_it(path)
            || path.ancestors().any(|dir| is_it(&dir))
            || (!is_dir && any_below(&self.unfinished, path))
    }

    pub(super) const fn saves(&self) -> &Saves {
        &self.saves
    }

    pub(in crate::engine) const fn saves_mut(&mut self) -> &mut Saves {
        &mut self.saves
    }

    pub(super) fn note_save_steps(&mut self, reports: &[LocalChange], cx: &Context<'_>) {
        let is_unfinished = |path: &RelPath| self.unfinished.contains(path);
        self.saves.note(reports, is_unfinished, cx.now.boot, cx.store());
    }

    pub(in crate::engine) fn set_unfinished(&mut self, paths: BTreeSet<RelPath>) {
        self.unfinished = paths;
    }

    pub(super) fn has_unfinished(&self) -> bool {
        !self.unfinished.is_empty()
    }

    /// Takes the paths that were reported since the last call.
    pub(super) fn take_reported(&mut self) -> Vec<RelPath> {
        std::mem::take(&mut self.reported)
    }

    /// Adds a path to the next result of [`Self::take_reported`].
    pub(super) fn report_again(&mut self, path: RelPath) {
        self.reported.push(path);
    }

    /// Queues the changes that waited for an install to end. If the install gave way to the file, the change still holds;
    /// otherwise the path is rescanned.
    pub(super) fn release_behind_installs(&mut self, work: &Work, cx: &mut Context<'_>) {
        let settled = |path: &RelPath, _: &mut Change| !work.is_busy(path);
        let settled: Vec<_> = self.changes[WaitsFor::Install].extract_if(.., settled).collect();
        for (path, change) in settled {
            if cx.store().installed(&path).is_none() {
                self.requeue(path, change);
            } else {
                cx.emit_now(Output::Rescan(vec![path]));
            }
        }
    }

    /// Drops the changes that a new scan finds again. Held deletions and a joiner's files stay.
    pub(in crate::engine) fn forget_seen(&mut self) {
        for reason in WaitsFor::REPORTS.into_iter().chain([
            WaitsFor::MoveTarget,
            WaitsFor::ChangesBelow,
            WaitsFor::DeletionsBelow,
        ]) {
            self.changes[reason].clear();
        }
        self.pairs = Pairs::default();
        self.reported.clear();
        self.guard.forget_scan();
    }

    /// Drops everything that belongs to the group that was left.
    pub(super) fn clear(&mut self) {
        let mut guard = std::mem::take(&mut self.guard);
        guard.clear();
        *self = Self {
            guard,
            // Programs go on writing these files whatever the group is.
            unfinished: std::mem::take(&mut self.unfinished),
            ..Self::default()
        };
    }
}
