//! Files on demand in random schedules: downloads, pins, the cache, and changes of absent files.
//!
//! **Before the devices include everything again, every current file is in some folder.** Afterwards that shows nothing, because an
//! old version can bring a file back.

use std::collections::BTreeSet;

use p2p_sync_core::engine::{
    AbsentChange, AbsentChanges, CommandId, ExcludeRequest, FolderCommand, Input, StateView as _, TrimRequest,
};
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::ignore::GROUP_FILE;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;

use super::intent::{DIR_NAMES, Perform};
use super::{Reliance, World};
use crate::actions::words::{escape, number, path};
use crate::device::Device;
use crate::disk::Disk;
use crate::rng::Rng;

/// The further actions of `simulate --partial`, which are equally frequent.
pub(crate) const PARTIAL_ACTIONS: &[(&str, u64, Perform)] = &[
    ("take-part", 0, World::take_part),
    ("fetch", 0, |world, device, rng| {
        world.on_excluded(device, "fetch", rng)
    }),
    ("pin", 0, |world, device, rng| {
        world.on_excluded(device, "include", rng)
    }),
    ("lock-absent", 0, |world, device, rng| {
        world.on_excluded(device, "lock", rng)
    }),
    ("rm-absent", 0, |world, device, rng| {
        world.on_excluded(device, "rm-absent", rng)
    }),
    ("move-absent", 0, World::move_some_absent),
    ("free", 0, |world, device, rng| {
        let live = world.live(device);
        let step = rng.pick(&live).map(|(path, _)| format!("exclude {}", word(path)));
        step.map_or(Ok(()), |step| world.take(device, step))
    }),
    ("trim", 0, |world, device, rng| {
        world.rot_elsewhere(device, rng)?;
        world.take(device, format!("trim {} {}", rng.below(200), rng.below(2)))
    }),
];

fn word(path: &RelPath) -> String {
    escape(path.as_bytes())
}

impl World {
    /// Returns the group's entries, as a device has stored them.
    fn live(&self, device: usize) -> Vec<(RelPath, Entry)> {
        let view = self.devices[device].store.durable();
        let next = |after: Option<&RelPath>| view.next_live_below(None, after);
        let entry = |path: RelPath| Some((view.path_state(&path)?.winner()?.entry.clone()?, path));
        let paths = std::iter::successors(next(None), |path| next(Some(path)));
        paths
            .filter_map(entry)
            .map(|(entry, path)| (path, entry))
            .collect()
    }

    fn some_excluded(&self, device: usize, rng: &mut Rng) -> Option<RelPath> {
        let (engine, mut live) = (self.devices[device].engine.as_ref()?, self.live(device));
        live.retain(|(path, _)| engine.is_excluded(path));
        rng.pick(&live).map(|(path, _)| path.clone())
    }

    fn on_excluded(&mut self, device: usize, verb: &str, rng: &mut Rng) -> Result<(), String> {
        let step = self
            .some_excluded(device, rng)
            .map(|path| format!("{verb} {}", word(&path)));
        step.map_or(Ok(()), |step| self.take(device, step))
    }

    fn take_part(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        match rng.below(4) {
            0 => self.take(device, "opt-in".to_owned()),
            1 => self.take(device, "exclude-all".to_owned()),
            _ => self.exclude_some(device, rng),
        }
    }

    fn move_some_absent(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let Some(from) = self.some_excluded(device, rng) else {
            return Ok(());
        };
        let name = format!("{}2", DIR_NAMES[rng.index(DIR_NAMES.len())]);
        let dir = from.parent().filter(|_| rng.percent(60));
        let to = dir.map_or_else(|| name.clone(), |dir| format!("{}/{name}", word(&dir)));
        self.take(device, format!("move-absent {} {to}", word(&from)))
    }

