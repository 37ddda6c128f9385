//! The reports about mass changes, and how the user's answer to one is published.

use std::collections::BTreeMap;

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::publish::mass::restore::Restoring;
use crate::engine::io::{CommandError, CommandId, MassCounts, RestoreReport};
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::ids::{ContentHash, DeviceId};
use crate::ledger::{Annotation, Item, Restore};
use crate::rel_path::RelPath;

/// Many files that one device deleted or rewrote.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct MassReport {
    /// The device.
    pub device: DeviceId,
    /// The number that identifies an applied change, and when this device saw it, in milliseconds since 1970. `None` if the
    /// change awaits an answer.
    pub listed: Option<(u64, u64)>,
    /// The numbers of files.
    pub counts: MassCounts,
    /// The number of them that this device holds back.
    pub held: u64,
    /// The innermost directory that contains all files of a change that awaits an answer.
    pub directory: Option<RelPath>,
    /// Whether it would have been held if it had been faster or denser, and no user has accepted it.
    pub is_unexpected: bool,
}

/// The expected result of a restore, and the content and size of each non-empty file that it needs.
pub type RestorePreview = (RestoreReport, BTreeMap<RelPath, (ContentHash, u64)>);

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
        let logs = replica.logs.values().filter(|log| log.author == device);
        let mut listed = logs
            .filter_map(|log| self.mass.listings.get(&log.name))
            .flat_map(|it| &it.all);
        let asked = if !restore && (may_be_for_others || listed.any(|it| it.unexpected > 0)) {
            Ok(())
        } else {
            self.check_pending(device, merge)
        };
        asked?;
        self.check_is_free(restore, merge)?;
        if restore {
            self.mass.restoring = Some(Restoring::new(Some(id), device, u64::MAX, cx.now.boot));
            return Ok(None);
        }
        Ok(Some(confirmation(device, merge.replica.log_size(device))))
    }

    /// Begins to undo a device's held changes, or the listed change that contains one of its events, in the whole folder or in
    /// one directory. It replies when it has finished.
    pub(in crate::engine) fn begin_undo(
        &mut self,
        id: CommandId,
        (device, listed): (DeviceId, Option<u64>),
        within: Option<RelPath>,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        self.check_is_free(true, merge)?;
        self.mass.evaluate(merge, cx);
        match listed {
            Some(seq) => self.mass.undoing = Some(self.listed((device, seq), merge, cx.store())?),
            None => self.check_pending(device, merge)?,
        }
        let run = Restoring::new(Some(id), device, u64::MAX, cx.now.boot);
        self.mass.restoring = Some(Restoring { within, ..run });
        Ok(())
    }

    fn check_is_free(&self, restore: bool, merge: &Merge) -> Result<(), CommandError> {
        self.state.check_may_answer(restore, merge)?;
        let busy = CommandError::Invalid("A restore is in progress; answer again when it has finished");
        self.mass.restoring.as_ref().map_or(Ok(()), |_| Err(busy))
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
        let covers_all = mass.held.pending_of(me, merge).all(|(log, path, _)| {
            // The file's directory may have been renamed while its deletion was held.
            let change = || mass.held.current(log, path, cx.store());
            confirmed.contains(path) || change().is_some_and(|change| confirmed.contains(&change.before_path))
        });
        let is_evaluated = mass.is_evaluated();
        let is_due = covers_all
            && is_evaluated
            && self.check_pending(me, merge).is_ok()
            && self.state.check_may_answer(false, merge).is_ok();
        is_due.then(|| confirmation(me, merge.replica.log_size(me)))
    }

    /// Returns the events that restore the empty directories and close the question. It stays open if a file is left: closing it
    /// lets the other devices delete their copies.
    pub(in crate::engine) fn closing_drafts(
        &mut self,
        run: &Restoring,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Vec<Draft> {
        let answer @ Restore { device, size, .. } = run.answer;
        self.update_holds(merge, cx);
        let (mass, store) = (self.mass.target(), cx.store());
        let left = || {
            let files = mass.pending_of(device, merge);
            files.filter(|(log, path, lost)| lost.seq < size && mass.current(*log, path, store).is_some())
        };
        if left().any(|(_, path, _)| run.covers(path)) {
            return Vec::new();
        }
        let mut empty_dirs = BTreeMap::new();
        for (log, tracker) in mass.trackers_of(device, merge) {
            let changes = tracker.bursts().flat_map(|burst| &burst.changes);
            let dirs =
                changes.filter(|(dir, it)| it.before.node.is_dir() && it.seq < size && run.covers(dir));
            empty_dirs.extend(dirs.filter_map(|(dir, _)| self.directory_put(log, dir, merge, store)));
        }
        let dirs = empty_dirs.into_values().map(Item::Put);
        let is_answered = self.mass.undoing.is_none() && left().next().is_none();
        let closing = is_answered.then(|| confirmation(device, size));
        restore_drafts(dirs.chain(closing), answer)
    }

    /// Brings the guard up to date.
    pub(in crate::engine) fn update_guard(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if self.mass.evaluate_at.is_some_and(|at| at <= cx.now.boot) {
            self.mass.evaluate(merge, cx);
        }
        self.update_holds(merge, cx);
    }
}
