//! Results for callers that wait for recent changes, or for copies on other devices.

use std::sync::Arc;

use p2p_sync_core::engine::CopyReport;

/// The progress or the result of a check for copies.
#[derive(Debug, Clone, Default)]
pub(crate) struct CopyStep {
    /// Until the check is done, this omits the lacking files.
    pub(crate) report: Arc<CopyReport>,
    pub(crate) is_done: bool,
}

/// The work that a shutdown would interrupt.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Outgoing {
    /// Local changes are still to be read.
    pub(crate) is_scanning: bool,
    /// A connected member lacks something, and this device is making progress in sending it.
    pub(crate) is_sending: bool,
}
