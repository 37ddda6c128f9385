//! Deleted entries that stay: leftovers, and directories that hold unsynced files. This device lacks nothing because of them.

use super::Work;
use crate::rel_path::RelPath;

impl Work {
    /// Notes that a directory was not empty. Its entries either have needs of their own or are not synced. The first failures
    /// do not count unless `is_final`, since the rescan that follows may find a new file to publish. Returns whether the
    /// directory has begun to linger.
    pub(in crate::engine::folder) fn note_not_empty(&mut self, dir: &RelPath, is_final: bool) -> bool {
        self.removes(dir) && (is_final || self.is_stuck(dir)) && self.lingering.insert(dir.clone())
    }

    /// Suspends a removal without counting it, or resumes it.
    pub(in crate::engine::folder) fn set_lingering(&mut self, path: &RelPath, lingers: bool) {
        if lingers {
            self.hold_back(path);
            self.lingering.insert(path.clone());
        } else {
            self.lingering.remove(path);
            self.resume(path);
        }
    }

    /// Returns the number of paths with a need, without those that linger.
    pub(in crate::engine) fn outstanding(&self) -> usize {
        (self.needs.len() + self.backlog.len()).saturating_sub(self.lingering.len())
    }
}
