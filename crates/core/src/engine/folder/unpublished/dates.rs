//! Dates of directories. Each new entry changes the date of its directory, here and wherever it is installed, so a date is
//! published only after all changes below the directory.

use super::change::Change;
use super::{Unpublished, WaitsFor};
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::folder::work::Work;
use crate::engine::io::FoundBy;
use crate::engine::replica::Replica;
use crate::rel_path::RelPath;

/// The maximum number of dates that wait. Of any others, the next scan finds those that a user set.
const MAX_WAITING: usize = 65_536;

impl Unpublished {
    /// Drops the unpublished date of a directory that an install has created or dated.
    pub(in crate::engine::folder) fn forget_date(&mut self, dir: &RelPath) {
        let is_kept = |change: &Change| change.seen_at.is_none() && change.is_date();
        for reason in [WaitsFor::ChangesBelow, WaitsFor::Event] {
            let changes = &mut self.changes[reason];
            if changes.get(dir).is_some_and(is_kept) {
                changes.remove(dir);
            }
        }
    }

    /// Queues a date until it can be published.
    ///
    /// A full scan may report a date only because the mode of a directory changed into which an entry had come before. Its dates
    /// are therefore accepted only if they are older than the directory's first version: only a deliberate change gives a
    /// directory such a date.
    pub(in crate::engine::folder) fn keep_date(
        &mut self,
        dir: RelPath,
        mut change: Change,
        found_by: FoundBy,
        work: &Work,
        store: Store<'_>,
    ) {
        let have = store.installed(&dir);
        let is_replacement = have.is_some() && change.is_date_of_other(have.as_ref());
        if is_replacement && !change.is_outdated(&dir, work, store) {
            // The scanner reports this date only until the new inode is recorded, so installs below must not outdate it.
            change.seen_at = None;
        }
        let have = have.filter(|_| found_by == FoundBy::Scan && !is_replacement);
        let is_sure = have.is_none_or(|have| {
            let versions = have.dots.iter();
            let versions = versions.filter_map(|dot| store.version(&dir, *dot));
            let made = versions.flat_map(|version| {
                let origins = version.origins.into_iter().map(|origin| origin.order.0);
                origins.chain([version.hlc])
            });
            let date = change.after.as_ref().map_or(0, |after| after.entry.mtime_ns);
            made.min()
                .is_some_and(|made| i128::from(date) < i128::from(made.wall_ms()) * 1_000_000)
        });
        let dates = &mut self.changes[WaitsFor::ChangesBelow];
        if is_sure && (dates.len() < MAX_WAITING || dates.contains_key(&dir)) {
            dates.insert(dir, change);
        }
    }

    /// Queues for publishing the dates that have nothing left to wait for.
    pub(in crate::engine::folder) fn release_dates(&mut self, is_in_rename: impl Fn(&RelPath) -> bool) {
        let mut dates = std::mem::take(&mut self.changes[WaitsFor::ChangesBelow]);
        let waits = |dir: &RelPath| {
            // Passing `false` also finds unfinished files below the directory.
            self.is_unfinished(dir, false)
                || self.is_waiting(dir)
                || is_in_rename(dir)
                || WaitsFor::REPORTS
                    .iter()
                    .any(|reason| below(&self.changes[*reason], dir).next().is_some())
        };
        let ready: Vec<(RelPath, Change)> = dates.extract_if(.., |dir, _| !waits(dir)).collect();
        self.changes[WaitsFor::ChangesBelow] = dates;
        self.changes[WaitsFor::Event].extend(ready);
    }

    /// Drops the dates of a joiner's directories, except those that the joiner added to the group: the others have the group's
    /// dates.
    pub(in crate::engine::folder) fn forget_joiners_dates(&mut self, replica: &Replica, store: Store<'_>) {
        self.changes[WaitsFor::ChangesBelow].retain(|dir, _| {
            let have = store.installed(dir);
            have.is_some_and(|have| have.dots.iter().any(|dot| replica.is_own(dot.device)))
        });
    }
}
