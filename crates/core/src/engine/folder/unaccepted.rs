//! Keeps the entries that [the group has not accepted](crate::engine::global::rejected) from being replaced.
//!
//! The facts are in the ledger and in the installed rows, so a restart finds them again with the needs.

use std::collections::{BTreeMap, BTreeSet};

use super::work::{NeedStage, Work};
use crate::engine::context::Store;
use crate::engine::context::path_map::any_below;
use crate::engine::global::GlobalState;
use crate::engine::global::rejected::Unaccepted;
use crate::engine::io::{InstallAction, InstallJob, LocalCopy};
use crate::engine::replica::versions::Want;
use crate::fold::names::local_copy_name;
use crate::ids::{ContentHash, Dot};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The reason in [`Cause::Parked`](crate::engine::Cause::Parked) for a removed device's entry that stays in place.
pub const QUARANTINE_HELD: &str = "it comes from a device that was removed, and is in quarantine";

/// The paths with a need whose installed entry is not simply replaced.
#[derive(Debug, Default)]
pub(in crate::engine) struct UnacceptedFiles {
    pub(super) refused: BTreeSet<RelPath>,
    /// The contents and inodes of the files whose deletion was refused, and whether each has returned. A rename that was undone
    /// needs no copy.
    deleted: BTreeMap<(ContentHash, u64), bool>,
    /// The entries of removed devices that await a decision.
    pub(in crate::engine) held: BTreeSet<RelPath>,
    /// The held entries that a user has dropped, until they are replaced. A restart holds them again.
    pub(super) dropped: BTreeSet<RelPath>,
    /// The versions that this run has cancelled as lost. Publishing those again would never end.
    pub(super) lost_here: BTreeSet<Dot>,
}

impl UnacceptedFiles {
    /// Records what becomes of the entry at a path, and resumes the paths that it held up.
    pub(super) fn note(&mut self, path: &RelPath, mut found: Option<Unaccepted>, work: &mut Work) {
        self.refused.remove(path);
        if found != Some(Unaccepted::Held) {
            self.dropped.remove(path);
        } else if self.dropped.contains(path) {
            found = None;
        }
        if self.held.remove(path) && found != Some(Unaccepted::Held) {
            work.resume_within([path, path]);
            path.ancestors().for_each(|dir| work.resume(&dir));
        }
        match found {
            Some(Unaccepted::Refused) => drop(self.refused.insert(path.clone())),
            Some(Unaccepted::Held) => drop(self.held.insert(path.clone())),
            Some(Unaccepted::Repeat { .. }) | None => {}
        }
    }

    pub(super) fn note_refused_deletion(&mut self, path: &RelPath, store: Store<'_>) {
        self.deleted
            .extend(file_at(path, store).map(|file| (file, false)));
    }

    pub(super) fn note_installed(&mut self, content: ContentHash) {
        let files = self.deleted.range_mut((content, 0)..=(content, u64::MAX));
        files.for_each(|(_, is_back)| *is_back = true);
    }

    /// Returns whether the file at a path has returned to the path from which it was renamed; `None` if it was not.
    fn has_returned(&self, path: &RelPath, store: Store<'_>) -> Option<bool> {
        self.deleted.get(&file_at(path, store)?).copied()
    }

    /// Forgets the refused deletions, once nothing is left to install.
    pub(super) fn forget_deletions(&mut self) {
        self.deleted.clear();
    }

    /// Returns whether a refused file must stay, because its content is about to return to an empty path.
    pub(super) fn awaits_return(
        &self,
        path: &RelPath,
        content: &ContentHash,
        work: &Work,
        store: Store<'_>,
    ) -> bool {
        self.refused.contains(path)
            && self.has_returned(path, store) == Some(false)
            && work.paths_lacking(content).any(|other| {
                work.stage(other) != Some(NeedStage::Parked)
                    && !other.is_below(path)
                    && store.installed(other).is_none()
            })
    }

    pub(super) fn holds(&self, path: &RelPath) -> bool {
        self.held.contains(path)
    }

    /// Returns whether an entry must not be replaced now. A conflict copy is checked again: once it is no longer shown, events at
    /// its origin do not update its need.
    pub(super) fn pins(
        &self,
        path: &RelPath,
        have: Option<&Installed>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> bool {
        let copy = have.filter(|have| have.copy_of.is_some());
        let found = copy.and_then(|have| global.unaccepted(path, have, &self.lost_here, store));
        self.holds(path) || matches!(found, Some(Unaccepted::Repeat { .. }))
    }

    /// Returns whether a held entry is in the way of the need of another path: below a directory that has to go, or above the path.
    pub(super) fn obstructs(&self, path: &RelPath, want: Option<&Want>, store: Store<'_>) -> bool {
        let is_held_file = |dir: RelPath| {
            self.holds(&dir) && store.installed(&dir).is_some_and(|row| !row.entry.node.is_dir())
        };
        !self.held.is_empty()
            && (path.ancestors().any(is_held_file)
                || (want.is_none_or(|want| !want.entry.node.is_dir()) && any_below(&self.held, path)))
    }

    /// Returns the copies to make of the refused files that jobs take away, by the first free paths of the copies.
    pub(super) fn local_copies(
        &self,
        jobs: &[InstallJob],
        work: &mut Work,
        global: &GlobalState,
        store: Store<'_>,
    ) -> BTreeMap<RelPath, LocalCopy> {
        let mut copies = BTreeMap::new();
        for job in jobs {
            let path = job.vacated();
            let is_lost = || match job.action {
                InstallAction::Put { .. } | InstallAction::Remove => {
                    self.has_returned(path, store) != Some(true)
                }
                InstallAction::Move { .. } => self.has_returned(path, store).is_none(),
                _ => false,
            };
            if self.refused.contains(path)
                && is_lost()
                && let Some(row) = store.installed(path)
            {
                let is_free = |name: &RelPath| {
                    store.installed(name).is_none()
                        && global.want(name, store).is_none()
                        && !copies.contains_key(name)
                };
                let Some(name) = (1..)
                    .map_while(|number| local_copy_name(path, number))
                    .find(is_free)
                else {
                    continue;
                };
                work.installs_mut().rescan_after(name.clone());
                let copy = LocalCopy {
                    of: path.clone(),
                    entry: row.entry,
                    fingerprint: row.fingerprint,
                };
                copies.insert(name, copy);
            }
        }
        copies
    }
}

fn file_at(path: &RelPath, store: Store<'_>) -> Option<(ContentHash, u64)> {
    let row = store.installed(path)?;
    Some((row.entry.node.content()?, row.fingerprint.ino))
}
