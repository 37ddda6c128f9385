//! Dates of directories. Each new entry changes the date of its directory, here and wherever it is installed, so a date is
//! published only after all changes below the directory.

use std::collections::BTreeMap;

use super::{Change, Local};
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::folder::Folder;
use crate::engine::io::FoundBy;
use crate::engine::merge::Merge;
use crate::engine::replica::Replica;
use crate::engine::replica::versions::Want;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The maximum number of dates that wait. Of any others, the next scan finds those that a user set.
const MAX_WAITING: usize = 65_536;

/// Dates that wait for changes below their directories.
#[derive(Debug, Default)]
pub(super) struct Dates(BTreeMap<RelPath, Change>);

impl Dates {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn add(&mut self, path: RelPath, change: Change) {
        if self.0.len() < MAX_WAITING || self.0.contains_key(&path) {
            self.0.insert(path, change);
        }
    }
}

impl Local {
    /// Drops the unpublished date of a directory that an install has created or dated.
    pub(in crate::engine::folder) fn forget_date(&mut self, dir: &RelPath) {
        let is_kept = |change: &Change| change.seen_at.is_none() && change.is_date();
        for changes in [&mut self.dates.0, &mut self.queue] {
            if changes.get(dir).is_some_and(is_kept) {
                changes.remove(dir);
            }
        }
    }
}

impl Change {
    /// Returns whether this reports the date of a directory; other changes of a directory are reported without its date.
    pub(super) fn is_date(&self) -> bool {
        let after = self.after.as_ref();
        after.is_some_and(|after| after.entry.node.is_dir() && after.entry.mtime_ns != 0)
    }

    /// Returns whether this reports the date of a directory other than the one installed at its path.
    pub(super) fn is_date_of_other(&self, have: Option<&Installed>) -> bool {
        let inode = |have: &Installed| have.entry.node.is_dir().then_some(have.fingerprint.ino);
        let after = self.after.as_ref().map(|after| after.fingerprint.ino);
        self.is_date() && have.and_then(inode) != after
    }
}

impl Folder {
    /// Queues a date until it can be published.
    ///
    /// A full scan may report a date only because the mode of a directory changed into which an entry had come before. Its dates
    /// are therefore accepted only if they are older than the directory's first version: only a deliberate change gives a
    /// directory such a date.
    pub(super) fn keep_date(
        &mut self,
        dir: RelPath,
        mut change: Change,
        found_by: FoundBy,
        store: Store<'_>,
    ) {
        let have = store.installed(&dir);
        let is_replacement = have.is_some() && change.is_date_of_other(have.as_ref());
        if is_replacement && !self.is_outdated(&dir, &change, store) {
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
        if is_sure {
            self.local.dates.add(dir, change);
        }
    }

    /// Returns whether another device's mode is still to be installed on a directory. A date is published with the installed
    /// mode, and would undo that one. It may not even have been set: after a `chown`, the scanner cannot tell.
    pub(super) fn awaits_mode(
        &self,
        dir: &RelPath,
        have: &Installed,
        merge: &Merge,
        store: Store<'_>,
    ) -> bool {
        let has_other_mode =
            |want: Want| want.dot.is_some() && want.entry.node.is_dir() && want.entry.mode != have.entry.mode;
        merge.replica.mode.receives()
            && self.work.needs(dir)
            && merge.want(dir, store).is_some_and(has_other_mode)
    }

    /// Queues for publishing the dates that have nothing left to wait for.
    pub(in crate::engine) fn release_dates(&mut self) {
        // Whether a joiner's dates count is known only once the whole folder has been compared.
        if self.local.dates.is_empty() || self.state.is_joining() {
            return;
        }
        if self.has_publishable() {
            // Other changes go first; afterwards there are few left to compare the dates with.
            return;
        }
        let mut dates = std::mem::take(&mut self.local.dates);
        let local = &self.local;
        let waits = |dir: &RelPath| {
            // Passing `false` also finds unfinished files below the directory.
            local.is_waiting(dir)
                || local.renames.covers(dir)
                || below(&local.renames.parked, dir).next().is_some()
                || local.is_unfinished(dir, false)
                || below(&local.queue, dir).next().is_some()
                || below(local.moves.waiting(), dir).next().is_some()
        };
        let ready: Vec<(RelPath, Change)> = dates.0.extract_if(.., |dir, _| !waits(dir)).collect();
        self.local.dates = dates;
        self.local.queue.extend(ready);
    }

    /// Drops the dates of a joiner's directories, except those that the joiner added to the group: the others have the group's
    /// dates.
    pub(in crate::engine) fn forget_joiners_dates(&mut self, replica: &Replica, store: Store<'_>) {
        let mut dates = std::mem::take(&mut self.local.dates);
        dates.0.retain(|dir, _| {
            let have = store.installed(dir);
            have.is_some_and(|have| have.dots.iter().any(|dot| replica.is_own(dot.device)))
        });
        self.local.dates = dates;
    }
}
