//! Users who empty their folders unobserved, and their answers to the mass-delete guard.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{Batch, Command, FolderCommand, FolderState, Write};
use p2p_sync_core::ids::Dot;
use p2p_sync_core::ledger::Item;

use super::{Event, World};
use crate::device::Device;
use crate::disk::Kind;
use crate::rng::Rng;

/// The longest time until a user answers a question.
const ANSWER_MS: u64 = 20_000;

impl World {
    /// A user removes everything while the daemon is down.
    pub(super) fn empty(&mut self, device: usize) {
        if self.devices[device].engine.is_some() {
            return;
        }
        let Some(action) = self.with_hand(device, |hand| hand.empty()) else {
            return;
        };
        self.trace
            .line(format_args!("{:>8} {device} user: {action}", self.time_ms));
        self.last_activity_ms = self.time_ms;
    }

    /// A program deletes or overwrites all files in a directory, or in the whole folder.
    pub(super) fn mass_change(&mut self, device: usize, rng: &mut Rng) -> Result<(), String> {
        let mut files = self.with_hand(device, |hand| hand.paths(|kind| matches!(kind, Kind::File(_))));
        let dir = rng.pick(&files).and_then(|file| file.ancestors().last());
        files.retain(|file| !file.is_own() && dir.as_ref().is_none_or(|dir| file.is_below(dir)));
        let percent_deleted = 50 * rng.below(3);
        files.iter().try_for_each(|file| {
            self.take_drawn(device, |hand| match rng.below(100) < percent_deleted {
                true => Some(hand.rm(file)),
                false => hand.draw_save(file, rng),
            })
        })
    }

    /// A scan is over: if deletions are held, the user answers some day.
    pub(super) fn see_what_is_held(&mut self, device: usize) {
        self.devices[device].note_held();
        if self.answers_holds && self.devices[device].status().deletions_held > 0 {
            let delay = self.devices[device].dice.between(100, ANSWER_MS);
            self.at(self.time_ms + delay, Event::AnswerHeld(device));
        }
        if !self.devices[device].status().mass_changes.is_empty() {
            self.see_mass_changes(device);
        }
    }

    /// Schedules an answer for a hold that no scan has found, as during a first sync.
    pub(super) fn poll_holds(&mut self, device: usize) {
        let here = &mut self.devices[device];
        let is_held = here
            .engine
            .as_ref()
            .is_some_and(|it| !it.held_deletions().is_empty() && it.status().deletions_held > 0);
        if !std::mem::replace(&mut here.has_seen_hold, is_held) && is_held && self.answers_holds {
            self.at(self.time_ms + ANSWER_MS, Event::AnswerHeld(device));
        }
        let here = &mut self.devices[device];
        if self.answers_holds
            && asks_about_leftovers(here)
            && !std::mem::replace(&mut here.has_seen_leftovers, true)
        {
            self.at(self.time_ms + ANSWER_MS, Event::AnswerLeftovers(device));
        }
    }

    /// The user wants deleted files to stay deleted.
    pub(super) fn answer_leftovers(&mut self, device: usize) -> Result<(), String> {
        self.devices[device].has_seen_leftovers = false;
        if self.answers_holds && asks_about_leftovers(&self.devices[device]) {
            self.last_activity_ms = self.time_ms;
            self.resolve_leftovers(device, false)?;
        }
        Ok(())
    }

    /// Runs `syncctl leftovers keep` or `discard`.
    pub(super) fn resolve_leftovers(&mut self, device: usize, keep: bool) -> Result<(), String> {
        self.trace.line(format_args!(
            "{:>8} {device} keeps leftovers: {keep}",
            self.time_ms
        ));
        self.begin(device, FolderCommand::ResolveLeftovers { keep })
            .map(drop)
    }

    /// Many files were deleted or rewritten by one device: some day somebody says whether that was meant.
    pub(super) fn see_mass_changes(&mut self, device: usize) {
        let delay = self.devices[device].dice.between(100, ANSWER_MS);
        self.at(self.time_ms + delay, Event::AnswerMass(device));
    }

