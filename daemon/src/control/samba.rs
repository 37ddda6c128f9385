//! The RPCs of the Samba bridge and of outdated files, and the names of SMB users in a file's history.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::outdated_service_server::OutdatedService;
use p2p_sync_proto::v1::samba_service_server::SambaService;
use tokio::task::spawn_blocking;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::history::Reply;
use crate::sync::samba::{Bridge, OpenFile, Samba};

pub(super) struct SambaRpcs {
    pub(super) client: LoopClient,
    pub(super) samba: Option<Arc<Samba>>,
    pub(super) stopping: tokio::sync::watch::Receiver<bool>,
}

#[tonic::async_trait]
impl SambaService for SambaRpcs {
    type WatchReportRequestsStream = Reply<v1::WatchReportRequestsResponse>;

    async fn report_open_files(
        &self,
        request: Request<v1::ReportOpenFilesRequest>,
    ) -> Result<Response<v1::ReportOpenFilesResponse>, Status> {
        let report = request.into_inner();
        let files = report.files.into_iter().filter_map(|file| {
            Some(OpenFile {
                path: RelPath::parse(file.path).ok().filter(|path| !path.is_own())?,
                user: Some(file.user).filter(|user| !user.is_empty()),
                is_for_writing: file.for_writing,
            })
        });
        let listed_at = Duration::from_nanos(report.listed_at_ns);
        let samba = self.samba()?.clone();
        let taken = spawn_blocking(move || samba.report(report.shared.then(|| files.collect()), listed_at));
        let awaits_confirmation = taken.await.map_err(|_| self.client.not_running())?;
        Ok(Response::new(v1::ReportOpenFilesResponse { awaits_confirmation }))
    }

    async fn watch_report_requests(
        &self,
        _request: Request<v1::WatchReportRequestsRequest>,
    ) -> Result<Response<Self::WatchReportRequestsStream>, Status> {
        let requests = futures::stream::unfold(self.samba()?.requests(), |mut requests| async {
            requests.changed().await.ok()?;
            Some((Ok(v1::WatchReportRequestsResponse {}), requests))
        });
        let mut stopping = self.stopping.clone();
        let stopped = async move { drop(stopping.wait_for(|is_stopping| *is_stopping).await) };
        Ok(Response::new(Box::pin(requests.take_until(stopped))))
    }

    async fn get_samba_status(
        &self,
        _request: Request<v1::GetSambaStatusRequest>,
    ) -> Result<Response<v1::GetSambaStatusResponse>, Status> {
        let bridge = self.samba()?.bridge();
        Ok(Response::new(v1::GetSambaStatusResponse {
            path: self.client.status().folder.as_os_str().as_bytes().to_vec(),
            uid: p2p_sync_platform::users::user_id(),
            shared: bridge != Bridge::Unused,
            bridge_connected: bridge == Bridge::Connected,
        }))
    }
}

pub(super) struct OutdatedRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl OutdatedService for OutdatedRpcs {
    async fn unlock_outdated(
        &self,
        request: Request<v1::UnlockOutdatedRequest>,
    ) -> Result<Response<v1::UnlockOutdatedResponse>, Status> {
        let path = super::convert::rel_path(request.into_inner().path)?;
        let count = self.0.handle.unlock_outdated(path).await? as u64;
        Ok(Response::new(v1::UnlockOutdatedResponse { count }))
    }
}

impl SambaRpcs {
    fn samba(&self) -> Result<&Arc<Samba>, Status> {
        self.samba.as_ref().ok_or_else(|| self.client.not_running())
    }
}

impl LoopClient {
    /// Names the author of each version that an SMB user saved `USER@DEVICE`.
    pub(super) async fn name_users(&self, dots: Vec<Option<Dot>>, versions: &mut [v1::PathVersion]) {
        let users = async { self.history()?.versions.saved_by(dots).await };
        let Ok(users) = users.await else { return };
        for (version, user) in versions.iter_mut().zip(users) {
            if let Some((author, user)) = version.author.as_mut().zip(user) {
                author.name = format!("{user}@{}", author.name);
            }
        }
    }
}
