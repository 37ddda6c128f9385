//! The RPCs that measure, prune and purge old versions.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::{Duration, SystemTime};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::purging::{PurgePreview, PurgeReport, PurgeStage};
use p2p_sync_core::ids::{DeviceId, EventId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1::version_service_server::VersionService;
use p2p_sync_proto::{reason, v1};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::locks::named;
use super::permission::Requirement;
use super::service::Rpcs;
use super::status::{from_error, invalid};
use super::{ControlError, ReplyTo, StatusSnapshot, convert};

/// How long a purge waits for a change of its file to be published.
const PREVIEW_ATTEMPTS: u32 = 150;
const PREVIEW_PAUSE: Duration = Duration::from_millis(200);

/// A request about purges, for the engine.
#[derive(Debug)]
pub(crate) enum PurgeCommand {
    /// Replies `None` while the file has unpublished changes.
    Preview(RelPath, ReplyTo<Option<PurgePreview>>),
    Order(RelPath, ReplyTo<()>),
    List(ReplyTo<Vec<PurgeReport>>),
    Review {
        ids: Vec<EventId>,
        approve: bool,
        reply: ReplyTo<()>,
    },
}

/// The old versions as the control service sees them.
pub(crate) trait VersionsBackend: Send + Sync {
    /// Measures the versions. Blocks.
    fn usage(&self) -> Result<v1::GetVersionUsageResponse, ControlError>;
    /// Removes versions; `path` is the parsed path of the request. Blocks.
    fn prune(
        &self,
        path: Option<RelPath>,
        request: &v1::PruneVersionsRequest,
    ) -> Result<v1::VersionAmount, ControlError>;
    /// Passes a command to the engine.
    fn send(&self, command: PurgeCommand);
}

#[tonic::async_trait]
impl VersionService for Rpcs {
    async fn get_version_usage(
        &self,
        _: Request<v1::GetVersionUsageRequest>,
    ) -> Result<Response<v1::GetVersionUsageResponse>, Status> {
        let versions = self.versions_backend()?;
        blocking(move || versions.usage()).await.map(Response::new)
    }

    async fn prune_versions(
        &self,
        request: Request<v1::PruneVersionsRequest>,
    ) -> Result<Response<v1::PruneVersionsResponse>, Status> {
        let (request, versions) = (request.into_inner(), self.versions_backend()?);
        let path = convert::rel_path(request.path.clone())?;
        let removed = Some(blocking(move || versions.prune(path, &request)).await?);
        Ok(Response::new(v1::PruneVersionsResponse { removed }))
    }

    async fn purge_file(
        &self,
        request: Request<v1::PurgeFileRequest>,
    ) -> Result<Response<v1::PurgeFileResponse>, Status> {
        let v1::PurgeFileRequest { path, dry_run } = request.into_inner();
        let path = convert::rel_path(path)?.ok_or_else(|| {
            invalid(
                reason::INVALID_ARGUMENT,
                "A purge takes one file, not the whole folder",
            )
        })?;
        let preview = self.preview_purge(&path).await?;
        if let Some(former) = preview.shared_paths.first().filter(|_| preview.versions == 0) {
            let message = format!(
                "Cannot purge {path}: its past versions are under its former name {former}, which another file has used too. \
                 To erase the past versions of both, run: syncctl purge '{former}'"
            );
            return Err(invalid(reason::INVALID_ARGUMENT, &message));
        }
        let bytes = |paths: &BTreeSet<RelPath>| paths.iter().map(|path| path.as_bytes().to_vec()).collect();
        if !dry_run {
            self.ask_purges(|reply| PurgeCommand::Order(path, reply)).await?;
        }
        Ok(Response::new(v1::PurgeFileResponse {
            versions: preview.versions,
            remaining: bytes(&preview.remaining),
            former_paths: bytes(&preview.former_paths),
            shared_paths: bytes(&preview.shared_paths),
        }))
    }

    async fn list_purges(
        &self,
        _: Request<v1::ListPurgesRequest>,
    ) -> Result<Response<v1::ListPurgesResponse>, Status> {
        let reports = self.ask_purges(PurgeCommand::List).await?;
        let names = self.backend.status.borrow().clone();
        let purges = reports.iter().map(|report| to_proto(report, &names)).collect();
        Ok(Response::new(v1::ListPurgesResponse { purges }))
    }

    async fn review_purges(
        &self,
        request: Request<v1::ReviewPurgesRequest>,
    ) -> Result<Response<v1::ReviewPurgesResponse>, Status> {
        let v1::ReviewPurgesRequest { ids, approve } = request.into_inner();
        let ids: Result<Vec<EventId>, _> = ids.iter().map(|id| EventId::from_hex(id)).collect();
        let ids =
            ids.map_err(|_| invalid(reason::INVALID_ARGUMENT, "A purge id has 64 hexadecimal digits"))?;
        self.ask_purges(|reply| PurgeCommand::Review { ids, approve, reply })
            .await?;
        Ok(Response::new(v1::ReviewPurgesResponse {}))
    }
}

impl Rpcs {
    /// Waits for a recent edit or deletion first; otherwise `rm FILE && syncctl purge FILE` would exempt the deleted contents.
    async fn preview_purge(&self, path: &RelPath) -> Result<PurgePreview, Status> {
        for _ in 0..PREVIEW_ATTEMPTS {
            if let Some(preview) = self
                .ask_purges(|reply| PurgeCommand::Preview(path.clone(), reply))
                .await?
            {
                return Ok(preview);
            }
            tokio::time::sleep(PREVIEW_PAUSE).await;
        }
        Err(invalid(
            reason::INVALID_ARGUMENT,
            "Cannot purge a file with changes that have not synced; see: syncctl why PATH",
        ))
    }

    fn versions_backend(&self) -> Result<Arc<dyn VersionsBackend>, Status> {
        self.versions
            .as_ref()
            .and_then(Weak::upgrade)
            .ok_or_else(|| from_error(&self.no_answer()))
    }

    async fn ask_purges<T: Send>(
        &self,
        command: impl FnOnce(ReplyTo<T>) -> PurgeCommand + Send,
    ) -> Result<T, Status> {
        let failure = self.backend.status.borrow().failure.clone();
        if let Some(failure) = failure {
            return Err(from_error(&ControlError::Failed(failure)));
        }
        let (reply, answer) = oneshot::channel();
        self.versions_backend()?.send(command(reply));
        let answer = answer.await.unwrap_or_else(|_| Err(self.no_answer()));
        answer.map_err(|error| {
            Requirement::new("purge old versions", Role::Admin).status(&error, self.own_role())
        })
    }
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ControlError> + Send + 'static,
) -> Result<T, Status> {
    let result = tokio::task::spawn_blocking(work).await;
    result
        .unwrap_or(Err(ControlError::Stopping))
        .map_err(|error| from_error(&error))
}

fn to_proto(report: &PurgeReport, names: &StatusSnapshot) -> v1::Purge {
    let device = |device: &DeviceId| {
        if names.engine.device == Some(*device) {
            convert::device(*device, &names.name)
        } else {
            named(*device, names)
        }
    };
    let state = match report.stage {
        PurgeStage::Held => v1::PurgeState::Held,
        PurgeStage::Rejected => v1::PurgeState::Rejected,
        PurgeStage::Erased => v1::PurgeState::Erased,
        _ => v1::PurgeState::Pending,
    };
    v1::Purge {
        id: report.id.to_hex(),
        path: report.path.as_bytes().to_vec(),
        author: Some(device(&report.author)),
        time: Some((SystemTime::UNIX_EPOCH + Duration::from_millis(report.time_ms)).into()),
        state: state.into(),
        confirmed: report.confirmed.iter().map(device).collect(),
        waiting: report.waiting.iter().map(device).collect(),
    }
}
