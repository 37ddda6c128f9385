//! The grace period before a shutdown: releases the locks of closed documents, and delivers the last saves.
//!
//! The folder keeps running normally meanwhile, so ending the period at any point is safe.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use super::FolderRun;
use crate::sync::documents::Documents;
use crate::sync::handle::LoopHandle;

/// The longest grace period. The systemd units allow 45 s for the whole shutdown.
const GRACE: Duration = Duration::from_secs(30);
/// A longer grace period is logged.
const SILENCE: Duration = Duration::from_secs(1);
const POLL: Duration = Duration::from_millis(25);

/// Runs a folder's grace period.
#[derive(Debug, Clone)]
pub(crate) struct Grace {
    documents: Arc<Documents>,
    handle: LoopHandle,
}

impl FolderRun {
    pub(crate) fn grace(&self) -> Grace {
        Grace {
            documents: self.documents.clone(),
            handle: self.handle.clone(),
        }
    }
}

impl Grace {
    /// Returns whether the last changes were delivered, at once if the folder is idle. `remark` ends the log line about a longer
    /// wait.
    pub(crate) async fn run(self, remark: &str) -> bool {
        let mut work = std::pin::pin!(async {
            self.handle.outgoing(true).await?;
            self.documents.release_closed().await;
            deliver(&self.handle).await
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

async fn deliver(handle: &LoopHandle) -> Option<()> {
    let mut state = handle.outgoing(true).await;
    // Changes made after the first scan do not prolong the wait unless they are being sent.
    let mut is_scanned = false;
    while let Some(now) = state {
        is_scanned |= !now.is_scanning;
        if is_scanned && !now.is_sending {
            return Some(());
        }
        sleep(POLL).await;
        state = handle.outgoing(false).await;
    }
    None
}
