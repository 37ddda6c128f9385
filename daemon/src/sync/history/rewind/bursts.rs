//! Finds the bursts of a user's work in a log.

use std::collections::BTreeSet;
use std::ops::Range;

use p2p_sync_core::engine::StateView as _;
use p2p_sync_core::engine::rewind::Provenance;
use p2p_sync_core::ids::{DeviceId, ShortId};
use p2p_sync_core::ledger::{Item, VerifiedEvent};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::bursts::{Activity, MAX_GAP_MS};

use p2p_sync_daemon_store::StoreView;

/// The number of earlier bursts that a preview names, and of events that are read to find them.
const NAMED: usize = 5;
const SEARCHED: u64 = 5_000;

/// Consecutive events of a log, and their changes.
pub(super) struct Burst {
    pub(super) events: Range<u64>,
    pub(super) changes: Activity,
}

pub(super) struct Log<'v> {
    view: &'v StoreView,
    pub(super) name: ShortId,
    provenance: Provenance,
}

impl<'v> Log<'v> {
    pub(super) fn new(view: &'v StoreView, name: ShortId) -> Self {
        let provenance = Provenance::of(view, name);
        Self {
            view,
            name,
            provenance,
        }
    }

    /// Returns a device's current log, and its size.
    pub(super) fn of(view: &'v StoreView, device: DeviceId) -> Option<(Self, u64)> {
        let logs = view
            .log_ends()
            .into_iter()
            .filter(|(_, end)| end.author == device);
        let (name, end) = logs.max_by_key(|(_, end)| end.hlc)?;
        Some((Self::new(view, name), end.seq + 1))
    }

    fn read(&self, seq: u64) -> Option<VerifiedEvent> {
        self.view.event(self.name, seq)?.event.read_stored().ok()
    }

    fn activity(&self, seq: u64) -> Option<Activity> {
        let event = self.read(seq).filter(|event| self.provenance.is_users(event))?;
        let mut activity = p2p_sync_item_messages::activity(&event)?;
        activity.is_repeated = activity.is_one_edit()
            && event
                .body
                .items
                .iter()
                .any(|item| self.replaces_recent(item, &event));
        Some(activity)
    }

    /// Returns whether an item replaces a file that this device saved moments ago. A rewind or restore is no save.
    fn replaces_recent(&self, item: &Item, event: &VerifiedEvent) -> bool {
        let Item::Put(put) = item else { return false };
        let mut own = put
            .base
            .iter()
            .filter(|dot| dot.device == self.name && !put.entry.node.is_dir());
        own.any(|dot| {
            self.read(dot.seq)
                .filter(|it| it.header.wall_ms.abs_diff(event.header.wall_ms) <= MAX_GAP_MS)
                .is_some_and(|it| !p2p_sync_item_messages::activity(&it).is_some_and(|it| it.is_way_back()))
        })
    }

    /// Returns the last burst that changed something at or below a path, among some events.
    pub(super) fn latest(&self, events: Range<u64>, path: Option<&RelPath>) -> Option<Burst> {
        let is_wanted = |it: Activity| path.is_none_or(|path| it.touches(path.as_bytes()));
        self.around(
            events
                .rev()
                .find(|seq| self.activity(*seq).is_some_and(is_wanted))?,
        )
    }

    /// Returns the burst at an event. One without file changes stands for the burst before it, as in a row of the log.
    pub(super) fn at(&self, seq: u64) -> Option<Burst> {
        let time_ms = self.read(seq)?.header.wall_ms;
        let is_near = |at: &u64| {
            self.read(*at)
                .is_some_and(|it| it.header.wall_ms.abs_diff(time_ms) <= MAX_GAP_MS)
        };
        self.around(
            (0..=seq)
                .rev()
                .take_while(is_near)
                .find(|at| self.activity(*at).is_some())?,
        )
    }

    /// Returns the events with file changes after one, or before it, the nearest first.
    fn neighbours(&self, seq: u64, is_later: bool) -> impl Iterator<Item = (u64, Activity)> {
        let next = move |at: &u64| if is_later { Some(at + 1) } else { at.checked_sub(1) };
        std::iter::successors(next(&seq), next)
            .take_while(|at| self.view.event(self.name, *at).is_some())
            .filter_map(|at| Some((at, self.activity(at)?)))
    }

    /// Returns the events around one that join it, and make the same kind of change.
    fn run(&self, seq: u64) -> Option<Burst> {
        let (mut ends, mut changes) = ([seq; 2], self.activity(seq)?);
        for (end, is_later) in ends.iter_mut().zip([false, true]) {
            let mut last = self.activity(seq)?;
            for (at, next) in self.neighbours(seq, is_later) {
                if !last.joins(&next) || !last.is_like(&next) {
                    break;
                }
                changes.extend(&next);
                (*end, last) = (at, next);
            }
        }
        let events = ends[0]..ends[1] + 1;
        Some(Burst { events, changes })
    }

    /// Joins runs of different kinds, as long as they change different files.
    fn around(&self, seq: u64) -> Option<Burst> {
        let Burst {
            mut events,
            mut changes,
        } = self.run(seq)?;
        for is_later in [false, true] {
            let joining = |end: u64| {
                let (at, next) = self.neighbours(end, is_later).next()?;
                self.activity(end)?.joins(&next).then(|| self.run(at))?
            };
            while let Some(run) = joining(if is_later { events.end - 1 } else { events.start })
                && run.changes.is_apart_from(&changes)
            {
                changes.extend(&run.changes);
                events = events.start.min(run.events.start)..events.end.max(run.events.end);
            }
        }
        Some(Burst { events, changes })
    }

    /// Returns the bursts before one, newest first. Of those that only save the same files, it keeps the newest.
    pub(super) fn before(&self, burst: &Burst, path: Option<&RelPath>) -> Vec<Burst> {
        let first = burst.events.start.saturating_sub(SEARCHED);
        let next = |later: &Burst| self.latest(first..later.events.start, path);
        let (mut found, mut saved) = (Vec::new(), BTreeSet::new());
        let mut current = next(burst);
        while let Some(burst) = current.filter(|_| found.len() < NAMED) {
            current = next(&burst);
            if burst
                .changes
                .only_edits()
                .is_none_or(|paths| saved.insert(paths.clone()))
            {
                found.push(burst);
            }
        }
        found
    }
}
