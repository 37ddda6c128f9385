//! The RPCs that measure, prune and purge old versions.

use std::collections::BTreeSet;
use std::time::{Duration, SystemTime};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::purging::{PurgePreview, PurgeReport, PurgeStage};
use p2p_sync_core::ids::{DeviceId, EventId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::installer::{Prune, Purged};
use p2p_sync_proto::action::{here, see, suggest};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::own_save_service_server::OwnSaveService;
use p2p_sync_proto::v1::version_service_server::VersionService;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert::{self, named};
use super::permission::Requirement;
use super::service::Rpcs;
use super::status::bad_argument;
use crate::sync::api::{ControlError, StatusSnapshot, blocking};

/// How long a purge waits for a change of its file to be published.
const PREVIEW_ATTEMPTS: u32 = 150;
const PREVIEW_PAUSE: Duration = Duration::from_millis(200);

#[tonic::async_trait]
impl OwnSaveService for Rpcs {
    async fn get_own_save_usage(
        &self,
        _: Request<v1::GetOwnSaveUsageRequest>,
    ) -> Result<Response<v1::GetOwnSaveUsageResponse>, Status> {
        let versions = self.client.old_versions()?;
        let (copies, max_bytes) = blocking(move || versions.own_saves()).await?;
        let copies = Some(amount(copies));
        Ok(Response::new(v1::GetOwnSaveUsageResponse { copies, max_bytes }))
    }
}

#[tonic::async_trait]
impl VersionService for Rpcs {
    async fn get_version_usage(
        &self,
        _: Request<v1::GetVersionUsageRequest>,
    ) -> Result<Response<v1::GetVersionUsageResponse>, Status> {
        let versions = self.client.old_versions()?;
        let keeps_deleted = versions.keeps_deleted();
        let (usage, keep) = blocking(move || versions.usage()).await?;
        let largest = usage.largest.iter().map(|(path, used)| v1::FileVersionUsage {
            path: path.as_bytes().to_vec(),
            amount: Some(amount(*used)),
        });
        Ok(Response::new(v1::GetVersionUsageResponse {
            intermediate: Some(amount(usage.intermediate)),
            previous: Some(amount(usage.previous)),
            last_copies: Some(amount(usage.last_copies)),
            original_bytes: usage.original_bytes,
            max_bytes: usage.limit,
            keep_seconds: keep.as_secs(),
            largest: largest.collect(),
            keeps_deleted,
        }))
    }

    async fn prune_versions(
        &self,
        request: Request<v1::PruneVersionsRequest>,
    ) -> Result<Response<v1::PruneVersionsResponse>, Status> {
        let (request, versions) = (request.into_inner(), self.client.old_versions()?);
        let path = convert::rel_path(request.path)?;
        let mut prune = Prune::default();
        (prune.path, prune.all, prune.dry_run) = (path, request.all, request.dry_run);
        prune.older_than = Duration::from_secs(request.older_than_seconds);
        let removed = Some(amount(blocking(move || versions.prune(&prune)).await?));
        Ok(Response::new(v1::PruneVersionsResponse { removed }))
    }

    async fn purge_file(
        &self,
        request: Request<v1::PurgeFileRequest>,
    ) -> Result<Response<v1::PurgeFileResponse>, Status> {
        let v1::PurgeFileRequest { path, dry_run } = request.into_inner();
        let path = convert::rel_path(path)?
            .ok_or_else(|| bad_argument("A purge takes one file, not the whole folder"))?;
        let preview = self.client.preview_purge(&path).await?;
        if let Some(former) = preview.shared_paths.first().filter(|_| preview.versions == 0) {
            let message = format!(
                "Cannot purge {path}: its past versions are under its former name {former}, which another file has used too"
            );
            let both =
                here("To erase the past versions of both, run", "purge PATH").fill("PATH", former.as_bytes());
            return Err(suggest(bad_argument(message), [both]));
        }
        let bytes = |paths: &BTreeSet<RelPath>| paths.iter().map(|path| path.as_bytes().to_vec()).collect();
        let purged = preview.former_paths.iter().chain([&path]).cloned().collect();
        let other_paths = self.client.also_purged(purged).await?;
        if !dry_run {
            self.client
                .ask_purges(self.client.handle.order_purge(path))
                .await?;
        }
        Ok(Response::new(v1::PurgeFileResponse {
            versions: preview.versions,
            remaining: bytes(&preview.remaining),
            former_paths: bytes(&preview.former_paths),
            shared_paths: bytes(&preview.shared_paths),
            other_paths,
        }))
    }

    async fn list_purges(
        &self,
        _: Request<v1::ListPurgesRequest>,
    ) -> Result<Response<v1::ListPurgesResponse>, Status> {
        let reports = self.client.ask_purges(self.client.handle.purges()).await?;
        let names = self.client.status().clone();
        let mut purges = Vec::new();
        for report in reports {
            let mut purge = to_proto(&report, &names);
            if report.stage == PurgeStage::Held {
                purge.other_paths = self.client.also_purged(vec![report.path]).await?;
            }
            purges.push(purge);
        }
        Ok(Response::new(v1::ListPurgesResponse { purges }))
    }

    async fn review_purges(
        &self,
        request: Request<v1::ReviewPurgesRequest>,
    ) -> Result<Response<v1::ReviewPurgesResponse>, Status> {
        let v1::ReviewPurgesRequest { ids, approve } = request.into_inner();
        let ids: Result<Vec<EventId>, _> = ids.iter().map(|id| EventId::from_hex(id)).collect();
        let ids = ids.map_err(|_| bad_argument("A purge id has 64 hexadecimal digits"))?;
        self.client
            .ask_purges(self.client.handle.review_purges(ids, approve))
            .await?;
        Ok(Response::new(v1::ReviewPurgesResponse {}))
    }
}

impl LoopClient {
    /// Waits for a recent edit or deletion first; otherwise `rm FILE && syncctl purge FILE` would exempt the deleted contents.
    async fn preview_purge(&self, path: &RelPath) -> Result<PurgePreview, Status> {
        for _ in 0..PREVIEW_ATTEMPTS {
            if let Some(preview) = self.ask_purges(self.handle.preview_purge(path.clone())).await? {
                return Ok(preview);
            }
            tokio::time::sleep(PREVIEW_PAUSE).await;
        }
        Err(suggest(
            bad_argument("Cannot purge a file with changes that have not synced"),
            [see("why PATH").fill("PATH", path.as_bytes())],
        ))
    }

    async fn also_purged(&self, paths: Vec<RelPath>) -> Result<Vec<Vec<u8>>, Status> {
        let versions = self.old_versions()?;
        let others = blocking(move || versions.also_purged(&paths)).await?;
        Ok(others.iter().map(|path| path.as_bytes().to_vec()).collect())
    }

    async fn ask_purges<T>(&self, call: impl Future<Output = Result<T, ControlError>>) -> Result<T, Status> {
        let failure = self.status().failure.clone();
        if let Some(failure) = failure {
            return Err(ControlError::Failed(failure).into());
        }
        self.explain(&Requirement::new("purge old versions", Role::Admin), call.await)
    }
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
        other_paths: Vec::new(),
    }
}

const fn amount(used: Purged) -> v1::VersionAmount {
    v1::VersionAmount {
        versions: used.files,
        disk_bytes: used.bytes,
    }
}
