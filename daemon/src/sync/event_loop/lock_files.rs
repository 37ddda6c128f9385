//! Passes the lock files of office programs to the task that locks open documents.

use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::lock_files::is_lock_file;

use super::EventLoop;

impl EventLoop {
    /// Hands on which lock files may have come or gone. Those that are synced say nothing of this device.
    pub(super) fn tell_of_lock_files(&self, paths: &[RelPath]) {
        let Some(rules) = &self.rules else { return };
        let paths = paths
            .iter()
            .filter(|path| is_lock_file(path) && rules.is_ignored(path, false));
        let paths: Vec<RelPath> = paths.cloned().collect();
        if !paths.is_empty() {
            // It ends only with the daemon.
            let _ = self.services.lock_files.send(paths);
        }
    }
}
