//! Splits one log into the bursts that are worth a question, and rebuilds them after a restart or an answer.

use std::collections::{BTreeMap, BTreeSet};

use super::Env;
use super::burst::Burst;
use super::change::Replacement;
use super::window::{PAUSE_MS, WINDOW_MS, elapsed_ms};
use crate::ids::ShortId;
use crate::ledger::{EventKind, Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;

/// The version of the stored bounds.
pub(super) const FORMAT: u8 = 1;
/// The end of a burst that is still open.
pub(super) const OPEN: u64 = u64::MAX;

/// The end in an extra row, which records that the open burst was evaluated and has no mass change. A new evaluation would
/// compare its changes with a later tree. Earlier releases skip the row as answered.
const HARMLESS: u64 = 0;

/// The stored state of a burst: its first event, its end, and the number of the log's events that answers cover.
pub(super) type Bounds = [u64; 3];

/// The selected changes of one log whose directory was moved.
#[derive(Debug, Default)]
pub(super) struct Relocated {
    pub(super) old_paths: BTreeSet<RelPath>,
    /// The changes by new path. A rewrite ends with the version that the move wrote.
    pub(super) changes: BTreeMap<RelPath, Replacement>,
}

/// The bursts of one log.
#[derive(Debug, Default)]
pub(in crate::engine) struct Tracker {
    pub(super) open: Burst,
    /// The first event of a stored open burst without a mass change. It is read only if the log continues it.
    unread: Option<u64>,
    /// Finished bursts with a mass change, each with its end.
    pub(super) closed: Vec<(Burst, u64)>,
    /// The number of events that answers cover.
    pub(super) answered: u64,
    pub(super) relocated: Relocated,
}

impl Tracker {
    /// Adds a stored burst, unless it is answered or its [`HARMLESS`] row has added it.
    pub(super) fn replay(&mut self, [from, end, answered]: Bounds, log: &LogState, env: Env<'_>) {
        self.answered = answered;
        if end == HARMLESS {
            self.unread = Some(from).filter(|from| *from < log.size());
        } else if end > answered && self.open.start().or(self.unread).is_none() {
            for event in work_events(log.name, from..end.min(log.size()), env) {
                self.add(&event, log.name, env);
            }
            self.close(end, env);
        }
    }

    /// Rebuilds the part of the unread burst that is still within the window of the log's next event.
    fn read_before(&mut self, next: &VerifiedEvent, log: ShortId, env: Env<'_>) {
        let Some(from) = self.unread.take() else { return };
        let newest_first = work_events(log, (from..next.header.seq).rev(), env);
        let recent = newest_first.take_while(|it| elapsed_ms(it.header.hlc, next.header.hlc) <= WINDOW_MS);
        let from = recent.last().map_or(next.header.seq, |it| it.header.seq);
        for event in work_events(log, from..next.header.seq, env) {
            self.open.pauses_at(event.header.hlc);
            self.open.add(&event, log, env);
        }
        self.open.unevaluated.clear();
    }

    /// Returns the tracker that starts from nothing, after an answer that covers this many events.
    pub(super) fn after_answer(answered: u64) -> Self {
        Self {
            answered,
            ..Self::default()
        }
    }

    pub(super) fn bounds(&self) -> impl Iterator<Item = Bounds> {
        let closed = self.closed.iter().map(|(burst, end)| (burst.start(), *end));
        let (open, start) = (&self.open, self.unread.or(self.open.start()));
        let is_harmless = !open.changes.is_empty() && open.selected.is_empty() && open.deferred() == 0;
        let bursts = closed
            .chain((is_harmless || self.unread.is_some()).then_some((start, HARMLESS)))
            .chain([(start, OPEN)]);
        bursts.filter_map(|(start, end)| Some([start?, end, self.answered]))
    }

    /// Adds the log's next work event; returns whether the selected changes may differ now.
    pub(super) fn add(&mut self, event: &VerifiedEvent, log: ShortId, env: Env<'_>) -> bool {
        let now = event.header.hlc;
        self.read_before(event, log, env);
        let mut changed = self.open.pauses_at(now) && self.open.evaluate(env);
        // A save at a new path decides whether the restored file becomes a conflict copy.
        let mut paths = event.body.items.iter().filter_map(Item::path);
        changed |= paths.any(|path| self.relocated.changes.contains_key(path));
        if let Some((last, seq)) = self.open.last_selected {
            let is_answered = seq < self.answered && event.header.seq >= self.answered;
            let timeout = if is_answered { PAUSE_MS } else { WINDOW_MS };
            if elapsed_ms(last, now) > timeout || self.open.is_repeated_by(event, log, env.store) {
                self.close(event.header.seq, env);
                changed = true;
            }
        } else {
            self.open.slide(now, WINDOW_MS);
        }
        (self.open.add(event, log, env) && self.open.evaluate(env)) || changed
    }

    fn close(&mut self, end: u64, env: Env<'_>) {
        self.open.evaluate(env);
        if end != OPEN {
            let mut burst = std::mem::take(&mut self.open);
            self.open.tainted = std::mem::take(&mut burst.tainted);
            self.closed
                .extend((!burst.selected.is_empty()).then_some((burst, end)));
        }
    }

    /// Returns the bursts with a mass change, newest first.
    pub(super) fn bursts(&self) -> impl Iterator<Item = &Burst> {
        let closed = self.closed.iter().rev().map(|(burst, _)| burst);
        let all = std::iter::once(&self.open).chain(closed);
        all.filter(|burst| !burst.selected.is_empty())
    }

    /// Returns the paths that may have a pending change.
    pub(super) fn paths(&self) -> impl Iterator<Item = &RelPath> {
        let selected = self.bursts().flat_map(|burst| &burst.selected);
        selected.chain(self.relocated.changes.keys())
    }

    /// Returns the unanswered mass change of a path. Consecutive ones, such as a rewrite and a later deletion, count as one.
    pub(super) fn change(&self, path: &RelPath) -> Option<Replacement> {
        let moved_here = self.relocated.changes.get(path);
        let is_here = !self.relocated.old_paths.contains(path);
        let bursts = self.bursts().filter(|it| is_here && it.selected.contains(path));
        let changes = bursts.filter_map(|burst| burst.changes.get(path));
        let mut changes = changes.filter(|change| change.seq >= self.answered);
        let Some(mut change) = changes.next().cloned() else {
            return moved_here.cloned();
        };
        for earlier in changes {
            if earlier.hlc == change.before_hlc {
                change = change.after_earlier(earlier);
            }
        }
        Some(match moved_here {
            Some(moved) if moved.written.as_ref() == Some(&change.before.node) => change.after_earlier(moved),
            _ => change,
        })
    }
}

pub(super) fn work_events(
    log: ShortId,
    seqs: impl Iterator<Item = u64>,
    env: Env<'_>,
) -> impl Iterator<Item = VerifiedEvent> {
    let events = seqs.filter_map(move |seq| env.store.event(log, seq)?.event.read_stored().ok());
    events.filter(|event| event.header.kind == EventKind::Work)
}

/// Encodes a setting: a version byte, then rows of a log's name and `N` little-endian numbers, 8 bytes each.
pub(super) fn encode_rows<const N: usize>(
    format: u8,
    rows: impl Iterator<Item = (ShortId, [u64; N])>,
) -> Option<Vec<u8>> {
    let mut bytes = vec![format];
    for (log, numbers) in rows {
        bytes.extend(log.as_bytes());
        bytes.extend(numbers.map(u64::to_le_bytes).concat());
    }
    (bytes.len() > 1).then_some(bytes)
}

pub(super) fn decode_rows<const N: usize>(
    format: u8,
    bytes: &[u8],
) -> impl Iterator<Item = (ShortId, [u64; N])> {
    rows(bytes.strip_prefix(&[format]).unwrap_or_default())
}

/// Decodes rows without a version byte.
pub(super) fn rows<const N: usize>(bytes: &[u8]) -> impl Iterator<Item = (ShortId, [u64; N])> {
    let rows = bytes.as_chunks::<8>().0.chunks_exact(N + 1);
    rows.map(|row| {
        (
            ShortId::new(row[0]),
            std::array::from_fn(|at| u64::from_le_bytes(row[at + 1])),
        )
    })
}
