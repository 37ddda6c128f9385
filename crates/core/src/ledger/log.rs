//! The state of one device's log, against which the next event is checked (docs/internals/ledger.md).

use std::collections::BTreeMap;

use super::event::Header;
use crate::ids::{DeviceId, EventId, ShortId};
use crate::merkle::Peaks;
use crate::time::Hlc;

/// The known state of a log, or of one branch of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogState {
    /// The device that writes this log.
    pub author: DeviceId,
    /// The local name of this log: its author's short id, except for all but the first branch.
    pub name: ShortId,
    /// The point at which it branches off another log of its author; earlier events belong to that log.
    pub left: Option<Left>,
    /// The tree over the ids of its events.
    pub peaks: Peaks,
    /// The id of its last event; all zero for an empty log.
    pub last_id: EventId,
    /// The hybrid clock of its last event.
    pub hlc: Hlc,
    /// The full version vector at its last event: for each other log, how many of its events the author had. An author that had
    /// events of a branch also had the shared events of the log from which it branched off.
    pub seen: BTreeMap<ShortId, u64>,
}

/// The start of a branch.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Left {
    /// The log from which it branched off.
    pub log: ShortId,
    /// The number of events that they share.
    pub size: u64,
}

/// Why an event does not continue its log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LogError {
    /// The event is already part of the log.
    #[error("The event is already in the ledger")]
    Known,
    /// Events between the log's end and this one are missing.
    #[error("Earlier events from the same device have not arrived yet")]
    Gap,
    /// `prev_root` is not the log's tree head.
    #[error("The event conflicts with earlier events from the same device")]
    PrevRoot,
    /// An entry of `seen` is lower than before.
    #[error("The event's dependencies are older than those of the previous event")]
    SeenBack,
    /// The hybrid clock does not advance.
    #[error("The event's timestamp is not later than that of the previous event")]
    Clock,
}

impl LogState {
    /// Returns the state of a log without events.
    #[must_use]
    pub fn empty(author: DeviceId) -> Self {
        Self {
            author,
            name: author.short(),
            left: None,
            peaks: Peaks::default(),
            last_id: EventId::new([0; 32]),
            hlc: Hlc::default(),
            seen: BTreeMap::new(),
        }
    }

    /// Returns a branch that starts at the end of this log, before the branch's first event.
    #[must_use]
    pub fn begin_branch(&self, name: ShortId, left: Left) -> Self {
        let mut fork = Self {
            name,
            left: Some(left),
            ..self.clone()
        };
        fork.seen.insert(self.name, self.size());
        fork
    }

    /// Returns the number of events.
    #[must_use]
    pub const fn size(&self) -> u64 {
        self.peaks.size()
    }

    /// Checks that a header continues this log. `seen` contains the entries of its `seen` with the local names of the logs,
    /// without entries for events shared with other logs.
    ///
    /// # Errors
    /// [`LogError`].
    pub fn check_next(&self, header: &Header, seen: &[(ShortId, u64)]) -> Result<(), LogError> {
        if header.seq < self.size() {
            return Err(LogError::Known);
        }
        if header.seq > self.size() {
            return Err(LogError::Gap);
        }
        if header.prev_root != self.peaks.root() {
            return Err(LogError::PrevRoot);
        }
        let back = |(log, next): &(ShortId, u64)| self.seen.get(log).is_some_and(|known| known >= next);
        if seen.iter().any(back) {
            return Err(LogError::SeenBack);
        }
        if header.hlc <= self.hlc {
            return Err(LogError::Clock);
        }
        Ok(())
    }

    /// Adds an event that passed [`check_next`](Self::check_next); `seen` includes events shared with other logs.
    pub fn push(&mut self, id: EventId, header: &Header, seen: &[(ShortId, u64)]) {
        self.peaks.push(*id.as_bytes());
        self.last_id = id;
        self.hlc = header.hlc;
        self.note_seen(seen);
    }

    /// Records how many events of these logs the author had.
    pub fn note_seen(&mut self, seen: &[(ShortId, u64)]) {
        for (log, next) in seen {
            let known = self.seen.entry(*log).or_default();
            *known = next.max(known).to_owned();
        }
    }

    /// Returns whether the author had event `seq` of `log` when it created its last event.
    #[must_use]
    pub fn has_seen(&self, log: ShortId, seq: u64) -> bool {
        if log == self.name {
            return seq < self.size();
        }
        self.seen.get(&log).is_some_and(|next| seq < *next)
    }
}
