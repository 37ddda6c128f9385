//! The calls of the control API that only the web UI makes.

use std::path::PathBuf;
use std::time::SystemTime;

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::FolderMode;
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_daemon_api::backlog::{BacklogQuery, Backlogs};
use p2p_sync_daemon_api::files::{
    DeletePreview, Deleted, Files, Listed, NameFilter, OpenVersion, Pick, RestorePreview, Upload,
    UploadRequest, Uploaded, WriteError,
};
use p2p_sync_daemon_api::folder::{Failure, FolderApi, LocalSize, Queries};
use p2p_sync_proto::v1;
use p2p_sync_proto::words::device_text;
use tokio::sync::oneshot;
use tonic::Status;

use super::client::LoopClient;
use super::permission::Requirement;
use super::service::Rpcs;
use super::{convert, history, vault};
use crate::sync::api::files::{FilesCommand, UploadError, UploadReply};
use crate::sync::api::{ControlCommand, LoopRequest};

impl FolderApi for Rpcs {}

#[tonic::async_trait]
impl Queries for Rpcs {
    fn last_status(&self) -> v1::Status {
        self.client.status().to_proto()
    }

    fn last_peers(&self) -> v1::ListPeersResponse {
        let snapshot = self.client.status().clone();
        super::health::peer_list(&snapshot, &self.health_report())
    }

    fn failure(&self) -> Option<Failure> {
        self.health.lock().failure
    }

    fn root(&self) -> PathBuf {
        self.client.status().folder.clone()
    }

    fn device_name(&self) -> String {
        self.client.status().name.clone()
    }

    fn role(&self) -> Option<Role> {
        self.client.own_role()
    }

    fn is_receive_only(&self) -> bool {
        self.health_report().mode == FolderMode::ReceiveOnly
    }

    fn is_send_only(&self) -> bool {
        self.health_report().mode == FolderMode::SendOnly
    }

    fn held_deletions(&self) -> Vec<RelPath> {
        self.health_report().held_deletions.clone()
    }

    fn keeps_deleted(&self) -> bool {
        self.versions
            .backend()
            .is_ok_and(|versions| versions.keeps_deleted())
    }

    fn vault(&self) -> Option<v1::Vault> {
        self.health_report().vault.as_ref().map(vault::message)
    }

    fn vaults(&self) -> &dyn v1::vault_service_server::VaultService {
        &self.vaults
    }

    fn joining_devices(&self) -> Vec<DeviceId> {
        let requests = &self.client.status().engine.join_requests;
        requests.iter().map(|request| request.device).collect()
    }

    fn author(&self, log: ShortId) -> Option<v1::Device> {
        history::author(log, &self.client.status()).0
    }

    async fn wait_for_status(&self) {
        if self.client.status().failure.is_none() {
            let (reply, refreshed) = oneshot::channel();
            let _stopped = self.client.hand_over(ControlCommand::Refresh { reply }).await;
            let _stopped = refreshed.await;
        }
    }

    async fn default_role(&self) -> i32 {
        self.client.role_or_default(v1::Role::Unspecified.into()).await
    }

    async fn path_state(&self, path: RelPath) -> Result<v1::WhyResponse, Status> {
        let answer = self.client.why(path).await?;
        Ok(convert::why(answer, &self.client.status()))
    }

    async fn local_size(&self) -> Result<LocalSize, Status> {
        self.client.read_files(FilesCommand::LocalSize).await
    }

    async fn backlogs(&self, query: BacklogQuery) -> Result<Backlogs, Status> {
        self.client
            .read_files(|reply| FilesCommand::Backlogs(self.health_report(), query, reply))
            .await
    }

    async fn held_counts(&self, device: &str) -> Result<Vec<u64>, Status> {
        let device = self.undo.questioned_device(device).await?;
        let changes = &self.client.status().engine.mass_changes;
        let own = changes.iter().filter(|change| Some(change.device) == device);
        Ok(own.map(|change| change.count).collect())
    }
}

#[tonic::async_trait]
impl Files for Rpcs {
    async fn list_missing(&self, dir: Option<RelPath>) -> Result<Vec<Listed>, Status> {
        self.client
            .read_files(|reply| FilesCommand::Missing(dir, reply))
            .await
    }

    async fn search(&self, dir: Option<RelPath>, filter: NameFilter) -> Result<Vec<Listed>, Status> {
        self.client
            .read_files(|reply| FilesCommand::Search(dir, filter, reply))
            .await
    }

