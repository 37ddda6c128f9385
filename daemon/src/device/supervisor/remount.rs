//! Notices that the disk of a running folder was unplugged and mounted again. The run's open directories belong to the old
//! mount, so only a new run can use it.

use std::sync::Arc;

use p2p_sync_platform::mounts::MountTable;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::sleep;

use super::POLL;
use crate::config::Settings;
use crate::daemon::is_present;
use crate::sync::api::StatusSnapshot;

/// Returns once the folder has failed and is present on a new mount. A copy on the same mount does not count, since it may
/// still be incomplete.
pub(super) async fn wait(settings: Settings, mut status: watch::Receiver<Arc<StatusSnapshot>>) {
    let mounts = || {
        MountTable::open()
            .read()
            .map(|table| table.above(&settings.folder))
            .unwrap_or_default()
    };
    let mut known = mounts();
    while status.wait_for(|it| it.failure.is_some()).await.is_ok() {
        if mounts().iter().any(|mount| !known.contains(mount)) {
            let settings = settings.clone();
            if spawn_blocking(move || is_present(&settings))
                .await
                .unwrap_or(false)
            {
                return;
            }
        }
        sleep(POLL).await;
        if status.borrow().failure.is_none() {
            // The same file system came back, and the run has recovered by itself.
            known = mounts();
        }
    }
    std::future::pending::<()>().await;
}
