//! Downloads a folder again whose directory was deleted.

use std::sync::Arc;

use p2p_sync_core::engine::FolderMode;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::{Device, FolderError, START_PATIENCE, plan};
use crate::config::paths::states;

impl Device {
    /// Rebinds a failed folder to an empty directory at its path. **No file counts as deleted.**
    pub(super) async fn refill(self: &Arc<Self>, name: &str) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let folder = self.folder(name)?;
        let (plan, path) = (folder.plan.clone(), folder.plan.path());
        let refused = |why: &str| {
            Err(FolderError::Refused(format!(
                "Cannot download {name} again: {why}"
            )))
        };
        if folder.status().await.failure.is_none() {
            return refused("it is not missing");
        }
        if plan.settings.folders.mode == FolderMode::SendOnly {
            return refused("it is send-only, so first change its direction");
        }
        block_in_place(|| {
            // The daemon's own directory can outlast a deletion that raced with a download.
            let is_own = states::id_of_folder(path).is_none() || states::belongs_to(plan.state_dir(), path);
            let mut names = path
                .read_dir()
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.file_name());
            if let Some(name) = names.find(|name| !is_own || name != ".p2p-sync") {
                return refused(&format!(
                    "{} is not empty. First move {} and anything else out of it, which would otherwise be shared",
                    path.display(),
                    name.display()
                ));
            }
            // Creating the directories above it could fill the disk that holds a mount point.
            if let Some(parent) = path.parent().filter(|parent| !parent.is_dir()) {
                return refused(&format!(
                    "{} is missing too; is its disk mounted?",
                    parent.display()
                ));
            }
            plan::prepare(path)
        })?;
        self.stop_folder(&folder).await?;
        let folder = self.start_listed(plan, true)?;
        let _slow = timeout(START_PATIENCE, folder.started()).await;
        Ok(())
    }
}
