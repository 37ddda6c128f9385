//! The grace period before a shutdown: releases the locks of closed documents, and delivers the last saves.
//!
//! The folder keeps running normally meanwhile, so ending the period at any point is safe.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::FolderRun;
use crate::sync::api::LoopRequest;
use crate::sync::api::waiting::{Outgoing, WaitCommand};
use crate::sync::documents::Documents;

/// The longest grace period. The systemd units allow 45 s for the whole shutdown.
const GRACE: Duration = Duration::from_secs(30);
/// A longer grace period is logged.
const SILENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(25);

/// Runs a folder's grace period.
#[derive(Debug, Clone)]
pub(crate) struct Grace {
    documents: Arc<Documents>,
    requests: mpsc::Sender<LoopRequest>,
}

impl FolderRun {
    pub(crate) fn grace(&self) -> Grace {
        Grace {
            documents: self.documents.clone(),
            requests: self.requests.clone(),
        }
    }
}

impl Grace {
    /// Returns whether the last changes were delivered, at once if the folder is idle. `remark` ends the log line about a longer
    /// wait.
    pub(crate) async fn run(self, remark: &str) -> bool {
        let mut work = std::pin::pin!(async {
            outgoing(&self.requests, true).await?;
            self.documents.release_closed().await;
            deliver(&self.requests).await
        });
        let mut result = timeout(SILENCE, &mut work).await;
        if result.is_err() {
            info!("Sending the last changes{remark}");
            result = timeout(GRACE.saturating_sub(SILENCE), work).await;
        }
        if result.is_err() {
            warn!("Some changes were not sent; they will be at the next start");
        }
        matches!(result, Ok(Some(())))
    }
}

async fn deliver(requests: &mpsc::Sender<LoopRequest>) -> Option<()> {
    let mut state = outgoing(requests, true).await;
    // Changes made after the first scan do not prolong the wait unless they are being sent.
    let mut is_scanned = false;
    while let Some(now) = state {
        is_scanned |= !now.is_scanning;
        if is_scanned && !now.is_sending {
            return Some(());
        }
        sleep(POLL).await;
        state = outgoing(requests, false).await;
    }
    None
}

async fn outgoing(requests: &mpsc::Sender<LoopRequest>, hurry: bool) -> Option<Outgoing> {
    let (reply, answer) = oneshot::channel();
    let request = LoopRequest::Wait(WaitCommand::Outgoing { hurry, reply });
    requests.send(request).await.ok()?;
    answer.await.ok()?
}
