//! The grace period before a shutdown: releases the locks of closed documents, and delivers the last saves.
//!
//! The folder keeps running normally meanwhile, so ending the period at any point is safe.

use std::path::PathBuf;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::Daemon;
use crate::sync::api::waiting::{Outgoing, WaitCommand};
use crate::sync::api::{ControlCommand, LoopRequest};
use crate::sync::documents;

/// The longest grace period. The systemd units allow 45 s for the whole shutdown.
const GRACE: Duration = Duration::from_secs(30);
/// A longer grace period is logged.
const SILENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(25);

/// Runs a folder's grace period.
#[derive(Debug, Clone)]
pub(crate) struct Grace {
    folder: PathBuf,
    control: mpsc::WeakSender<ControlCommand>,
    requests: mpsc::Sender<LoopRequest>,
}

impl Daemon {
    pub(crate) fn grace(&self) -> Grace {
        Grace {
            folder: self.status.borrow().folder.clone(),
            control: self.control.downgrade(),
            requests: self.requests.clone(),
        }
    }
}

impl Grace {
    /// Returns at once if the folder is idle.
    pub(crate) async fn run(self) {
        let mut work = std::pin::pin!(async {
            if outgoing(&self.requests, true).await.is_some() {
                documents::release_closed(self.folder, self.control).await;
                deliver(&self.requests).await;
            }
        });
        if timeout(SILENCE, &mut work).await.is_err() {
            info!("Sending the last changes; to stop now, repeat the signal");
            if timeout(GRACE.saturating_sub(SILENCE), work).await.is_err() {
                warn!("Some changes were not sent; they will be at the next start");
            }
        }
    }
}

async fn deliver(requests: &mpsc::Sender<LoopRequest>) {
    let mut state = outgoing(requests, true).await;
    // Changes made after the first scan do not prolong the wait unless they are being sent.
    let mut is_scanned = false;
    while let Some(now) = state {
        is_scanned |= !now.is_scanning;
        if is_scanned && !now.is_sending {
            return;
        }
        sleep(POLL).await;
        state = outgoing(requests, false).await;
    }
}

async fn outgoing(requests: &mpsc::Sender<LoopRequest>, hurry: bool) -> Option<Outgoing> {
    let (reply, answer) = oneshot::channel();
    let request = LoopRequest::Wait(WaitCommand::Outgoing { hurry, reply });
    requests.send(request).await.ok()?;
    answer.await.ok()?
}