    pub(super) fn on_demand_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        match *words {
            ["fetch", at] => _ = self.give(device, Input::FetchFirst(path(at)?)),
            ["opt-in"] => {
                self.give(device, Input::DefaultCache(0));
                return self.set_opt_in(device, true);
            }
            ["exclude-all"] => {
                let top = |(path, _): (RelPath, _)| path.ancestors().last().unwrap_or(path);
                let mut dirs: BTreeSet<_> = self.live(device).into_iter().map(top).collect();
                dirs.retain(|path| path.as_bytes() != GROUP_FILE.as_bytes());
                let request = ExcludeRequest {
                    dirs: dirs.into_iter().collect(),
                    is_whole_folder: true,
                    ..ExcludeRequest::default()
                };
                self.evict(device, FolderCommand::Exclude(request));
            }
            ["trim", bytes, is_for_download] => {
                // The engine must skip every file that may not go.
                let request = TrimRequest {
                    candidates: self.devices[device].disk.tree().keys().cloned().collect(),
                    bytes: number(bytes)?,
                    is_for_download: is_for_download == "1",
                };
                self.evict(device, FolderCommand::Trim(request));
            }
            ["move-absent", from, to] => self.move_absent(device, path(from)?, path(to)?),
            ["rm-absent", at] => self.remove_absent(device, path(at)?),
            _ => return Err(format!("Bad step {words:?}")),
        }
        self.drain(device)
    }

    fn evict(&mut self, device: usize, command: FolderCommand) {
        let id = self.begin_claim(Reliance::Exclude, device);
        if self.submit(device, id, command).is_err() {
            self.cancel_claim(id);
        }
    }

    /// Returns whether the engine has published the change.
    fn change_absent(&mut self, device: usize, change: AbsentChange) -> bool {
        let events = |world: &Self| world.devices[device].engine.as_ref().map(|it| it.status().events);
        let before = events(self);
        // The user names the entry, which confirms an earlier deletion of it.
        let (AbsentChange::Set { path: named, .. } | AbsentChange::Move { from: named, .. }) = &change;
        self.devices[device]
            .guarded
            .retain(|path, _| !path.is_within(named));
        let changes = AbsentChanges {
            changes: vec![change],
            has_waited: false,
        };
        let _refused = self.submit(device, CommandId(1 << 44), FolderCommand::ChangeAbsent(changes));
        events(self) > before
    }

    fn bytes_of(&self, entry: &Entry) -> Option<Vec<u8>> {
        let content = entry.node.content()?;
        self.devices
            .iter()
            .find_map(|device| device.disk.bytes_of(&content))
    }

    fn remove_absent(&mut self, device: usize, path: RelPath) {
        let Some((_, seen)) = self.live(device).into_iter().find(|(at, _)| *at == path) else {
            return;
        };
        let (bytes, seen, entry) = (self.bytes_of(&seen), Some(seen), None);
        let change = AbsentChange::Set {
            path: path.clone(),
            seen,
            entry,
        };
        if let Some(bytes) = bytes.filter(|_| self.change_absent(device, change)) {
            self.users.give_up(device, &path, &bytes);
        }
    }

    fn move_absent(&mut self, device: usize, from: RelPath, to: RelPath) {
        let (live, change) = (self.live(device), (from.clone(), to.clone()));
        if !self.change_absent(device, AbsentChange::Move { from, to }) {
            return;
        }
        for (old, entry) in live {
            if let Some((new, bytes)) = old.rebased(&change.0, &change.1).zip(self.bytes_of(&entry)) {
                self.users.saves.renamed(device, old, &new, &bytes);
            }
        }
        self.users.moves.push(change);
    }

    /// Returns the current files that are in no folder. Two things remove a last copy by a user's own act: removing or cutting the
    /// member that has it, and deleting it on a device that may not publish that.
    pub(super) fn homeless_files(&self) -> Vec<(RelPath, ContentHash)> {
        let members = self.insiders();
        if members.len() < self.devices.len() || members.iter().any(|it| self.was_cut(it.index)) {
            return Vec::new();
        }
        let in_folder =
            |disk: &Disk| Vec::from_iter(disk.tree().values().filter_map(|it| it.entry().node.content()));
        let present: BTreeSet<_> = self
            .devices
            .iter()
            .flat_map(Device::disks)
            .flat_map(in_folder)
            .collect();
        let was_deleted = |path: &RelPath, content: ContentHash| {
            self.devices.iter().any(|device| {
                self.users.given_up_on.contains(&(device.index, content))
                    && device.engine.as_ref().is_some_and(|it| !it.may_write(path))
            })
        };
        let homeless = |(path, entry): (RelPath, Entry)| {
            let content = entry
                .node
                .content()
                .filter(|it| entry.node.size() > 0 && !present.contains(it))?;
            (!was_deleted(&path, content)).then_some((path, content))
        };
        self.live(0).into_iter().filter_map(homeless).collect()
    }

    /// Fails if including everything has brought back one of these files. Other invariants judge those that stay missing.
    pub(super) fn check_none_returned(&self, homeless: &[(RelPath, ContentHash)]) -> Result<(), String> {
        let is_back = |(path, content): &&(RelPath, ContentHash)| {
            let mut found = self.devices.iter().filter_map(|device| device.disk.lstat(path));
            found.any(|inode| inode.entry().node.content() == Some(*content))
        };
        match homeless.iter().find(is_back) {
            Some((path, _)) => Err(format!(
                "on demand: {path} was in no folder until everything was included"
            )),
            None => Ok(()),
        }
    }
}
