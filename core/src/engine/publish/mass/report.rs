//! The engine's public queries about mass changes.

use std::collections::{BTreeMap, BTreeSet};

use super::MassChanges;
use super::change::{Change, Effect, Kind, content_of};
use crate::engine::{
    CommandError, CommandId, Context, Merge, Output, Parts, Reply, StateView, Store, SyncEngine,
};
use crate::ids::{ContentHash, DeviceId};
use crate::ledger::{Item, Put};
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// The number of reports that are kept for callers.
const MAX_REPORTS: usize = 4;

/// The changes of one device that await confirmation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
#[non_exhaustive]
pub struct MassCounts {
    /// The number of deleted files.
    pub deletions: u64,
    /// The number of rewritten files.
    pub rewrites: u64,
}

/// The result of a restore for one file, or the expected result in a preview.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum RestoreOutcome {
    /// The deleted file comes back.
    Undeleted,
    /// The file gets its previous content back.
    Reverted,
    /// The previous content comes back as a conflict copy, because the file may contain newer work.
    KeptBoth,
    /// The file was changed again, and that change stays.
    Superseded,
    /// A device that still had the file has moved it to this path.
    Moved(RelPath),
    /// The device changed the file at about the same time, but not as part of the mass change.
    Unrelated,
    /// The file cannot come back.
    Failed(RestoreFailure),
}

/// The reason why a file cannot be restored.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum RestoreFailure {
    /// Neither a folder nor an old version on a connected device has the content.
    #[error("no connected device has its content")]
    NoSource,
    /// The content could not be stored.
    #[error("{0}")]
    Disk(String),
    /// The path is outside this device's role.
    #[error("this device's role does not allow writing it")]
    NotAllowed,
    /// Another device holds a lock on the path.
    #[error("another device has locked it")]
    Locked,
    /// The path's policy requires a lock.
    #[error("it must be locked first with syncctl lock")]
    NeedsLock,
    /// Deleting a conflict copy discards its version, which has no inverse.
    #[error("its deleted conflict copy is not restored; find it with syncctl history")]
    ConflictCopy,
    /// The file waits for something else, such as the rest of its repository.
    #[error("it is still waiting; see syncctl why")]
    Waiting,
}

/// The files that a restore concerns.
pub type RestoreReport = Vec<(RelPath, RestoreOutcome)>;

impl SyncEngine {
    /// Returns how many changes of a device await confirmation.
    #[must_use]
    pub fn mass_counts(&self, device: &DeviceId) -> MassCounts {
        let mut counts = MassCounts::default();
        for (_, _, kind) in self.parts.folder.mass.pending_of(*device, &self.parts.merge) {
            match kind {
                Kind::Deletion => counts.deletions += 1,
                Kind::Rewrite => counts.rewrites += 1,
            }
        }
        counts
    }

    /// Returns the expected result of restoring a device's mass change, provided that all contents can be fetched.
    ///
    /// # Errors
    /// [`CommandError::Invalid`] if no changes of the device await confirmation.
    pub fn preview_restore(
        &self,
        device: &DeviceId,
        view: &dyn StateView,
    ) -> Result<RestoreReport, CommandError> {
        let (parts, store) = (&self.parts, self.store(view));
        parts.check_pending(*device)?;
        let mut report = parts.left_alone(*device, store);
        for (log, path, _) in parts.folder.mass.pending_of(*device, &parts.merge) {
            if let Some(change) = parts.folder.mass.current(log, path, store) {
                match parts.merge.restore_obstacle(&change.inverse(path, store), store) {
                    Some(failure) => report.push((path.clone(), RestoreOutcome::Failed(failure))),
                    None => change.report_restored(path, &mut report),
                }
            }
        }
        report.sort_by(|a, b| a.0.cmp(&b.0));
        Ok(report)
    }

    /// Returns the content and size of each non-empty file that a restore needs: for the mass change of a device, or else for the
    /// held deletions.
    #[must_use]
    pub fn contents_to_restore(
        &self,
        device: Option<DeviceId>,
        view: &dyn StateView,
    ) -> BTreeMap<RelPath, (ContentHash, u64)> {
        let (mass, merge, store) = (&self.parts.folder.mass, &self.parts.merge, self.store(view));
        let file =
            |path: &RelPath, entry: Entry| Some((path.clone(), (content_of(&entry)?, entry.node.size())));
        let Some(device) = device else {
            let held = self.held_deletions().iter();
            return held
                .filter_map(|path| file(path, merge.want(path, store)?.entry))
                .collect();
        };
        let pending = mass.pending_of(device, merge);
        pending
            .filter_map(|(log, path, _)| file(path, mass.current(log, path, store)?.before))
            .collect()
    }

