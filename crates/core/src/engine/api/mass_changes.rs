//! Previews and reports of mass changes and held deletions.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use crate::engine::SyncEngine;
use crate::engine::folder::answers::{MassReport, RestorePreview};
use crate::engine::folder::publish::mass::change::{Kind, content_of};
use crate::engine::folder::publish::mass::losses::Losses;
use crate::engine::folder::publish::mass::refetch::Refetch;
use crate::engine::io::{
    CommandError, CommandId, DELETE_GUARD, MassCounts, Output, RestoreOutcome, RestoreReport, StateView,
};
use crate::ids::{ContentHash, DeviceId, ShortId};
use crate::rel_path::RelPath;
use crate::time::Now;
use crate::tree::Entry;

impl SyncEngine {
    /// Returns how many changes of a device await confirmation.
    #[must_use]
    pub fn mass_counts(&self, device: &DeviceId) -> MassCounts {
        let mut counts = MassCounts::default();
        for (_, _, lost) in self.parts.folder.mass.held.pending_of(*device, &self.parts.merge) {
            counts.deletions += u64::from(lost.kind == Kind::Deletion);
            counts.rewrites += u64::from(lost.kind == Kind::Rewrite);
        }
        counts
    }

    /// Returns the mass changes that await an answer, and then the applied ones of the last week, newest first.
    #[must_use]
    pub fn mass_reports(&self, wall_ms: u64) -> Vec<MassReport> {
        let (mass, mut reports) = (&self.parts.folder.mass, Vec::new());
        let limit = mass.limit.unwrap_or(DELETE_GUARD) as u64;
        for log in self.parts.merge.replica.logs.values() {
            let report = MassReport {
                device: log.author,
                listed: None,
                counts: MassCounts::default(),
                held: 0,
                directory: None,
                is_unexpected: false,
            };
            let files = mass.held.pending.get(&log.name);
            reports.extend(files.map(|files| {
                let held = files.iter().filter(|(path, lost)| {
                    lost.at
                        .iter()
                        .chain([*path])
                        .any(|it| mass.waiting.contains_key(it))
                });
                let (first, last) = (files.keys().next(), files.keys().next_back());
                let directory = first
                    .zip(last)
                    .and_then(|(first, last)| first.ancestors().find(|dir| last.is_below(dir)));
                MassReport {
                    counts: self.mass_counts(&log.author),
                    held: held.count() as u64,
                    directory,
                    ..report.clone()
                }
            }));
            for listing in mass.listings.get(&log.name).into_iter().flat_map(|it| &it.all) {
                let asked = files
                    .into_iter()
                    .flat_map(BTreeMap::values)
                    .filter(|lost| (listing.from..listing.to).contains(&lost.seq));
                let left = (listing.deletions + listing.rewrites)
                    .saturating_sub(listing.restored + asked.count() as u64);
                if listing.is_listed(wall_ms) && left > limit / 10 {
                    reports.push(MassReport {
                        listed: Some((listing.from, listing.seen_ms)),
                        counts: MassCounts {
                            deletions: listing.deletions,
                            rewrites: listing.rewrites,
                        },
                        is_unexpected: listing.unexpected > limit && listing.restored == 0,
                        ..report.clone()
                    });
                }
            }
        }
        reports.sort_by_key(|report| report.listed.map(|(id, time)| std::cmp::Reverse((time, id))));
        reports
    }

    /// Returns the events of the listed mass changes. The versions that they replaced must not be thinned.
    #[must_use]
    pub fn listed_events(&self, wall_ms: u64) -> Vec<(ShortId, Range<u64>)> {
        let logs = self.parts.folder.mass.listings.iter();
        let all = logs.flat_map(|(log, listings)| listings.all.iter().map(move |it| (*log, it)));
        all.filter(|(_, it)| it.is_listed(wall_ms))
            .map(|(log, it)| (log, it.from..it.to))
            .collect()
    }

    /// Returns the number of paths whose install waits for an answer about a mass change.
    #[must_use]
    pub fn installs_held(&self) -> usize {
        self.parts.folder.mass.waiting.len()
    }

    /// Records whether git can recreate a file, before the file's change is reported.
    pub fn note_tracked(&mut self, path: &RelPath, is_tracked: bool) {
        let tracked = &mut self.parts.folder.mass.tracked;
        tracked.remove(path);
        tracked.extend(is_tracked.then(|| path.clone()));
    }

    /// Returns this device's changes that await an answer, with their former contents, if all are deletions.
    pub fn own_held_deletions(&self) -> impl Iterator<Item = (&RelPath, Option<ContentHash>)> {
        let (me, held) = (self.device(), &self.parts.folder.mass.held);
        let are_deletions = self.mass_counts(&me).rewrites == 0;
        let files = held
            .pending_of(me, &self.parts.merge)
            .filter(move |_| are_deletions);
        files.map(|(_, path, lost)| (path, lost.content))
    }

    /// Reports files that were moved to another synced folder. Confirms this device's mass change if it has no others.
    pub fn note_moved_out(&mut self, paths: BTreeSet<RelPath>, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, _| {
            parts.folder.mass.note_confirmed(paths, now.boot);
        });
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
        self.with(now, view, |parts, cx| {
            if let Err(error) = parts.folder.begin_undo(id, change, within, &parts.merge, cx) {
                cx.reply(id, Err(error));
            }
        });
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
        let losses = self
            .parts
            .folder
            .listed(change, &self.parts.merge, self.store(view))?;
        Ok(self.preview(&losses, change.0, view))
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
        self.parts.folder.check_pending(*device, &self.parts.merge)?;
        Ok(self.preview(&self.parts.folder.mass.held, *device, view).0)
    }

    fn preview(&self, losses: &Losses, device: DeviceId, view: &dyn StateView) -> RestorePreview {
        let (merge, store) = (&self.parts.merge, self.store(view));
        let (mut report, mut contents) = (losses.left_alone(device, merge, store), BTreeMap::new());
        for (log, path, _) in losses.pending_of(device, merge) {
            if let Some(change) = losses.current(log, path, store) {
                contents.extend(file(path, &change.before));
                match merge.restore_obstacle(&change.inverse(path, store), store) {
                    Some(failure) => report.push((path.clone(), RestoreOutcome::Failed(failure))),
                    None => change.report_restored(path, &mut report),
                }
            }
        }
        report.sort_by(|a, b| a.0.cmp(&b.0));
        (report, contents)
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
            return self.preview(&self.parts.folder.mass.held, device, view).1;
        }
        let held = self.held_deletions().iter();
        held.filter_map(|path| file(path, &self.parts.merge.want(path, self.store(view))?.entry))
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
                .state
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

fn file(path: &RelPath, entry: &Entry) -> Option<(RelPath, (ContentHash, u64))> {
    Some((path.clone(), (content_of(entry)?, entry.node.size())))
}
