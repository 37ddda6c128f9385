//! Changes at paths where an install is in progress, or was when they were observed.

use super::Change;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::Output;
use crate::rel_path::RelPath;

impl Folder {
    /// Queues the changes that waited for an install to end. If the install gave way to the file, the change still holds;
    /// otherwise the path is rescanned.
    pub(in crate::engine) fn release_behind_installs(&mut self, cx: &mut Context<'_>) {
        let settled = |path: &RelPath, _: &mut Change| !self.work.is_busy(path);
        let settled: Vec<_> = self.local.behind_installs.extract_if(.., settled).collect();
        for (path, change) in settled {
            if cx.store().installed(&path).is_none() {
                self.local.queue.entry(path).or_insert(change);
            } else {
                cx.emit_now(Output::Rescan(vec![path]));
            }
        }
    }

    /// Returns whether a change was observed before an install at its path had ended. A joiner's file that an install gave way to
    /// stays valid: if it were reported again, it would be taken for an edit.
    pub(in crate::engine) fn is_outdated(&self, path: &RelPath, change: &Change, store: Store<'_>) -> bool {
        let outdated = change.seen_at.is_some_and(|at| self.work.is_outdated(path, at));
        outdated && !(change.import && store.installed(path).is_none())
    }

    /// Returns whether a new directory may be one that an install in progress has created for its file.
    pub(super) fn may_be_made_by_install(&self, path: &RelPath, change: &Change, store: Store<'_>) -> bool {
        change.is_dir() && !change.import && self.work.is_busy_below(path) && store.installed(path).is_none()
    }
}