    async fn list_before(&self, dir: Option<RelPath>, time: SystemTime) -> Result<Vec<Listed>, Status> {
        self.client
            .read_files(|reply| FilesCommand::Before(dir, time, reply))
            .await
    }

    async fn list_deleted(
        &self,
        dir: Option<RelPath>,
        filter: NameFilter,
        skip: usize,
        limit: usize,
    ) -> Result<Vec<Deleted>, Status> {
        self.client
            .read_files(|reply| FilesCommand::Deleted {
                dir,
                filter,
                skip,
                limit,
                reply,
            })
            .await
    }

    async fn preview_restore(
        &self,
        dir: Option<RelPath>,
        time: SystemTime,
    ) -> Result<RestorePreview, Status> {
        self.client
            .read_files(|reply| FilesCommand::PreviewRestore(dir, time, reply))
            .await
    }

    async fn open_version(
        &self,
        path: RelPath,
        pick: Option<Pick>,
        max_size: u64,
    ) -> Result<OpenVersion, Status> {
        self.client
            .read_files(|reply| FilesCommand::Open(path, pick, max_size, reply))
            .await
    }

    async fn begin_upload(&self, request: UploadRequest) -> Result<Upload, WriteError> {
        self.client
            .write_files(|reply| FilesCommand::BeginUpload(request, reply))
            .await
    }

    async fn finish_upload(&self, upload: Upload) -> Result<Uploaded, WriteError> {
        self.client
            .write_files(|reply| FilesCommand::FinishUpload(Box::new(upload), reply))
            .await
    }

    async fn make_directory(&self, path: RelPath) -> Result<(), WriteError> {
        self.client
            .write_files(|reply| FilesCommand::MakeDirectory(path, reply))
            .await
    }

    async fn rename(&self, moves: Vec<(RelPath, RelPath)>) -> Result<(), WriteError> {
        for (from, _) in &moves {
            self.locks.check_locks_below(from).await?;
        }
        self.client
            .write_files(|reply| FilesCommand::Rename(moves, reply))
            .await
    }

    async fn preview_delete(&self, paths: Vec<RelPath>) -> Result<DeletePreview, WriteError> {
        for path in &paths {
            self.locks.check_locks_below(path).await?;
        }
        self.client
            .write_files(|reply| FilesCommand::PreviewDelete(paths, reply))
            .await
    }

    async fn delete(&self, paths: Vec<RelPath>, state: String) -> Result<(), WriteError> {
        for path in &paths {
            self.locks.check_locks_below(path).await?;
        }
        self.client
            .write_files(|reply| FilesCommand::Delete(paths, state, reply))
            .await
    }

    async fn wait_until_published(&self, path: RelPath, node: Node) -> Result<bool, Status> {
        self.client
            .read_files(|reply| FilesCommand::WaitUntilPublished(path, node, reply))
            .await
    }
}

impl LoopClient {
    async fn write_files<T>(
        &self,
        command: impl FnOnce(UploadReply<T>) -> FilesCommand,
    ) -> Result<T, WriteError> {
        let answer = self.send(|reply| LoopRequest::Files(command(reply))).await;
        let answer = answer.map_err(WriteError::Refused)?;
        let answer = answer.unwrap_or_else(|| Err(self.no_answer().into()));
        answer.map_err(|error| self.write_error(error))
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

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt as _;
    use tokio::sync::{broadcast, mpsc, watch};

    use super::*;
    use crate::control::ControlService;
    use crate::sync::api::{Backend, StatusSnapshot};

    #[tokio::test]
    async fn waiting_for_the_status_ends_only_when_the_event_loop_answers_or_stops() {
        let (commands, mut received) = mpsc::channel(8);
        let status = StatusSnapshot::starting("anna".to_owned(), "/work".into(), SystemTime::now());
        let backend = Backend {
            commands,
            status: watch::channel(Arc::new(status)).1,
            notifications: broadcast::channel(1).0,
        };
        let rpcs = ControlService::fake(backend).into_rpcs(watch::channel(false).1);
        let mut waiting = rpcs.wait_for_status();
        assert!((&mut waiting).now_or_never().is_none());
        assert!(matches!(received.try_recv(), Ok(ControlCommand::Refresh { .. })));
        assert!(waiting.now_or_never().is_some());
    }
}
