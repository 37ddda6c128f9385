//! Answers to the guard: those of this device's user, and those that arrive as events.

use super::restore::Restoring;
use super::tracker::Tracker;
use crate::access::Role;
use crate::engine::{CommandError, CommandId, Context, Output, Parts, Replica, Reply};
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{Annotation as _, EventKind, Item, LogState, Restore, VerifiedEvent};

impl Replica {
    /// Returns the size of the longest branch of a device's log.
    pub(super) fn log_size(&self, device: DeviceId) -> u64 {
        let logs = self.logs.values().filter(|log| log.author == device);
        logs.map(LogState::size).max().unwrap_or_default()
    }
}

impl Parts {
    /// Handles the user's answer about a device's mass change. A restore replies when it has finished.
    pub(in crate::engine) fn review_changes(
        &mut self,
        id: CommandId,
        device: DeviceId,
        restore: bool,
        cx: &mut Context<'_>,
    ) {
        // Other members may hold changes that this device does not: an older release holds more, and near the limit the count
        // depends on the order of concurrent events. A viewer cannot answer for itself.
        let replica = &self.merge.replica;
        let has_viewer = replica
            .group
            .iter()
            .any(|group| group.members().any(|(_, role, _)| !role.may_write()));
        let may_be_for_others = has_viewer || replica.members_lacking(Restore::TAG).next().is_some();
        let asked = if !restore && may_be_for_others {
            Ok(())
        } else {
            self.check_pending(device)
        };
        let reply = match asked.and_then(|()| self.check_may_answer(restore)) {
            Err(error) => Err(error),
            Ok(()) if self.folder.mass.restoring.is_some() => Err(CommandError::Invalid(
                "A restore is in progress; answer again when it has finished",
            )),
            Ok(()) if restore => {
                self.folder.mass.restoring = Some(Restoring::new(Some(id), device, u64::MAX, cx.now.boot));
                return;
            }
            Ok(()) => {
                self.publish_confirmation(device, cx);
                Ok(Reply::Done)
            }
        };
        cx.emit(Output::Reply { id, reply });
    }

    pub(super) fn check_pending(&self, device: DeviceId) -> Result<(), CommandError> {
        let first = self.folder.mass.pending_of(device, &self.merge).next();
        first.map(drop).ok_or(CommandError::Invalid(
            "No changes from that device await confirmation here",
        ))
    }

    pub(in crate::engine) fn check_may_answer(&self, restore: bool) -> Result<(), CommandError> {
        if !self
            .group_to_change()?
            .role(&self.merge.replica.me)
            .is_some_and(Role::may_write)
        {
            return Err(CommandError::NotAllowed);
        }
        if restore {
            self.merge.replica.mode.check_sends()?;
            self.merge.replica.mode.check_receives()?;
            self.folder.check_may_restore()?;
        }
        Ok(())
    }

    fn publish_confirmation(&mut self, device: DeviceId, cx: &mut Context<'_>) {
        let size = self.merge.replica.log_size(device);
        self.publish(
            EventKind::Work,
            vec![Item::Reviewed {
                device,
                size,
                restore: false,
            }],
            cx,
        );
    }

    /// Applies the answers in an event of `log`.
    pub(super) fn apply_answers(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        limit: usize,
        cx: &Context<'_>,
    ) {
        let (replica, mass) = (&self.merge.replica, &mut self.folder.mass);
        for item in &event.body.items {
            let &Item::Reviewed {
                device,
                size,
                restore,
            } = item
            else {
                continue;
            };
            if !replica
                .role_at(log, event.header.seq)
                .is_some_and(Role::may_write)
            {
                return;
            }
            if restore {
                // Release a19c34f expects the other members to publish the inverse. The hold lasts until one of them has.
                mass.requested.insert(device, size.min(replica.log_size(device)));
                continue;
            }
            for log in replica.logs.values().filter(|log| log.author == device) {
                let Some(tracker) = mass.trackers.get_mut(&log.name) else {
                    continue;
                };
                let (mut bounds, size) = (tracker.bounds(), size.min(log.size()));
                if size <= bounds.answered {
                    continue;
                }
                bounds.answered = size;
                // After a confirmation the count starts at zero. After a restore the rest of the same operation is held too.
                if event.restore().is_none() {
                    bounds
                        .bursts
                        .iter_mut()
                        .for_each(|(from, _)| *from = size.max(*from));
                }
                *tracker = Tracker::replay(&bounds, log, limit, cx.store());
                mass.selection_changed = true;
            }
        }
    }

    /// Confirms this device's mass change if its user has already confirmed each deletion to the local guard.
    pub(super) fn forward_confirmation(&mut self, cx: &mut Context<'_>) {
        let (me, mass) = (self.merge.replica.me, &mut self.folder.mass);
        mass.confirmed.take_if(|(_, until)| *until < cx.now.boot);
        let Some((confirmed, _)) = &mass.confirmed else {
            return;
        };
        let covers_all = mass
            .pending_of(me, &self.merge)
            .all(|(_, path, _)| confirmed.contains(path));
        let is_evaluated = mass.evaluate_at.is_none();
        if covers_all && is_evaluated && self.check_pending(me).and(self.check_may_answer(false)).is_ok() {
            self.publish_confirmation(me, cx);
        }
    }
}
