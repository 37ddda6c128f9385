//! Traces files and directories through renames, for the features that read history (docs/internals/moves.md).
//!
//! The ledger stores versions by path, and a rename or carry writes a new version with the mover as its author. Questions about a
//! file's past, or about what an author knew, must be answered from the versions under its former names.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::io::StateView;
use crate::engine::replica::dir_moves::{DatedMove, DirMoves, is_trash};
use crate::fold::Version;
use crate::ids::Dot;
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// The maximum number of renames that one search follows.
const MAX_RENAMES: usize = 1_024;

/// Returns the versions that a file had under other names, by name. A file that was deleted before its directory was renamed is
/// found under its path in the new directory.
#[must_use]
pub fn former_versions(view: &dyn StateView, path: &RelPath) -> BTreeMap<RelPath, Vec<Version>> {
    let renames = DirMoves::stored(view, |_| true);
    let mut found: BTreeMap<RelPath, BTreeMap<Dot, Version>> = BTreeMap::new();
    let mut visited = BTreeSet::new();
    let mut open = vec![(path.clone(), view.versions_of(path), Hlc::from_bits(u64::MAX))];
    while let Some((name, versions, until)) = open.pop() {
        let with_dir = renames.iter().filter(|(.., at)| *at < until);
        let with_dir = with_dir.filter_map(|(from, to, at)| Some((name.rebased(to, from)?, *at, None)));
        let alone = versions
            .iter()
            .filter_map(|moved| Some((moved_from(view, &name, moved)?, moved.hlc, Some(moved))));
        for (from, at, moved) in with_dir.chain(alone) {
            if visited.len() >= MAX_RENAMES || !visited.insert((from.clone(), at, moved.map(|it| it.dot))) {
                continue;
            }
            let there = view.versions_of(&from);
            let last = match moved {
                Some(moved) => source(&there, moved).filter(|source| has_left(source, moved, &there)),
                None => (there.iter().filter(|version| version.hlc < at))
                    .max_by_key(|version| version.order())
                    .filter(|last| !is_move(view, last)),
            };
            if last.is_none() && moved.is_some() {
                continue;
            }
            let mut new = last.map_or_else(Vec::new, |last| related(view, last, at, &there));
            let known = found.entry(from.clone()).or_default();
            new.retain(|version| known.insert(version.dot, version.clone()).is_none());
            open.push((from, new, at));
        }
    }
    found.retain(|name, versions| name != path && !versions.is_empty());
    let names = found.into_iter();
    names
        .map(|(name, versions)| (name, versions.into_values().collect()))
        .collect()
}

/// Returns the path and version in which a user wrote the content of a version; the version itself if it was not moved.
pub(super) fn original(view: &dyn StateView, path: &RelPath, version: &Version) -> (RelPath, Version) {
    let steps = std::iter::successors(Some((path.clone(), version.clone())), |(path, moved)| {
        let from = moved_from(view, path, moved)?;
        let there = view.versions_of(&from);
        let source = source(&there, moved).filter(|source| source.node() == moved.node())?;
        Some((from, source.clone()))
    });
    let first = steps.take(MAX_RENAMES).last();
    first.unwrap_or_else(|| (path.clone(), version.clone()))
}

pub(super) fn item(view: &dyn StateView, dot: Dot) -> Option<Item> {
    view.event(dot.device, dot.seq)?.item(dot.item)
}

fn moved_from(view: &dyn StateView, path: &RelPath, version: &Version) -> Option<RelPath> {
    match item(view, version.dot)? {
        Item::Put(put) => put.moved_from.filter(|from| from != path),
        _ => None,
    }
}

fn is_move(view: &dyn StateView, version: &Version) -> bool {
    version.entry.is_none()
        && matches!(item(view, version.dot), Some(Item::Del { moved_to, .. }) if moved_to.is_some())
}

