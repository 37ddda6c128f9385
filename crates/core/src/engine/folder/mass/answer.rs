//! Answers to the guard: those of this device's user, and those that arrive as events.

use std::collections::BTreeSet;

use super::losses::Losses;
use super::restore::{Restoring, confirmation};
use super::tracker::Tracker;
use super::{Env, MassChanges, MassDeps};
use crate::access::Role;
use crate::engine::context::{Context, Store};
use crate::engine::folder::run_state::RunState;
use crate::engine::global::GlobalState;
use crate::engine::io::NextStep;
use crate::engine::io::{CommandError, CommandId};
use crate::engine::replica::dir_moves::DirMoves;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;

impl MassChanges {
    pub(in crate::engine) fn check_pending(
        &self,
        device: DeviceId,
        global: &GlobalState,
    ) -> Result<(), CommandError> {
        let first = self.held.pending_of(device, global).next();
        first.map(drop).ok_or(CommandError::Blocked(
            "No changes from that device await confirmation here",
            NextStep::AnswerThere,
        ))
    }

    /// Returns the losses of the listed change that contains an event of a device.
    pub(in crate::engine) fn listed(
        &self,
        (device, seq): (DeviceId, u64),
        dir_moves: &DirMoves,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Result<Losses, CommandError> {
        let mut losses = Losses::default();
        for (log, listings) in &self.listings {
            if let Some(at) = listings
                .find(seq)
                .filter(|_| global.replica.logs.get(log).is_some_and(|it| it.author == device))
            {
                losses.trackers.entry(*log).or_default().open =
                    listings.load(at, *log, Env::new(self.limit, global, store));
            }
        }
        losses.rebuild(dir_moves, global, store);
        let unknown = CommandError::Blocked("No such change of that device is listed here", NextStep::Status);
        Some(losses).filter(|it| !it.trackers.is_empty()).ok_or(unknown)
    }

    /// Handles the user's answer about a device's mass change. Returns the confirmation to publish, or `None` if a restore has
    /// begun, which replies when it has finished.
    pub(in crate::engine) fn review(
        &mut self,
        id: CommandId,
        device: DeviceId,
        restore: bool,
        state: &RunState,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<Option<Item>, CommandError> {
        // A viewer cannot answer for itself, and may hold changes that this device does not: near the limit the count depends on
        // the order of concurrent events.
        let replica = &global.replica;
        let has_viewer = replica
            .group
            .iter()
            .any(|group| group.members().any(|(_, role, _)| !role.may_write()));
        let logs = replica.logs.values().filter(|log| log.author == device);
        let mut listed = logs
            .filter_map(|log| self.listings.get(&log.name))
            .flat_map(|it| &it.all);
        let asked = if !restore && (has_viewer || listed.any(|it| it.unexpected + it.reverts > 0)) {
            Ok(())
        } else {
            self.check_pending(device, global)
        };
        asked?;
        self.check_is_free(restore, state, global)?;
        if restore {
            self.restoring = Some(Restoring::new(id, device, None, cx.now.boot));
            return Ok(None);
        }
        Ok(Some(confirmation(device, global.replica.log_size(device))))
    }

    /// Begins to undo a device's held changes, or the listed change that contains one of its events, in the whole folder or at
    /// some paths. It replies when it has finished.
    pub(in crate::engine) fn begin_undo(
        &mut self,
        id: CommandId,
        (device, listed): (DeviceId, Option<u64>),
        within: Option<BTreeSet<RelPath>>,
        deps: &MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        self.check_is_free(true, deps.state, global)?;
        self.evaluate(global, cx);
        match listed {
            Some(seq) => {
                self.undoing = Some(self.listed((device, seq), deps.dir_moves, global, cx.store())?);
            }
            None => self.check_pending(device, global)?,
        }
        self.restoring = Some(Restoring::new(id, device, within, cx.now.boot));
        Ok(())
    }

    fn check_is_free(
        &self,
        restore: bool,
        state: &RunState,
        global: &GlobalState,
    ) -> Result<(), CommandError> {
        state.check_may_answer(restore, global)?;
        let busy = CommandError::Invalid("A restore is in progress; answer again when it has finished");
        self.restoring.as_ref().map_or(Ok(()), |_| Err(busy))
    }

    /// Returns the confirmation of this device's mass change if its user has already confirmed each deletion to the local guard.
    pub(in crate::engine) fn forwarded_confirmation(
        &mut self,
        state: &RunState,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Option<Item> {
        let me = global.replica.me;
        self.confirmed.take_if(|(_, until)| *until < cx.now.boot);
        let (confirmed, _) = self.confirmed.as_ref()?;
        let covers_all = self.held.pending_of(me, global).all(|(log, path, _)| {
            // The file's directory may have been renamed while its deletion was held.
            let change = || self.held.current(log, path, cx.store());
            confirmed.contains(path) || change().is_some_and(|change| confirmed.contains(&change.before_path))
        });
        let is_evaluated = self.is_evaluated();
        let is_due = covers_all
            && is_evaluated
            && self.check_pending(me, global).is_ok()
            && state.check_may_answer(false, global).is_ok();
        is_due.then(|| confirmation(me, global.replica.log_size(me)))
    }

    /// Applies the answers in an event of `log`.
    pub(super) fn apply_answers(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        global: &GlobalState,
        store: Store<'_>,
    ) {
        let (replica, restore) = (&global.replica, event.restore());
        let env = Env::new(self.limit, global, store);
        let logs_of = |device| replica.logs.values().filter(move |log| log.author == device);
        if !replica
            .role_at(log, event.header.seq)
            .is_some_and(Role::may_write)
        {
            return;
        }
        for (log, restore) in restore
            .iter()
            .flat_map(|it| logs_of(it.device).map(move |log| (log, it)))
        {
            self.listings
                .entry(log.name)
                .and_modify(|it| it.note_restore(restore.from, event, env));
        }
        for item in &event.body.items {
            let &Item::Reviewed {
                device,
                size,
                restore: is_request,
            } = item
            else {
                continue;
            };
            if is_request {
                // A request to restore accepts nothing. Only release 0.1.0 published one; the hold lasts until a user answers.
                continue;
            }
            for log in logs_of(device) {
                let size = size.min(log.size());
                if let Some(listings) = self.listings.get_mut(&log.name).filter(|_| restore.is_none()) {
                    listings.accept(size, event.header.hlc.wall_ms(), env);
                }
                let Some(tracker) = self
                    .held
                    .trackers
                    .get_mut(&log.name)
                    .filter(|it| it.answered < size)
                else {
                    continue;
                };
                let old = std::mem::replace(tracker, Tracker::after_answer(size));
                // After a confirmation the count starts at zero. After a restore the rest of the same operation is held too.
                let start = if restore.is_none() { size } else { 0 };
                old.bounds()
                    .for_each(|[from, end, _]| tracker.replay([from.max(start), end, size], log, env));
                self.selection_changed = true;
            }
        }
    }
}
