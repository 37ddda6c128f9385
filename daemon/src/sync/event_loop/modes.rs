//! Send-only and receive-only folders: their warnings, and the override.

use p2p_sync_core::engine::{
    FolderCommand, FolderMode, FolderState, OverrideReport, Reply, Status, SyncEngine,
};
use p2p_sync_proto::words::counted;

use super::{EventLoop, LoopError, Notices};
use crate::sync::api::{ControlError, ReplyTo, Warning, rejected_by_role, warning};

impl EventLoop {
    /// Previews or runs an override. A caller that has gone needs no answer.
    pub(super) fn override_group(
        &mut self,
        dry_run: bool,
        reply: ReplyTo<OverrideReport>,
    ) -> Result<(), LoopError> {
        if dry_run {
            let report = self
                .services
                .view
                .together(|view| self.engine.preview_override(view));
            let _ = reply.send(report.map_err(ControlError::from));
            return Ok(());
        }
        self.submit_for(FolderCommand::Override, reply, |it| match it {
            Reply::Overridden(report) => Some(report),
            _ => None,
        })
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
                "This folder is send-only, and {} from the group. To undo the other devices' changes: \
                 syncctl override",
                counted(status.files_needed, "path differs", "paths differ")
            )),
            FolderMode::ReceiveOnly if status.rejected > self.reverted => Some(warning!(
                CHANGES_REJECTED,
                "{} not published: this folder is receive-only",
                counted(status.rejected - self.reverted, "change was", "changes were")
            )),
            _ => None,
        };
        of_role.into_iter().chain(of_mode)
    }
}
