//! File transfer for the web UI, the only calls to a folder that are not RPCs.

use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_daemon_api::files::{
    DeletePreview, Deleted, Files, Listed, NameFilter, OpenVersion, Pick, RestorePreview, Upload,
    UploadRequest, Uploaded, WriteError,
};
use p2p_sync_daemon_api::rule_files::RuleEdit;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::device_text;
use tonic::Status;

use super::client::LoopClient;
use super::permission::Requirement;
use super::service::Rpcs;
use super::{convert, history};
use crate::sync::api::files::UploadError;
use crate::sync::history::History;

#[tonic::async_trait]
impl Files for Rpcs {
    async fn list_missing(&self, dir: Option<RelPath>) -> Result<Vec<Listed>, Status> {
        Ok(self.client.history()?.tree.missing(dir).await?)
    }

    async fn places(&self, paths: Vec<(RelPath, bool)>) -> Result<Vec<v1::Place>, Status> {
        let places = self.client.history()?.listings.places(paths).await?;
        Ok(places
            .into_iter()
            .map(|it| it.map(Into::into).unwrap_or_default())
            .collect())
    }

    async fn search(&self, dir: Option<RelPath>, filter: NameFilter) -> Result<Vec<Listed>, Status> {
        Ok(self.client.history()?.tree.search(dir, filter).await?)
    }

    async fn list_before(&self, dir: Option<RelPath>, time: SystemTime) -> Result<Vec<Listed>, Status> {
        Ok(self.client.history()?.tree.before(dir, time).await?)
    }

    async fn list_deleted(
        &self,
        dir: Option<RelPath>,
        filter: NameFilter,
        skip: usize,
        limit: usize,
    ) -> Result<Vec<(Deleted, v1::Device)>, Status> {
        let found = self
            .client
            .history()?
            .tree
            .deleted(dir, filter, skip, limit)
            .await?;
        let names = self.client.status().clone();
        let with_author = |deleted: Deleted| {
            let (author, _) = history::author(deleted.by, &names);
            (deleted, author.unwrap_or_default())
        };
        Ok(found.into_iter().map(with_author).collect())
    }

    async fn preview_restore(
        &self,
        dir: Option<RelPath>,
        time: SystemTime,
    ) -> Result<RestorePreview, Status> {
        Ok(self.client.history()?.rewinder.preview_restore(dir, time).await?)
    }

    async fn open_version(
        &self,
        path: RelPath,
        pick: Option<Pick>,
        max_size: u64,
    ) -> Result<OpenVersion, Status> {
        Ok(self
            .client
            .history()?
            .versions
            .open_version(path, pick, max_size)
            .await?)
    }

    async fn begin_upload(&self, request: UploadRequest) -> Result<Upload, WriteError> {
        self.client
            .write(async |it| it.uploads.begin_upload(request).await)
            .await
    }

    async fn finish_upload(&self, upload: Upload) -> Result<Uploaded, WriteError> {
        self.client
            .write(async |it| it.uploads.finish_upload(upload).await)
            .await
    }

    async fn make_directory(&self, path: RelPath) -> Result<(), WriteError> {
        self.client
            .write(async |it| it.uploads.make_directory(path).await)
            .await
    }

    async fn rename(&self, moves: Vec<(RelPath, RelPath)>) -> Result<(), WriteError> {
        for (from, _) in &moves {
            self.locks.check_locks_below(from).await?;
        }
        self.client
            .write(async |it| it.file_actions.rename(moves).await)
            .await
    }

    async fn preview_delete(&self, paths: Vec<RelPath>) -> Result<DeletePreview, WriteError> {
        for path in &paths {
            self.locks.check_locks_below(path).await?;
        }
        self.client
            .write(async |it| it.file_actions.preview_delete(paths).await)
            .await
    }

    async fn delete(&self, paths: Vec<RelPath>, state: String) -> Result<(), WriteError> {
        for path in &paths {
            self.locks.check_locks_below(path).await?;
        }
        self.client
            .write(async |it| it.file_actions.delete(paths, state).await)
            .await
    }

    async fn wait_until_published(&self, path: RelPath, node: Node) -> Result<bool, Status> {
        Ok(self
            .client
            .history()?
            .uploads
            .wait_until_published(path, node)
            .await?)
    }

    async fn rule_text(&self, of_group: bool) -> Result<String, Status> {
        self.rules.text(of_group).await
    }

    async fn preview_rules(&self, edit: RuleEdit) -> Result<(Arc<Rules>, Rules), Status> {
        self.rules.preview(edit).await
    }

    async fn save_rules(&self, edit: RuleEdit) -> Result<(), Status> {
        self.rules.save(&self.locks, edit).await
    }
}

impl LoopClient {
    async fn write<T>(
        &self,
        write: impl AsyncFnOnce(Arc<History>) -> Result<T, UploadError>,
    ) -> Result<T, WriteError> {
        let history = self
            .history()
            .map_err(|error| WriteError::Refused(error.into()))?;
        write(history).await.map_err(|error| self.write_error(error))
    }

    fn write_error(&self, error: UploadError) -> WriteError {
        match error {
            UploadError::Refused(error) => {
                WriteError::Refused(Requirement::write().status(&error, self.own_role()))
            }
            UploadError::Locked(path, lock) => {
                let holder = device_text(&convert::named(lock.holder, &self.status()));
                WriteError::Lock(format!("Cannot write {path}: it is locked by {holder}"))
            }
            UploadError::NeedsLock(_) => WriteError::Lock(error.to_string()),
            UploadError::Exists(_) => WriteError::Exists(error.to_string()),
            UploadError::Disk(error) => WriteError::Disk(error),
        }
    }
}
