//! Passes merges between the engine and the tasks that carry them out.

use p2p_sync_core::engine::merging::{MergeChange, MergeError, MergePlan, MergeRecord, MergeWrite};
use p2p_sync_core::engine::{FolderCommand, Input, Reply, SyncEngine};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;

use super::Services;
use crate::sync::api::{ControlError, own_reply};
use crate::sync::handle::LoopHandle;

impl LoopHandle {
    /// Has the engine approve a change; returns when it may be written.
    pub(crate) async fn begin_merge(&self, change: MergeChange) -> Result<MergeWrite, ControlError> {
        own_reply(
            self.command(FolderCommand::BeginMerge(change)).await?,
            |reply| match reply {
                Reply::MergeBegun(write) => Some(*write),
                _ => None,
            },
        )
    }

    /// Reports that the approved change of a file was not written.
    pub(crate) fn cancel_merge(&self, path: RelPath) {
        self.post(|this| this.input(Input::MergeCancelled(path)));
    }

    /// Reports the end of an automatic merge.
    pub(crate) fn finish_merge(&self, plan: MergePlan, result: Result<(), MergeError>) {
        self.post(move |this| this.input(Input::MergeFinished(plan.into(), result)));
    }

    /// Returns the file of the merge with this version id.
    pub(crate) async fn path_of_merge(&self, version: String) -> Result<Option<RelPath>, ControlError> {
        self.read(move |this| this.engine.path_of_merge(&version, &this.services.view))
            .await
    }
}

impl Services {
    pub(super) fn log_merge(&self, record: &MergeRecord) {
        if let Some(merge) = (self.describe_merge)(record, &self.status.borrow()) {
            tracing::info!("Merge: {}", merge.sentence);
            tracing::debug!(path = %record.note.path, version = merge.version, "Path of the merge");
        }
    }

    /// Updates the merges that `status` shows.
    pub(super) fn publish_merges(&self, engine: &SyncEngine) {
        let recent = engine.recent_merges(clock::now().wall_ms, &self.view);
        self.history.merges.set_recent(recent);
    }
}
