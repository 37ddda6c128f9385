//! Follows paths and files through the events after a moment.

use std::collections::{BTreeMap, BTreeSet};

use super::{Provenance, RewindRequest, below, is_dir};
use crate::engine::io::StateView;
use crate::fold::{Version, WriteOrder};
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::annotation::Circumstances;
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
    /// Whether one of them did more than move the file.
    pub(super) is_edited: bool,
    /// Whether an event that stays has renamed the file itself.
    pub(super) is_renamed: bool,
    /// The last write since `first` that stays, also under a former name, and whether one to take back followed it.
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
    /// The contents that events to take back have written, and not just moved or touched.
    pub(super) written: BTreeSet<ContentHash>,
    /// The contents that other events have written, each with its last path.
    pub(super) by_others: BTreeMap<ContentHash, RelPath>,
    /// The versions that events to take back have discarded.
    pub(super) discarded: Vec<(RelPath, Dot)>,
    /// The versions of the requested events that stay: a daemon's own, and those in `saved_before`.
    pub(super) spared: BTreeSet<Dot>,
    /// The files that a start found with dates before the requested time.
    pub(super) saved_before: BTreeSet<RelPath>,
    /// The logs with a change that was seen as it happened. Whatever their later starts find is newer than that.
    watching: BTreeSet<ShortId>,
}

/// The authorized file changes of an event.
struct Event {
    log: ShortId,
    order: WriteOrder,
    facts: Circumstances,
    is_taken: bool,
    is_withdrawal: bool,
    /// Whether it is part of a rewind, which may be an interrupted attempt at the same request.
    is_rewind: bool,
    writes: BTreeMap<RelPath, Version>,
    /// The paths of merges, if only some events are taken back. They contain the work of others, and so stay.
    merged: BTreeSet<RelPath>,
    /// Old and new paths.
    moves: Vec<(RelPath, RelPath)>,
    dir_moves: Vec<DirMove>,
    discarded: Vec<(RelPath, Dot)>,
}

impl RewindRequest {
    pub(super) fn takes(&self, log: ShortId, seq: u64) -> bool {
        let events = self.events.as_ref().unwrap_or_else(|| self.since.later_events());
        events.get(&log).is_some_and(|range| range.contains(&seq))
    }
}

impl Event {
    fn read(
        view: &dyn StateView,
        request: &RewindRequest,
        log: ShortId,
        seq: u64,
        provenance: Option<Provenance>,
    ) -> Option<Self> {
        let event = view.event(log, seq)?.event.read_stored().ok()?;
        let is_taken = request.takes(log, seq) && provenance.is_none_or(|it| it.is_users(&event));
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
        let merged: BTreeSet<RelPath> = notes.map(|(_, note)| note.path).collect();
        let discarded = event.body.items.iter().flat_map(|item| match item {
            Item::Discard { path, drop } if !merged.contains(path) => {
                drop.iter().map(|dot| (path.clone(), *dot)).collect()
            }
            _ => Vec::new(),
        });
        Some(Self {
            log,
            facts: event.annotations().pop().unwrap_or_default(),
            discarded: discarded.collect(),
            order: (event.header.hlc, event.id),
            is_taken,
            merged,
            is_withdrawal: event.is_withdrawal(),
            is_rewind: event.is_rewind(),
            moves: moves.collect(),
            writes,
            dir_moves,
        })
    }
}

impl Trace {
    pub(super) fn of(view: &dyn StateView, request: &RewindRequest) -> Self {
        let mut events = Vec::new();
        for (log, later) in request.since.later_events() {
            let is_selected = request.events.as_ref().is_some_and(|it| it.contains_key(log));
            let provenance = is_selected.then(|| Provenance::of(view, *log));
            events.extend(
                later
                    .clone()
                    .filter_map(|seq| Event::read(view, request, *log, seq, provenance)),
            );
        }
        events.sort_by_key(|event| event.order);
        let mut trace = Self::default();
        for mut event in events {
            trace.spare(view, request, &mut event);
            trace.follow_files(view, request, &event);
            if event.is_taken {
                trace.note_written(view, &event);
                trace.take(event);
            } else {
                trace.keep(event);
            }
        }
        trace.origins.retain(|path, origin| *path != origin.path);
        trace
    }

