//! Looks up the paths at which contents are installed, in batches because single lookups are much slower.

use std::collections::HashMap;

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;

use super::ContentIndex;

/// The places of contents that are needed next.
#[derive(Debug, Default)]
pub(super) struct Places(HashMap<ContentHash, Vec<(RelPath, Installed)>>);

impl Places {
    /// Looks up these contents, and forgets those of before.
    pub(super) fn look_up(&mut self, index: &dyn ContentIndex, contents: Vec<ContentHash>) {
        self.0.clear();
        if contents.len() > 1 {
            let files = index.files_of(&contents);
            self.0.extend(contents.into_iter().zip(files));
        }
    }

    /// Returns where a content is installed, which is looked up now if it was not before.
    pub(super) fn take(
        &mut self,
        index: &dyn ContentIndex,
        content: &ContentHash,
    ) -> Vec<(RelPath, Installed)> {
        let known = self.0.remove(content);
        known.unwrap_or_else(|| index.files(content))
    }
}
