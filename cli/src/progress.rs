//! Requests and displays transfer progress.

mod devices;
mod live;
pub(crate) mod text;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::Progress;
use p2p_sync_proto::v1::progress_service_client::ProgressServiceClient;
use tonic::{Code, Streaming};

pub(crate) use self::devices::{is_nobody_whole, lack, names, standing};
pub(crate) use self::live::{Block, can_move, is_visible, show, show_vault};
pub(crate) use self::text::{counted, left, limit, speed};
use crate::client::Channel;
use crate::exit::{Exit, Failure, TOO_OLD};
use crate::{CALL_TIMEOUT, Session};

/// Requests the progress; `None` if the daemon is too old to report it.
pub(crate) async fn fetch(session: &Session<'_>) -> Result<Option<Progress>, Failure> {
    let call = async |channel: Channel| {
        let mut client = ProgressServiceClient::new(channel);
        client.get_progress(v1::GetProgressRequest {}).await
    };
    match session.call_on(CALL_TIMEOUT, call).await {
        Ok(response) => Ok(Some(response.progress.unwrap_or_default())),
        Err(failure) if failure.grpc == Some(Code::Unimplemented) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Subscribes to the progress.
pub(crate) async fn follow(channel: Channel) -> Result<Streaming<v1::FollowProgressResponse>, Failure> {
    let mut client = ProgressServiceClient::new(channel);
    match client.follow_progress(v1::FollowProgressRequest {}).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if status.code() == Code::Unimplemented => Err(too_old()),
        Err(status) => Err(status.into()),
    }
}

pub(crate) fn too_old() -> Failure {
    Failure::new(
        Exit::Unavailable,
        TOO_OLD,
        "The daemon is too old to report progress",
    )
    .hint("restart or upgrade the daemon, or use: syncctl status")
}

#[cfg(test)]
pub(crate) mod tests;
