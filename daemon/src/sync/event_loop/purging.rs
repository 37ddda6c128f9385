//! Passes purges between the control service, the engine and the old versions.

use p2p_sync_core::engine::purging::{PurgeJob, PurgeOutcome, PurgePreview, PurgeReport};
use p2p_sync_core::engine::{Command, Input};
use p2p_sync_core::ids::EventId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::words::counted;

use super::EventLoop;
use crate::sync::api::{ControlError, Warning, warning};
use crate::sync::handle::LoopHandle;

impl LoopHandle {
    /// Returns `None` while the file has unpublished changes.
    pub(crate) async fn preview_purge(&self, path: RelPath) -> Result<Option<PurgePreview>, ControlError> {
        let preview = self.read(move |this| {
            let view = &this.services.view;
            let is_published = !this.services.versions.has_changed(&path, view);
            is_published.then(|| this.engine.preview_purge(&path, view))
        });
        Ok(preview.await?.transpose()?)
    }

    pub(crate) async fn order_purge(&self, path: RelPath) -> Result<(), ControlError> {
        self.command(Command::Purge(path)).await.map(drop)
    }

    pub(crate) async fn purges(&self) -> Result<Vec<PurgeReport>, ControlError> {
        self.read(|this| this.engine.purges()).await
    }

    pub(crate) async fn review_purges(
        &self,
        purges: Vec<EventId>,
        approve: bool,
    ) -> Result<(), ControlError> {
        self.command(Command::ReviewPurges { purges, approve })
            .await
            .map(drop)
    }

    pub(crate) fn finish_purge(&self, job: PurgeJob, outcome: PurgeOutcome) {
        self.post(move |this| this.input(Input::Purged(job, outcome)));
    }
}

impl EventLoop {
    pub(super) fn purge_warning(&self) -> Option<Warning> {
        let held = self.engine.held_purges() as u64;
        (held > 0).then(|| {
            warning!(
                PURGES_HELD,
                "{} your approval before old versions are erased here",
                counted(held, "purge needs", "purges need")
            )
        })
    }
}
