//! Send-only and receive-only folders: their warnings, and the override.

use p2p_sync_core::engine::{
    FolderCommand, FolderMode, FolderState, OverrideReport, Reply, Status, SyncEngine,
};
use p2p_sync_proto::words::counted;

use super::Notices;
use crate::sync::api::{ControlError, Warning, own_reply, rejected_by_role, warning};
use crate::sync::handle::LoopHandle;

impl LoopHandle {
    pub(crate) async fn mode(&self) -> Result<FolderMode, ControlError> {
        self.read(|this| this.engine.mode()).await
    }

    /// Makes the group's folder equal to this send-only one, or previews that.
    pub(crate) async fn override_group(&self, dry_run: bool) -> Result<OverrideReport, ControlError> {
        if dry_run {
            let preview = self.read(|this| {
                this.services
                    .view
                    .together(|view| this.engine.preview_override(view))
            });
            return Ok(preview.await??);
        }
        own_reply(
            self.command(FolderCommand::Override).await?,
            |reply| match reply {
                Reply::Overridden(report) => Some(report),
                _ => None,
            },
        )
    }
}

impl Notices {
    /// Ends a receive-only folder's warning about rejected changes once all of them are undone.
    pub(super) fn note_reverted(&mut self, engine: &SyncEngine, status: &Status) {
        let is_equal = status.state == FolderState::InSync && engine.local_only().next().is_none();
        if is_equal || status.rejected < self.reverted {
            self.reverted = status.rejected;
        }
    }

    pub(super) fn mode_warnings(
        &self,
        engine: &SyncEngine,
        status: &Status,
    ) -> impl Iterator<Item = Warning> + use<> {
        let of_role = rejected_by_role(status).filter(|_| engine.mode() != FolderMode::ReceiveOnly);
        let of_mode = match engine.mode() {
            FolderMode::SendOnly if status.files_needed > 0 => Some(warning!(
                SEND_ONLY_DIFFERS,
                "This folder is send-only, and {} from the group",
                counted(status.files_needed, "path differs", "paths differ")
            )),
            FolderMode::ReceiveOnly if status.rejected > self.reverted => Some(warning!(
                CHANGES_REJECTED,
                "Changes made here are not sent, because this folder is receive-only"
            )),
            _ => None,
        };
        of_role.into_iter().chain(of_mode)
    }
}
