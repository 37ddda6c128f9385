//! Sets the dates of directories only after all changes in them, since each entry that is added or removed changes the date.

use super::Work;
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

/// Returns the entry to install at a path now: a directory that is new, or below which something is still to be done, gets
/// its date later.
pub(in crate::engine::folder) fn with_date_in_time(
    work: &Work,
    path: &RelPath,
    mut want: Want,
    have: Option<&Installed>,
) -> Want {
    if !want.entry.node.is_dir() || want.entry.mtime_ns == 0 {
        return want;
    }
    let have = have.filter(|have| have.entry.node.is_dir());
    let had = have.map(|have| have.entry.mtime_ns);
    // Entries added since have changed the date that it had, as they did elsewhere.
    let has_had_it = had == Some(want.entry.mtime_ns);
    if has_had_it || had.is_none() || work.needs_below(path) {
        want.entry.mtime_ns = 0;
    }
    if had.is_some() && !has_had_it && want.entry.mtime_ns == 0 {
        // The date on disk is recorded together with the mode, and must not be taken for the date of this version.
        want.dots.retain(|dot| Some(*dot) != want.dot);
    }
    want
}
