//! Decides how the user's answer about a mass change is published.

use std::collections::BTreeMap;

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::publish::mass::restore::Restoring;
use crate::engine::io::{CommandError, CommandId};
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::ids::DeviceId;
use crate::ledger::{Annotation, Item, Restore};

/// Returns the item that closes the question about the first `size` events of a device.
const fn confirmation(device: DeviceId, size: u64) -> Item {
    Item::Reviewed {
        device,
        size,
        restore: false,
    }
}

/// Returns the events that publish items as part of a restore.
pub(in crate::engine) fn restore_drafts(items: impl Iterator<Item = Item>, answer: Restore) -> Vec<Draft> {
    Draft::split(items, || {
        let mut draft = Draft::default();
        draft.annotate(&answer);
        draft
    })
}

impl Folder {
    /// Handles the user's answer about a device's mass change. Returns the confirmation to publish, or `None` if a restore has
    /// begun, which replies when it has finished.
    pub(in crate::engine) fn review_mass_change(
        &mut self,
        id: CommandId,
        device: DeviceId,
        restore: bool,
        merge: &Merge,
        cx: &Context<'_>,
    ) -> Result<Option<Item>, CommandError> {
        // Other members may hold changes that this device does not: an older release holds more, and near the limit the count
        // depends on the order of concurrent events. A viewer cannot answer for itself.
        let replica = &merge.replica;
        let has_viewer = replica
            .group
            .iter()
            .any(|group| group.members().any(|(_, role, _)| !role.may_write()));
        let may_be_for_others = has_viewer || replica.members_lacking(Restore::TAG).next().is_some();
        let asked = if !restore && may_be_for_others {
            Ok(())
        } else {
            self.check_pending(device, merge)
        };
        asked?;
        self.check_may_answer(restore, merge)?;
        if self.mass.restoring.is_some() {
            return Err(CommandError::Invalid(
                "A restore is in progress; answer again when it has finished",
            ));
        }
        if restore {
            self.mass.restoring = Some(Restoring::new(Some(id), device, u64::MAX, cx.now.boot));
            return Ok(None);
        }
        Ok(Some(confirmation(device, merge.replica.log_size(device))))
    }

    /// Returns the confirmation of this device's mass change if its user has already confirmed each deletion to the local guard.
    pub(in crate::engine) fn forwarded_confirmation(
        &mut self,
        merge: &Merge,
        cx: &Context<'_>,
    ) -> Option<Item> {
        let (me, mass) = (merge.replica.me, &mut self.mass);
        mass.confirmed.take_if(|(_, until)| *until < cx.now.boot);
        let (confirmed, _) = mass.confirmed.as_ref()?;
        let covers_all = mass
            .pending_of(me, merge)
            .all(|(_, path, _)| confirmed.contains(path));
        let is_evaluated = mass.evaluate_at.is_none();
        let is_due = covers_all
            && is_evaluated
            && self.check_pending(me, merge).is_ok()
            && self.check_may_answer(false, merge).is_ok();
        is_due.then(|| confirmation(me, merge.replica.log_size(me)))
    }

    /// Returns the events that close the question after a restore. There are none if a file is left: closing it lets the other
    /// devices delete their copies.
    pub(in crate::engine) fn closing_drafts(
        &mut self,
        answer: Restore,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Vec<Draft> {
        let Restore { device, size, .. } = answer;
        self.update_holds(merge, cx);
        let (mass, store) = (&self.mass, cx.store());
        let is_left = |log, path| {
            mass.current(log, path, store)
                .is_some_and(|change| change.first.seq < size)
        };
        if mass
            .pending_of(device, merge)
            .any(|(log, path, _)| is_left(log, path))
        {
            return Vec::new();
        }
        let mut empty_dirs = BTreeMap::new();
        for (log, tracker) in mass.trackers_of(device, merge) {
            let changes = tracker.bursts().flat_map(|burst| &burst.changes);
            let dirs = changes.filter(|(_, change)| change.before.node.is_dir() && change.first.seq < size);
            empty_dirs.extend(dirs.filter_map(|(dir, _)| self.directory_put(log, dir, merge, store)));
        }
        let dirs = empty_dirs.into_values().map(Item::Put);
        restore_drafts(dirs.chain([confirmation(device, size)]), answer)
    }

    /// Brings the guard up to date.
    pub(in crate::engine) fn update_guard(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if self.mass.evaluate_at.is_some_and(|at| at <= cx.now.boot) {
            self.mass.evaluate(cx.store());
        }
        self.update_holds(merge, cx);
    }
}
