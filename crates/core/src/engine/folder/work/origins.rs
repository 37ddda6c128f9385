//! Finds where the entries of a renamed directory are on this disk, so that an install can preserve their local attributes.

use std::collections::{BTreeMap, BTreeSet};

use super::{Need, Work};
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::io::{InstallAction, InstallJob};
use crate::engine::replica::dir_moves::{DirMoves, Recorded};
use crate::fold::Version;
use crate::ids::Dot;
use crate::rel_path::RelPath;

/// The number of entries by which a rename without a record is recognized.
const SAMPLE: usize = 16;

/// The recorded moves, by new path.
struct Arrivals<'m>(BTreeMap<&'m RelPath, Vec<&'m Recorded>>);

impl<'m> Arrivals<'m> {
    /// Returns the move that last brought an entry to a path, before `next` if given, unless the entry was deleted since.
    fn last(
        &self,
        path: &RelPath,
        next: Option<&Recorded>,
        store: Store<'_>,
    ) -> Option<(&'m Recorded, Version)> {
        let dirs = std::iter::successors(Some(path.clone()), RelPath::parent);
        let moves: Vec<&Recorded> = dirs
            .filter_map(|dir| self.0.get(&dir))
            .flatten()
            .copied()
            .collect();
        if moves.is_empty() {
            return None;
        }
        let mut versions: Vec<Version> = store.versions_of(path).into_values().collect();
        versions.retain(|version| next.is_none_or(|next| version.hlc < next.at.1));
        versions.sort_by_key(|version| version.hlc);
        let mut live = versions
            .into_iter()
            .rev()
            .take_while(|version| version.entry.is_some());
        live.find_map(|version| {
            let event = Dot {
                item: 0,
                ..version.dot
            };
            Some((*moves.iter().find(|moved| moved.at.0 == event)?, version))
        })
    }

    /// Returns the moves that lead from an installed entry to a path, newest first; `None` if they were applied already.
    fn chain(&self, path: &RelPath, store: Store<'_>) -> Option<Vec<&'m Recorded>> {
        let (mut chain, mut at) = (Vec::new(), path.clone());
        while let Some((moved, version)) = self.last(&at, chain.last().copied(), store) {
            let is_applied = |dot: &Dot| store.version(&at, *dot).is_some_and(|had| had.hlc >= version.hlc);
            if store
                .installed(&at)
                .is_some_and(|row| row.dots.iter().any(is_applied))
            {
                break;
            }
            at = at.rebased(&moved.to, &moved.from)?;
            chain.push(moved);
        }
        (!chain.is_empty()).then_some(chain)
    }
}

impl Work {
    /// Returns a directory that is to be removed and whose files are wanted under the same names in a new one.
    fn origin_by_files(&self, dir: &RelPath) -> Option<RelPath> {
        below(&self.needs, dir).take(SAMPLE).find_map(|(path, state)| {
            let Need::Put { content, .. } = state.need else {
                return None;
            };
            let suffix = path.as_bytes().strip_prefix(dir.as_bytes())?;
            let sources = self.removable.get(&content?)?.iter().take(SAMPLE);
            let mut dirs =
                sources.filter_map(|source| RelPath::parse(source.as_bytes().strip_suffix(suffix)?).ok());
            dirs.find(|old| self.removes(old))
        })
    }
}

/// Returns the former paths of the entries that jobs create, and of the directories that receive them.
pub(in crate::engine::folder) fn origins(
    work: &Work,
    dir_moves: &DirMoves,
    jobs: &[InstallJob],
    store: Store<'_>,
) -> BTreeMap<RelPath, RelPath> {
    let mut origins = BTreeMap::new();
    let mut arrivals = Arrivals(BTreeMap::new());
    for moved in dir_moves.all() {
        arrivals.0.entry(&moved.to).or_default().push(moved);
    }
    if arrivals.0.is_empty() && work.removable.is_empty() {
        return origins;
    }
    let (mut dirs, mut lengths) = (BTreeSet::new(), BTreeMap::new());
    for job in jobs {
        let (InstallAction::Put { entry, .. } | InstallAction::Move { entry, .. }) = &job.action else {
            continue;
        };
        dirs.extend(job.path.ancestors());
        dirs.extend(entry.node.is_dir().then(|| job.path.clone()));
        let Some(chain) = arrivals.chain(&job.path, store) else {
            continue;
        };
        let paths = std::iter::successors(Some(job.path.clone()), RelPath::parent);
        for path in paths.take_while(|path| path.is_within(&chain[0].to)) {
            let back = |at: RelPath, moved: &&Recorded| at.rebased(&moved.to, &moved.from).unwrap_or(at);
            let origin = chain.iter().fold(path.clone(), back);
            // A directory that replaced another has no version for that move, so its files lead further back.
            let is_longest = lengths.get(&path).is_none_or(|length| *length < chain.len());
            if is_longest && origin != path && store.installed(&origin).is_some() {
                lengths.insert(path.clone(), chain.len());
                origins.insert(path, origin);
            }
        }
    }
    for dir in dirs {
        if !origins.contains_key(&dir) && !dir.is_own() && store.installed(&dir).is_none() {
            origins.extend(work.origin_by_files(&dir).map(|origin| (dir, origin)));
        }
    }
    origins
}
