//! Ledger requests and responses, shared by the control API and by the store and `ledger`, which answer them.

use std::sync::Arc;

use p2p_sync_core::engine::{StoredEvent, Verdict};
use p2p_sync_core::ids::{EventId, GroupId, ShortId};
use p2p_sync_core::ledger::VerifiedEvent;
use p2p_sync_core::ledger::audit::Fault;
use p2p_sync_core::rel_path::RelPath;

/// An event, and when it arrived here among the others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerEvent {
    /// Grows with each event that arrives; not without gaps.
    pub arrival: u64,
    /// The event.
    pub stored: StoredEvent,
}

/// An event that was read, and judged.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct JudgedEvent {
    /// The stored event.
    pub event: LedgerEvent,
    /// Its content.
    pub read: Arc<VerifiedEvent>,
    /// The items that are authorised, as far as is known here now.
    pub verdict: Verdict,
}

/// By what events are ordered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LedgerOrder {
    /// By when they arrived here.
    Arrival,
    /// By their hybrid clocks: what an event has seen comes before it.
    Clock,
}

/// A selection of events, and their order.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerQuery {
    /// By what they are ordered.
    pub order: LedgerOrder,
    /// Whether the last come first.
    pub newest_first: bool,
    /// Of this device only.
    pub device: Option<ShortId>,
    /// Only events that wrote or removed this path with the right to.
    pub path: Option<RelPath>,
    /// Not before this time, milliseconds since 1970 by the hybrid clock.
    pub since_ms: Option<u64>,
    /// Only after this place.
    pub after: Option<LedgerPlace>,
    /// At most so many.
    pub limit: usize,
}

/// A place in an order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LedgerPlace {
    /// Arrival, or bits of the clock.
    pub key: u64,
    /// Distinguishes events with the same clock.
    pub id: EventId,
}

/// Events, and where the next page begins, if there is one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LedgerPage<E = LedgerEvent> {
    /// In the wanted order.
    pub events: Vec<E>,
    /// The place of the last of them, if more follow.
    pub next: Option<LedgerPlace>,
}

impl<E> Default for LedgerPage<E> {
    fn default() -> Self {
        Self {
            events: Vec::new(),
            next: None,
        }
    }
}

/// Names an event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EventRef {
    /// By the first digits of its id.
    Id(String),
    /// By its place in a log.
    At(ShortId, u64),
}

/// The target of a proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ProveTarget {
    /// The version that stands at a path.
    Path(RelPath),
    /// An item of an event.
    Item(EventRef, u32),
}

/// A proof.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proven {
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
pub enum FollowPart {
    /// Events that arrived after this one follow.
    Started(u64),
    /// An event.
    Event(Box<JudgedEvent>),
    /// Nothing happened for a while.
    Heartbeat,
}

/// The progress of a check of the ledger; the counts are totals.
#[derive(Debug, Default)]
pub struct VerifyStep {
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
