//! Passes merges between the engine and the tasks that carry them out.

use std::sync::{Arc, Weak};

use p2p_sync_core::engine::merging::MergeRecord;
use p2p_sync_core::engine::{FolderCommand, Input, Reply, SyncEngine};
use p2p_sync_folder::clock;

use super::{EventLoop, LoopError, Services};
use crate::sync::api::MergeBackend;
use crate::sync::history::{History, MergeAsk};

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

impl EventLoop {
    pub(crate) fn merge_backend(&self) -> Weak<dyn MergeBackend> {
        Arc::<History>::downgrade(&self.services.history)
    }

    /// Answers a task; one that has ended needs no reply.
    pub(super) fn answer_merge(&mut self, ask: MergeAsk) -> Result<(), LoopError> {
        match ask {
            MergeAsk::Begin { change, reply } => {
                self.submit_for(FolderCommand::BeginMerge(change), reply, |it| match it {
                    Reply::MergeBegun(write) => Some(*write),
                    _ => None,
                })?
            }
            MergeAsk::Cancel(path) => self.input(Input::MergeCancelled(path))?,
            MergeAsk::Finish(plan, result) => self.input(Input::MergeFinished(plan.into(), result))?,
            MergeAsk::PathOf(version, reply) => {
                let _ = reply.send(self.engine.path_of_merge(&version, &self.services.view));
            }
            MergeAsk::MayWrite(path, reply) => {
                let _ = reply.send(self.may_not_accept(&path).map_or(Ok(()), Err));
            }
        }
        Ok(())
    }
}
