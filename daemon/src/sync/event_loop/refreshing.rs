//! Status snapshots that include every change made before the request, as needed by
//! `cp file folder && syncctl wait --for others && systemctl suspend`.

use super::{EventLoop, LoopError};
use crate::sync::api::{ControlError, ReplyTo};
use crate::sync::handle::LoopHandle;
use crate::sync::tasks::scan::ScanCommand;

/// Callers that wait for a snapshot.
#[derive(Debug, Default)]
pub(super) struct Refreshing {
    /// Those that get it when the watcher has caught up.
    now: Vec<ReplyTo<()>>,
    /// Those that asked since: a change of theirs may be later.
    next: Vec<ReplyTo<()>>,
}

impl LoopHandle {
    /// Returns once a new snapshot is published.
    pub(crate) async fn refresh(&self) -> Result<(), ControlError> {
        self.call(|this, reply| {
            this.refreshing.next.push(reply);
            if this.refreshing.now.is_empty() {
                this.begin_refresh()
            } else {
                Ok(())
            }
        })
        .await?
    }
}

impl EventLoop {
    fn begin_refresh(&mut self) -> Result<(), LoopError> {
        self.refreshing.now = std::mem::take(&mut self.refreshing.next);
        self.services.to_scan(ScanCommand::Hasten);
        if self.services.watcher.catch_up() {
            Ok(())
        } else {
            self.caught_up()
        }
    }

    /// Makes the snapshot: whatever had changed is known, or waits to be looked at.
    pub(super) fn caught_up(&mut self) -> Result<(), LoopError> {
        self.measure()?;
        self.publish_status();
        for reply in std::mem::take(&mut self.refreshing.now) {
            // The caller may have disconnected.
            let _ = reply.send(Ok(()));
        }
        if self.refreshing.next.is_empty() {
            Ok(())
        } else {
            self.begin_refresh()
        }
    }
}
