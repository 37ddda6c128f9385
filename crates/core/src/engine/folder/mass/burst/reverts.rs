//! Finds a burst of files that return to earlier contents, as when a backup is copied over the folder. It is listed although it is
//! smaller than other mass changes: people rarely revert many files, and do not notice it.

use std::collections::BTreeSet;

use super::Burst;
use super::selection::is_near;
use crate::engine::folder::mass::change::{LossKind, Replacement};
use crate::engine::folder::mass::excuse::Excuse;
use crate::engine::folder::mass::window::{WINDOW_MS, elapsed_ms};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// The number of reverted files that is never listed.
pub(in crate::engine::folder::mass) const MAX_UNLISTED: usize = 10;

impl Burst {
    pub(in crate::engine::folder::mass) fn has_many_reverts(&self) -> bool {
        self.changes
            .values()
            .filter(|it| it.is_revert)
            .nth(MAX_UNLISTED)
            .is_some()
    }

    /// Returns the paths of such a burst and of the deletions that came with it, unless a larger mass change is selected.
    pub(super) fn select_reverts(&self, limit: usize) -> Option<BTreeSet<RelPath>> {
        let reverts = self.changes.values().filter(|it| it.is_revert);
        let mut times: Vec<Hlc> = reverts.map(|it| it.hlc).collect();
        times.sort_unstable();
        let mut runs = times.chunk_by(|a, b| elapsed_ms(*a, *b) <= WINDOW_MS);
        let times: BTreeSet<Hlc> = runs
            .find(|run| run.len() > MAX_UNLISTED)?
            .iter()
            .copied()
            .collect();
        let (near, apart): (Vec<_>, Vec<_>) =
            self.changes.iter().partition(|(_, it)| is_near(&times, it.hlc));
        if !self.selected.is_empty() && near.len().max(apart.len()) > limit {
            return None;
        }
        // An edit in the same moment may be unrelated work, but restoring a deleted file takes nothing away.
        let is_part = |it: &Replacement| {
            it.is_revert || (it.kind == LossKind::Deletion && it.excuse != Some(Excuse::Dispensable))
        };
        let parts = near.into_iter().filter(|(_, it)| is_part(it));
        Some(parts.map(|(path, _)| path.clone()).collect())
    }
}
