//! The copies of a device's own saves, and the purges that erase them along with old versions.
//!
//! **A save keeps its copy until a member has recorded it, or the device reports it. A purge erases every old version and copy
//! of the contents that it names, and leaves the folder alone.**

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome};
use p2p_sync_core::engine::{
    Batch, CommandError, CommandId, CopyCheck, FileAt, FolderCommand, Input, Reply, Write,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_folder::installer::{Installer, Maintenance, Saves};

use super::{Work, World};
use crate::actions::words::escape;
use crate::rng::Rng;

/// The interval at which a daemon asks about its saves; longer than a real one's, to keep runs short.
const ASK_EVERY_MS: u64 = 20_000;
/// The delay before work on the copies is tried again while a service is busy.
const RETRY_MS: u64 = 100;

#[derive(Debug, Default)]
pub(super) struct OwnSaves {
    /// The files of each check in progress.
    asked: BTreeMap<CommandId, Vec<FileAt>>,
    /// The contents that each device has ever recorded as installed.
    recorded: BTreeSet<(ContentHash, usize)>,
    /// The unheld saves of each device at its last check, and the total size of the ledgers then.
    last: BTreeMap<usize, (Vec<FileAt>, u64)>,
}

impl World {
    /// Returns a device's installer and saves while no service uses them: a paused one may hold their locks.
    fn idle_saves(&self, device: usize) -> Option<(&Installer, &Saves)> {
        self.devices[device].services.as_ref()?.idle_saves()
    }

    pub(super) fn note_records(&mut self, device: usize, batch: &Batch) {
        for write in &batch.writes {
            if let Write::Installed(_, Some(row)) = write {
                (self.own_saves.recorded).extend(row.entry.node.content().map(|content| (content, device)));
            }
        }
    }

    pub(super) fn later_check_saves(&mut self, device: usize) {
        if !self.group_files.is_empty() {
            self.later(device, ASK_EVERY_MS, Work::CheckSaves);
        }
    }

    /// Maintains the copies, and asks the members about the saves that none is known to hold.
    pub(super) fn ask_about_saves(&mut self, device: usize) -> Result<(), String> {
        self.later_check_saves(device);
        let (Some((installer, saves)), here) = (self.idle_saves(device), &self.devices[device]) else {
            return Ok(());
        };
        here.set_time(self.time_ms);
        saves.set_shared(!here.members.is_empty());
        saves.note_ignored(&|_, path| here.rules.is_ignored(path, false));
        let rows = &here.store.durable().installed;
        let is_in_folder = |content: &ContentHash| {
            rows.values()
                .any(|row| row.entry.node.content() == Some(*content))
        };
        let now = SystemTime::UNIX_EPOCH + Duration::from_millis(here.now(self.time_ms).wall_ms);
        let maintained =
            (installer.kept()).maintain_saves(&Maintenance::default(), &is_in_folder, now, &|| false);
        maintained.map_err(|error| format!("own saves: {error}"))?;
        let files = self.query(device, |engine, _, view| {
            let files = saves
                .unheld_paths()
                .into_iter()
                .filter_map(|path| engine.synced_file(&path, view));
            Vec::from_iter(files.filter(|(file, _)| saves.is_unheld(&file.content)))
        });
        let files = files.unwrap_or_default();
        let asked = Vec::from_iter(files.iter().map(|(file, _)| file.clone()));
        // A question is activity, so it is repeated only after some ledger has grown.
        let state = (
            asked.clone(),
            self.devices
                .iter()
                .map(|it| it.store.durable().events.len() as u64)
                .sum(),
        );
        if files.is_empty() || self.own_saves.last.insert(device, state.clone()) == Some(state) {
            return Ok(());
        }
        let (id, command) = (
            self.new_command(),
            FolderCommand::CheckCopies(CopyCheck::Saves(files)).into(),
        );
        self.own_saves.asked.insert(id, asked);
        self.tell(device, Input::Command { id, command })
    }

    pub(super) fn note_held_saves(
        &mut self,
        device: usize,
        id: CommandId,
        reply: &Result<Reply, CommandError>,
    ) -> Result<(), String> {
        let (Some(mut held), Ok(Reply::Copies(report))) = (self.own_saves.asked.remove(&id), reply) else {
            return Ok(());
        };
        held.retain(|file| !report.lacking.contains_key(&file.path));
        let others = (0..self.devices.len()).filter(|other| *other != device);
        let is_elsewhere = |file: &FileAt| {
            others
                .clone()
                .any(|other| self.own_saves.recorded.contains(&(file.content, other)))
        };
        if let Some(file) = held.iter().find(|file| !is_elsewhere(file)) {
            return Err(format!(
                "own saves: {} counts as held, but no other device had it",
                file.path
            ));
        }
        if let Some((_, saves)) = self.idle_saves(device) {
            saves.note_held(held.iter().map(|file| file.content));
            self.exercised
                .extend((!held.is_empty()).then_some("held own save"));
        }
        let has_copy = |(_, saves): (_, &Saves)| {
            held.iter()
                .any(|file| saves.place_of(&file.content, true, |_, _, _| true).is_some())
        };
        self.exercised.extend(
            self.idle_saves(device)
                .is_some_and(has_copy)
                .then_some("own copy"),
        );
        Ok(())
    }

    /// Checks at rest that each save in a folder is held, has a copy, or is reported.
    pub(crate) fn check_own_saves(&self) -> Result<(), String> {
        for (device, here) in self.devices.iter().enumerate() {
            let Some((_, saves)) = self.idle_saves(device).filter(|(_, it)| it.unkept().is_none()) else {
                continue;
            };
            for path in saves.unheld_paths() {
                let content = here
                    .disk
                    .lstat(&path)
                    .and_then(|inode| inode.entry().node.content());
                if content.is_some_and(|it| {
                    saves.is_unheld(&it) && saves.place_of(&it, true, |_, _, _| true).is_none()
                }) {
                    return Err(format!(
                        "{path} on device {device} has no copy, and is not reported"
                    ));
                }
            }
        }
        Ok(())
    }

    /// Purges a file with several versions, mostly as the founder, since others may not be admins.
    pub(super) fn purge_some(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let device = if rng.percent(70) { 0 } else { device };
        let paths = self.devices[device].store.durable().versions.iter();
        let paths = Vec::from_iter(
            paths
                .filter(|(_, all)| all.len() > 1)
                .map(|(path, _)| escape(path.as_bytes())),
        );
        (rng.pick(&paths)).map_or(Ok(()), |path| self.take(device, format!("purge {path}")))
    }

    pub(super) fn run_purge(&mut self, device: usize, job: PurgeJob) -> Result<(), String> {
        let (Some((installer, saves)), here) = (self.idle_saves(device), &self.devices[device]) else {
            self.later(device, RETRY_MS, Work::Purge(job));
            return Ok(());
        };
        here.set_time(self.time_ms);
        let old_versions = || {
            BTreeSet::from_iter(
                here.disk
                    .aside()
                    .values()
                    .filter_map(|it| it.entry().node.content()),
            )
        };
        let (tree, before) = (here.disk.tree(), old_versions());
        let outcome = installer.erase(&job).unwrap_or(PurgeOutcome::Failed);
        let after = old_versions();
        if here.disk.tree() != tree {
            return Err(format!("purge: it changed the folder of device {device}"));
        }
        let is_kept =
            |it: &&ContentHash| after.contains(it) || saves.place_of(it, true, |_, _, _| true).is_some();
        if let (PurgeOutcome::Erased { .. }, Some(content)) = (outcome, job.contents.iter().find(is_kept)) {
            return Err(format!(
                "purge: device {device} confirms it, but keeps {content:?}"
            ));
        }
        let erased = &before - &after;
        self.exercised
            .extend((!erased.is_empty()).then_some("purged content"));
        self.purged.extend(erased);
        self.tell(device, Input::Purged(job, outcome))
    }
}
