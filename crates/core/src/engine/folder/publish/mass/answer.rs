//! Answers to the guard: those of this device's user, and those that arrive as events.

use super::losses::Losses;
use super::tracker::Tracker;
use super::{Env, MassChanges};
use crate::access::Role;
use crate::engine::context::Store;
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
        let first = self.mass.held.pending_of(device, merge).next();
        first.map(drop).ok_or(CommandError::Invalid(
            "No changes from that device await confirmation here",
        ))
    }

    /// Returns the losses of the listed change that contains an event of a device.
    pub(in crate::engine) fn listed(
        &self,
        (device, seq): (DeviceId, u64),
        merge: &Merge,
        store: Store<'_>,
    ) -> Result<Losses, CommandError> {
        let mut losses = Losses::default();
        for (log, listings) in &self.mass.listings {
            if let Some(at) = listings
                .find(seq)
                .filter(|_| merge.replica.logs.get(log).is_some_and(|it| it.author == device))
            {
                losses.trackers.entry(*log).or_default().open =
                    listings.load(at, *log, Env::new(self.mass.limit, merge, store));
            }
        }
        losses.rebuild(&self.dir_moves, merge, store);
        let unknown =
            CommandError::Invalid("No such change of that device is listed here; see syncctl status");
        Some(losses).filter(|it| !it.trackers.is_empty()).ok_or(unknown)
    }
}

impl MassChanges {
    /// Applies the answers in an event of `log`.
    pub(super) fn apply_answers(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        merge: &Merge,
        store: Store<'_>,
    ) {
        let (replica, restore) = (&merge.replica, event.restore());
        let env = Env::new(self.limit, merge, store);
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
                // Release a19c34f expects the other members to publish the inverse. The hold lasts until one of them has.
                self.requested.insert(device, size.min(replica.log_size(device)));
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
                let old = std::mem::replace(
                    tracker,
                    Tracker {
                        answered: size,
                        ..Tracker::default()
                    },
                );
                // After a confirmation the count starts at zero. After a restore the rest of the same operation is held too.
                let start = if restore.is_none() { size } else { 0 };
                old.bounds()
                    .for_each(|[from, end, _]| tracker.replay([from.max(start), end, size], log, env));
                self.selection_changed = true;
            }
        }
    }
}