    /// Takes the report of a [`Command::ReviewChanges`](crate::engine::Command::ReviewChanges) that restored files, after its
    /// reply. There is none if the command was refused.
    pub fn take_restore_report(&mut self, id: CommandId) -> Option<RestoreReport> {
        self.parts.folder.mass.reports.remove(&id)
    }
}

impl MassChanges {
    pub(super) fn reply_with_report(
        &mut self,
        id: CommandId,
        mut report: RestoreReport,
        cx: &mut Context<'_>,
    ) {
        let has_failed = report
            .iter()
            .any(|(_, outcome)| matches!(outcome, RestoreOutcome::Failed(_)));
        let error = CommandError::Invalid("Some files could not be restored");
        let reply = if has_failed { Err(error) } else { Ok(Reply::Done) };
        cx.emit(Output::Reply { id, reply });
        report.sort_by(|a, b| a.0.cmp(&b.0));
        if self.reports.len() >= MAX_REPORTS {
            self.reports.pop_first();
        }
        self.reports.insert(id, report);
    }
}

impl Change {
    /// Returns the path to which the replaced content was moved.
    fn moved_to(&self, path: &RelPath, store: Store<'_>) -> Option<RelPath> {
        let deletions = store.path_state(path)?.heads_with(None);
        deletions.into_iter().find_map(|dot| match store.item_at(dot)? {
            Item::Del { moved_to, .. } => {
                moved_to.filter(|to| !store.versions_with(to, &self.before.node).is_empty())
            }
            _ => None,
        })
    }

    pub(super) fn report_restored(&self, path: &RelPath, report: &mut RestoreReport) {
        let outcome = match self.kind {
            _ if self.keep_both => RestoreOutcome::KeptBoth,
            Kind::Deletion => RestoreOutcome::Undeleted,
            Kind::Rewrite => RestoreOutcome::Reverted,
        };
        report.push((path.clone(), outcome));
        if self.lost_copy {
            report.push((path.clone(), RestoreOutcome::Failed(RestoreFailure::ConflictCopy)));
        }
    }
}

impl Merge {
    /// Returns why a Put by this device would have no effect. Leases are no obstacle: a restore waits for them.
    pub(super) fn restore_obstacle(&self, put: &Put, store: Store<'_>) -> Option<RestoreFailure> {
        let state = store.path_state(&put.path).unwrap_or_default();
        let replaces_entry = put
            .base
            .iter()
            .any(|dot| state.head(*dot).is_some_and(|head| head.entry.is_some()));
        if !self.replica.may_write(&put.path) {
            Some(RestoreFailure::NotAllowed)
        } else if self
            .open_lock_of_other(&put.path, store)
            .is_some_and(|lock| lock.item.durable)
        {
            Some(RestoreFailure::Locked)
        } else {
            (replaces_entry && self.lacks_lock(&put.path, &state)).then_some(RestoreFailure::NeedsLock)
        }
    }
}

impl Parts {
    /// Lists the files in a device's bursts that a restore does not touch.
    pub(super) fn left_alone(&self, device: DeviceId, store: Store<'_>) -> RestoreReport {
        let mass = &self.folder.mass;
        let mut report = Vec::new();
        for (_, tracker) in mass.trackers_of(device, &self.merge) {
            let changes = tracker.bursts().flat_map(|burst| &burst.changes);
            let files =
                changes.filter(|(_, change)| tracker.is_unanswered(change) && !change.before.node.is_dir());
            for path in files.map(|(path, _)| path).collect::<BTreeSet<_>>() {
                match tracker.change(path) {
                    None if tracker.relocated.old_paths.contains(path) => {}
                    None => report.push((path.clone(), RestoreOutcome::Unrelated)),
                    Some(change) if mass.effect(&change, path, store) == Effect::Superseded => {
                        let outcome = change
                            .moved_to(path, store)
                            .map_or(RestoreOutcome::Superseded, RestoreOutcome::Moved);
                        report.push((path.clone(), outcome));
                    }
                    Some(_) => {}
                }
            }
        }
        report
    }
}
