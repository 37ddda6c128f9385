//! The installer thread, and the interruptions between its disk calls.

use p2p_sync_core::engine::{FoundBy, Input, InstallOutcome, InstallResult};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::InstallToken;

use super::{Ambush, AmbushKind, Event, Work, World};
use crate::plan::{Happening, Meddling};
use crate::rng::Rng;
use crate::services::{InstallDone, InstallTask};

/// Calls to the users' part of the disk that the daemon makes, at most, before it pauses, if it does.
const PASSES: u64 = 4;
/// After how long replaced files are looked at again: each comes when the daemon looks for the first time, and for the second.
const LOOK_AFTER_MS: [u64; 2] = [2_100, 63_000];
/// Of a daemon that dies in an install: how many calls it still makes, at most.
const LAST_CALLS: u64 = 12;

impl World {
    pub(super) fn queue_install(&mut self, device: usize, task: InstallTask) {
        let here = &mut self.devices[device];
        if here
            .services
            .as_mut()
            .is_some_and(|services| services.installer.push(task))
        {
            let delay = here.dice.between(1, 50);
            self.later(device, delay, Work::InstallStep);
        }
    }

    /// Takes installs whose outcome the engine was just told; they are finished when what it wrote of them is durable.
    pub(super) fn note_unfinished(&mut self, device: usize, token: InstallToken) {
        let here = &mut self.devices[device];
        here.unfinished.push_back((here.last_batch, token));
        self.finish_installs(device);
    }

    /// Has the installs finished that the store knows.
    pub(super) fn finish_installs(&mut self, device: usize) {
        let here = &mut self.devices[device];
        let durable = here.durable_batch;
        let mut ready = Vec::new();
        while here.unfinished.front().is_some_and(|(no, _)| *no <= durable) {
            ready.extend(here.unfinished.pop_front().map(|(_, token)| token));
        }
        for token in ready {
            self.queue_install(device, InstallTask::Finish(token));
        }
    }

    /// Lets the thread go on for a while.
    pub(super) fn install_step(&mut self, device: usize) -> Result<(), String> {
        let here = &mut self.devices[device];
        here.set_time(self.time_ms);
        let passes = here.draw_passes(PASSES);
        let Some(services) = here.services.as_mut() else {
            return Ok(());
        };
        services.believe(here.store.durable());
        let done = services.installer.go_on(passes);
        if !services.installer.is_idle() {
            let delay = here.dice.between(1, 50);
            self.later(device, delay, Work::InstallStep);
        }
        if self.spring(device)? {
            return Ok(());
        }
        for done in done {
            match done {
                InstallDone::Installed {
                    results,
                    token,
                    touched,
                } => self.installed(device, results, token, touched)?,
                InstallDone::Merged(path, is_written) => self.merge_written(device, path, is_written)?,
                InstallDone::Finished => self.look_after(device),
                InstallDone::Displaced(paths) if !paths.is_empty() => {
                    self.trace
                        .line(format_args!("{:>8} {device} displaced {paths:?}", self.time_ms));
                    self.last_activity_ms = self.time_ms;
                    self.later(device, 1, Work::Look(paths, FoundBy::Look));
                }
                InstallDone::Displaced(_) | InstallDone::Other => {}
            }
        }
        Ok(())
    }

    /// Has replaced files looked at again when it is time.
    pub(super) fn look_after(&mut self, device: usize) {
        const SECOND: u64 = 1_000;
        for delay in LOOK_AFTER_MS {
            let at = (self.time_ms + delay).next_multiple_of(SECOND);
            if self.devices[device].looks_after.insert(at) {
                self.later(device, at - self.time_ms, Work::LookAfter);
            }
        }
    }

    /// Tells the engine what came of installs; the watcher sees it like any other change.
    fn installed(
        &mut self,
        device: usize,
        results: Vec<InstallResult>,
        token: InstallToken,
        touched: Vec<RelPath>,
    ) -> Result<(), String> {
        self.trace
            .line(format_args!("{:>8} {device} installed {results:?}", self.time_ms));
        let here = &mut self.devices[device];
        here.note_what_is_back();
        here.note_installed(&results);
        for result in &results {
            // A user may have taken it away again by now.
            if matches!(result.outcome, InstallOutcome::Done(Some(_))) {
                here.guarded.remove(&result.path);
            }
        }
        if here.dice.percent(50) {
            let delay = here.dice.between(1, 500);
            self.later(device, delay, Work::Look(touched, FoundBy::Watcher));
        }
        self.tell(device, Input::Installed(results))?;
        self.note_unfinished(device, token);
        Ok(())
    }

    /// Lets happen what waited for this step; `true` if the daemon died.
    fn spring(&mut self, device: usize) -> Result<bool, String> {
        let mut due = Vec::new();
        self.devices[device].ambushes.retain_mut(|ambush| {
            let is_due = ambush.steps == 0;
            ambush.steps = ambush.steps.saturating_sub(1);
            if is_due {
                due.push(*ambush);
            }
            !is_due
        });
        for Ambush { what, .. } in due {
            match what {
                AmbushKind::Meddle { index } => self.meddle(device, index)?,
                AmbushKind::Die { until, power } => {
                    let here = &mut self.devices[device];
                    let calls = here.dice.below(LAST_CALLS);
                    if let Some(services) = &mut here.services {
                        services.die_installing(calls);
                    }
                    self.crash(device, power)?;
                    let until = until.max(self.time_ms + 1);
                    self.at(until, Event::Start(device));
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// A user does something at the path at which the daemon is about to act.
    fn meddle(&mut self, device: usize, index: usize) -> Result<(), String> {
        let services = self.devices[device].services.as_ref();
        let path = services.and_then(|services| services.at());
        let (Some(path), Happening::Meddle { at, steps, what, .. }) = (
            path.or_else(|| RelPath::parse("a").ok()),
            self.plan.happenings[index].clone(),
        ) else {
            return Ok(());
        };
        let done = self.with_hand(device, |hand| {
            let step = hand.aim_at(&path).then(|| match what {
                Meddling::Seed(seed) => hand.draw_meddling(&path, &mut Rng::new(seed)),
                Meddling::Step(step) => Some(step),
            })??;
            Some((hand.perform(&step.split_whitespace().collect::<Vec<_>>()), step))
        });
        let Some((action, step)) = done else { return Ok(()) };
        self.taken.push(Happening::Meddle {
            at,
            device,
            steps,
            what: Meddling::Step(step),
        });
        if let Some(action) = action? {
            self.acted(device, &action);
            // He may have written to a file that is looked after.
            self.later(device, 2 * LOOK_AFTER_MS[0], Work::LookAfter);
        }
        Ok(())
    }
}
