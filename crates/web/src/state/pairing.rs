//! A request to join a nearby device, which waits for its approval after the page has been sent.

use std::sync::{Arc, Mutex};

use futures::StreamExt as _;
use p2p_sync_daemon_api::client::Client;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::join_by_name_response::Step;
use tokio::task::AbortHandle;
use tonic::Status;

use super::locked;

#[derive(Debug, Clone)]
pub(crate) enum Stage {
    Waiting(Box<v1::JoinCode>),
    Joined,
    Failed(Status),
}

#[derive(Debug, Default)]
pub(crate) struct Pairing {
    stage: Arc<Mutex<Option<Stage>>>,
    task: Mutex<Option<AbortHandle>>,
}

impl Pairing {
    pub(crate) fn stage(&self) -> Option<Stage> {
        locked(&self.stage).clone()
    }

    /// Returns once there is a code to show. Must run on the folder's runtime.
    pub(crate) async fn start(&self, rpcs: &Client, name: String) -> Result<(), Status> {
        let request = v1::JoinByNameRequest {
            name,
            ..Default::default()
        };
        let mut steps = rpcs.control().join_by_name(request).await?.into_inner();
        let ended = || Status::aborted("The request ended without an answer.");
        let Some(Step::Code(code)) = steps.next().await.ok_or_else(ended)??.step else {
            return Err(ended());
        };
        *locked(&self.stage) = Some(Stage::Waiting(Box::new(code)));
        let stage = Arc::clone(&self.stage);
        let task = tokio::spawn(async move {
            let last = steps.next().await.unwrap_or_else(|| Err(ended()));
            *locked(&stage) = Some(last.map_or_else(Stage::Failed, |_| Stage::Joined));
        });
        *locked(&self.task) = Some(task.abort_handle());
        Ok(())
    }

    /// Withdraws the request, and returns whether it was still waiting.
    pub(crate) fn cancel(&self) -> bool {
        locked(&self.task).take().inspect(AbortHandle::abort);
        locked(&self.stage)
            .take_if(|it| matches!(it, Stage::Waiting(_)))
            .is_some()
    }
}
