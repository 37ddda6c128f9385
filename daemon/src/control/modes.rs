//! The parts of the control API that depend on the folder's mode.

use p2p_sync_core::engine::{FolderMode, OverrideOutcome};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;

use super::client::LoopClient;

impl LoopClient {
    /// Returns the role of a new member: the requested one, else viewer in a send-only folder, where an editor's changes would
    /// only make the group differ.
    pub(super) async fn role_or_default(&self, requested: i32) -> i32 {
        let is_default = requested == i32::from(v1::Role::Unspecified);
        // If the event loop does not answer, the command that follows reports why.
        if is_default && matches!(self.handle.mode().await, Ok(FolderMode::SendOnly)) {
            v1::Role::Viewer.into()
        } else {
            requested
        }
    }
}

pub(super) fn overridden((path, outcome): (RelPath, OverrideOutcome)) -> v1::OverriddenPath {
    let (outcome, reason) = match outcome {
        OverrideOutcome::Replaced => (v1::OverrideOutcome::Replaced, ""),
        OverrideOutcome::Restored => (v1::OverrideOutcome::Restored, ""),
        OverrideOutcome::Deleted => (v1::OverrideOutcome::Deleted, ""),
        OverrideOutcome::Skipped(reason) => (v1::OverrideOutcome::Skipped, reason),
    };
    v1::OverriddenPath {
        path: path.as_bytes().to_vec(),
        outcome: outcome.into(),
        reason: reason.to_owned(),
    }
}
