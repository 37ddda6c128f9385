//! The RPCs that steer transfers: timed pauses and priority downloads.

use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::Remaining;
use p2p_sync_folder::clock;
use p2p_sync_proto::action::{here, suggest};
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::transfer_service_server::TransferService;
use tonic::{Request, Response, Status};

use super::client::{LoopClient, within};
use super::convert;
use super::service::Rpcs;
use super::status::bad_argument;
use crate::sync::api::FetchState;
use crate::sync::handle::Pause;

/// The longest timed pause.
const MAX_PAUSE: Duration = Duration::from_hours(365 * 24);

/// Returns the end of a pause that starts now.
pub(crate) fn pause_end(duration: prost_types::Duration) -> Result<SystemTime, Status> {
    match Duration::try_from(duration) {
        Ok(duration) if !duration.is_zero() && duration <= MAX_PAUSE => Ok(SystemTime::now() + duration),
        _ => Err(bad_argument("The duration must be more than 0 and at most 365d")),
    }
}
/// How long the status waits for the event loop to report the end of a pause.
const STATUS_PATIENCE: Duration = Duration::from_secs(1);

#[tonic::async_trait]
impl TransferService for Rpcs {
    async fn pause_for(
        &self,
        request: Request<v1::PauseForRequest>,
    ) -> Result<Response<v1::PauseForResponse>, Status> {
        let until = pause_end(request.into_inner().duration.unwrap_or_default())?;
        self.client
            .handle
            .pause(Pause::Until(clock::wall_ms(until)))
            .await?;
        let until = Some(until.into());
        Ok(Response::new(v1::PauseForResponse { until }))
    }

    async fn fetch(&self, request: Request<v1::FetchRequest>) -> Result<Response<v1::FetchResponse>, Status> {
        let Some(path) = convert::rel_path(request.into_inner().path)? else {
            let refusal = bad_argument("Name a file or directory inside the folder");
            return Err(suggest(refusal, [here("to wait for all", "wait --for in-sync")]));
        };
        let state = self.client.history()?.selection.fetch(path).await?;
        let (state, remaining) = match state {
            FetchState::Known(remaining) => (v1::FetchState::Synced, remaining),
            FetchState::Ignored => (v1::FetchState::Ignored, Remaining::default()),
            FetchState::Paused => (v1::FetchState::Paused, Remaining::default()),
            FetchState::Unknown => (v1::FetchState::Unknown, Remaining::default()),
        };
        Ok(Response::new(v1::FetchResponse {
            state: state.into(),
            files_needed: remaining.files,
            bytes_needed: remaining.bytes,
            stuck: remaining.stuck.as_ref().map(convert::stuck_path),
        }))
    }
}

impl LoopClient {
    pub(super) async fn add_pause_end(&self, status: &mut v1::Status) {
        let paused = status
            .folder
            .as_mut()
            .filter(|folder| folder.state() == v1::FolderState::Paused);
        if let Some(folder) = paused
            && let Ok(Some(wall_ms)) = within(STATUS_PATIENCE, self.handle.paused_until()).await
        {
            let end = SystemTime::UNIX_EPOCH.checked_add(Duration::from_millis(wall_ms));
            folder.paused_until = end.map(Into::into);
        }
    }
}
