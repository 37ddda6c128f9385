//! The RPCs that wait for recent changes and check for copies on other devices.

use std::time::Duration;

use p2p_sync_core::engine::{CopyDepth, CopyState};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1::wait_service_server::WaitService;
use p2p_sync_proto::{reason, v1};
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert;
use super::status::refused;
use crate::sync::api::waiting::CopyStep;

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
        self.0.ask(self.0.handle.refresh()).await?;
        if let Some(unread) = self.0.handle.settle(until_synced, scan).await? {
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
        let steps = self.0.handle.check_copies(None, depth).await;
        let stream = futures::stream::unfold(Some((self.clone(), steps)), async |state| {
            let (rpcs, mut steps) = state?;
            if steps.changed().await.is_err() {
                return Some((Err(rpcs.0.not_running()), None));
            }
            let message = rpcs.copy_step(&steps.borrow_and_update());
            let rest = (!message.done).then_some((rpcs, steps));
            Some((Ok(message), rest))
        });
        Ok(Response::new(Box::pin(stream)))
    }
}

impl WaitRpcs {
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
        let mut steps = self.0.handle.check_copies(Some(path), CopyDepth::Bytes).await;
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
