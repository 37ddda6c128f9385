//! Remembers where renamed entries were. An entry can leave an ignored path before any scan has seen it there.

use p2p_sync_core::rel_path::RelPath;

use super::{FileWatcher, State};

/// The maximum number of former paths of one entry. The first ones stay.
const MAX_FORMER: usize = 8;

impl State {
    pub(super) fn note_rename(&mut self, from: &RelPath, to: &RelPath) {
        let mut former = self.former_paths.remove(from).unwrap_or_default();
        former.truncate(MAX_FORMER - 1);
        former.push(from.clone());
        self.former_paths.insert(to.clone(), former);
    }
}

impl FileWatcher {
    /// Returns where each of these entries has been since this was last asked, oldest first.
    pub(crate) fn take_former_paths(&self, paths: &[&RelPath]) -> Vec<Vec<RelPath>> {
        let mut state = self.drained();
        paths
            .iter()
            .map(|path| state.former_paths.remove(path).unwrap_or_default())
            .collect()
    }
}
