//! Lists every mass change, whether or not it is worth a question.
//!
//! A listing is only a range of events and some counts. An undo reads the events again.

use std::collections::BTreeMap;

use super::Env;
use super::burst::Burst;
use super::change::LossKind;
use super::tracker::{decode_rows, encode_rows, work_events};
use super::window::{HOUR_MS, WINDOW_MS, elapsed_ms};
use crate::ids::ShortId;
use crate::ledger::{Item, VerifiedEvent};

/// The version of the stored listings. Version 1 lacks the last field.
const FORMAT: u8 = 2;
/// The time within which the changes of one device count together.
const DAY_MS: u64 = 24 * HOUR_MS;
/// The time for which a mass change is listed, and for which a joining device takes it over.
pub(super) const LISTED_MS: u64 = 7 * DAY_MS;

/// One mass change.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(in crate::engine) struct Listing {
    /// The events from which it was selected.
    start: u64,
    end: u64,
    /// The events with selected changes.
    pub(super) from: u64,
    pub(super) to: u64,
    /// When this device last saw it grow.
    pub(super) seen_ms: u64,
    /// The pause that ends it; 0 once it has ended.
    pause_ms: u64,
    pub(super) deletions: u64,
    pub(super) rewrites: u64,
    /// The number of changes that have no excuse, until a user answers.
    pub(super) unexpected: u64,
    pub(super) restored: u64,
    /// The number of files that returned to an earlier content, until a user answers.
    pub(super) reverts: u64,
}

/// The listings of one log, oldest first, and its last day.
#[derive(Debug)]
pub(in crate::engine) struct Listings {
    pub(super) all: Vec<Listing>,
    pub(super) window: Burst,
    /// The first event of a stored window, which is read when the log's next event arrives.
    unread: Option<u64>,
    /// The number of events that were added.
    size: u64,
}

/// The stored form of [`Listings`].
#[derive(Debug)]
pub(super) struct StoredListings {
    all: Vec<Listing>,
    /// The first event of the window.
    start: u64,
    /// Whether the window has changes, and `all` accounts for them.
    is_evaluated: bool,
}

impl Listing {
    pub(super) const fn is_listed(&self, wall_ms: u64) -> bool {
        wall_ms.saturating_sub(self.seen_ms) < LISTED_MS
    }

    /// Returns the fields in their stored order.
    const fn fields(&mut self) -> [&mut u64; 11] {
        [
            &mut self.start,
            &mut self.end,
            &mut self.from,
            &mut self.to,
            &mut self.seen_ms,
            &mut self.pause_ms,
            &mut self.deletions,
            &mut self.rewrites,
            &mut self.unexpected,
            &mut self.restored,
            &mut self.reverts,
        ]
    }

    const fn contains(&self, seq: u64) -> bool {
        self.from <= seq && seq < self.to
    }
}

impl Listings {
    /// Reads these events of a log, except for those of the listings that have ended.
    pub(super) fn replay(all: Vec<Listing>, log: ShortId, (start, size): (u64, u64), env: Env<'_>) -> Self {
        let mut window = Burst::counting_all();
        let is_taken = |seq| all.iter().any(|it| it.pause_ms == 0 && it.contains(seq));
        for event in work_events(log, (start..size).filter(|seq| !is_taken(*seq)), env) {
            // Only a selected change is continued by a second pass.
            if window.pauses_at(event.header.hlc) || window.has_grown() {
                window.evaluate(env);
            }
            window.add(&event, log, env);
        }
        window.evaluate(env);
        Self {
            all,
            window,
            unread: None,
            size,
        }
    }

    /// Returns the listings of the previous run. The window is read now only if its last changes were not evaluated.
    pub(super) fn recover(
        stored: StoredListings,
        log: ShortId,
        size: u64,
        wall_ms: u64,
        env: Env<'_>,
    ) -> Self {
        let (all, start) = (stored.all, stored.start);
        if stored.is_evaluated {
            let unread = Some(start);
            return Self {
                unread,
                ..Self::replay(all, log, (size, size), env)
            };
        }
        let mut listings = Self::replay(all, log, (start, size), env);
        listings.record(wall_ms);
        listings
    }

