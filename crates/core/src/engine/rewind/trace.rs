//! Follows paths and files through the events after a moment.

use std::collections::{BTreeMap, BTreeSet};

use super::{RewindRequest, below};
use crate::engine::io::StateView;
use crate::fold::{Version, WriteOrder};
use crate::ids::{Dot, ShortId};
use crate::ledger::{DirMove, Item};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Node};

/// A path that an event to take back has written.
#[derive(Debug)]
pub(super) struct Touched {
    /// Where it was then; events that stay may have moved it.
    pub(super) path: RelPath,
    /// The first such write.
    pub(super) first: WriteOrder,
    /// The result of the last one.
    pub(super) result: Option<Entry>,
    /// Whether the last one withdrew an ignored file.
    pub(super) is_withdrawn: bool,
    /// The last write since `first` that stays, and whether one to take back followed it.
    pub(super) other: Option<(Option<Node>, bool)>,
}

/// The path from which a file or directory was first moved.
#[derive(Debug, Clone)]
pub(super) struct Origin {
    pub(super) path: RelPath,
    /// Whether another entry had left that path before.
    pub(super) is_successor: bool,
}

/// Both maps are by present path.
#[derive(Debug, Default)]
pub(super) struct Trace {
    pub(super) touched: BTreeMap<RelPath, Touched>,
    pub(super) origins: BTreeMap<RelPath, Origin>,
    vacated: BTreeSet<RelPath>,
}

/// The authorized file changes of an event.
struct Event {
    order: WriteOrder,
    is_taken: bool,
    is_withdrawal: bool,
    writes: BTreeMap<RelPath, Version>,
    /// The paths of merges, if only some events are taken back. They contain the work of others, and so stay.
    merged: BTreeSet<RelPath>,
    /// Old and new paths.
    moves: Vec<(RelPath, RelPath)>,
    dir_moves: Vec<DirMove>,
}

impl RewindRequest {
    pub(super) fn takes(&self, log: ShortId, seq: u64) -> bool {
        let events = self.events.as_ref().unwrap_or_else(|| self.since.later_events());
        events.get(&log).is_some_and(|range| range.contains(&seq))
    }
}

impl Event {
    fn read(view: &dyn StateView, request: &RewindRequest, log: ShortId, seq: u64) -> Option<Self> {
        let event = view.event(log, seq)?.event.read_stored().ok()?;
        let is_taken = request.takes(log, seq);
        let (mut writes, dir_moves) = (BTreeMap::new(), event.dir_moves());
        for (item, change) in (0..).zip(&event.body.items) {
            if let Item::Put(crate::ledger::Put { path, .. }) | Item::Del { path, .. } = change
                && let Some(version) = view.version(
                    path,
                    Dot {
                        device: log,
                        seq,
                        item,
                    },
                )
                && (!version.standing.fenced || (is_taken && version.entry.is_some()))
            {
                writes.insert(path.clone(), version);
            }
        }
        let moves = event.body.items.iter().filter_map(|item| {
            let Item::Put(put) = item else { return None };
            let from = match &put.moved_from {
                _ if put.entry.node.is_dir() => dir_moves
                    .iter()
                    .find_map(|moved| put.path.rebased(&moved.to, &moved.from))?,
                // A conflict copy that became a file names a path too, but leaves it unchanged.
                from => from.clone().filter(|from| writes.contains_key(from))?,
            };
            let is_written = writes.get(&put.path).is_some_and(|it| !it.standing.fenced);
            (from != put.path && is_written).then(|| (from, put.path.clone()))
        });
        let notes = event
            .merge_notes()
            .into_iter()
            .filter(|_| request.events.is_some());
        let merged = notes.map(|(_, note)| note.path);
        Some(Self {
            order: (event.header.hlc, event.id),
            is_taken,
            merged: merged.collect(),
            is_withdrawal: event.is_withdrawal(),
            moves: moves.collect(),
            writes,
            dir_moves,
        })
    }
}

impl Trace {
    pub(super) fn of(view: &dyn StateView, request: &RewindRequest) -> Self {
        let logs = request.since.later_events().iter();
        let places = logs.flat_map(|(log, later)| later.clone().map(|seq| (*log, seq)));
        let mut events: Vec<_> = places
            .filter_map(|(log, seq)| Event::read(view, request, log, seq))
            .collect();
        events.sort_by_key(|event| event.order);
        let mut trace = Self::default();
        for event in events {
            trace.follow_files(view, request, &event);
            if event.is_taken {
                trace.take(event);
            } else {
                trace.keep(event);
            }
        }
        trace.origins.retain(|path, origin| *path != origin.path);
        trace
    }

    /// Updates the origins. The moves of one event happen at once.
    fn follow_files(&mut self, view: &dyn StateView, request: &RewindRequest, event: &Event) {
        let mut arrived = Vec::new();
        for (from, to) in &event.moves {
            let first = event.is_taken.then(|| Origin {
                path: from.clone(),
                is_successor: self.vacated.contains(from),
            });
            arrived.extend(self.origins.remove(from).or(first).map(|origin| (to, origin)));
            self.vacated.insert(from.clone());
        }
        for (path, version) in &event.writes {
            if version.entry.is_none() {
                self.origins.remove(path);
            }
        }
        for (to, origin) in arrived {
            // A save through a temporary name continues the file that it replaces.
            let is_new = || {
                let then = request.since.version_at(view, &origin.path);
                origin.is_successor || then.is_none_or(|version| version.entry.is_none())
            };
            if !(self.origins.contains_key(to) && is_new()) {
                self.origins.insert(to.clone(), origin);
            }
        }
    }

    fn take(&mut self, event: Event) {
        for (path, version) in event.writes {
            if event.merged.contains(&path) {
                self.keep_write(&path, &version);
                continue;
            }
            let touched = self.touched.entry(path.clone()).or_insert(Touched {
                path,
                first: event.order,
                result: None,
                is_withdrawn: false,
                other: None,
            });
            (touched.result, touched.is_withdrawn) = (version.entry, event.is_withdrawal);
            if let Some((_, is_followed)) = &mut touched.other {
                *is_followed = true;
            }
        }
    }

    /// Applies an event that stays. What it moves is taken back at the new path.
    fn keep(&mut self, mut event: Event) {
        let moves = event.moves.iter();
        let mut moved: Vec<_> = moves
            .filter_map(|(from, to)| Some((to.clone(), from.clone(), self.touched.remove(from)?)))
            .collect();
        for DirMove { from, to } in &event.dir_moves {
            let deleted =
                below(&self.touched, from).filter(|(_, it)| it.result.is_none() && it.other.is_none());
            for path in deleted.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
                let new = path
                    .rebased(from, to)
                    .filter(|new| !self.touched.contains_key(new));
                moved.extend(new.and_then(|new| Some((new, path.clone(), self.touched.remove(&path)?))));
            }
        }
        for (to, from, mut touched) in moved {
            event.writes.remove(&to);
            match self.touched.get_mut(&to) {
                // Moved back, as by an interrupted rewind.
                Some(there) => {
                    there.result = touched.result.take();
                    self.touched.entry(from).or_insert(touched);
                }
                None => drop(self.touched.insert(to, touched)),
            }
        }
        for (path, version) in &event.writes {
            self.keep_write(path, version);
        }
    }

    fn keep_write(&mut self, path: &RelPath, version: &Version) {
        if let Some(touched) = self.touched.get_mut(path).filter(|_| version.origins.is_empty()) {
            let is_followed = touched.other.take().is_some_and(|(_, it)| it);
            touched.other = Some((version.node().cloned(), is_followed));
        }
    }
}