/// Returns the version that was moved: the newest earlier one with that content, or else the one that the move deleted.
fn source<'v>(there: &'v [Version], moved: &Version) -> Option<&'v Version> {
    let earlier = || there.iter().filter(|it| it.hlc < moved.hlc && it.entry.is_some());
    let equal = earlier().filter(|version| version.node() == moved.node());
    equal.max_by_key(|version| version.order()).or_else(|| {
        let deletion = there.iter().find(|version| version.event == moved.event)?;
        earlier().find(|version| deletion.base.contains(&version.dot))
    })
}

/// Returns whether a file left its old path. A conflict copy that became a separate file also names a path, but that file stays.
fn has_left(source: &Version, moved: &Version, there: &[Version]) -> bool {
    there
        .iter()
        .any(|next| next.event == moved.event || (next.entry.is_none() && next.base.contains(&source.dot)))
}

/// Returns the versions before `until` that are connected to `start` by their bases. A rename ends the connection, because a
/// later file at that path is a different one.
fn related(view: &dyn StateView, start: &Version, until: Hlc, there: &[Version]) -> Vec<Version> {
    let candidates = there.iter().filter(|it| it.hlc < until && !is_move(view, it));
    let mut unvisited: BTreeMap<Dot, &Version> = candidates.map(|version| (version.dot, version)).collect();
    let mut successors: BTreeMap<Dot, Vec<Dot>> = BTreeMap::new();
    for version in unvisited.values() {
        for base in &version.base {
            successors.entry(*base).or_default().push(version.dot);
        }
    }
    let (mut found, mut open) = (Vec::new(), vec![start.dot]);
    while let Some(dot) = open.pop() {
        if let Some(version) = unvisited.remove(&dot) {
            open.extend(&version.base);
            open.extend(successors.remove(&dot).unwrap_or_default());
            found.push(version.clone());
        }
    }
    found
}

/// The directory renames since a point in time.
#[derive(Debug)]
pub struct DirRenames(Vec<DatedMove>);

impl DirRenames {
    /// Reads the renames at or after a time, in milliseconds since 1970.
    #[must_use]
    pub fn since(view: &dyn StateView, time_ms: u64) -> Self {
        let mut renames = DirMoves::stored(view, |_| true);
        renames.retain(|(.., at)| at.wall_ms() >= time_ms);
        Self(renames)
    }

    /// Reads the renames of the events that `is_later` selects by their first item.
    #[must_use]
    pub fn of(view: &dyn StateView, is_later: impl Fn(Dot) -> bool) -> Self {
        Self(DirMoves::stored(view, is_later))
    }

    /// Returns the path that an entry had at that time, as far as directory renames changed it.
    #[must_use]
    pub fn path_then(&self, path: &RelPath) -> RelPath {
        rewind(&self.0, path)
    }

    /// Returns the present path of each renamed directory, by its path at that time. Moves to a trash directory are left out.
    #[must_use]
    pub fn directories(&self) -> BTreeMap<RelPath, RelPath> {
        let sources = self.0.iter().enumerate();
        let sources = sources.map(|(at, (from, ..))| rewind(&self.0[..at], from));
        let forward = || self.0.iter().map(|(from, to, at)| (from, to, *at));
        let pairs = sources.map(|then| (follow(forward(), &then), then));
        pairs
            .filter(|(now, then)| now != then && !is_trash(now))
            .map(|(now, then)| (then, now))
            .collect()
    }
}

fn rewind(renames: &[DatedMove], path: &RelPath) -> RelPath {
    follow(renames.iter().rev().map(|(from, to, at)| (to, from, *at)), path)
}

/// Applies renames in order. Those of one event happened at once, so only one of them applies.
fn follow<'r>(renames: impl Iterator<Item = (&'r RelPath, &'r RelPath, Hlc)>, path: &RelPath) -> RelPath {
    let (mut path, mut last) = (path.clone(), None);
    for (from, to, at) in renames {
        if last != Some(at)
            && let Some(next) = path.rebased(from, to)
        {
            (path, last) = (next, Some(at));
        }
    }
    path
}
