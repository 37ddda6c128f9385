//! The directory moves in the ledger, and which versions each of them applies to.
//!
//! A move applies to a version below its old path if the version was written in the directory that was moved, and not in a
//! later directory of the same name. Causality decides this, so it does not depend on the order in which events arrive. The
//! exceptions are what a device publishes between receiving events and installing them: its work after another device's move
//! (`late`), and its own move after other devices' work.

pub(in crate::engine) mod late;

use std::collections::{BTreeMap, BTreeSet};

use self::late::Lateness;
use super::Replica;
use crate::encoding::ShapeError;
use crate::engine::codec;
use crate::engine::codec::Format;
use crate::engine::context::{Context, Store};
use crate::engine::io::StateView;
use crate::fold::Version;
use crate::ids::Dot;
use crate::ledger::{DirMove, Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// Setting: the most recent moves. CBOR: `[2, [[from bstr, to bstr, dot, hlc uint, vacated bool, [uninstalled dot …]] …]]`.
/// Format 1 lacks the last field.
const DIR_MOVES: &str = "dir_moves";

/// The number of moves that are kept. A file written concurrently with an older move stays at its old path.
const MAX_MOVES: usize = 4_096;

/// An item and the clock of its event.
pub(in crate::engine) type At = (Dot, Hlc);

/// A recorded move.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Recorded {
    pub(in crate::engine) from: RelPath,
    pub(in crate::engine) to: RelPath,
    /// The first item of its event.
    pub(in crate::engine) at: At,
    /// Whether the event deleted the old path. It does not if the user created a new directory there at once.
    vacated: bool,
    /// If this device made the move: the first items of the events that it had received, but not installed in the directory.
    uninstalled: BTreeSet<Dot>,
    /// Not stored.
    lateness: Lateness,
}

/// The recorded moves, by old path.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::engine) struct DirMoves(BTreeMap<RelPath, Vec<Recorded>>);

type Stored = (Format<2>, Vec<(RelPath, RelPath, Dot, Hlc, bool, BTreeSet<Dot>)>);

type StoredV1 = (Format<1>, Vec<(RelPath, RelPath, Dot, Hlc, bool)>);

