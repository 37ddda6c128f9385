//! Approves the write of a merge, and publishes it with its parents when the scanner reports it.

use super::{AutoMerge, MergeDeps};
use crate::engine::context::Context;
use crate::engine::folder::births::now_ns;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{InstallAction, InstallJob};
use crate::engine::merging::{MergeChange, MergeError, MergeWrite};
use crate::engine::timers;
use crate::fold::{PathState, Version};
use crate::ids::Dot;
use crate::ledger::Policy;
use crate::ledger::annotation::merge_note::{MergeKind, MergeNote};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Installed, Node};

/// The maximum number of changes that are approved and not yet published.
const MAX_PENDING: usize = 1_024;

impl AutoMerge {
    /// Returns the annotation for a local change that is being published, and the merged mode if it is the pending change.
    pub(in crate::engine::folder) fn take_pending(
        &mut self,
        path: &RelPath,
        have: Option<&Installed>,
        found: &Node,
    ) -> Option<(MergeNote, Option<u32>)> {
        let (MergeChange { mut note, node, mode }, _) = self.pending.remove(path)?;
        self.is_dirty = true;
        if !have?.dots.contains(note.parents.first()?) {
            return None;
        }
        if *found == node {
            return Some((note, Some(mode)));
        }
        // The user saved just before or just after the write, so the file may or may not contain the copies' changes.
        note.kind = MergeKind::Partial;
        note.parents.truncate(1);
        Some((note, None))
    }

    /// Checks that this device may replace these versions, the first of which is the file, and that all are installed and
    /// unchanged. Returns their names and installed entries.
    pub(super) fn check_mergeable(
        &self,
        path: &RelPath,
        parents: &[Dot],
        deps: MergeDeps<'_>,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<Vec<(RelPath, Installed)>, MergeError> {
        let store = cx.store();
        let state = store.path_state(path).unwrap_or_default();
        let file = state
            .winner()
            .filter(|file| file.entry.is_some() && !parents.is_empty());
        let file = file.ok_or(MergeError::NoConflict)?;
        if !global.replica.may_write(path) || deps.ignoring.is_ignored(path, None, None) {
            return Err(MergeError::NotAllowed);
        }
        if global
            .open_lock_of_other(path, store)
            .is_some_and(|lock| lock.item.durable)
        {
            return Err(MergeError::Locked);
        }
        let is_writing = (self.pending.get(path)).is_some_and(|(change, until)| {
            cx.now.boot < *until && change.note.parents.first() == Some(&file.dot)
        });
        if deps.state.phase != Phase::Running || is_writing || parents.first() != Some(&file.dot) {
            return Err(MergeError::Busy);
        }
        let installed = |parent: &Dot| {
            let copy = state.shown.iter().find(|(_, dot)| dot == parent);
            let name = copy.map_or(path, |(name, _)| name);
            let is_settled = !deps.work.needs(name) && !deps.unpublished.is_waiting(name);
            let have = store
                .installed(name)
                .filter(|have| is_settled && have.dots.contains(parent));
            Ok((name.clone(), have.ok_or(MergeError::Busy)?))
        };
        parents.iter().map(installed).collect()
    }

    pub(in crate::engine) fn begin_merge(
        &mut self,
        change: MergeChange,
        deps: MergeDeps<'_>,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<MergeWrite, MergeError> {
        let path = change.path().clone();
        let mut installed = self
            .check_mergeable(&path, &change.note.parents, deps, global, cx)?
            .into_iter();
        let (_, file) = installed.next().ok_or(MergeError::NoConflict)?;
        if matches!(change.note.kind, MergeKind::Lines | MergeKind::Program) {
            check_automatic(
                &path,
                &cx.store().path_state(&path).unwrap_or_default(),
                deps,
                global,
                cx,
            )?;
        }
        self.pending.retain(|path, (change, _)| {
            let have = cx.store().installed(path);
            have.zip(change.note.parents.first())
                .is_some_and(|(have, file)| have.dots.contains(file))
        });
        if self.pending.len() >= MAX_PENDING {
            return Err(MergeError::Busy);
        }
        let entry = Entry {
            node: change.node.clone(),
            mode: change.mode,
            mtime_ns: now_ns(cx.now),
        };
        self.pending.insert(
            path.clone(),
            (change, cx.now.boot.after(timers::MERGE_WRITE_TIMEOUT)),
        );
        self.is_dirty = true;
        Ok(MergeWrite {
            copies: installed.map(|(name, copy)| (name, copy.fingerprint)).collect(),
            job: InstallJob {
                path,
                expect: Some(file.fingerprint),
                action: InstallAction::Put { entry, keep: true },
            },
        })
    }
}

/// Checks the conditions that apply only to merges that no user asked for.
pub(super) fn check_automatic(
    path: &RelPath,
    state: &PathState,
    deps: MergeDeps<'_>,
    global: &GlobalState,
    cx: &Context<'_>,
) -> Result<(), MergeError> {
    // Plans are made from the durable state.
    if deps.state.is_suspended() || cx.view.path_state(path).as_ref() != Some(state) {
        return Err(MergeError::Busy);
    }
    if deps.router.awaits_carry(path, state, &global.replica, cx.store()) {
        return Err(MergeError::Busy);
    }
    // A write that ignored a user's lock never becomes the file by itself.
    let ignored_lock = !state.fenced.is_empty()
        && (cx.view.was_locked_by_hand(path) || !global.locks.above(path).is_empty());
    if ignored_lock || !global.replica.mode.receives() || global.replica.policy(path) == Policy::Required {
        return Err(MergeError::NotAllowed);
    }
    // A user who saw the conflict and restored an earlier content does not want the other side's changes instead.
    // A merge that repeats another device's also has an earlier content, but restores nothing.
    let is_restore =
        |version: &Version| cx.store().is_revert(path, version) && !cx.store().is_merge(version.dot);
    let has_seen = |version: &Version, other: &Version| {
        let (before, after) = ((other.dot, other.hlc), (version.dot, version.hlc));
        other.dot != version.dot && global.replica.is_before(before, after, cx.store())
    };
    if (state.standing())
        .any(|version| state.standing().any(|other| has_seen(version, other)) && is_restore(version))
    {
        return Err(MergeError::NoAncestor);
    }
    // The lease that fenced one merge would fence the next, too.
    let has_fenced_merge = state
        .fenced
        .iter()
        .any(|version| cx.store().is_merge(version.dot));
    if has_fenced_merge && global.open_lock_of_other(path, cx.store()).is_some() {
        return Err(MergeError::Locked);
    }
    Ok(())
}
