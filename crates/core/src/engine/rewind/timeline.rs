//! Dates events, although their authors' clocks may have been wrong.
//!
//! **No event is dated after one that saw it.** The hybrid clock has that property too, but stays in the future once any clock was
//! ahead. Here an event has its author's time, capped by the times of the events that saw it.
//!
//! A clock that was behind would pull all earlier events back with it. So an event caps nothing if two clocks that it saw were
//! already past its time; the group's first event counts as a clock of its own. It then gets the latest date that it saw.

use std::collections::BTreeMap;
use std::ops::Range;

use crate::engine::io::StateView;
use crate::fold::{PathState, Version};
use crate::ids::{Dot, ShortId};
use crate::ledger::{Header, Item};
use crate::rel_path::RelPath;

/// The dates of all events, in milliseconds since 1970.
#[derive(Debug, Default)]
pub struct Timeline {
    logs: BTreeMap<ShortId, Log>,
    founder: Option<ShortId>,
}

#[derive(Debug, Default)]
struct Log {
    /// The number of its first event; a branch starts at its fork.
    first: u64,
    dates: Vec<u64>,
    /// The sizes of the logs as its last event saw them.
    seen: BTreeMap<ShortId, u64>,
}

impl Log {
    fn index(&self, seq: u64) -> Option<usize> {
        usize::try_from(seq.checked_sub(self.first)?).ok()
    }
}

impl Timeline {
    /// Adds the next event in order of arrival. A time after `now_ms` does not prove that another clock was behind.
    pub fn add(&mut self, log: ShortId, header: &Header, now_ms: u64, view: &dyn StateView) {
        let own = self.logs.entry(log).or_insert_with(|| Log {
            first: header.seq,
            ..Log::default()
        });
        own.seen
            .extend(header.seen.iter().map(|seen| (seen.device, seen.next_seq)));
        own.seen.insert(log, header.seq);
        let past: Vec<_> = own.seen.iter().map(|(log, size)| (*log, *size)).collect();
        let ends = past.iter().copied().chain(self.founder.map(|log| (log, 1)));
        let clocks = ends.filter_map(|(log, size)| self.date(log, size.checked_sub(1)?));
        let ahead: Vec<u64> = clocks.filter(|date| *date > header.wall_ms).collect();
        let is_behind = ahead.iter().filter(|date| **date <= now_ms).count() >= 2;
        let date = ahead
            .iter()
            .max()
            .filter(|_| is_behind)
            .unwrap_or(&header.wall_ms);
        if !is_behind && !ahead.is_empty() {
            self.cap(past, *date, view);
        }
        self.logs.entry(log).or_default().dates.push(*date);
        self.founder.get_or_insert(log);
    }

    /// Lowers the dates of the first events of some logs, and of all that they saw.
    fn cap(&mut self, mut open: Vec<(ShortId, u64)>, limit: u64, view: &dyn StateView) {
        while let Some((name, size)) = open.pop() {
            let Some((log, seq)) = self.logs.get_mut(&name).zip(size.checked_sub(1)) else {
                continue;
            };
            let date = log.index(seq).and_then(|index| log.dates.get_mut(index));
            if let Some(date) = date.filter(|date| **date > limit) {
                *date = limit;
                let header = view
                    .event(name, seq)
                    .and_then(|it| Header::from_bytes(&it.event.header).ok());
                let seen = header.into_iter().flat_map(|header| header.seen);
                open.extend(seen.map(|seen| (seen.device, seen.next_seq)).chain([(name, seq)]));
            }
        }
    }

    /// Returns the date of an event.
    #[must_use]
    pub fn date(&self, log: ShortId, seq: u64) -> Option<u64> {
        let log = self.logs.get(&log)?;
        log.dates.get(log.index(seq)?).copied()
    }

    /// Returns the date of a version.
    #[must_use]
    pub fn date_of(&self, version: &Version) -> u64 {
        self.date(version.dot.device, version.dot.seq)
            .unwrap_or_else(|| version.hlc.wall_ms())
    }

    /// Returns the moment just before a time.
    #[must_use]
    pub fn before(&self, time_ms: u64) -> Moment {
        let later = |log: &Log| {
            let earlier = log.dates.partition_point(|date| *date < time_ms);
            log.first + earlier as u64..log.first + log.dates.len() as u64
        };
        Moment(self.logs.iter().map(|(name, log)| (*name, later(log))).collect())
    }
}

/// A point in the ledger's history. The default is before the first event.
#[derive(Debug, Clone, Default)]
pub struct Moment(BTreeMap<ShortId, Range<u64>>);

impl Moment {
    /// Returns the events that follow it, by log.
    #[must_use]
    pub const fn later_events(&self) -> &BTreeMap<ShortId, Range<u64>> {
        &self.0
    }

    /// Returns whether no event precedes it.
    #[must_use]
    pub fn is_start(&self) -> bool {
        self.0.values().all(|later| later.start == 0)
    }

    /// Returns whether an item precedes it.
    #[must_use]
    pub fn includes(&self, dot: Dot) -> bool {
        self.0.get(&dot.device).is_some_and(|later| dot.seq < later.start)
    }

    /// Returns the version that a path had; it may be a deletion.
    #[must_use]
    pub fn version_at(&self, view: &dyn StateView, path: &RelPath) -> Option<Version> {
        let mut versions = view.versions_of(path);
        versions.retain(|version| self.includes(version.dot));
        self.state_of(view, path, versions).winner().cloned()
    }

    /// Folds versions of a path, and applies the earlier Discards. A discarded version would otherwise win over a deletion.
    pub(super) fn state_of(&self, view: &dyn StateView, path: &RelPath, versions: Vec<Version>) -> PathState {
        let mut state = PathState::of(versions);
        let mentions = (state.heads.len() > 1)
            .then(|| view.mentions(path))
            .into_iter()
            .flatten();
        for dot in mentions.filter(|dot| self.includes(*dot) && view.version(path, *dot).is_none()) {
            let event = view
                .event(dot.device, dot.seq)
                .and_then(|it| it.event.read_stored().ok());
            if let Some(Item::Discard { drop, .. }) =
                event.as_ref().and_then(|it| it.body.items.get(dot.item as usize))
            {
                state.discard(&Vec::from_iter(
                    drop.iter().filter_map(|dot| view.version(path, *dot)),
                ));
            }
        }
        state
    }
}
