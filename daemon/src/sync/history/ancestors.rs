//! Keeps copies of files that are being edited, so that a later merge has the bytes of the common ancestor.

use std::collections::BTreeSet;
use std::sync::Weak;
use std::time::Duration;

use p2p_sync_core::engine::Notification;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::RecvError;
use tokio::time::{Instant, sleep_until};

use crate::sync::history::History;

/// Files written within this time are copied in one batch.
const GATHER: Duration = Duration::from_millis(20);

/// Copies the files that are published or installed, until the daemon stops.
pub(crate) async fn keep_ancestors(history: Weak<History>, mut notifications: Receiver<Notification>) {
    let (mut written, mut due) = (BTreeSet::new(), Instant::now());
    loop {
        tokio::select! {
            notification = notifications.recv() => match notification {
                Ok(
                    Notification::PathPublished { path, removed: false }
                    | Notification::PathSynced { path, removed: false, .. },
                ) => {
                    if written.is_empty() {
                        due = Instant::now() + GATHER;
                    }
                    written.insert(path);
                }
                // A missed file may later lack its ancestor, and then stays a conflict.
                Ok(_) | Err(RecvError::Lagged(_)) => {}
                Err(RecvError::Closed) => return,
            },
            () = async { sleep_until(due).await }, if !written.is_empty() => {
                let Some(history) = history.upgrade() else { return };
                if history.keep_texts(std::mem::take(&mut written)).await.is_err() {
                    return;
                }
            }
        }
    }
}
