//! Exchanges [summaries](Summary). A caller that does not deliver them loses no function, but large groups send more messages.

use crate::engine::SyncEngine;
use crate::engine::io::{StateView, Summary};
use crate::ids::DeviceId;
use crate::time::Now;

impl SyncEngine {
    /// Returns the next summary and its recipient; call it until it returns `None`. Summaries may be lost.
    pub fn poll_summary(&mut self) -> Option<(DeviceId, Summary)> {
        self.parts.peers.next_summary()
    }

    /// Handles a summary from a connected device.
    pub fn handle_summary(&mut self, from: DeviceId, summary: &Summary, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            if parts
                .peers
                .take_summary(from, summary, &parts.global, cx.now.boot)
            {
                parts.folder.work.sources_changed(false);
            }
        });
    }
}
