//! Status snapshots that include every change made before the request, as needed by
//! `cp file folder && syncctl wait --for others && systemctl suspend`.

use super::{EventLoop, LoopError};
use crate::sync::api::ReplyTo;
use crate::sync::tasks::scan::ScanCommand;

/// Callers that wait for a snapshot.
#[derive(Debug, Default)]
pub(super) struct Refreshing {
    /// Those that get it when the watcher has caught up.
    now: Vec<ReplyTo<()>>,
    /// Those that asked since: a change of theirs may be later.
    next: Vec<ReplyTo<()>>,
}

impl EventLoop {
    pub(super) fn refresh(&mut self, reply: ReplyTo<()>) -> Result<(), LoopError> {
        self.refreshing.next.push(reply);
        if self.refreshing.now.is_empty() {
            self.begin_refresh()
        } else {
            Ok(())
        }
    }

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
