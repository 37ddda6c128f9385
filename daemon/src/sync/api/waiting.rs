//! Requests of callers that wait for recent changes, or for copies on other devices.

use std::sync::Arc;

use p2p_sync_core::engine::{CopyDepth, CopyReport};
use p2p_sync_core::rel_path::RelPath;
use tokio::sync::{oneshot, watch};

use super::ReplyTo;

/// A request to wait. Dropping its receiver cancels it.
#[derive(Debug)]
pub(crate) enum WaitCommand {
    /// Replies like `Settle`, once everything that the engine has recorded so far is durable.
    Stored(ReplyTo<Option<String>>),
    /// Reply when the changes that the watcher has received are scanned and, with `until_synced`, synced. `scan` adds a full
    /// scan. The reply describes the files that could not be read.
    Settle {
        until_synced: bool,
        scan: bool,
        reply: ReplyTo<Option<String>>,
    },
    /// Reply at once with what remains to be sent; `None` if nothing can be. `hurry` ends the watcher's debouncing.
    Outgoing {
        hurry: bool,
        reply: oneshot::Sender<Option<Outgoing>>,
    },
    /// Ask which members still have the files that were withdrawn at these paths.
    CheckWithdrawn(Vec<RelPath>, watch::Sender<CopyStep>),
    /// Check the copies of one file, or of all.
    CheckCopies {
        path: Option<RelPath>,
        depth: CopyDepth,
        steps: watch::Sender<CopyStep>,
    },
}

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