    /// Rebuilds the unread window, without the last listing if that has ended before the log's next event.
    fn read_before(&mut self, next: &VerifiedEvent, log: ShortId, wall_ms: u64, env: Env<'_>) {
        let Some(start) = self.unread.take() else { return };
        if let Some(open) = self.all.last_mut().filter(|open| open.pause_ms > 0)
            && let Some(last) = work_events(log, (open.from..open.to).rev(), env).next()
            && elapsed_ms(last.header.hlc, next.header.hlc) > open.pause_ms
        {
            open.pause_ms = 0;
        }
        *self = Self::replay(std::mem::take(&mut self.all), log, (start, next.header.seq), env);
        self.record(wall_ms);
    }

    /// Adds the log's next work event.
    pub(super) fn add(&mut self, event: &VerifiedEvent, log: ShortId, wall_ms: u64, env: Env<'_>) {
        let now = event.header.hlc;
        self.read_before(event, log, wall_ms, env);
        if self.window.pauses_at(now) || self.window.has_grown() {
            self.evaluate(wall_ms, env);
        }
        let open = self.all.last_mut().filter(|open| open.pause_ms > 0);
        if let Some((open, (last, _))) = open.zip(self.window.last_selected) {
            // The results of an excused or accepted change are work, so their loss is a change of its own.
            if elapsed_ms(last, now) > open.pause_ms
                || self.window.is_repeated_by(event, log, env.store)
                || (open.unexpected == 0 && self.window.is_followed_by(event, log, env))
            {
                self.close(wall_ms, env);
            }
        } else {
            self.window.slide(now, DAY_MS);
            self.all.retain(|listing| listing.is_listed(wall_ms));
        }
        self.window.add(event, log, env);
        self.size = event.header.seq + 1;
    }

    pub(super) fn evaluate(&mut self, wall_ms: u64, env: Env<'_>) {
        if self.window.evaluate(env) {
            self.record(wall_ms);
        }
    }

    /// Ends the last listing. The other changes keep counting, so that a fast mass change does not hide a slow one.
    fn close(&mut self, wall_ms: u64, env: Env<'_>) {
        self.evaluate(wall_ms, env);
        if let Some(open) = self.all.last_mut().filter(|open| open.pause_ms > 0) {
            open.pause_ms = 0;
            self.window.changes.retain(|_, change| !open.contains(change.seq));
        }
        let window = &mut self.window;
        (window.selected, window.last_selected, window.evaluated) = Default::default();
    }

    /// Records that a user has accepted the log's first `size` events. This ends their listing, so that a later change counts
    /// by itself.
    pub(super) fn accept(&mut self, size: u64, wall_ms: u64, env: Env<'_>) {
        self.evaluate(wall_ms, env);
        if self
            .all
            .last()
            .is_some_and(|open| open.pause_ms > 0 && open.to <= size)
        {
            self.close(wall_ms, env);
        }
        for listing in self.all.iter_mut().filter(|it| it.to <= size) {
            (listing.unexpected, listing.reverts) = (0, 0);
        }
    }

    /// Makes the window's selection the last listing.
    fn record(&mut self, wall_ms: u64) {
        let old = self.all.pop_if(|open| open.pause_ms > 0).unwrap_or_default();
        let mut new = Listing {
            from: u64::MAX,
            ..Listing::default()
        };
        let mut times = Vec::new();
        for change in self.window.selection() {
            (new.from, new.to) = (
                new.from.min(change.first.seq),
                new.to.max(change.seq.max(change.last.seq) + 1),
            );
            times.push(change.hlc);
            if !change.before.node.is_dir() && change.written.as_ref() != Some(&change.before.node) {
                new.deletions += u64::from(change.kind == LossKind::Deletion);
                new.rewrites += u64::from(change.kind == LossKind::Rewrite);
                new.unexpected += u64::from(change.excuse.is_none());
                new.reverts += u64::from(change.is_revert);
            }
        }
        times.sort_unstable();
        let longest = times.windows(2).map(|pair| elapsed_ms(pair[0], pair[1])).max();
        new.pause_ms = longest
            .unwrap_or_default()
            .saturating_mul(2)
            .clamp(WINDOW_MS, DAY_MS / 4);
        new.seen_ms = wall_ms;
        if (new.to, new.deletions, new.rewrites) == (old.to, old.deletions, old.rewrites) {
            new = old;
        }
        (new.start, new.end) = (self.window.start().unwrap_or(new.from), self.size);
        self.all.extend((!times.is_empty()).then_some(new));
    }

