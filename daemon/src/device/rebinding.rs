//! Binds a folder whose directory is gone to another one, as `--rebind` does. **No file counts as deleted.**

use std::path::{Path, PathBuf};
use std::sync::Arc;

use p2p_sync_core::engine::FolderMode;
use p2p_sync_folder::journal::JournalService;
use tokio::task::block_in_place;
use tokio::time::timeout;

use super::admin::{forget, refused, resolve};
use super::plan::{self, Plan};
use super::registry::{Entry, Removed};
use super::{Device, Folder, FolderError, START_PATIENCE, locked};
use crate::config::paths::states;
use crate::sync::missing::has_entries;

/// Checks that a folder can be downloaded into a directory, which must have no files that this would share.
pub(super) fn check_download(state_dir: &Path, path: &Path, mode: FolderMode) -> Result<(), FolderError> {
    let refused = |why: &str| refused(format!("Cannot download the folder again: {why}"));
    if mode == FolderMode::SendOnly {
        return refused("it is send-only, so first change its direction");
    }
    // The daemon's own directory can outlast a deletion that raced with a download.
    let is_own = states::id_of_folder(path).is_none() || states::belongs_to(state_dir, path);
    let entries = path.read_dir().into_iter().flatten().flatten();
    let mut names = entries.map(|entry| entry.file_name());
    if let Some(name) = names.find(|name| !is_own || name != ".p2p-sync") {
        return refused(&format!(
            "{} is not empty. First move {} and anything else out of it, which would otherwise be shared",
            path.display(),
            name.display()
        ));
    }
    // Creating the directories above it could fill the disk that holds a mount point.
    match path.parent().filter(|parent| !parent.is_dir()) {
        Some(parent) => refused(&format!(
            "{} is missing too; is its disk mounted?",
            parent.display()
        )),
        None => Ok(()),
    }
}

/// Refuses the former directory of a folder that now runs in another one. A device can be in a group only once.
pub(super) fn check_not_replaced(path: &Path, folders: &[Arc<Folder>]) -> Result<(), FolderError> {
    let Some(log) = states::id_of_folder(path).and_then(|_| JournalService::read_last_own_log(path)) else {
        return Ok(());
    };
    match folders
        .iter()
        .find(|it| it.last_status().engine.group == Some(log.group))
    {
        Some(folder) => refused(format!(
            "{} is another copy of {}, which this device syncs at {}. To share its files, copy them there\n\
             To sync it separately, first delete its hidden directory .p2p-sync",
            path.display(),
            folder.plan.label(),
            folder.plan.path().display()
        )),
        None => Ok(()),
    }
}

/// Returns the shared folder that was last removed at a path.
pub(super) fn removed_at<'a>(removed: &'a [Removed], path: &Path) -> Option<&'a Removed> {
    removed
        .iter()
        .rfind(|it| states::last_path(&it.state_dir).as_deref() == Some(path))
}

impl Device {
    async fn failed_folder(&self, name: &str) -> Result<Arc<Folder>, FolderError> {
        let folder = self.folder(name)?;
        match folder.status().await.failure {
            Some(_) => Ok(folder),
            None => refused(format!(
                "Cannot replace {}: it is not missing",
                folder.plan.label()
            )),
        }
    }

    async fn start_rebound(self: &Arc<Self>, plan: Plan) -> Result<(), FolderError> {
        let folder = self.start_listed(plan, true)?;
        let _slow = timeout(START_PATIENCE, folder.started()).await;
        Ok(())
    }

    /// Downloads a failed folder into an empty directory at its path.
    pub(super) async fn refill(self: &Arc<Self>, name: &str) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let folder = self.failed_folder(name).await?;
        let plan = folder.plan.clone();
        block_in_place(|| {
            check_download(plan.state_dir(), plan.path(), plan.settings.mode)?;
            plan::prepare(plan.path())
        })?;
        self.stop_folder(&folder).await?;
        self.start_rebound(plan).await
    }

    /// Continues a failed folder in a directory that is not recognized as its own. **All files in it are shared.**
    pub(super) async fn adopt(self: &Arc<Self>, name: &str, to: &Path) -> Result<(), FolderError> {
        let _changing = self.begin_change().await?;
        let folder = self.failed_folder(name).await?;
        let old = folder.plan.clone();
        let to = block_in_place(|| self.check_adoption(&old, to))?;
        if to == old.path() {
            self.stop_folder(&folder).await?;
            return self.start_rebound(old).await;
        }
        self.changeable_folder(name)?;
        let entry = Entry {
            path: to,
            ..old.entry()
        };
        self.change_registry(|contents| {
            forget(contents, &old);
            contents.folders.push(entry.clone());
        })?;
        self.stop_folder(&folder).await?;
        let plan = Plan::added(&locked(&self.settings), &entry, old.is_primary);
        self.start_rebound(plan).await
    }

    /// Returns the real path of a directory that has files, and belongs to no other folder of this device.
    fn check_adoption(&self, plan: &Plan, to: &Path) -> Result<PathBuf, FolderError> {
        let (to, folders) = (resolve(to)?, self.folders());
        let others = folders.iter().map(|folder| &folder.plan);
        let others: Vec<&Plan> = others.filter(|other| other.name != plan.name).collect();
        let settings = locked(&self.settings).clone();
        let id = states::id_of_state(plan.state_dir());
        plan::check_place(&to, &settings, &others, id.as_deref())?;
        if !has_entries(&to) {
            return refused(format!("{} is missing or empty", to.display()));
        }
        if self.is_of_another_folder(plan, &to) {
            return refused(another_folder(&to));
        }
        plan::prepare(&to).map(|()| to)
    }

    /// Returns whether a directory is, or is a copy of, another folder that this device syncs or has synced.
    pub(super) fn is_of_another_folder(&self, plan: &Plan, path: &Path) -> bool {
        let settings = locked(&self.settings).clone();
        let removed = locked(&self.registry).contents().removed.clone();
        let listed = self
            .folders()
            .into_iter()
            .map(|it| it.plan.state_dir().to_owned());
        let removed = removed.into_iter().map(|it| it.state_dir);
        let found = states::by_id(&settings.folders.states, path);
        let mut all = listed.chain(removed).chain(found);
        !states::belongs_to(plan.state_dir(), path) && all.any(|state| states::belongs_to(&state, path))
    }
}

pub(super) fn another_folder(path: &Path) -> String {
    format!("{} belongs to another synced folder", path.display())
}
