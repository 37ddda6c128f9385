//! Requests and displays transfer progress.

mod devices;
mod live;
pub(crate) mod text;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::Progress;
use p2p_sync_proto::v1::progress_service_client::ProgressServiceClient;
use tonic::Streaming;

pub(crate) use self::devices::{is_nobody_whole, lack, names, standing};
pub(crate) use self::live::{Block, can_move, is_visible, show, show_vault};
pub(crate) use self::text::{counted, left, limit, speed};
use crate::client::Channel;
use crate::exit::Failure;
use crate::{CALL_TIMEOUT, Session};

pub(crate) async fn fetch(session: &Session<'_>) -> Result<Progress, Failure> {
    let call = async |channel: Channel| {
        let mut client = ProgressServiceClient::new(channel);
        client.get_progress(v1::GetProgressRequest {}).await
    };
    let response = session.call_on(CALL_TIMEOUT, call).await?;
    Ok(response.progress.unwrap_or_default())
}

/// Subscribes to the progress.
pub(crate) async fn follow(channel: Channel) -> Result<Streaming<v1::FollowProgressResponse>, Failure> {
    let mut client = ProgressServiceClient::new(channel);
    let response = client.follow_progress(v1::FollowProgressRequest {}).await?;
    Ok(response.into_inner())
}

#[cfg(test)]
pub(crate) mod tests;
