//! Clears the old end of a move that is applied entry by entry, where a local program may still be saving.

use std::collections::BTreeSet;

use super::Reconciler;
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::io::{InstallAction, InstallJob};
use crate::rel_path::RelPath;

/// Returns the paths from which jobs remove this device's own saves, because those are installed at a new path.
pub(super) fn moved_saves(jobs: &[InstallJob], global: &GlobalState, store: Store<'_>) -> BTreeSet<RelPath> {
    let is_own_save = |path: &&RelPath| {
        store.installed(path).is_some_and(|row| {
            row.entry.node.content().is_some() && row.dots.iter().any(|dot| global.replica.is_own(dot.device))
        })
    };
    let was_moved = |path: &&RelPath| {
        let state = store.path_state(path).unwrap_or_default();
        let deletions = state.heads.iter().filter(|head| head.entry.is_none());
        deletions
            .filter_map(|head| store.moved_to(head.dot))
            .any(|to| global.want(&to, store).is_some())
    };
    let removals = jobs.iter().filter(|job| job.action == InstallAction::Remove);
    let paths = removals.map(|job| &job.path);
    paths.filter(is_own_save).filter(was_moved).cloned().collect()
}

/// Retries the removal of a directory as soon as its last entry has left. While it remains, a program that saves by name creates
/// that entry again.
pub(super) fn resume_emptied(work: &mut Work, left: &RelPath) {
    if let Some(dir) = left
        .parent()
        .filter(|dir| work.removes(dir) && !work.needs_below(dir))
    {
        work.resume(&dir);
    }
}

impl Reconciler {
    /// Retries the failed moves of untracked entries into a directory that has just been installed.
    pub(super) fn resume_unmoved(&mut self, dir: &RelPath, work: &mut Work) {
        let targets: Vec<RelPath> = below(&self.unmoved, dir).map(|(to, _)| to.clone()).collect();
        for to in targets {
            if let Some(from) = self.unmoved.remove(&to) {
                work.untracked_moved(&from);
            }
        }
    }
}
