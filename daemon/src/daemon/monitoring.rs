//! Access to a running daemon's monitoring data.

use std::time::Duration;

use super::Daemon;
use crate::sync::health::Health;

impl Daemon {
    /// Sets how long a member may be offline before there is a warning; zero disables it. The default is a week.
    pub(crate) fn set_absent_after(&self, limit: Duration) {
        self.health.lock().absent_after = limit;
    }

    pub(crate) fn health(&self) -> Health {
        self.health.clone()
    }
}
