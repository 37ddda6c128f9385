//! Applies another device's directory move with one `rename` (docs/internals/moves.md).
//!
//! Installs at both ends wait until the last event of the move has arrived. If the move is then `plain`, one job renames the
//! directory and its rows get their new paths. Otherwise, or if the installer refuses, the entries are moved one by one.

mod plain;
pub(super) mod waiting;

use std::collections::BTreeMap;

use super::Reconciler;
use crate::engine::context::path_map::any_below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::work::installs::{Installs, covers};
use crate::engine::folder::work::{INSTALL_GROUP, NeedStage, Work};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::was_full;
use crate::engine::io::{InstallAction, InstallJob, InstallOutcome, InstallResult, Output};
use crate::engine::replica::dir_moves::{DirMoves, Recorded};
use crate::engine::timers;
use crate::ledger::{DirMove, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::Entry;

impl Folder {
    /// Returns whether installs at a path wait for a rename, of this device or another.
    pub(super) fn awaits_rename(&self, path: &RelPath) -> bool {
        self.renames.covers(path) || self.reconciler.moves.covers(path, self.work.installs())
    }

    /// Starts the renames that are possible. If there are none, leaves the complete moves to ordinary installs.
    pub(super) fn start_incoming_moves(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        if !self.reconciler.moves.has_complete()
            || self.work.installs().is_running()
            || self.join.is_releasing()
        {
            return;
        }
        let (mut jobs, mut entries) = (Vec::new(), BTreeMap::new());
        let mut waiting = std::mem::take(&mut self.reconciler.moves.waiting);
        let mut lacks_parent = false;
        waiting.retain(|(moved, until)| {
            let busy = self.work.installs().renaming();
            let overlaps = |end| covers(busy, end) || any_below(busy, end);
            if until.is_some() || jobs.len() == INSTALL_GROUP || overlaps(&moved.from) || overlaps(&moved.to)
            {
                return true;
            }
            if awaits_parent(&self.work, &moved.to, cx.store()) {
                lacks_parent = true;
                return true;
            }
            let Some((top, found)) = self.plain_entries(moved, global, cx.store()) else {
                return true;
            };
            entries.insert(moved.from.clone(), found);
            self.work.installs_mut().begin_rename(moved);
            jobs.push(InstallJob {
                path: moved.to.clone(),
                expect: None,
                action: InstallAction::Move {
                    from: moved.from.clone(),
                    from_expect: top.fingerprint,
                    entry: top.entry,
                },
            });
            false
        });
        // One rename can make another one plain.
        if jobs.is_empty() && !lacks_parent {
            for (moved, _) in waiting.extract_if(.., |(_, until)| until.is_none()) {
                self.work.resume_within([&moved.from, &moved.to]);
            }
        }
        let ends = waiting
            .iter()
            .flat_map(|(moved, _)| [moved.from.clone(), moved.to.clone()]);
        self.reconciler.moves.ends = ends.collect();
        self.reconciler.moves.waiting = waiting;
        if !jobs.is_empty() {
            let mut context = self.install_context(&jobs, cx.store());
            context.moved_entries = entries;
            context.rules = Some(self.ignoring.rules());
            cx.emit(Output::Install(jobs, context.into()));
        }
    }

    /// Handles the result of a rename.
    pub(super) fn dir_renamed(
        &mut self,
        from: &RelPath,
        result: &InstallResult,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if matches!(result.outcome, InstallOutcome::Done(_)) {
            self.move_rows(from, &result.path, result.date_ns, global, cx);
        }
        self.work
            .installs_mut()
            .end_rename([from, &result.path], cx.now.boot);
        self.work.resume_within([from, &result.path]);
    }

    /// Records a rename that a crash interrupted, unless the store has it.
    pub(in crate::engine) fn recover_dir_rename(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        (entry, ino): (&Entry, u64),
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let is_at_source = cx
            .store()
            .installed(from)
            .is_some_and(|row| row.fingerprint.ino == ino);
        if is_at_source && cx.store().installed(to).is_none() {
            self.recover_made_dirs(to, global, cx);
            self.move_rows(from, to, entry.mtime_ns, global, cx);
        }
    }

    /// Gives the rows of a renamed directory their new paths and versions.
    fn move_rows(
        &mut self,
        from: &RelPath,
        to: &RelPath,
        date_ns: i64,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let mut changed = Vec::new();
        for (old, mut row) in plain::rows_within(from, usize::MAX, cx.store()) {
            let Some(new) = old.rebased(from, to) else {
                continue;
            };
            if old == *from {
                // The rename has set the change time, so the scanner would take the date for one that a user has set.
                row.entry.mtime_ns = date_ns;
            }
            let version = plain::version_at(&new, row.entry, global, cx.store());
            self.installed(&new, Some((version, row.fingerprint)), Some(&old), cx);
            changed.extend([old, new]);
        }
        for path in changed.iter().rev() {
            self.update_need(path, global, cx);
        }
    }
}

impl Reconciler {
    /// Queues the directory moves of an applied event.
    pub(in crate::engine::folder) fn queue_moves(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        installs: &Installs,
        global: &GlobalState,
        cx: &Context<'_>,
    ) {
        if event.header.author == global.replica.me || !global.replica.mode.receives() {
            return;
        }
        let is_full = was_full(event);
        for moved in global.replica.authorized_moves(event, log) {
            let continues = is_full && global.want(&moved.from, cx.store()).is_some();
            let until = continues.then(|| cx.now.boot.after(timers::DIR_MOVE_NEXT_EVENT));
            self.moves.add(moved, until, installs, cx.store());
        }
    }

    /// Queues the moves that the last run has not applied.
    pub(super) fn recover_moves(&mut self, work: &Work, dir_moves: &DirMoves, store: Store<'_>) {
        let newest: BTreeMap<_, _> = dir_moves.all().map(|moved| (&moved.from, moved)).collect();
        let mut moves: Vec<&Recorded> = newest.into_values().collect();
        moves.sort_by_key(|moved| moved.at.1);
        for Recorded { from, to, .. } in moves {
            if work.removes(from) || self.moves.covers(from, work.installs()) {
                let (from, to) = (from.clone(), to.clone());
                self.moves.add(DirMove { from, to }, None, work.installs(), store);
            }
        }
    }
}

/// Returns whether a directory above a path is about to be created.
fn awaits_parent(work: &Work, path: &RelPath, store: Store<'_>) -> bool {
    !store.is_below_file(path)
        && path.ancestors().any(|dir| {
            matches!(work.stage(&dir), Some(NeedStage::Ready | NeedStage::Queued))
                && store.installed(&dir).is_none()
        })
}
