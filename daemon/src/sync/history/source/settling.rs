//! Handles content that an install replaces while a task is requesting it.
//!
//! An install takes a file out of the folder, makes that durable, and moves the file to the old versions once the store
//! has recorded it. In between its bytes are found in neither place.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use p2p_sync_core::engine::{Cause, StateView as _};
use p2p_sync_core::fold::Version;
use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use tokio::time::{Instant, sleep};

use super::Source;
use crate::sync::api::ControlError;
use crate::sync::api::history::AtHand;
use crate::sync::history::lookup;
use p2p_sync_daemon_store::StoreView;

/// How long a command waits for the changes of its paths; `syncctl` waits 5 s for its answer.
pub(crate) const PATIENCE: Duration = Duration::from_secs(4);
/// The time between two questions whether a path is still being changed.
pub(crate) const ASK_AGAIN: Duration = Duration::from_millis(20);

impl Source {
    /// Waits until nothing is about to be changed at these paths and what was replaced there is among the old versions.
    /// Returns whether that is so: the disk may refuse a change, or a content be missing.
    pub(crate) async fn settled(&self, paths: BTreeSet<RelPath>) -> Result<bool, ControlError> {
        let deadline = Instant::now() + PATIENCE;
        for path in paths {
            loop {
                match self.driver.cause(path.clone()).await? {
                    Cause::Waiting | Cause::Fetching { .. } | Cause::Queued | Cause::Installing => {}
                    Cause::Parked { .. } | Cause::NoSource { .. } => return Ok(false),
                    _ => break,
                }
                if Instant::now() >= deadline {
                    return Ok(false);
                }
                sleep(ASK_AGAIN).await;
            }
        }
        self.installs_end().await?;
        Ok(true)
    }

    /// Returns whether a content that was not found is on this device, after the installs that may have moved it.
    pub(crate) async fn was_moving(self: &Arc<Self>, content: ContentHash) -> Result<bool, ControlError> {
        self.installs_end().await?;
        self.blocking(move |this| {
            this.read(|view| Ok(lookup::at_hand(view, &this.old_versions, &content) != AtHand::No))
        })
        .await
    }

    /// Waits for the installs in progress: one thread does them and restores, in order.
    async fn installs_end(&self) -> Result<(), ControlError> {
        let done = self.driver.restore(Vec::new()).await?;
        done.map(drop).map_err(ControlError::Read)
    }
}

/// Returns where versions of a path may stand in the folder: there, and as its conflict copies.
pub(crate) fn places(view: &StoreView, path: &RelPath, versions: &[Version]) -> BTreeSet<RelPath> {
    let copies = versions
        .iter()
        .flat_map(|version| lookup::copy_names(view, path, version));
    let mut places: BTreeSet<RelPath> = copies.filter(|copy| view.installed(copy).is_some()).collect();
    places.insert(path.clone());
    places
}
