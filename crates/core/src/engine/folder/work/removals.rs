//! Removals that do not mean that this device lacks anything: evictions, and deleted directories that hold unsynced files.

use super::{Installing, Work};
use crate::engine::context::Context;
use crate::engine::io::{InstallAction, InstallJob, Output};
use crate::rel_path::RelPath;
use crate::tree::Fingerprint;

impl Work {
    /// Starts a group of installs that removes entries which the ledger still wants. No other group may be in progress.
    pub(in crate::engine::folder) fn start_removals(
        &mut self,
        entries: impl Iterator<Item = (RelPath, Fingerprint)>,
        cx: &mut Context<'_>,
    ) {
        let mut jobs = Vec::new();
        for (path, fingerprint) in entries {
            self.busy.insert(path.clone());
            self.installing.push(Installing {
                path: path.clone(),
                want: None,
                move_from: None,
                is_unrecorded: false,
            });
            jobs.push(InstallJob {
                path,
                expect: Some(fingerprint),
                action: InstallAction::Remove,
            });
        }
        if !jobs.is_empty() {
            cx.emit(Output::Install(jobs));
        }
    }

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
