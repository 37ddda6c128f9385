//! Sets the dates of directories only after all changes in them, since each entry that is added or removed changes the date.

use super::Work;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::merge::Merge;
use crate::engine::replica::versions::Want;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Work {
    /// Returns whether anything below a path needs something. A directory that waits to become empty may do so forever.
    pub(in crate::engine) fn needs_below(&self, path: &RelPath) -> bool {
        self.states_below(path)
            .any(|(path, _)| !self.lingering.contains(&path))
    }
}

impl Folder {
    /// Returns the entry to install at a path now: a directory that is new, or below which something is still to be done, gets
    /// its date later.
    pub(super) fn with_date_in_time(&self, path: &RelPath, mut want: Want, have: Option<&Installed>) -> Want {
        if !want.entry.node.is_dir() || want.entry.mtime_ns == 0 {
            return want;
        }
        let have = have.filter(|have| have.entry.node.is_dir());
        let had = have.map(|have| have.entry.mtime_ns);
        // Entries added since have changed the date that it had, as they did elsewhere.
        let has_had_it = had == Some(want.entry.mtime_ns);
        if has_had_it || had.is_none() || self.work.needs_below(path) {
            want.entry.mtime_ns = 0;
        }
        if had.is_some() && !has_had_it && want.entry.mtime_ns == 0 {
            // The date on disk is recorded together with the mode, and must not be taken for the date of this version.
            want.dots.retain(|dot| Some(*dot) != want.dot);
        }
        want
    }

    /// Updates the directories above a path that needs nothing any more, since they may have waited for it with their dates.
    pub(in crate::engine::folder) fn look_at_dates_above(
        &mut self,
        path: &RelPath,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        for dir in path.ancestors() {
            if self.work.needs(&dir) || self.work.needs_below(&dir) {
                break;
            }
            let want = merge
                .want(&dir, cx.store())
                .filter(|want| want.entry.mtime_ns != 0);
            if want.is_some() {
                self.update_need(&dir, merge, cx);
            }
        }
    }
}