    pub(super) fn answer_mass(&mut self, device: usize) -> Result<(), String> {
        let mut status = self.devices[device].status();
        let is_running = matches!(status.state, FolderState::Syncing | FolderState::InSync);
        let may_answer =
            is_running && status.role.is_some_and(Role::may_write) && status.own_events_missing == 0;
        let Some(change) = status.mass_changes.pop().filter(|_| self.answers_holds) else {
            return Ok(());
        };
        if self.healed
            && status.role == Some(Role::Viewer)
            && self.devices[0].status().mass_changes.is_empty()
        {
            // The viewer's user asks the founder, who was not asked about these changes.
            return self
                .command(
                    0,
                    Command::ReviewChanges {
                        device: change.device,
                        restore: false,
                    },
                )
                .map(drop);
        }
        // Nobody could fetch an old version whose bytes are others by now.
        let restore = self.devices[device].dice.percent(50) && !self.users.wrote_on;
        self.trace.line(format_args!(
            "{:>8} {device} user: {} what {} did to {} files",
            self.time_ms,
            if restore { "undo" } else { "confirm" },
            change.device.short(),
            change.count,
        ));
        self.last_activity_ms = self.time_ms;
        self.devices[device].undoes |= restore;
        if may_answer {
            // A restore may fail for some files, and other devices' changes may await an answer too.
            self.see_mass_changes(device);
        }
        let command = Command::ReviewChanges {
            device: change.device,
            restore,
        };
        self.command(device, command).map(drop)
    }

    /// Schedules an answer if the events in a batch leave a question, and records the contents that restores replace.
    pub(super) fn see_events(&mut self, device: usize, batch: &Batch) {
        let here = &self.devices[device];
        let mut has_events = false;
        for write in &batch.writes {
            let Write::Event(stored) = write else { continue };
            has_events = true;
            let Ok(event) = stored.event.read_stored() else {
                continue;
            };
            if event.restore().is_none() {
                continue;
            }
            for item in &event.body.items {
                let Item::Put(put) = item else { continue };
                for tables in self.devices.iter().map(|other| other.store.durable()) {
                    // The branches of a forked log have different names on each device.
                    let is_replaced = |dot: &Dot| {
                        put.base
                            .iter()
                            .any(|base| (base.seq, base.item) == (dot.seq, dot.item))
                    };
                    let versions = tables.versions.get(&put.path).into_iter().flatten();
                    let replaced = versions.filter(|(dot, _)| is_replaced(dot));
                    self.users
                        .undone
                        .extend(replaced.filter_map(|(_, version)| version.node()?.content()));
                }
            }
        }
        if has_events && !here.status().mass_changes.is_empty() {
            self.see_mass_changes(device);
        }
    }

    /// Half of the users want their files back, if somebody has them.
    pub(super) fn answer_held(&mut self, device: usize) -> Result<(), String> {
        if self.devices[device].status().deletions_held == 0 {
            return Ok(());
        }
        let restore = self.devices[device].dice.percent(50) && self.others_have_all(device);
        self.trace.line(format_args!(
            "{:>8} {device} user: {}",
            self.time_ms,
            if restore { "restore" } else { "confirm" }
        ));
        self.last_activity_ms = self.time_ms;
        self.devices[device].guarded.clear();
        self.command(device, Command::ConfirmDeletes { restore })
            .map(drop)
    }

    /// Says whether each held file stands at its path on another device that knows it: if its bytes only happen to be
    /// elsewhere, or their device has lost its state and takes what its user does to them for new, they may be gone before
    /// they are fetched.
    fn others_have_all(&self, device: usize) -> bool {
        let here = &self.devices[device];
        let mut held = here.engine.iter().flat_map(|engine| engine.held_deletions());
        held.all(|path| {
            let Some(row) = here.store.durable().installed.get(path) else {
                return false;
            };
            let same = |other: &Device| {
                let there = other.disk.lstat(path);
                let known = other.store.durable().installed.get(path);
                there.is_some_and(|inode| inode.entry().node == row.entry.node)
                    && known.is_some_and(|known| known.dots == row.dots)
            };
            let mut others = self.devices.iter().filter(|other| other.index != device);
            others.any(same)
        })
    }
}

fn asks_about_leftovers(device: &Device) -> bool {
    device.engine.as_ref().is_some_and(|engine| {
        !engine.leftovers().is_empty()
            && matches!(engine.status().state, FolderState::Syncing | FolderState::InSync)
    })
}
