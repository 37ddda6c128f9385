//! Previews and reports of mass changes and held deletions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::engine::SyncEngine;
use crate::engine::folder::mass::report::{MassReport, RestorePreview, needed_content};
use crate::engine::io::{CommandError, CommandId, Output, RestoreOutcome, RestoreReport, StateView};
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::ledger::Rewind;
use crate::rel_path::RelPath;
use crate::time::Now;

/// Facts for the mass-change guard, and restores.
#[derive(Debug)]
pub enum MassInput {
    /// See [`SyncEngine::note_tracked`].
    Tracked { files: BTreeMap<RelPath, bool> },
    /// Files were moved to another synced folder. Confirms this device's mass change if it has no others.
    MovedOut { paths: BTreeSet<RelPath> },
    /// Like [`SyncEngine::restore_changes`], within several paths.
    Restore {
        id: CommandId,
        change: (DeviceId, Option<u64>),
        within: Option<BTreeSet<RelPath>>,
    },
    /// See [`SyncEngine::restore_held_deletions`].
    RestoreDeletions { id: CommandId },
    /// While set, the local changes that are published are marked as one rewind.
    Rewinding(Option<Rewind>),
}

impl MassInput {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::Tracked { files } => {
                for (path, is_tracked) in files {
                    engine.note_tracked(&path, is_tracked);
                }
            }
            Self::MovedOut { paths } => engine.with(now, view, |parts, _| {
                parts.folder.mass.note_confirmed(paths, now.boot);
            }),
            Self::Restore { id, change, within } => engine.with(now, view, |parts, cx| {
                let (mass, deps) = parts.folder.split_mass();
                if let Err(error) = mass.begin_undo(id, change, within, &deps, &parts.global, cx) {
                    cx.reply(id, Err(error));
                }
            }),
            Self::RestoreDeletions { id } => engine.with(now, view, |parts, cx| {
                let folder = &mut parts.folder;
                let files = folder.unpublished.guard().held_files(cx.store());
                let started = folder
                    .state
                    .check_may_restore()
                    .and_then(|()| folder.confirm_deletes(true, &parts.global, cx));
                match started {
                    Ok(_) => {
                        files.iter().for_each(|path| folder.work.prioritize(path));
                        folder.mass.await_files(id, files);
                    }
                    reply => cx.emit(Output::Reply { id, reply }),
                }
            }),
            Self::Rewinding(rewind) => {
                engine.parts.global.is_rewinding = rewind.is_some();
                engine.parts.folder.mass.begin_rewind(rewind);
            }
        }
    }
}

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

    /// Records whether git can recreate a file, before the file's change is reported.
    pub fn note_tracked(&mut self, path: &RelPath, is_tracked: bool) {
        self.parts.folder.mass.note_tracked(path, is_tracked);
    }

    /// Returns this device's changes that await an answer, with their former contents, if all are deletions.
    pub fn own_held_deletions(&self) -> impl Iterator<Item = (&RelPath, Option<ContentHash>)> {
        self.parts.folder.mass.own_held_deletions(&self.parts.global)
    }

    /// Undoes a listed change. Replies when it has finished; the outcomes are then in [`Self::take_restore_report`].
    pub fn restore_listed(&mut self, id: CommandId, change: (DeviceId, u64), now: Now, view: &dyn StateView) {
        self.restore_changes(id, (change.0, Some(change.1)), None, now, view);
    }

    /// Like [`Self::restore_listed`]; without a number, undoes the device's held changes. Changes outside `within` stay held or
    /// listed.
    pub fn restore_changes(
        &mut self,
        id: CommandId,
        change: (DeviceId, Option<u64>),
        within: Option<RelPath>,
        now: Now,
        view: &dyn StateView,
    ) {
        let within = within.map(|dir| [dir].into());
        self.handle(MassInput::Restore { id, change, within }, now, view);
    }

    /// Previews [`Self::restore_listed`].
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

    /// Takes the report of a [`Command::ReviewChanges`](crate::engine::Command::ReviewChanges) that restored files, after its
    /// reply. There is none if the command was refused.
    pub fn take_restore_report(&mut self, id: CommandId) -> Option<RestoreReport> {
        self.parts.folder.mass.take_restore_report(id)
    }

    /// Restores the [held deletions](Self::held_deletions). Replies when the files are back or no more can be fetched; the
    /// outcomes are then in [`Self::take_restore_report`].
    pub fn restore_held_deletions(&mut self, id: CommandId, now: Now, view: &dyn StateView) {
        self.handle(MassInput::RestoreDeletions { id }, now, view);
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
