//! The RPCs that say which devices store old versions.

use p2p_sync_core::engine::PeerStatus;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::availability_service_server::AvailabilityService;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert::peer_device;
use super::history::MAX_LIMIT;
use super::service::Rpcs;
use super::status::{bad_argument, from_error, with_message};
use crate::sync::api::ControlError;
use crate::sync::api::history::{Content, Location, Pick};
use p2p_sync_daemon_transfer::vault::VAULT;

/// The most last copies that are named; their paths fit one response.
const MAX_LAST_COPIES: usize = 500;

#[tonic::async_trait]
impl AvailabilityService for Rpcs {
    async fn locate_contents(
        &self,
        request: Request<v1::LocateContentsRequest>,
    ) -> Result<Response<v1::LocateContentsResponse>, Status> {
        let contents = request.into_inner().contents;
        let read = |it: &v1::ContentRef| Some((ContentHash::new(it.hash[..].try_into().ok()?), it.size));
        let parsed = contents.iter().map(read).collect::<Option<_>>();
        let contents = parsed.filter(|_| contents.len() <= MAX_LIMIT).ok_or_else(|| {
            let message = format!("Expected at most {MAX_LIMIT} hashes of 32 bytes each");
            bad_argument(message)
        })?;
        let found = self.client.history()?.availability.locate(contents).await?;
        Ok(Response::new(v1::LocateContentsResponse {
            locations: found.contents.into_iter().map(location).collect(),
            unanswered: found.unanswered.iter().map(holder).collect(),
        }))
    }

    async fn list_last_copies(
        &self,
        _: Request<v1::ListLastCopiesRequest>,
    ) -> Result<Response<v1::ListLastCopiesResponse>, Status> {
        let found = self.client.history()?.availability.last_copies().await?;
        let total = found.files.len() as u64;
        let files = found
            .files
            .into_iter()
            .take(MAX_LAST_COPIES)
            .map(|file| v1::LastCopy {
                path: file.path.as_bytes().to_vec(),
                version: file.version,
                size: file.size,
            });
        Ok(Response::new(v1::ListLastCopiesResponse {
            files: files.collect(),
            total,
            unanswered: found.unanswered.iter().map(peer_device).collect(),
        }))
    }
}

fn holder(member: &PeerStatus) -> v1::Device {
    match member.device {
        VAULT => v1::Device {
            name: member.name.clone(),
            ..v1::Device::default()
        },
        _ => peer_device(member),
    }
}

fn location(((hash, _), location): (Content, Location)) -> v1::ContentLocation {
    let (availability, holders) = match location {
        Location::Here => (v1::Availability::Here, Vec::new()),
        Location::Elsewhere(holders) => (v1::Availability::Elsewhere, holders),
        Location::Gone => (v1::Availability::Gone, Vec::new()),
        Location::Unknown => (v1::Availability::Unknown, Vec::new()),
    };
    let holders = holders.into_iter().map(|(member, is_paused)| v1::ContentHolder {
        device: Some(holder(&member)),
        is_paused,
    });
    v1::ContentLocation {
        hash: hash.as_bytes().to_vec(),
        availability: availability.into(),
        holders: holders.collect(),
    }
}

/// Returns the status for a failure to read a version. For a missing one, it names another that is available.
pub(super) async fn read_failure(
    client: LoopClient,
    (path, pick): (RelPath, Pick),
    error: ControlError,
) -> Status {
    if matches!(error, ControlError::NotAtHand)
        && let Ok(history) = client.history()
        && let Ok(message) = history.availability.explain_pick(path, pick).await
    {
        return with_message(&error, message);
    }
    from_error(&error)
}
