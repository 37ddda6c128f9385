//! Ledger requests and responses.

use std::sync::Arc;

use p2p_sync_core::engine::Verdict;
use p2p_sync_core::ids::{EventId, GroupId, ShortId};
use p2p_sync_core::ledger::VerifiedEvent;
use p2p_sync_core::ledger::audit::Fault;
use p2p_sync_core::rel_path::RelPath;

pub(crate) use p2p_sync_daemon_store::{LedgerEvent, LedgerOrder, LedgerPage, LedgerPlace, LedgerQuery};

/// An event that was read, and judged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct JudgedEvent {
    /// The stored event.
    pub event: LedgerEvent,
    /// Its content.
    pub read: Arc<VerifiedEvent>,
    /// The items that are authorised, as far as is known here now.
    pub verdict: Verdict,
}

/// Names an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum EventRef {
    /// By the first digits of its id.
    Id(String),
    /// By its place in a log.
    At(ShortId, u64),
}

/// The target of a proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ProveTarget {
    /// The version that stands at a path.
    Path(RelPath),
    /// An item of an event.
    Item(EventRef, u32),
}

/// A proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Proven {
    /// The file.
    pub proof: Vec<u8>,
    /// For whom it holds.
    pub group: GroupId,
    /// Of which event.
    pub event: EventId,
    /// Of which item.
    pub item: u32,
}

/// A message in a stream of events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FollowPart {
    /// Events that arrived after this one follow.
    Started(u64),
    /// An event.
    Event(Box<JudgedEvent>),
    /// Nothing happened for a while.
    Heartbeat,
}

/// The progress of a check of the ledger; the counts are totals.
#[derive(Debug, Default)]
pub(crate) struct VerifyStep {
    /// Events looked at.
    pub checked: u64,
    /// Events there are.
    pub total: u64,
    /// Faults found since the last step.
    pub faults: Vec<Fault>,
    /// The number of faults.
    pub faults_total: u64,
    /// The last step: how many logs there are, and of which group.
    pub done: Option<(usize, GroupId)>,
}
