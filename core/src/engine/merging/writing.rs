//! Approves the write of a merge, and publishes it with its parents when the scanner reports it.

use std::time::Duration;

use super::{MergeChange, MergeError, MergeKind, MergeNote, Merging};
use crate::engine::{
    CommandId, Context, Folder, InstallAction, InstallJob, Merge, Output, Phase, Reply, StateView, Store,
    SyncEngine,
};
use crate::fold::PathState;
use crate::ids::Dot;
use crate::ledger::{MAX_DOTS, Policy};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::{Entry, Fingerprint, Installed, Node};

/// The time that the caller and the scanner have to write and report a change, before another may replace it.
const WRITE_TIME: Duration = Duration::from_mins(2);
/// The maximum number of changes that are approved and not yet published.
const MAX_PENDING: usize = 1_024;

/// An approved write of a [`MergeChange`].
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct MergeWrite {
    /// The merged conflict copies. The job must not run if one no longer has this fingerprint on disk.
    pub copies: Vec<(RelPath, Fingerprint)>,
    /// Replaces the file. The caller runs it as a change by the user, and has the path scanned.
    pub job: InstallJob,
}

impl Store<'_> {
    /// Returns whether a version is a recorded merge, and so contains changes by other devices.
    pub(in crate::engine) fn is_merge(self, dot: Dot) -> bool {
        let event = self
            .event(dot.device, dot.seq)
            .and_then(|stored| stored.event.read_stored().ok());
        event
            .and_then(|event| super::record::note_in(&event, dot))
            .is_some_and(|note| note.kind.is_merge())
    }
}

impl Merge {
    /// Returns the base of a Put with this note: its parents, and the other heads with their contents.
    pub(in crate::engine) fn base_of_merge(&self, note: &MergeNote, store: Store<'_>) -> Vec<Dot> {
        let state = store.path_state(&note.path).unwrap_or_default();
        let parents = note
            .parents
            .iter()
            .filter_map(|dot| store.version(&note.path, *dot));
        let mut base = note.parents.clone();
        base.extend(parents.flat_map(|parent| state.heads_with(parent.node())));
        base.truncate(usize::try_from(MAX_DOTS).unwrap_or(usize::MAX));
        base.sort();
        base.dedup();
        base
    }
}

impl Merging {
    /// Returns the annotation for a local change that is being published, and the merged mode if it is the pending change.
    pub(in crate::engine) fn take_pending(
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
}

impl Folder {
    /// Checks that this device may replace these versions, the first of which is the file, and that all are installed and
    /// unchanged. Returns their names and installed entries.
    pub(super) fn check_mergeable(
        &self,
        path: &RelPath,
        parents: &[Dot],
        merge: &Merge,
        cx: &Context<'_>,
    ) -> Result<Vec<(RelPath, Installed)>, MergeError> {
        let store = cx.store();
        let state = store.path_state(path).unwrap_or_default();
        let file = state
            .winner()
            .filter(|file| file.entry.is_some() && !parents.is_empty());
        let file = file.ok_or(MergeError::NoConflict)?;
        if !merge.replica.may_write(path) || self.is_ignored(path, None, None) {
            return Err(MergeError::NotAllowed);
        }
        if merge
            .open_lock_of_other(path, store)
            .is_some_and(|lock| lock.item.durable)
        {
            return Err(MergeError::Locked);
        }
        let is_writing = (self.merging.pending.get(path)).is_some_and(|(change, until)| {
            cx.now.boot < *until && change.note.parents.first() == Some(&file.dot)
        });
        if self.phase != Phase::Running || is_writing || parents.first() != Some(&file.dot) {
            return Err(MergeError::Busy);
        }
        let installed = |parent: &Dot| {
            let copy = state.shown.iter().find(|(_, dot)| dot == parent);
            let name = copy.map_or(path, |(name, _)| name);
            let is_settled = !self.work.needs(name) && !self.local.is_waiting(name);
            let have = store
                .installed(name)
                .filter(|have| is_settled && have.dots.contains(parent));
            Ok((name.clone(), have.ok_or(MergeError::Busy)?))
        };
        parents.iter().map(installed).collect()
    }

    /// Checks the conditions that apply only to merges that no user asked for.
    pub(super) fn check_automatic(
        &self,
        path: &RelPath,
        state: &PathState,
        merge: &Merge,
        cx: &Context<'_>,
    ) -> Result<(), MergeError> {
        // Plans are made from the durable state.
        if self.rests() || cx.view.path_state(path).as_ref() != Some(state) {
            return Err(MergeError::Busy);
        }
        // A write that ignored a user's lock never becomes the file by itself.
        let ignored_lock = !state.fenced.is_empty()
            && (cx.view.was_locked_by_hand(path) || !merge.locks.above(path).is_empty());
        if ignored_lock || !merge.replica.mode.receives() || merge.replica.policy(path) == Policy::Required {
            return Err(MergeError::NotAllowed);
        }
        // The lease that fenced one merge would fence the next, too.
        let has_fenced_merge = state
            .fenced
            .iter()
            .any(|version| cx.store().is_merge(version.dot));
        if has_fenced_merge && merge.open_lock_of_other(path, cx.store()).is_some() {
            return Err(MergeError::Locked);
        }
        Ok(())
    }

    fn begin_merge(
        &mut self,
        change: MergeChange,
        merge: &Merge,
        cx: &Context<'_>,
    ) -> Result<MergeWrite, MergeError> {
        let path = change.path().clone();
        let mut installed = self
            .check_mergeable(&path, &change.note.parents, merge, cx)?
            .into_iter();
        let (_, file) = installed.next().ok_or(MergeError::NoConflict)?;
        if matches!(change.note.kind, MergeKind::Lines | MergeKind::Program) {
            self.check_automatic(
                &path,
                &cx.store().path_state(&path).unwrap_or_default(),
                merge,
                cx,
            )?;
        }
        self.merging.pending.retain(|path, (change, _)| {
            let have = cx.store().installed(path);
            have.zip(change.note.parents.first())
                .is_some_and(|(have, file)| have.dots.contains(file))
        });
        if self.merging.pending.len() >= MAX_PENDING {
            return Err(MergeError::Busy);
        }
        let entry = Entry {
            node: change.node.clone(),
            mode: change.mode,
            mtime_ns: i64::try_from(cx.now.wall_ms.saturating_mul(1_000_000)).unwrap_or(i64::MAX),
        };
        self.merging
            .pending
            .insert(path.clone(), (change, cx.now.boot.after(WRITE_TIME)));
        self.merging.is_dirty = true;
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

impl SyncEngine {
    /// Records a change as pending and returns how to write it. The caller waits for the [`Output::Reply`] with `id` before it
    /// writes, and calls [`cancel_merge`](Self::cancel_merge) if the file was not written.
    ///
    /// # Errors
    /// If the conflict has changed, or a role or lock forbids the write. There is no reply then.
    pub fn begin_merge(
        &mut self,
        id: CommandId,
        change: MergeChange,
        now: Now,
        view: &dyn StateView,
    ) -> Result<MergeWrite, MergeError> {
        let mut result = Err(MergeError::Busy);
        self.with(now, view, |parts, cx| {
            result = parts.folder.begin_merge(change, &parts.merge, cx);
            if result.is_ok() {
                cx.emit(Output::Reply {
                    id,
                    reply: Ok(Reply::Done),
                });
            }
        });
        result
    }

    /// Drops the pending change of a file that was not written.
    pub fn cancel_merge(&mut self, path: &RelPath, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, _| {
            let merging = &mut parts.folder.merging;
            merging.is_dirty |= merging.pending.remove(path).is_some();
        });
    }
}
