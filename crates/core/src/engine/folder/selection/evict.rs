//! Excludes directories and removes the local copies of their files, if that loses nothing.
//!
//! 1. The exclusion is stored. From then on this device downloads nothing there and vouches for none of these files, so two
//!    devices that exclude a directory at the same time do not rely on each other.
//! 2. Each file must be the group's current version, and a connected member must have hashed its copy. Otherwise
//!    the exclusion is withdrawn and nothing is removed.
//! 3. The files are removed by ordinary installs: journaled, only if unchanged, and never mistaken for the user's deletions.
//!
//! After a crash the exclusion applies and the remaining files stay synced; the same command removes them.

use std::collections::{BTreeMap, BTreeSet};

use super::{MAX_EXCLUDED, Selection};
use crate::engine::context::Context;
use crate::engine::folder::unpublished::Unpublished;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::io::{
    CommandError, CommandId, CopyState, EvictionReport, ExcludeRequest, FileAt, Output, SelectionError,
};
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Node};

/// The number of files that are checked together, and of entries that one group of installs removes.
const BATCH: usize = 256;

/// An exclusion in progress.
#[derive(Debug)]
pub(in crate::engine) struct Eviction {
    pub(in crate::engine) id: CommandId,
    dirs: Vec<RelPath>,
    /// The directories that were not excluded before.
    pub(in crate::engine) added: Vec<RelPath>,
    verified: BTreeMap<RelPath, Fingerprint>,
    open: BTreeSet<RelPath>,
    /// The directories that are still to be listed, and the position in the last of them.
    unlisted: Vec<RelPath>,
    cursor: Option<RelPath>,
    /// Paths to check that the listing of the store does not yield.
    unchecked: BTreeSet<RelPath>,
    removable: BTreeMap<RelPath, (Node, Fingerprint)>,
    removing: Vec<(RelPath, Node, Fingerprint)>,
}

impl Eviction {
    fn next_path(&mut self, cx: &Context<'_>) -> Option<RelPath> {
        while let Some(dir) = self.unlisted.last() {
            if self.cursor.is_none() {
                self.unchecked.insert(dir.clone());
                self.unchecked.extend(cx.store().installed_below(Some(dir)));
            }
            self.cursor = cx.view.next_installed_below(Some(dir), self.cursor.as_ref());
            if self.cursor.is_some() {
                return self.cursor.clone();
            }
            self.unlisted.pop();
        }
        self.unchecked.pop_first()
    }

    /// Checks the next installed entries. Returns the files, with their sizes, that members must have; none after the last.
    /// Also returns the entries that are not up to date.
    pub(in crate::engine::folder) fn check_next(
        &mut self,
        is_in_sync: impl Fn(&RelPath) -> bool,
        cx: &Context<'_>,
    ) -> (Vec<(FileAt, u64)>, Vec<RelPath>) {
        let (mut files, mut outdated) = (Vec::new(), Vec::new());
        while files.len() < BATCH
            && let Some(path) = self.next_path(cx)
        {
            let Some(have) = cx.store().installed(&path).filter(|_| !self.open.contains(&path)) else {
                continue;
            };
            let scanned = (!have.is_set_aside()).then_some(have.fingerprint);
            let Some(fingerprint) = scanned.or(self.verified.remove(&path)) else {
                continue;
            };
            let node = have.entry.node;
            if !node.is_dir() && !is_in_sync(&path) {
                outdated.push(path);
                continue;
            }
            // Directories and links need no holder: the ledger has all of them.
            if let Some(content) = node.content() {
                let path = path.clone();
                files.push((FileAt { path, content }, node.size()));
            }
            self.removable.insert(path, (node, fingerprint));
        }
        (files, outdated)
    }
}

impl Selection {
    /// Returns whether the installs in progress are those of an eviction.
    pub(in crate::engine::folder) fn is_removing(&self) -> bool {
        self.eviction
            .as_ref()
            .is_some_and(|eviction| !eviction.removing.is_empty())
    }

    pub(super) fn is_evicting(&self, path: &RelPath) -> bool {
        self.eviction
            .iter()
            .flat_map(|eviction| &eviction.dirs)
            .any(|dir| path.is_within(dir))
    }

    pub(super) fn abort_eviction(&mut self, cx: &mut Context<'_>) {
        if let Some(Eviction { id, .. }) = self.eviction.take() {
            cx.emit(Output::Reply {
                id,
                reply: Err(CommandError::NoGroup),
            });
        }
    }

    /// Excludes directories. `unpublished` are the files within them that have unpublished changes.
    pub(in crate::engine::folder) fn begin_eviction(
        &mut self,
        id: CommandId,
        request: ExcludeRequest,
        unpublished: Vec<RelPath>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<(), SelectionError> {
        let ExcludeRequest {
            dirs,
            changed,
            verified,
            open,
        } = request;
        if self.eviction.is_some() {
            return Err(SelectionError::Busy);
        }
        if let Some(dir) = dirs.iter().find(|dir| !global.wants_dir(dir, cx.store())) {
            return Err(SelectionError::NoDirectory(dir.clone()));
        }
        let added = dirs.iter().filter(|dir| !self.excluded.dirs.contains(dir));
        let added: Vec<RelPath> = added.cloned().collect();
        if self.excluded.dirs.len() + added.len() > MAX_EXCLUDED {
            return Err(SelectionError::TooMany);
        }
        self.report = EvictionReport {
            removed: Vec::new(),
            obstacles: unpublished
                .into_iter()
                .chain(changed)
                .filter(|path| !open.contains(path))
                .map(|path| (path, CopyState::Unpublished.reason()))
                .collect(),
        };
        self.eviction = Some(Eviction {
            id,
            added,
            verified,
            open,
            dirs: dirs.clone(),
            unlisted: dirs.clone(),
            cursor: None,
            unchecked: BTreeSet::new(),
            removable: BTreeMap::new(),
            removing: Vec::new(),
        });
        self.add_exclusions(&dirs, cx);
        Ok(())
    }

    /// Records the last group of removals and starts the next, deepest paths first; returns `false` if nothing is left.
    pub(in crate::engine) fn evict_batch(
        &mut self,
        eviction: &mut Eviction,
        unpublished: &Unpublished,
        work: &mut Work,
        cx: &mut Context<'_>,
    ) -> bool {
        let ended = eviction.removing.drain(..);
        let removed = ended.filter(|(path, node, _)| !node.is_dir() && cx.store().installed(path).is_none());
        self.report.removed.extend(removed);
        while eviction.removing.len() < BATCH
            && let Some((path, (node, fingerprint))) = eviction.removable.pop_last()
        {
            let is_same = cx
                .store()
                .installed(&path)
                .is_some_and(|have| have.entry.node == node);
            if is_same && self.excludes(&path) && !work.needs(&path) && !unpublished.is_waiting(&path) {
                eviction.removing.push((path, node, fingerprint));
            }
        }
        let entries = eviction
            .removing
            .iter()
            .map(|(path, _, fingerprint)| (path.clone(), *fingerprint));
        work.installs_mut().start_removals(entries, cx);
        !eviction.removing.is_empty()
    }
}
