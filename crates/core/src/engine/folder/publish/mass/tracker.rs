//! Splits one log into bursts, and rebuilds them from the ledger after a restart or an answer.
//!
//! Only the bounds of each burst are stored. The setting is a version byte, 1, followed by rows of the log's name and three
//! little-endian numbers, 8 bytes each: the first event, the end (all ones while the burst is open), and the number of answered
//! events.

use std::collections::BTreeMap;

use super::burst::{Burst, PAUSE_MS, WINDOW_MS, elapsed_ms};
use super::change::Change;
use super::relocation::Relocated;
use crate::engine::context::Store;
use crate::ids::ShortId;
use crate::ledger::{EventKind, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::Hlc;

const FORMAT: u8 = 1;
/// The end of a burst that is still open.
const OPEN: u64 = u64::MAX;

/// The stored state of a [`Tracker`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Bounds {
    /// The first event and the end of each burst.
    pub(super) bursts: Vec<(u64, u64)>,
    pub(super) answered: u64,
}

/// The bursts of one log.
#[derive(Debug, Default)]
pub(in crate::engine) struct Tracker {
    pub(super) open: Burst,
    /// Finished bursts with a mass change, each with its end.
    pub(super) closed: Vec<(Burst, u64)>,
    /// The number of events that answers cover.
    answered: u64,
    last_event: Hlc,
    pub(super) relocated: Relocated,
}

impl Tracker {
    /// Rebuilds a tracker from the stored events.
    pub(super) fn replay(bounds: &Bounds, log: &LogState, limit: usize, store: Store<'_>) -> Self {
        let mut tracker = Self {
            answered: bounds.answered,
            ..Self::default()
        };
        for &(from, end) in bounds.bursts.iter().filter(|(_, end)| *end > bounds.answered) {
            let events = (from..end.min(log.size()))
                .filter_map(|seq| store.event(log.name, seq)?.event.read_stored().ok());
            for event in events.filter(|event| event.header.kind == EventKind::Work) {
                tracker.add(&event, log.name, limit, store);
            }
            tracker.open.evaluate(limit, store);
            if end != OPEN {
                tracker.close(end);
            }
        }
        tracker
    }

    pub(super) fn bounds(&self) -> Bounds {
        let closed = self.closed.iter().map(|(burst, end)| (burst, *end));
        let bursts = closed.chain([(&self.open, OPEN)]);
        Bounds {
            bursts: bursts
                .filter_map(|(burst, end)| Some((burst.start()?, end)))
                .collect(),
            answered: self.answered,
        }
    }

    /// Adds the log's next work event; returns whether the selected changes may differ now.
    pub(in crate::engine) fn add(
        &mut self,
        event: &VerifiedEvent,
        log: ShortId,
        limit: usize,
        store: Store<'_>,
    ) -> bool {
        let now = event.header.hlc;
        let paused = elapsed_ms(std::mem::replace(&mut self.last_event, now), now) > PAUSE_MS;
        let mut changed = paused && self.open.evaluate(limit, store);
        if let Some((last, seq)) = self.open.last_selected {
            let is_answered = seq < self.answered && event.header.seq >= self.answered;
            let timeout = if is_answered { PAUSE_MS } else { WINDOW_MS };
            if elapsed_ms(last, now) > timeout || self.open.is_repeated_by(event, log, store) {
                self.open.evaluate(limit, store);
                self.close(event.header.seq);
                changed = true;
            }
        } else {
            self.open.slide(now);
        }
        self.open.add(event, log, store);
        (self.open.is_due() && self.open.evaluate(limit, store)) || changed
    }

    fn close(&mut self, end: u64) {
        let burst = std::mem::take(&mut self.open);
        if !burst.selected.is_empty() {
            self.closed.push((burst, end));
        }
    }

    /// Returns the bursts with a mass change, newest first.
    pub(in crate::engine) fn bursts(&self) -> impl Iterator<Item = &Burst> {
        let closed = self.closed.iter().rev().map(|(burst, _)| burst);
        std::iter::once(&self.open)
            .chain(closed)
            .filter(|burst| !burst.selected.is_empty())
    }

    pub(super) const fn is_unanswered(&self, change: &Change) -> bool {
        change.first.seq >= self.answered
    }

    /// Returns the unanswered mass change of a path. Consecutive ones, such as a rewrite and a later deletion, count as one.
    pub(super) fn change(&self, path: &RelPath) -> Option<Change> {
        if self.relocated.old_paths.contains(path) {
            return self.relocated.changes.get(path).cloned();
        }
        let bursts = self.bursts().filter(|burst| burst.selected.contains(path));
        let mut changes = bursts
            .filter_map(|burst| burst.changes.get(path))
            .filter(|change| self.is_unanswered(change));
        let moved_here = self.relocated.changes.get(path);
        let Some(mut change) = changes.next().cloned() else {
            return moved_here.cloned();
        };
        for earlier in changes {
            if earlier.hlc == change.before_hlc {
                change = change.after_earlier(earlier);
            }
        }
        if let Some(earlier) = moved_here.filter(|moved| moved.written.as_ref() == Some(&change.before.node))
        {
            change = change.after_earlier(earlier);
        }
        Some(change)
    }
}

pub(super) fn encode(logs: &BTreeMap<ShortId, Bounds>) -> Option<Vec<u8>> {
    let mut bytes = vec![FORMAT];
    for (log, bounds) in logs {
        for (from, end) in &bounds.bursts {
            bytes.extend(log.as_bytes());
            bytes.extend([*from, *end, bounds.answered].map(u64::to_le_bytes).concat());
        }
    }
    (bytes.len() > 1).then_some(bytes)
}

pub(super) fn decode(bytes: &[u8]) -> BTreeMap<ShortId, Bounds> {
    let words = bytes
        .strip_prefix(&[FORMAT])
        .unwrap_or_default()
        .as_chunks::<8>()
        .0;
    let mut logs = BTreeMap::<ShortId, Bounds>::new();
    for &[log, from, end, answered] in words.as_chunks::<4>().0 {
        let bounds = logs.entry(ShortId::new(log)).or_default();
        bounds
            .bursts
            .push((u64::from_le_bytes(from), u64::from_le_bytes(end)));
        bounds.answered = u64::from_le_bytes(answered);
    }
    logs
}

/// Decodes the setting of release a19c34f: rows of a log, its first held event, and a count.
pub(super) fn decode_legacy(bytes: &[u8]) -> impl Iterator<Item = (ShortId, Bounds)> {
    let rows = bytes.as_chunks::<8>().0.as_chunks::<3>().0.iter();
    rows.map(|&[log, from, _]| {
        (
            ShortId::new(log),
            Bounds {
                bursts: vec![(u64::from_le_bytes(from), OPEN)],
                answered: 0,
            },
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bounds_round_trip() {
        let bounds = Bounds {
            bursts: vec![(3, 7), (9, OPEN)],
            answered: 5,
        };
        let logs = BTreeMap::from([(ShortId::new([1; 8]), bounds)]);
        let bytes = encode(&logs).expect("two rows");
        assert_eq!(
            (bytes.len(), bytes[0], bytes[9], bytes[17], bytes[25]),
            (65, 1, 3, 7, 5)
        );
        assert_eq!(decode(&bytes), logs);
        assert_eq!(decode(&bytes[..20]), BTreeMap::new());
    }
}
