//! Answers to the guard: those of this device's user, and those that arrive as events.

use super::tracker::Tracker;
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::io::CommandError;
use crate::engine::merge::Merge;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::{Item, VerifiedEvent};

impl Folder {
    pub(in crate::engine) fn check_pending(
        &self,
        device: DeviceId,
        merge: &Merge,
    ) -> Result<(), CommandError> {
        let first = self.mass.pending_of(device, merge).next();
        first.map(drop).ok_or(CommandError::Invalid(
            "No changes from that device await confirmation here",
        ))
    }

    pub(in crate::engine) fn check_may_answer(
        &self,
        restore: bool,
        merge: &Merge,
    ) -> Result<(), CommandError> {
        if !self
            .group_to_change(merge)?
            .role(&merge.replica.me)
            .is_some_and(Role::may_write)
        {
            return Err(CommandError::NotAllowed);
        }
        if restore {
            merge.replica.mode.check_sends()?;
            merge.replica.mode.check_receives()?;
            self.check_may_restore()?;
        }
        Ok(())
    }

    /// Applies the answers in an event of `log`.
    pub(super) fn apply_answers(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        limit: usize,
        merge: &Merge,
        cx: &Context<'_>,
    ) {
        let (replica, mass) = (&merge.replica, &mut self.mass);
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
}
