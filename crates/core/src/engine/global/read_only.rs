//! Files that another device has locked are read-only on this one, so that users see on opening one that their changes will
//! not become the current version (docs/internals/locks.md).
//!
//! The write bits are removed from the wanted entry of a path, so they change like any other mode. The mode in the ledger is
//! restored when the lock ends, and is the one published meanwhile. Leases do not remove write bits, because each save takes
//! one; nor do locks on very large directories. Where a change requires a lock (`replica::locks`), all files are
//! read-only that this device has not locked.

use std::collections::BTreeSet;

use super::GlobalState;
use crate::engine::context::Store;
use crate::engine::io::{InstallAction, InstallJob};
use crate::engine::replica::group::Group;
use crate::fold::{Fences, PathState};
use crate::ledger::Policy;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Installed, Node};

pub(in crate::engine) const WRITE_BITS: u32 = 0o222;

impl GlobalState {
    /// Returns jobs that restore the write bits that were removed here, which is necessary when the group is left.
    pub(in crate::engine) fn write_bits_back(
        &self,
        outdated: &BTreeSet<RelPath>,
        store: Store<'_>,
    ) -> Vec<InstallJob> {
        let mut paths: Vec<RelPath> = outdated.iter().cloned().collect();
        for dot in &self.locks.read_only {
            if let Some(grant) = store.read_grant(*dot) {
                paths.extend(store.installed_in(&grant.item.resources, usize::MAX));
            }
        }
        let rules = self.replica.group.iter().flat_map(Group::rules);
        for rule in rules.filter(|rule| self.enforces_locks && rule.policy == Policy::Required) {
            store.add_installed(rule.path.as_ref(), usize::MAX, &mut paths);
        }
        paths.sort_unstable();
        paths.dedup();
        let job = |path: &RelPath| self.give_bits_back(path, &store.installed(path)?, store);
        paths.iter().filter_map(job).collect()
    }

    /// Returns the job that restores the write bits of a file which is no longer synced, if they were removed here.
    pub(in crate::engine) fn give_bits_back(
        &self,
        path: &RelPath,
        have: &Installed,
        store: Store<'_>,
    ) -> Option<InstallJob> {
        let bits = self.removed_bits(path, have, store);
        let entry = Entry {
            mode: have.entry.mode | bits,
            ..have.entry.clone()
        };
        (bits != 0).then(|| InstallJob {
            path: path.clone(),
            expect: Some(have.fingerprint),
            action: InstallAction::SetMeta { entry },
        })
    }

    /// Removes the write bits from a file that another device has locked, or that cannot be changed without a lock.
    pub(super) fn take_write_bits(&self, path: &RelPath, state: &PathState, entry: &mut Entry) {
        if matches!(entry.node, Node::File { .. }) && self.is_read_only(path, state) {
            entry.mode &= !WRITE_BITS;
        }
    }

    /// Returns the paths of the jobs whose files have lost their write bits to a lock.
    pub(in crate::engine) fn locked_among(&self, jobs: &[InstallJob], store: Store<'_>) -> BTreeSet<RelPath> {
        let is_locked = |job: &&InstallJob| match &job.action {
            InstallAction::Put { entry, .. }
            | InstallAction::Move { entry, .. }
            | InstallAction::SetMeta { entry } => {
                entry.mode & WRITE_BITS == 0
                    && store.path_state(&job.path).is_some_and(|state| {
                        let published = state.winner().and_then(|winner| winner.entry.as_ref());
                        published.is_some_and(|entry| entry.mode & WRITE_BITS != 0)
                            && self.is_read_only(&job.path, &state)
                    })
            }
            InstallAction::Remove => false,
        };
        jobs.iter()
            .filter(is_locked)
            .map(|job| job.path.clone())
            .collect()
    }

    pub(in crate::engine) fn is_read_only(&self, path: &RelPath, state: &PathState) -> bool {
        self.replica.mode.receives()
            && (self.is_locked_by_other(path, state) || self.enforces_locks && self.lacks_lock(path, state))
    }

    fn is_locked_by_other(&self, path: &RelPath, state: &PathState) -> bool {
        if self.locks.read_only.is_empty() {
            return false;
        }
        let above = self.locks.above(path).into_iter();
        let mut fences = above.chain([&state.fences]).flat_map(Fences::as_slice);
        fences.any(|fence| self.locks.read_only.contains(&fence.grant))
    }

    /// Returns the entry to publish for the one found at a path: write bits that a lock removed are not a change by the user.
    pub(in crate::engine) fn published_entry(
        &self,
        path: &RelPath,
        have: Option<&Installed>,
        found: &Entry,
        store: Store<'_>,
    ) -> Entry {
        let removed = have.map_or(0, |have| self.removed_bits(path, have, store));
        let is_read_only = found.mode & WRITE_BITS == 0;
        Entry {
            mode: found.mode | if is_read_only { removed } else { 0 },
            ..found.clone()
        }
    }

    /// Returns whether a file is as it was before a lock removed its write bits, because its user restored them, or this device
    /// did when the file became ignored.
    pub(in crate::engine) fn has_bits_back(
        &self,
        path: &RelPath,
        have: &Installed,
        found: &Entry,
        store: Store<'_>,
    ) -> bool {
        let removed = match published_mode(path, have, store) {
            // The version of an ignored file was rejected or replaced, and the record of its write bits went with it.
            None if have.is_set_aside() && have.entry.mode & WRITE_BITS == 0 => found.mode & WRITE_BITS,
            _ => self.removed_bits(path, have, store),
        };
        let before = Entry {
            mode: have.entry.mode | removed,
            ..have.entry.clone()
        };
        removed != 0 && before == *found
    }

    /// Returns a row with the write bits that were removed from it, if its file has any. Where write bits are not synced, the
    /// scanner does not report that a user has restored them, and recovery does not remove them.
    pub(in crate::engine) fn with_bits_on_disk(
        &self,
        path: &RelPath,
        mut row: Installed,
        store: Store<'_>,
    ) -> Installed {
        if self.enforces_locks && !self.keeps_modes && row.fingerprint.mode & WRITE_BITS != 0 {
            row.entry.mode |= self.removed_bits(path, &row, store);
        }
        row
    }

    /// Returns the write bits that a lock removed from the installed entry at a path.
    pub(in crate::engine) fn removed_bits(&self, path: &RelPath, have: &Installed, store: Store<'_>) -> u32 {
        let known = published_mode(path, have, store).unwrap_or(0);
        if have.entry.mode == known & !WRITE_BITS {
            known & WRITE_BITS
        } else {
            0
        }
    }
}

/// Returns the mode of the version that is installed at a path, if the store still has that version.
fn published_mode(path: &RelPath, have: &Installed, store: Store<'_>) -> Option<u32> {
    let mut dots = have.dots.iter();
    dots.find_map(|dot| Some(store.version(path, *dot)?.entry?.mode))
}
