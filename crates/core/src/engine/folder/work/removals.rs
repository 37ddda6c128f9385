//! Deleted directories that hold unsynced files. Their removal fails, but this device lacks nothing.

use super::Work;
use crate::rel_path::RelPath;

impl Work {
    /// Notes that a directory was not empty. Its entries either have needs of their own or are not synced. The first failures
    /// do not count unless `is_final`, since the rescan that follows may find a new file to publish. Returns whether the
    /// directory has begun to linger.
    pub(in crate::engine::folder) fn note_not_empty(&mut self, dir: &RelPath, is_final: bool) -> bool {
        self.removes(dir) && (is_final || self.is_stuck(dir)) && self.lingering.insert(dir.clone())
    }

    /// Returns the number of paths with a need, without the directories that only wait to become empty.
    pub(in crate::engine) fn outstanding(&self) -> usize {
        (self.needs.len() + self.backlog.len()).saturating_sub(self.lingering.len())
    }
}