    /// Notes the writes that stay although the request names their event, and takes them out of an event to take back.
    fn spare(&mut self, view: &dyn StateView, request: &RewindRequest, event: &mut Event) {
        if !event.facts.is_from_start
            && !event.facts.is_automatic
            && !event.writes.values().all(|it| is_dir(it.entry.as_ref()))
        {
            self.watching.insert(event.log);
        }
        if !event.is_taken {
            let requested = event
                .writes
                .values()
                .map(|it| it.dot)
                .filter(|it| request.takes(it.device, it.seq));
            return self.spared.extend(requested);
        }
        let time_ms = request
            .time_ms
            .filter(|_| event.facts.is_from_start && !self.watching.contains(&event.log));
        let moved: BTreeSet<&RelPath> = event.moves.iter().map(|(_, to)| to).collect();
        let is_early = |path: &RelPath, version: &mut Version| {
            let file = version.entry.as_ref().filter(|it| it.node.content().is_some());
            let Some((saved_ms, time_ms)) = file.map(|it| it.mtime_ns / 1_000_000).zip(time_ms) else {
                return false;
            };
            // A date that precedes the replaced version was copied, and says nothing.
            let mut replaced = version
                .base
                .iter()
                .filter_map(|dot| view.version(path, *dot)?.entry);
            saved_ms < time_ms.cast_signed()
                && replaced.all(|it| it.mtime_ns / 1_000_000 < saved_ms)
                && !moved.contains(path)
                && !self.touched.contains_key(path)
        };
        for (path, version) in event.writes.extract_if(.., is_early) {
            self.spared.insert(version.dot);
            self.saved_before.insert(path);
        }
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
            // A deletion that stays also holds at the file's former path.
            if version.entry.is_none()
                && let Some(origin) = self.origins.remove(path)
                && !(event.is_taken || event.is_rewind || origin.is_successor)
                && let Some(home) = self.touched.get_mut(&origin.path)
            {
                home.other = Some((None, true));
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

    fn note_written(&mut self, view: &dyn StateView, event: &Event) {
        let is_unchanged = |(from, to): &&(RelPath, RelPath)| {
            let bases = event.writes.get(from).into_iter().flat_map(|it| &it.base);
            let mut before = bases.filter_map(|dot| view.version(from, *dot)).peekable();
            before.peek().is_none()
                || before.any(|it| it.node() == event.writes.get(to).and_then(Version::node))
        };
        let moved: BTreeSet<&RelPath> = event
            .moves
            .iter()
            .filter(is_unchanged)
            .map(|(_, to)| to)
            .collect();
        let writes = event
            .writes
            .iter()
            .filter(|(path, it)| it.origins.is_empty() && !moved.contains(path));
        self.written
            .extend(writes.filter_map(|(_, it)| it.node()?.content()));
    }

    fn take(&mut self, mut event: Event) {
        self.discarded.append(&mut event.discarded);
        // A moved file takes along what has happened to it.
        let past = |from: &RelPath| {
            let touched = self.touched.get(from);
            let other = touched
                .and_then(|it| it.other.clone())
                .filter(|(node, _)| node.is_some());
            (touched.is_some_and(|it| it.is_edited), other)
        };
        let mut moved: BTreeMap<&RelPath, _> =
            event.moves.iter().map(|(from, to)| (to, past(from))).collect();
        for (path, version) in event.writes {
            if event.merged.contains(&path) {
                self.keep_write(&path, &version);
                continue;
            }
            let (is_edited, other) = moved.remove(&path).unwrap_or((version.entry.is_some(), None));
            let touched = self.touched.entry(path.clone()).or_insert(Touched {
                path,
                first: event.order,
                result: None,
                is_withdrawn: false,
                is_edited: false,
                is_renamed: false,
                other: None,
            });
            (touched.result, touched.is_withdrawn) = (version.entry, event.is_withdrawal);
            touched.is_edited |= is_edited;
            touched.other = other.or(touched.other.take());
            if let Some((_, is_followed)) = &mut touched.other {
                *is_followed = true;
            }
        }
    }

    /// Applies an event that stays. What it moves is taken back at the new path.
    fn keep(&mut self, mut event: Event) {
        let contents = event
            .writes
            .iter()
            .filter(|(_, it)| it.origins.is_empty() && event.moves.is_empty());
        let contents = contents.filter_map(|(path, it)| Some((it.node()?.content()?, path.clone())));
        self.by_others
            .extend(contents.filter(|(hash, _)| !self.written.contains(hash)));
        // A carry into a directory whose rename is taken back only writes its version there.
        let is_carry = |to: &RelPath| event.facts.is_automatic && self.touched.contains_key(to);
        let moves: Vec<_> = event.moves.iter().filter(|(_, to)| !is_carry(to)).collect();
        let moves = moves.into_iter();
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
            let is_carried = event.dir_moves.iter().any(|it| from.is_within(&it.from));
            touched.is_renamed |= !(is_carried || event.is_rewind || event.facts.is_automatic);
            // A file may have been edited along with its move.
            let is_same = |it: &Version| it.node() == touched.result.as_ref().map(|it| &it.node);
            if event.writes.get(&to).is_some_and(is_same) {
                event.writes.remove(&to);
            }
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
