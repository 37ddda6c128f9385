//! Performs users' steps, and reports their changes to the watcher and the invariants.

use p2p_sync_core::engine::{Command, FoundBy};
use p2p_sync_core::rel_path::RelPath;

use super::{Event, Work, World};
use crate::actions::words::{content, number, path};
use crate::actions::{Action, Copying, Hand};
use crate::plan::Happening;
use crate::rng::Rng;

/// Of so many things that users do one is to copy a file slowly.
const COPY_EVERY: u64 = 12;

impl World {
    /// Records a step for [`World::concrete_plan`], and performs it.
    pub(super) fn take(&mut self, device: usize, step: String) -> Result<(), String> {
        self.taken.push(Happening::Step {
            at: self.time_ms,
            device,
            step: step.clone(),
        });
        let words: Vec<&str> = step.split_whitespace().collect();
        self.watch_private_saves(device, |world| {
            world.perform_step(device, &words)?;
            world.read_rules(device)
        })?;
        self.observe_copies();
        Ok(())
    }

    /// Draws a step that fits a device's disk, and takes it.
    pub(super) fn take_drawn(
        &mut self,
        device: usize,
        draw: impl FnOnce(&Hand<'_>) -> Option<String>,
    ) -> Result<(), String> {
        let step = self.with_hand(device, |hand| draw(hand));
        step.map_or(Ok(()), |step| self.take(device, step))
    }

    fn perform_step(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        match *words {
            ["slow-copy", at, text, ms] => self.begin_copy(device, &path(at)?, content(text)?, number(ms)?),
            ["lock" | "unlock" | "break" | "voters" | "policy", ..] => return self.lock_step(device, words),
            ["role" | "remove" | "invite", ..] => return self.member_step(device, words),
            ["ignore" | "group-ignore" | "secret", ..] => return self.ignore_step(device, words),
            ["populate-texts" | "edit-text" | "unmerge", ..] => return self.text_step(device, words),
            [
                "cp" | "move-out" | "move-in" | "pause" | "resume" | "rewind" | "undo",
                ..,
            ] => return self.accident_step(device, words),
            ["populate-rules" | "group-file", ref patterns @ ..] => {
                return self.write_group_file(device, words[0], patterns);
            }
            ["purge", at] => return self.command(device, Command::Purge(path(at)?)).map(drop),
            ["exclude", dir] => return self.exclude(device, &path(dir)?),
            ["include", ref dirs @ ..] => return self.include(device, &paths(dirs)?),
            [
                "fetch" | "trim" | "opt-in" | "exclude-all" | "move-absent" | "rm-absent",
                ..,
            ] => {
                return self.on_demand_step(device, words);
            }
            ["release", ref all @ ..] => return self.release(device, &paths(all)?),
            ["wait-for-others"] => return self.wait_for_others(device),
            ["leave"] => return self.leave(device, (device == 0).then_some(1)),
            ["rot", at] => self.rot(device, &path(at)?),
            _ => return self.change_by_hand(device, words),
        }
        Ok(())
    }

    /// Performs a step that changes files, and lets the watcher report it.
    pub(super) fn change_by_hand(&mut self, device: usize, words: &[&str]) -> Result<(), String> {
        if let Some(action) = self.with_hand(device, |hand| hand.perform(words))? {
            self.acted(device, &action);
        }
        Ok(())
    }

    /// Saves a file as part of another step.
    pub(super) fn save(&mut self, device: usize, path: &RelPath, bytes: &[u8]) -> Result<(), String> {
        let rng = &mut Rng::new(self.time_ms);
        let step = self.with_hand(device, |hand| hand.draw_write(path, bytes, rng));
        step.map_or(Ok(()), |step| {
            self.change_by_hand(device, &step.split_whitespace().collect::<Vec<_>>())
        })
    }

    /// Creates the files that a device has before its first start.
    pub(super) fn create_initial_files(&mut self, device: usize) -> Result<(), String> {
        let mut dice = self.devices[device].dice.clone();
        let given = self.plan.happenings.iter().filter_map(|one| match one {
            Happening::Initial { device: here, step } if *here == device => Some(step.clone()),
            _ => None,
        });
        for step in given.collect::<Vec<_>>() {
            self.create_initial(device, step)?;
        }
        for _ in 0..self.plan.devices[device].files {
            if let Some(step) = self.with_hand(device, |hand| hand.draw_initial(&mut dice)) {
                self.create_initial(device, step)?;
            }
        }
        let here = &mut self.devices[device];
        dice.skip(self.plan.devices[device].skip);
        here.skipped = dice.draws_since(&here.dice);
        here.dice = dice;
        let all: Vec<RelPath> = here.disk.tree().keys().cloned().collect();
        here.note_user(&all);
        Ok(())
    }

    fn create_initial(&mut self, device: usize, step: String) -> Result<(), String> {
        self.with_hand(device, |hand| {
            hand.perform(&step.split_whitespace().collect::<Vec<_>>())
        })?;
        self.taken.push(Happening::Initial { device, step });
        Ok(())
    }

    /// A user begins to copy a file, and the program rests in the middle.
    fn begin_copy(&mut self, device: usize, path: &RelPath, whole: Vec<u8>, rests_ms: u64) {
        let Some((action, copying)) = self.with_hand(device, |hand| hand.begin_copy(path, whole)) else {
            return;
        };
        self.acted(device, &action);
        let is_heard = self.devices[device].engine.is_some();
        if is_heard {
            self.devices[device].half_copied.insert(copying.path.clone());
        }
        self.at(self.time_ms + rests_ms, Event::EndCopy(device, copying));
    }

    pub(super) fn end_copy(&mut self, device: usize, copying: Copying) {
        self.devices[device].half_copied.remove(&copying.path);
        let action = self.with_hand(device, |hand| hand.end_copy(copying));
        if let Some(action) = action {
            self.acted(device, &action);
        }
    }

    pub(super) fn act(&mut self, device: usize, seed: u64) -> Result<(), String> {
        let rng = &mut Rng::new(seed);
        self.take_drawn(device, |hand| match seed.is_multiple_of(COPY_EVERY) {
            true => Some(hand.draw_slow_copy(rng)),
            false => hand.draw(rng),
        })
    }

    /// Notes what a user did; the watcher sees it, or not.
    pub(super) fn acted(&mut self, device: usize, action: &Action) {
        self.name_in_trace();
        self.trace
            .line(format_args!("{:>8} {device} user: {action}", self.time_ms));
        self.last_activity_ms = self.time_ms;
        let here = &mut self.devices[device];
        let paths: Vec<RelPath> = action.paths.iter().map(|path| here.disk.spelled(path)).collect();
        // What is renamed, replaced or gone is no copy any more.
        here.half_copied
            .retain(|copy| !paths.iter().any(|path| copy == path || copy.is_below(path)));
        here.note_what_is_back();
        here.note_user(&paths);
        let own = paths.iter().filter(|path| path.is_own());
        let contents = own.filter_map(|path| here.disk.lstat(path)?.entry().node.content());
        self.users.unsynced.extend(contents);
        // Where the disk notes no changes, what nobody hears of may look unchanged.
        let is_heard = !here.disk.habits().notes_changes;
        if !here.dice.percent(self.plan.missed_hints) || is_heard {
            let delay = here.dice.between(1, 2_000);
            let hints = paths.iter().cloned().chain(action.new_parent.clone());
            self.later(device, delay, Work::Look(hints.collect(), FoundBy::Watcher));
        }
        self.note_rot_moved_out(device, &paths);
        self.note_rights(device);
    }

    pub(super) fn with_hand<T>(&mut self, device: usize, act: impl FnOnce(&mut Hand<'_>) -> T) -> T {
        let shouts = self.devices.iter().any(|each| !each.disk.habits().minds_case);
        let makes_links = self.devices.iter().all(|each| each.disk.habits().has_links);
        let here = &mut self.devices[device];
        // Clocks of two machines do not agree to the nanosecond, even where their skews do to the
        // millisecond: one user's file never has the size and time of another's by chance.
        let now_ns = here.now(self.time_ms).wall_ms.saturating_mul(1_000_000) + device as u64;
        here.set_time(self.time_ms);
        here.disk.set_by_user(true);
        // An install may have put something there just before the daemon died.
        here.note_what_is_back();
        act(&mut Hand {
            users: &mut self.users,
            disk: &here.disk,
            device,
            now_ns: i64::try_from(now_ns).unwrap_or(i64::MAX),
            syncs: self.plan.user_syncs,
            shouts,
            makes_links,
            target: None,
        })
    }
}

fn paths(words: &[&str]) -> Result<Vec<RelPath>, String> {
    words.iter().map(|word| path(word)).collect()
}