    /// Returns the position of the innermost listing that contains an event.
    pub(super) fn find(&self, seq: u64) -> Option<usize> {
        let around = self.all.iter().enumerate().filter(|(_, it)| it.contains(seq));
        Some(around.min_by_key(|(_, it)| it.to - it.from)?.0)
    }

    /// Counts the files that an event restores, from the changes that begin with the event `from` of this log.
    pub(super) fn note_restore(&mut self, from: u64, event: &VerifiedEvent, env: Env<'_>) {
        let is_file = |item: &&Item| matches!(item, Item::Put(put) if !put.entry.node.is_dir());
        if self.find(from).is_none_or(|at| self.all[at].pause_ms > 0) {
            self.close(event.header.hlc.wall_ms(), env);
        }
        if let Some(at) = self.find(from) {
            self.all[at].restored += event.body.items.iter().filter(is_file).count() as u64;
        }
    }

    /// Rebuilds the listing at a position, with all that the log has done to its files since.
    pub(super) fn load(&self, at: usize, log: ShortId, env: Env<'_>) -> Burst {
        let listing = self.all[at];
        let mut burst = Self::replay(self.all[..at].to_vec(), log, (listing.start, listing.end), env).window;
        burst
            .selected
            .retain(|path| listing.contains(burst.changes[path].seq));
        let selected = burst.selected.clone();
        for event in work_events(log, listing.end..self.size, env) {
            burst.add(&event, log, env);
        }
        burst.evaluate(env);
        burst
            .changes
            .retain(|_, change| (listing.from..listing.end).contains(&change.seq));
        burst.selected = selected;
        for (path, change) in &mut burst.changes {
            change.rewind(path, env.store);
        }
        burst
    }
}

/// Encodes the listings. The first row of each log has the start of its window, and 1 in `from` if that is evaluated.
pub(super) fn encode(logs: &BTreeMap<ShortId, Listings>) -> Option<Vec<u8>> {
    encode_rows(
        FORMAT,
        logs.iter().flat_map(|(log, listings)| {
            let Listings { window, unread, .. } = listings;
            let is_evaluated = unread.is_some() || (!window.changes.is_empty() && window.deferred() == 0);
            let window = Listing {
                start: unread.or(window.start()).unwrap_or(u64::MAX),
                from: is_evaluated.into(),
                ..Listing::default()
            };
            let rows = std::iter::once(window).chain(listings.all.iter().copied());
            rows.map(|mut row| (*log, row.fields().map(|field| *field)))
        }),
    )
}

pub(super) fn decode(bytes: &[u8]) -> BTreeMap<ShortId, StoredListings> {
    let mut logs = BTreeMap::new();
    let former = decode_rows::<10>(1, bytes).map(|(log, row)| (log, row.to_vec()));
    let current = decode_rows::<11>(FORMAT, bytes).map(|(log, row)| (log, row.to_vec()));
    for (log, row) in former.chain(current) {
        let mut listing = Listing::default();
        std::iter::zip(listing.fields(), row).for_each(|(field, value)| *field = value);
        let stored = logs.entry(log).or_insert(StoredListings {
            all: Vec::new(),
            start: listing.start,
            is_evaluated: listing.from == 1,
        });
        stored.all.extend((listing.end > 0).then_some(listing));
    }
    logs
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn both_versions_are_read() {
        for (version, fields, reverts) in [(1, 10, 0), (2, 11, 11)] {
            let mut bytes = vec![version];
            bytes.extend([7; 8]);
            bytes.extend((1..=fields).flat_map(u64::to_le_bytes));
            let StoredListings { start, all, .. } = &decode(&bytes)[&ShortId::new([7; 8])];
            assert_eq!(
                (*start, all.len(), all[0].restored, all[0].reverts),
                (1, 1, 10, reverts)
            );
        }
    }
}
