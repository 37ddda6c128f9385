//! Requests and results of rewinds and undos.

use std::ops::Range;

use p2p_sync_core::engine::rewind::{Plan, RewindRequest};
use p2p_sync_core::ids::{DeviceId, EventId, ShortId};
use p2p_sync_core::rel_path::RelPath;

/// The changes to take back.
#[derive(Debug)]
pub(crate) enum Selection {
    /// Those from a time on, in milliseconds since 1970; of one device, or of all.
    Since(u64, Option<DeviceId>),
    /// The burst that contains an event of a log.
    Burst(ShortId, u64),
    /// These events of a log, as a row of the log shows them.
    Events(ShortId, Range<u64>),
    /// The latest burst that changed something at the command's path.
    LatestBurst(DeviceId),
}

#[derive(Debug)]
pub(crate) struct RewindCommand {
    /// The path and the user's options; the rest follows from `selection`.
    pub(crate) request: RewindRequest,
    pub(crate) selection: Selection,
    pub(crate) dry_run: bool,
    /// The [`Rewound::digest`] of a dry run. With another digest, this is a dry run too.
    pub(crate) expected: Option<String>,
}

/// The result of a rewind, or the expected one.
#[derive(Debug)]
pub(crate) struct Rewound {
    /// The steps that were, or would be, taken.
    pub(crate) plan: Plan,
    /// Identifies the planned steps by kind and path.
    pub(crate) digest: String,
    /// The author and last event of a burst.
    pub(crate) burst: Option<(DeviceId, EventId)>,
    pub(crate) time_ms: u64,
    pub(crate) former_path: Option<RelPath>,
    /// The bursts before the latest one: their last events, times and summaries.
    pub(crate) earlier_bursts: Vec<(EventId, u64, String)>,
}
