//! Progress RPCs, unary and streaming.

use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::progress_service_server::ProgressService;
use tokio::sync::watch as latest;
use tonic::{Request, Response, Status};

use super::convert;
use super::service::Rpcs;
use super::status::from_error;
use crate::sync::api::{ControlError, StatusSnapshot};
use crate::sync::progress::{Amount, DeviceProgress, Elsewhere, FileProgress, Holds, Speed};

/// When nothing happens for so long, a heartbeat is sent.
const HEARTBEAT: Duration = Duration::from_secs(15);

#[tonic::async_trait]
impl ProgressService for Rpcs {
    type FollowProgressStream = super::history::Reply<v1::FollowProgressResponse>;

    async fn get_progress(
        &self,
        _request: Request<v1::GetProgressRequest>,
    ) -> Result<Response<v1::GetProgressResponse>, Status> {
        self.client.refresh().await;
        let progress = Some(progress(&self.client.status()));
        Ok(Response::new(v1::GetProgressResponse { progress }))
    }

    async fn list_backlogs(
        &self,
        request: Request<v1::ListBacklogsRequest>,
    ) -> Result<Response<v1::ListBacklogsResponse>, Status> {
        self.backlogs(request.into_inner()).await.map(Response::new)
    }

    async fn follow_progress(
        &self,
        _request: Request<v1::FollowProgressRequest>,
    ) -> Result<Response<Self::FollowProgressStream>, Status> {
        // The first answer must not be older than the caller's last change.
        self.client.ask(self.client.handle.refresh()).await?;
        let follower = Follower {
            status: self.client.handle.status.clone(),
            stopping: self.stopping.clone(),
            sent: None,
            seq: 0,
        };
        let stream = futures::stream::unfold(Some(follower), |follower: Option<Follower>| async move {
            let mut follower = follower?;
            match follower.next().await {
                Some(message) => Some((Ok(message), Some(follower))),
                None => Some((Err(from_error(&ControlError::Stopping)), None)),
            }
        });
        Ok(Response::new(Box::pin(stream)))
    }
}

struct Follower {
    status: latest::Receiver<Arc<StatusSnapshot>>,
    stopping: latest::Receiver<bool>,
    sent: Option<v1::Progress>,
    seq: u64,
}

impl Follower {
    /// Waits for new progress; `None` when the daemon stops.
    async fn next(&mut self) -> Option<v1::FollowProgressResponse> {
        let silence = tokio::time::sleep(HEARTBEAT);
        tokio::pin!(silence);
        let mut is_alive = true;
        loop {
            let now = progress(&self.status.borrow_and_update());
            if !is_alive || self.sent.as_ref() != Some(&now) {
                self.sent = Some(now.clone());
                self.seq += 1;
                return Some(v1::FollowProgressResponse {
                    seq: self.seq,
                    progress: Some(now),
                });
            }
            tokio::select! {
                changed = self.status.changed() => changed.ok()?,
                _ = self.stopping.wait_for(|stop| *stop) => return None,
                () = &mut silence => is_alive = false,
            }
        }
    }
}

/// Returns how far everything is as a message.
fn progress(snapshot: &StatusSnapshot) -> v1::Progress {
    let progress = &snapshot.progress;
    let local_only = snapshot.warnings.iter().find(|warning| {
        [Code::LOCAL_ONLY, Code::FILES_WITHHELD, Code::LEFTOVERS]
            .iter()
            .any(|code| warning.code == *code)
    });
    let local_only = local_only.map(|it| it.to_proto()).unwrap_or_default();
    v1::Progress {
        state: convert::folder_state(snapshot).into(),
        folder: Some(amount(&progress.folder)),
        unpublished: progress.unpublished,
        held: progress.held,
        unread: snapshot.unread,
        differing: snapshot.differing_paths(),
        awaiting: snapshot.engine.mass_changes.iter().map(|it| it.count).sum(),
        local_only: local_only.message,
        local_only_explanation: local_only.explanation,
        files: progress.files.iter().map(|it| file(it, snapshot)).collect(),
        devices: progress.devices.iter().map(|it| device(it, snapshot)).collect(),
        elsewhere: match progress.elsewhere {
            Elsewhere::Unknown => v1::Elsewhere::Unspecified,
            Elsewhere::Alone => v1::Elsewhere::Alone,
            Elsewhere::NobodyHere => v1::Elsewhere::NobodyConnected,
            Elsewhere::NotYet => v1::Elsewhere::NotYet,
            Elsewhere::Everywhere => v1::Elsewhere::Everywhere,
        }
        .into(),
    }
}

fn amount(amount: &Amount) -> v1::Amount {
    let (bytes_per_second, time_left) = speed(amount.pace);
    v1::Amount {
        files_done: amount.paths_done,
        files_to_go: amount.paths_to_go,
        bytes_done: amount.bytes_done,
        bytes_to_go: amount.bytes_to_go,
        percent: amount.percent(),
        bytes_per_second,
        time_left,
    }
}

fn speed(speed: Speed) -> (Option<u64>, Option<prost_types::Duration>) {
    let left = speed.left.and_then(|left| left.try_into().ok());
    (speed.bytes_per_second, left)
}

fn file(file: &FileProgress, names: &StatusSnapshot) -> v1::FileProgress {
    let (bytes_per_second, time_left) = speed(file.pace);
    v1::FileProgress {
        path: file.path.as_bytes().to_vec(),
        to: file.to.map(|id| named(id, names)),
        bytes_total: file.size,
        bytes_done: file.done,
        percent: file.percent(),
        bytes_per_second,
        time_left,
    }
}

fn device(device: &DeviceProgress, names: &StatusSnapshot) -> v1::DeviceProgress {
    let (holds, lacks) = match &device.holds {
        Holds::All => (v1::Holds::All, None),
        Holds::Chosen => (v1::Holds::Chosen, None),
        Holds::Lacks(lacks) => (v1::Holds::Lacks, Some(amount(lacks))),
        Holds::Unknown => (v1::Holds::NotKnown, None),
        Holds::Away => (v1::Holds::Away, None),
    };
    v1::DeviceProgress {
        device: Some(named(device.device, names)),
        holds: holds.into(),
        unread: device.unread,
        lacks,
    }
}

fn named(id: DeviceId, names: &StatusSnapshot) -> v1::Device {
    let known = names.engine.peers.iter().find(|peer| peer.device == id);
    known.map_or_else(|| convert::device(id, ""), convert::peer_device)
}
