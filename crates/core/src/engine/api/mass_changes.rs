//! Previews and reports of mass changes and held deletions.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::engine::SyncEngine;
use crate::engine::folder::mass::report::{MassReport, RestorePreview, needed_content};
use crate::engine::io::{CommandError, RestoreOutcome, RestoreReport, StateView};
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::rel_path::RelPath;

fn preview_held(engine: &SyncEngine, device: DeviceId, view: &dyn StateView) -> RestorePreview {
    let folder = &engine.parts.folder;
    (folder.mass).preview_held(device, &folder.ignoring, &engine.parts.global, engine.store(view))
}

impl SyncEngine {
    /// Returns the mass changes that await an answer, and then the applied ones of the last week, newest first.
    #[must_use]
    pub fn mass_reports(&self, wall_ms: u64) -> Vec<MassReport> {
        self.parts.folder.mass.reports(wall_ms, &self.parts.global)
    }

    /// Returns the events of the listed mass changes. The versions that they replaced must not be thinned.
    #[must_use]
    pub fn listed_events(&self, wall_ms: u64) -> Vec<(ShortId, Range<u64>)> {
        self.parts.folder.mass.listed_events(wall_ms)
    }

    /// Returns the number of paths whose install waits for an answer about a mass change.
    #[must_use]
    pub fn installs_held(&self) -> usize {
        self.parts.folder.mass.installs_held()
    }

    /// Returns this device's changes that await an answer, with their former contents, if all are deletions.
    pub fn own_held_deletions(&self) -> impl Iterator<Item = (&RelPath, Option<ContentHash>)> {
        self.parts.folder.mass.own_held_deletions(&self.parts.global)
    }

    /// Previews the undo of a listed change.
    ///
    /// # Errors
    /// [`CommandError::Invalid`] if there is no such change.
    pub fn preview_listed(
        &self,
        change: (DeviceId, u64),
        view: &dyn StateView,
    ) -> Result<RestorePreview, CommandError> {
        let losses = self.parts.folder.mass.listed(
            change,
            &self.parts.folder.dir_moves,
            &self.parts.global,
            self.store(view),
        )?;
        Ok(losses.preview(
            change.0,
            &self.parts.folder.ignoring,
            &self.parts.global,
            self.store(view),
        ))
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
        self.parts
            .folder
            .mass
            .check_pending(*device, &self.parts.global)?;
        Ok(preview_held(self, *device, view).0)
    }

    /// Returns the content and size of each non-empty file that a restore needs: for the mass change of a device, or else for the
    /// held deletions.
    #[must_use]
    pub fn contents_to_restore(
        &self,
        device: Option<DeviceId>,
        view: &dyn StateView,
    ) -> BTreeMap<RelPath, (ContentHash, u64)> {
        if let Some(device) = device {
            return preview_held(self, device, view).1;
        }
        let held = self.held_deletions().iter();
        held.filter_map(|path| needed_content(path, &self.parts.global.want(path, self.store(view))?.entry))
            .collect()
    }

    /// Returns the expected result of restoring the held deletions, provided that all contents can be fetched.
    ///
    /// # Errors
    /// [`CommandError::Invalid`] if no deletions are held.
    pub fn preview_held_deletions(&self, view: &dyn StateView) -> Result<RestoreReport, CommandError> {
        if self.held_deletions().is_empty() {
            return Err(CommandError::Invalid("No deletions await confirmation"));
        }
        self.mode().check_receives()?;
        let files = self
            .parts
            .folder
            .unpublished
            .guard()
            .held_files(self.store(view))
            .into_iter();
        Ok(files.map(|path| (path, RestoreOutcome::Undeleted)).collect())
    }
}