impl DirMoves {
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = settings.get(DIR_MOVES);
        stored
            .and_then(|bytes| Self::from_bytes(bytes).ok())
            .unwrap_or_default()
    }

    /// Returns the durable moves, oldest first. A move that fills several events is listed once.
    pub(in crate::engine) fn stored(view: &dyn StateView, filter: impl Fn(Dot) -> bool) -> Vec<DatedMove> {
        let stored = view.setting(DIR_MOVES);
        let moves = stored.and_then(|bytes| Self::from_bytes(&bytes).ok());
        let mut renames = Vec::new();
        for moves in moves.unwrap_or_default().0.values() {
            let firsts = moves
                .chunk_by(|last, next| next.continues(last))
                .flat_map(<[_]>::first)
                .filter(|moved| filter(moved.at.0));
            renames.extend(firsts.map(|moved| (moved.from.clone(), moved.to.clone(), moved.at.1)));
        }
        renames.sort_by_key(|(.., at)| *at);
        renames
    }

    /// Records the authorized moves of an applied event, and returns the old paths of those that do not merely continue
    /// a move of the previous event. `drafted` is given for an event that this device has just written, with the uninstalled
    /// events of each moved directory at the time when its rename was complete.
    pub(in crate::engine) fn record(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        mut drafted: Option<&mut BTreeMap<RelPath, BTreeSet<Dot>>>,
        replica: &Replica,
        cx: &mut Context<'_>,
    ) -> Vec<RelPath> {
        let dot = Dot {
            device: log.name,
            seq: event.header.seq,
            item: 0,
        };
        let (mut sources, mut has_changed) = (Vec::new(), false);
        for DirMove { from, to } in replica.authorized_moves(event, log) {
            let deletes = |item: &Item| matches!(item, Item::Del { path, .. } if *path == from);
            let vacated = event.body.items.iter().any(deletes) || !cx.store().is_live(&from);
            let mut moved = Recorded {
                from,
                to,
                at: (dot, event.header.hlc),
                vacated,
                uninstalled: BTreeSet::new(),
                lateness: Lateness::default(),
            };
            let last = self.0.get(&moved.from).and_then(|moves| moves.last());
            if !last.is_some_and(|last| moved.continues(last)) {
                sources.push(moved.from.clone());
                if let Some(earlier) = drafted.as_mut().map(|drafted| drafted.remove(&moved.from))
                    && !vacated
                {
                    moved.uninstalled = uninstalled_events(&moved.from, replica, cx.store());
                    moved.uninstalled.extend(earlier.unwrap_or_default());
                }
            }
            has_changed = true;
            self.insert(moved);
        }
        if has_changed {
            let mut all: Vec<Recorded> = std::mem::take(&mut self.0).into_values().flatten().collect();
            all.sort_by_key(|moved| moved.at.1);
            let excess = all.len().saturating_sub(MAX_MOVES);
            all.into_iter().skip(excess).for_each(|moved| self.insert(moved));
            cx.pending.set_setting(DIR_MOVES, Some(self.to_bytes()));
        }
        sources
    }

    fn insert(&mut self, moved: Recorded) {
        self.0.entry(moved.from.clone()).or_default().push(moved);
    }

    pub(in crate::engine) fn all(&self) -> impl Iterator<Item = &Recorded> {
        self.0.values().flatten()
    }

    /// Returns the moves of a path and of the directories above it, innermost first.
    fn covering(&self, path: &RelPath) -> impl Iterator<Item = &Recorded> + use<'_> {
        let first = (!self.0.is_empty()).then(|| path.clone());
        let dirs = std::iter::successors(first, RelPath::parent);
        dirs.filter_map(|dir| self.0.get(&dir)).flatten()
    }

    /// Returns the innermost move by which the event of an item moved a path with its directory.
    pub(in crate::engine) fn move_in_event(&self, path: &RelPath, item: Dot) -> Option<&Recorded> {
        self.covering(path)
            .find(|moved| moved.at.0 == Dot { item: 0, ..item })
    }

    /// Returns whether an item is in the event that moved a directory above its path and put another in its place.
    pub(in crate::engine) fn is_in_successor(&self, path: &RelPath, item: Dot) -> bool {
        self.move_in_event(path, item).is_some_and(|moved| !moved.vacated)
    }

    /// Returns whether a directory at or above a path was ever moved.
    pub(in crate::engine) fn covers(&self, path: &RelPath) -> bool {
        self.covering(path).next().is_some()
    }

    /// Returns the paths at or above `path` from which a directory was moved, and where none was published since.
    pub(in crate::engine) fn vacated(&self, path: &RelPath, store: Store<'_>) -> Vec<RelPath> {
        let moves = self
            .covering(path)
            .filter(|moved| moved.vacated && !store.is_live(&moved.from));
        moves.map(|moved| moved.from.clone()).collect()
    }

    /// Returns whether a move may apply to a write in the last event of a log. This is a cheap filter for [`Self::route`].
    pub(in crate::engine) fn may_apply(&self, path: &RelPath, log: &LogState, store: Store<'_>) -> bool {
        self.covering(path).any(|moved| {
            let (dot, hlc) = moved.at;
            let is_recreated = || {
                let state = store.path_state(&moved.from).unwrap_or_default();
                state
                    .winner()
                    .is_some_and(|dir| is_creation(dir) && dir.hlc >= hlc)
            };
            !log.has_seen(dot.device, dot.seq)
                || moved.lateness.is_any()
                || (moved.vacated && !is_recreated())
        })
    }

    /// Returns the path that an entry has after all moves that apply to it, and the first of them. `written` is the item that
    /// wrote the entry; `None` for an entry that is not in the ledger.
    pub(in crate::engine) fn route(
        &self,
        path: &RelPath,
        written: Option<At>,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<(RelPath, &Recorded)> {
        self.route_outside(path, None, written, replica, store)
    }

    /// Like [`Self::route`], but starts with a move of a directory above `inner`.
    pub(in crate::engine) fn route_outside(
        &self,
        path: &RelPath,
        inner: Option<&RelPath>,
        written: Option<At>,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<(RelPath, &Recorded)> {
        let applies = |moved: &Recorded, at| self.applies(moved, at, replica, store);
        let is_outside = |moved: &Recorded| inner.is_none_or(|inner| inner.is_below(&moved.from));
        let first = self
            .covering(path)
            .filter(|moved| is_outside(moved) && applies(moved, written));
        let first = first.min_by_key(|moved| moved.at.1)?;
        Some((self.follow(path, first, replica, store)?, first))
    }

    /// Returns the path of an entry after the moves that were made with knowledge of an item, even if its name is in use again.
    pub(in crate::engine) fn route_after(
        &self,
        path: &RelPath,
        item: At,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let is_later =
            |moved: &&Recorded| moved.is_authorized(replica) && replica.is_before(item, moved.at, store);
        let first = self
            .covering(path)
            .filter(is_later)
            .min_by_key(|moved| moved.at.1)?;
        self.follow(path, first, replica, store)
    }

    /// Returns the path of an entry after a move and those that continue it.
    fn follow(
        &self,
        path: &RelPath,
        first: &Recorded,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let applies = |moved: &Recorded, at| self.applies(moved, at, replica, store);
        let mut to = path.clone();
        let mut taken: Vec<At> = Vec::new();
        let mut next = Some(first);
        while let Some(step) = next {
            to = step.new_path(&to)?;
            taken.push(self.beginning(step));
            let continues = |moved: &&Recorded| {
                let is_later = || moved.is_authorized(replica) && replica.is_before(step.at, moved.at, store);
                !taken.contains(&self.beginning(moved)) && (is_later() || applies(moved, Some(step.at)))
            };
            next = self
                .covering(&to)
                .filter(continues)
                .min_by_key(|moved| moved.at.1);
        }
        // Two directories that were moved into each other would pass an entry back and forth forever.
        let is_cycle = to == *path || self.covering(&to).any(|moved| applies(moved, None));
        (!is_cycle).then_some(to)
    }

    /// Returns the first event of a move that fills several. Otherwise the later events of a swap would read as its reversal.
    fn beginning(&self, moved: &Recorded) -> At {
        let moves = self.0.get(&moved.from).map_or(&[][..], Vec::as_slice);
        let mut earlier = &moves[..moves.partition_point(|other| other.at.1 < moved.at.1)];
        let mut first = moved;
        while let [rest @ .., last] = earlier
            && first.continues(last)
        {
            (earlier, first) = (rest, last);
        }
        first.at
    }

    /// Returns whether an entry below the old path of a move was written in the directory that was moved.
    fn applies(&self, moved: &Recorded, written: Option<At>, replica: &Replica, store: Store<'_>) -> bool {
        let is_late = written.is_some_and(|at| moved.is_late(at.0, replica));
        let writer_saw = |other: At| {
            if is_late && !replica.is_own(other.0.device) {
                return false;
            }
            written.is_none_or(|at| {
                (other.0.device, other.0.seq) == (at.0.device, at.0.seq)
                    || replica.is_before(other, at, store)
            })
        };
        let mover_saw = |other: At| replica.is_before(other, moved.at, store);
        let mover_had = |at: At| mover_saw(at) && !moved.uninstalled.contains(&Dot { item: 0, ..at.0 });
        let is_concurrent = || !writer_saw(moved.at) && !written.is_some_and(mover_had);
        if !moved.is_authorized(replica) || !(moved.vacated || is_concurrent()) {
            return false;
        }
        // A new directory has a version of its own, unless it directly replaced one that was moved away.
        let created = store.versions_of(&moved.from).into_values().filter(is_creation);
        let replaced = self
            .covering(&moved.from)
            .filter(|other| !other.vacated && other.at != moved.at);
        let mut new_dirs = created
            .map(|dir| (dir.dot, dir.hlc))
            .chain(replaced.map(|other| other.at));
        !new_dirs.any(|at| !mover_saw(at) && writer_saw(at))
    }

    fn to_bytes(&self) -> Vec<u8> {
        let rows = self.0.values().flatten().cloned();
        let rows = rows.map(|it| (it.from, it.to, it.at.0, it.at.1, it.vacated, it.uninstalled));
        codec::encode::<Stored>(&(Format, rows.collect()))
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let migrate = |(from, to, dot, hlc, vacated)| (from, to, dot, hlc, vacated, BTreeSet::new());
        let rows = match codec::decode::<StoredV1>(bytes) {
            Ok((_, rows)) => rows.into_iter().map(migrate).collect(),
            Err(_) => codec::decode::<Stored>(bytes)?.1,
        };
        let mut moves = Self::default();
        for (from, to, dot, hlc, vacated, uninstalled) in rows {
            moves.insert(Recorded {
                from,
                to,
                at: (dot, hlc),
                vacated,
                uninstalled,
                lateness: Lateness::default(),
            });
        }
        Ok(moves)
    }
}

impl Recorded {
    /// Returns where the move takes a path.
    pub(in crate::engine) fn new_path(&self, path: &RelPath) -> Option<RelPath> {
        path.rebased(&self.from, &self.to)
    }

    fn continues(&self, last: &Self) -> bool {
        let is_next = self.at.0.device == last.at.0.device && self.at.0.seq == last.at.0.seq + 1;
        is_next && self.to == last.to && self.vacated == last.vacated
    }

    /// Returns whether the move came before an item.
    pub(in crate::engine) fn is_before(&self, item: At, replica: &Replica, store: Store<'_>) -> bool {
        replica.is_before(self.at, item, store)
    }

    /// Returns whether the author could write both paths. A later removal can change the answer.
    fn is_authorized(&self, replica: &Replica) -> bool {
        replica.may_have_moved(self.at.0, &self.from, &self.to)
    }
}

/// A directory rename: the old path, the new path, and the clock of its event.
pub(in crate::engine) type DatedMove = (RelPath, RelPath, Hlc);

impl Replica {
    /// Returns the directory moves that the last event of a log records and that its author was allowed to make.
    pub(in crate::engine) fn authorized_moves(&self, event: &VerifiedEvent, log: &LogState) -> Vec<DirMove> {
        let dot = Dot {
            device: log.name,
            seq: event.header.seq,
            item: 0,
        };
        let mut moves = event.dir_moves();
        moves.retain(|moved| self.may_have_moved(dot, &moved.from, &moved.to));
        moves
    }

    fn may_have_moved(&self, dot: Dot, from: &RelPath, to: &RelPath) -> bool {
        self.may_have_written(dot, from) && self.may_have_written(dot, to)
    }
}

/// Returns the first items of other devices' events that wrote entries in a directory which are not on this disk.
pub(in crate::engine) fn uninstalled_events(
    dir: &RelPath,
    replica: &Replica,
    store: Store<'_>,
) -> BTreeSet<Dot> {
    let mut events = BTreeSet::new();
    for path in store.live_within(dir) {
        let row = store.installed(&path);
        let is_uninstalled = |version: &&Version| {
            let node = version.node().filter(|_| !replica.is_own(version.dot.device));
            node.is_some_and(|node| row.as_ref().is_none_or(|row| row.entry.node != *node))
        };
        let state = store.path_state(&path).unwrap_or_default();
        events.extend(state.standing().filter(is_uninstalled).map(|version| Dot {
            item: 0,
            ..version.dot
        }));
    }
    events
}

/// Returns whether a version creates an entry, as opposed to deleting one or changing its metadata.
pub(in crate::engine) fn is_creation(version: &Version) -> bool {
    version.entry.is_some() && version.origins.is_empty()
}

/// Returns whether a path is in a trash directory: a user who moves a file there gives it up, and an edit takes precedence.
pub(in crate::engine) fn is_trash(path: &RelPath) -> bool {
    path.components().any(|name| {
        name.get(..6)
            .is_some_and(|start| start.eq_ignore_ascii_case(b".trash"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() {
        let bytes = b"\x82\x01\x81\x85\x41a\x41b\x83\x4812345678\x03\x00\x07\xf5";
        let moves = DirMoves::from_bytes(bytes).unwrap();
        let moved = moves.covering(&RelPath::parse("a/x").unwrap()).next().unwrap();
        assert_eq!(
            (moved.to.as_bytes(), moved.at.0.seq, moved.vacated),
            (&b"b"[..], 3, true)
        );
        let migrated = b"\x82\x02\x81\x86\x41a\x41b\x83\x4812345678\x03\x00\x07\xf5\x80";
        assert_eq!(moves.to_bytes(), migrated);
        let current =
            b"\x82\x02\x81\x86\x41a\x41b\x83\x4812345678\x03\x00\x07\xf4\x81\x83\x4887654321\x02\x00";
        assert_eq!(DirMoves::from_bytes(current).unwrap().to_bytes(), current);
    }
}
