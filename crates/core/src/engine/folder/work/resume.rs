//! Resumes the paths that waited for a move.

use super::{NeedStage, Work};
use crate::engine::context::path_map::below;
use crate::rel_path::RelPath;

impl Work {
    /// Retries the removal of the directories from which an untracked entry was moved.
    pub(in crate::engine::folder) fn untracked_moved(&mut self, from: &RelPath) {
        for dir in from.ancestors() {
            if let Some(state) = self
                .needs
                .get_mut(&dir)
                .filter(|state| state.stage == NeedStage::Parked)
            {
                state.attempts = 0;
                self.make_ready(&dir);
            }
        }
    }

    /// Resumes the paths at and below both ends of a rename.
    pub(in crate::engine::folder) fn resume_within(&mut self, ends: [&RelPath; 2]) {
        for end in ends {
            let inside: Vec<RelPath> = below(&self.needs, end).map(|(path, _)| path.clone()).collect();
            inside.iter().chain([end]).for_each(|path| self.resume(path));
        }
    }
}
