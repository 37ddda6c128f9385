//! A barrier that confirms that the watcher has received all earlier changes.
//!
//! Events arrive in order across all watches. So a private [mark](p2p_sync_platform::watch::Mark) is watched, opened for writing
//! and closed: once its close event arrives, all earlier events have arrived too.

use std::time::{Duration, Instant};

/// How long a report may take. A kernel that makes none must not keep callers waiting.
pub(super) const PATIENCE: Duration = Duration::from_millis(500);

#[derive(Debug, Default)]
pub(super) struct CatchingUp {
    /// When the wait is over, while there is one.
    pub(super) until: Option<Instant>,
}

impl CatchingUp {
    pub(super) fn begin(&mut self, now: Instant) {
        self.until = Some(now + PATIENCE);
    }

    /// Notes that the mark was reported.
    pub(super) fn end(&mut self, now: Instant) {
        self.until = self.until.map(|_| now);
    }

    /// Returns whether a wait is over, once.
    pub(super) fn take_over(&mut self, now: Instant) -> bool {
        self.until.take_if(|until| *until <= now).is_some()
    }
}
