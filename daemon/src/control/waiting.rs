//! The RPCs that wait for recent changes and check for copies on other devices.

use std::time::Duration;

use p2p_sync_core::engine::{CopyDepth, CopyState};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1::wait_service_server::WaitService;
use p2p_sync_proto::{reason, v1};
use tokio::sync::watch;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert;
use super::status::{from_error, refused};
use crate::sync::api::waiting::{CopyStep, WaitCommand};
use crate::sync::api::{ControlCommand, LoopRequest};

/// How long `why` waits for the members' answers.
const POLL_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Debug, Clone)]
pub(super) struct WaitRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl WaitService for WaitRpcs {
    type CheckCopiesStream = super::history::Reply<v1::CheckCopiesResponse>;

    async fn settle(
        &self,
        request: Request<v1::SettleRequest>,
    ) -> Result<Response<v1::SettleResponse>, Status> {
        let v1::SettleRequest { until_synced, scan } = request.into_inner();
        self.0.ask(|reply| ControlCommand::Refresh { reply }).await?;
        let settle = |reply| {
            LoopRequest::Wait(WaitCommand::Settle {
                until_synced,
                scan,
                reply,
            })
        };
        if let Some(unread) = self.0.ask_loop(settle).await? {
            return Err(refused(reason::NOT_READ, unread));
        }
        Ok(Response::new(v1::SettleResponse {}))
    }

    async fn check_copies(
        &self,
        request: Request<v1::CheckCopiesRequest>,
    ) -> Result<Response<Self::CheckCopiesStream>, Status> {
        let depth = if request.into_inner().quick {
            CopyDepth::Records
        } else {
            CopyDepth::Bytes
        };
        let steps = self.start_check(None, depth).await?;
        let stream = futures::stream::unfold(Some((self.clone(), steps)), async |state| {
            let (rpcs, mut steps) = state?;
            if steps.changed().await.is_err() {
                return Some((Err(from_error(&rpcs.0.no_answer())), None));
            }
            let message = rpcs.copy_step(&steps.borrow_and_update());
            let rest = (!message.done).then_some((rpcs, steps));
            Some((Ok(message), rest))
        });
        Ok(Response::new(Box::pin(stream)))
    }
}

impl WaitRpcs {
    async fn start_check(
        &self,
        path: Option<RelPath>,
        depth: CopyDepth,
    ) -> Result<watch::Receiver<CopyStep>, Status> {
        let requests = self.0.request_queue()?;
        let (steps, receiver) = watch::channel(CopyStep::default());
        // A request that cannot be sent closes the channel.
        let _ = (requests.send(LoopRequest::Wait(WaitCommand::CheckCopies { path, depth, steps }))).await;
        Ok(receiver)
    }

    fn copy_step(&self, CopyStep { report, is_done }: &CopyStep) -> v1::CheckCopiesResponse {
        let names = self.0.status();
        v1::CheckCopiesResponse {
            files: report.files,
            bytes: report.bytes,
            done: *is_done,
            unverified_on: (report
                .unverified_on
                .iter()
                .map(|device| convert::named(*device, &names)))
            .collect(),
            lacking: report.lacking.len() as u64,
            lacking_text: report.describe_lacking().unwrap_or_default(),
            transient: report.lacking.values().all(|state| state.is_transient()),
        }
    }

    /// Returns what each connected member has of a file; nothing if the path is not a synced file here.
    pub(super) async fn copies_of(&self, path: RelPath) -> Vec<v1::DeviceCopy> {
        let Ok(mut steps) = self.start_check(Some(path), CopyDepth::Bytes).await else {
            return Vec::new();
        };
        // After the time limit, the answers so far are shown.
        drop(tokio::time::timeout(POLL_TIMEOUT, steps.wait_for(|step| step.is_done)).await);
        let (step, names) = (steps.borrow(), self.0.status());
        let copies = step.report.devices.iter().map(|(device, state)| v1::DeviceCopy {
            device: Some(convert::named(*device, &names)),
            state: match state {
                CopyState::Verified => v1::CopyState::Verified,
                CopyState::Unverified => v1::CopyState::Unverified,
                CopyState::LeftOut => v1::CopyState::LeftOut,
                CopyState::Missing => v1::CopyState::Missing,
                CopyState::Damaged => v1::CopyState::Damaged,
                _ => v1::CopyState::Unspecified,
            }
            .into(),
        });
        copies.collect()
    }
}
