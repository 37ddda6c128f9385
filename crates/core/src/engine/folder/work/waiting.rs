//! Installs that are blocked by another path: paths below a file that is to become a directory, and files
//! that replace a directory from which entries are still to be removed.
//!
//! An install of such a path would fail, and would have given up its temporary file. But the other path may wait for exactly that
//! file, because the path here has the only other copy of the content: a file and a directory that swap places would wait for
//! each other forever. So a path waits here, and retains its temporary file.

use super::{Need, Queued, Work};
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::replica::versions::Want;
use crate::ids::Dot;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Work {
    /// Returns the paths that a resource covers and that need something.
    pub(in crate::engine::folder) fn needed_in<'w>(
        &'w self,
        resource: &'w Resource,
    ) -> impl Iterator<Item = RelPath> {
        let path = resource.path();
        let lower = resource.is_subtree().then(|| self.states_below(path));
        let at = self.needs(path).then(|| path.clone());
        at.into_iter()
            .chain(lower.into_iter().flatten().map(|(path, _)| path))
    }

    /// Returns whether an install of a path has failed before.
    pub(in crate::engine) fn was_refused(&self, path: &RelPath) -> bool {
        self.needs.get(path).is_some_and(|state| state.attempts > 0)
    }

    /// Holds back the removal of a conflict copy while its file lacks the version that resolved the conflict; returns whether it
    /// does. That version may never arrive, and the copy is then the only visible place of a user's work.
    pub(in crate::engine::folder) fn waits_for_origin(
        &mut self,
        path: &RelPath,
        have: Option<&Installed>,
    ) -> bool {
        let Some((origin, copy)) = have.and_then(|have| Some((have.copy_of.as_ref()?, have))) else {
            return false;
        };
        let waits = matches!(
            self.need(origin),
            Some(Need::Put { content: Some(content), .. }) if Some(content) != copy.entry.node.content()
        );
        if waits {
            self.hold_back(path);
            let copies = self.resolved_copies.entry(origin.clone()).or_default();
            copies.insert(path.clone());
        }
        waits
    }

    /// Ends [`Work::waits_for_origin`], because the need of the file changes.
    pub(super) fn release_copies_of(&mut self, origin: &RelPath) {
        for path in self.resolved_copies.remove(origin).unwrap_or_default() {
            self.resume(&path);
        }
    }

    /// Returns whether something below a path is to be removed and its removal is not in progress.
    fn is_to_be_emptied(&self, path: &RelPath) -> bool {
        let below = below(&self.needs, path);
        let mut going = below.filter(|(_, state)| matches!(state.need, Need::Remove { .. }));
        going.any(|(other, _)| !self.is_busy(other))
    }
}

/// Returns whether a queued path has to wait for another one; earlier jobs of the same group are marked as busy already.
pub(in crate::engine::folder) fn must_wait(
    work: &Work,
    queued: &Queued,
    want: &Want,
    have: Option<&Installed>,
    store: Store<'_>,
) -> bool {
    if queued.move_from.is_some() || !work.installs.admits_obstructed() {
        return false;
    }
    let path = &queued.path;
    let is_dir = |there: &Installed| there.entry.node.is_dir();
    if have.is_some_and(is_dir) && !want.entry.node.is_dir() && work.is_to_be_emptied(path) {
        return true;
    }
    let mut above = path.ancestors();
    above.any(|above| {
        let changes = work.needs(&above) && !work.is_busy(&above);
        changes && store.installed(&above).is_some_and(|there| !is_dir(&there))
    })
}

/// Returns the version of a missing conflict copy of a path. The holder of a lock must have the copies too: one that
/// another device deletes meanwhile is restored.
pub(in crate::engine::folder) fn missing_copy(work: &Work, path: &RelPath, store: Store<'_>) -> Option<Dot> {
    let state = store.path_state(path)?;
    let mut shown = state.shown.iter();
    let missing = shown.find(|(name, _)| work.needs(name));
    missing.map(|(_, dot)| *dot)
}
