//! Previews and reports of mass changes and held deletions.

use std::collections::BTreeMap;

use crate::engine::SyncEngine;
use crate::engine::folder::publish::mass::change::{Kind, content_of};
use crate::engine::folder::publish::mass::refetch::Refetch;
use crate::engine::io::{
    CommandError, CommandId, MassCounts, Output, RestoreOutcome, RestoreReport, StateView,
};
use crate::ids::{ContentHash, DeviceId};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Entry;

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
        parts.folder.check_pending(*device, &parts.merge)?;
        let mut report = parts.folder.left_alone(*device, &parts.merge, store);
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

    /// Restores the [held deletions](Self::held_deletions). Replies when the files are back or no more can be fetched; the
    /// outcomes are then in [`Self::take_restore_report`].
    pub fn restore_held_deletions(&mut self, id: CommandId, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            let folder = &mut parts.folder;
            let files = folder.held_files(cx.store());
            let started = folder
                .check_may_restore()
                .and_then(|()| folder.confirm_deletes(true, &parts.merge, cx));
            match started {
                Ok(_) => {
                    files.iter().for_each(|path| folder.work.prioritize(path));
                    folder.mass.refetches.push(Refetch {
                        command: id,
                        files,
                        settled: 0,
                        give_up_at: None,
                    });
                }
                reply => cx.emit(Output::Reply { id, reply }),
            }
        });
    }

    /// Returns the expected result of [`Self::restore_held_deletions`], provided that all contents can be fetched.
    ///
    /// # Errors
    /// [`CommandError::Invalid`] if no deletions are held.
    pub fn preview_held_deletions(&self, view: &dyn StateView) -> Result<RestoreReport, CommandError> {
        if self.held_deletions().is_empty() {
            return Err(CommandError::Invalid("No deletions await confirmation"));
        }
        self.mode().check_receives()?;
        let files = self.parts.folder.held_files(self.store(view)).into_iter();
        Ok(files.map(|path| (path, RestoreOutcome::Undeleted)).collect())
    }
}
