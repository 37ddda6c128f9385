//! The wording of connection health, shared by `syncctl`, the web UI and the daemon's warnings.

use crate::v1::{PeerHealth, RelayState, Severity};
use crate::words::{counted, size};

impl PeerHealth {
    /// Returns the backlog, such as `needs 3 files, 1.5 MiB`; `None` if there is none or it is unknown.
    #[must_use]
    pub fn backlog(&self) -> Option<String> {
        let files = |files| counted(files, "file", "files");
        match (self.backlog_files, self.backlog_bytes, self.backlog_events) {
            (Some(count @ 1..), Some(bytes @ 1..), _) => {
                Some(format!("needs {}, {}", files(count), size(bytes)))
            }
            (Some(count @ 1..), ..) => Some(format!("needs {}", files(count))),
            (_, _, Some(events @ 1..)) => Some(format!(
                "up to {} behind",
                counted(events, "ledger event", "ledger events")
            )),
            _ => None,
        }
    }
}

impl RelayState {
    /// Returns the state as text and JSON spell it.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown",
            Self::Connecting => "connecting",
            Self::Up => "up",
            Self::Down => "down",
        }
    }
}

impl Severity {
    /// Returns the severity as text and JSON spell it.
    #[must_use]
    pub const fn label(self) -> &'static str {
        match self {
            Self::Unspecified => "unknown",
            Self::Ok => "ok",
            Self::Skipped => "skipped",
            Self::Warning => "warning",
            Self::Error => "error",
        }
    }
}
