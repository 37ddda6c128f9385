//! Separates a mass change from the unrelated work in the same burst (docs/internals/mass-changes.md).

use std::collections::{BTreeMap, BTreeSet};

use super::burst::{PAUSE_MS, elapsed_ms};
use super::change::{Change, Kind};
use super::generated::Generated;
use crate::engine::context::Store;
use crate::engine::context::path_map::first_below;
use crate::file_set::sqlite::{Sidecar, is_database_size};
use crate::fold::Version;
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// A change at most this long before or after a bulk operation may be part of it.
const ADJACENT_MS: u64 = 2_000;

/// A directory; `None` is the top of the folder.
type Dir = Option<RelPath>;

type Changed<'c> = (&'c RelPath, &'c Change);

/// A directory in which most files changed.
struct Swept<'c> {
    dir: Dir,
    changes: Vec<Changed<'c>>,
    untouched: usize,
}

/// Returns the paths of the changes that form a mass change. `copied` are paths whose former content exists elsewhere, and
/// `writes` are the times at which files were written.
pub(super) fn select(
    changes: &BTreeMap<RelPath, Change>,
    copied: &BTreeSet<RelPath>,
    writes: &BTreeSet<Hlc>,
    limit: usize,
    store: Store<'_>,
) -> BTreeSet<RelPath> {
    let mut generated = Generated::new(changes, store);
    let (counted, mut incidental): (Vec<Changed<'_>>, Vec<Changed<'_>>) = changes
        .iter()
        .filter(|(path, _)| !generated.covers(path))
        .partition(|(path, change)| {
            !change.is_routine && !change.before.node.is_dir() && !copied.contains(*path)
        });
    let swept = swept_directories(&counted, limit, store);
    // Moving a file over another deletes that one, and restoring it takes nothing away.
    incidental.extend(counted.iter().copied().filter(|(_, change)| change.keep_both));
    let mut selected = BTreeSet::<RelPath>::new();
    for kind in [Kind::Deletion, Kind::Rewrite] {
        // A few edits beside a mass deletion are unrelated, and so are a few deletions beside a mass rewrite.
        let count = counted.iter().filter(|(_, change)| change.kind == kind).count();
        if count > limit || count * 4 >= counted.len() {
            selected.extend(select_kind(kind, &swept, &incidental, limit).into_keys().cloned());
        }
    }
    // `rm -r photos notes.txt` is one operation: deletions in the same event belong together.
    let deletions = || counted.iter().filter(|(_, change)| change.kind == Kind::Deletion);
    let events: BTreeSet<Hlc> = deletions()
        .filter(|(path, _)| selected.contains(*path))
        .map(|(_, change)| change.hlc)
        .collect();
    selected.extend(
        deletions()
            .filter(|(_, change)| events.contains(&change.hlc))
            .map(|(path, _)| (*path).clone()),
    );
    if let Some(last) =
        end_of_earlier_deletions(deletions().map(|(_, change)| change.hlc).collect(), writes, limit)
    {
        let is_earlier =
            |change: &Change| change.kind == Kind::Deletion && elapsed_ms(last, change.hlc) <= ADJACENT_MS;
        selected.retain(|path| !changes.get(path).is_some_and(is_earlier));
    }
    // A deleted directory comes back whole, with its generated files and empty subdirectories.
    let is_deleted = |path: &RelPath| {
        changes
            .get(path)
            .is_some_and(|change| change.kind == Kind::Deletion)
    };
    let deleted_dirs: BTreeSet<RelPath> = selected
        .iter()
        .flat_map(RelPath::ancestors)
        .filter(is_deleted)
        .collect();
    if !deleted_dirs.is_empty() {
        let is_inside = |path: &RelPath| path.ancestors().any(|dir| deleted_dirs.contains(&dir));
        selected.extend(
            changes
                .keys()
                .filter(|path| is_deleted(path) && is_inside(path))
                .cloned(),
        );
        selected.extend(deleted_dirs);
    }
    // Older releases publish SQLite's logs. Restored without its database, a log would be applied to a later state.
    let is_stale_log = |path: &&RelPath| {
        Sidecar::by_name(path).is_some_and(|(_, database)| {
            let mut versions = store.versions_of(&database).into_values();
            !selected.contains(&database)
                && versions.any(|version| version.node().is_some_and(|node| is_database_size(node.size())))
        })
    };
    let stale: BTreeSet<RelPath> = selected.iter().filter(is_stale_log).cloned().collect();
    selected.retain(|path| !stale.contains(path));
    selected
}

/// Returns the time of the last of a few deletions that a pause separates from a later mass deletion. They are not separate if
/// files were written along with them: a program that encrypts files to new names pauses at each large one.
fn end_of_earlier_deletions(mut times: Vec<Hlc>, writes: &BTreeSet<Hlc>, limit: usize) -> Option<Hlc> {
    times.sort_unstable();
    let runs = times.chunk_by(|a, b| elapsed_ms(*a, *b) <= PAUSE_MS);
    let count: usize = runs.map(<[_]>::len).take_while(|len| *len <= limit).sum();
    let (earlier, mass) = times.split_at(count);
    let is_separate = !mass.is_empty() && count <= limit && !earlier.iter().any(|hlc| is_near(writes, *hlc));
    earlier.last().copied().filter(|_| is_separate)
}

/// Returns whether one of these times is adjacent to another.
fn is_near(times: &BTreeSet<Hlc>, hlc: Hlc) -> bool {
    let before = times.range(..=hlc).next_back().map(|time| elapsed_ms(*time, hlc));
    let after = times.range(hlc..).next().map(|time| elapsed_ms(hlc, *time));
    before.into_iter().chain(after).any(|gap| gap <= ADJACENT_MS)
}

/// Returns the swept directories, children before parents; none unless one of them has more changes than the limit.
fn swept_directories<'c>(counted: &[Changed<'c>], limit: usize, store: Store<'_>) -> Vec<Swept<'c>> {
    if counted.len() <= limit {
        return Vec::new();
    }
    let mut by_dir = BTreeMap::<Dir, Vec<Changed<'c>>>::new();
    for changed in counted {
        for dir in directories_of(changed.0) {
            by_dir.entry(dir).or_default().push(*changed);
        }
    }
    let unsaved = store.paths_under_way();
    let sweep = |(dir, changes): (Dir, Vec<Changed<'c>>)| {
        let untouched = count_untouched(dir.as_ref(), &changes, &unsaved, store);
        (untouched < changes.len()).then_some(Swept {
            dir,
            changes,
            untouched,
        })
    };
    let large = by_dir.extract_if(.., |_, changes| changes.len() > limit);
    let mut swept: Vec<Swept<'c>> = large.filter_map(sweep).collect();
    if !swept.is_empty() {
        swept.extend(by_dir.into_iter().filter_map(sweep));
        swept.sort_by(|a, b| b.dir.cmp(&a.dir));
    }
    swept
}

/// Counts the unchanged files below a directory, up to the number of `changes`, which are sorted by path. Files created after
/// half of the changes are left out: they may be encrypted replacements, and the count must not grow with later events.
fn count_untouched(
    dir: Option<&RelPath>,
    changes: &[Changed<'_>],
    unsaved: &BTreeSet<RelPath>,
    store: Store<'_>,
) -> usize {
    let mut times: Vec<Hlc> = changes.iter().map(|(_, change)| change.hlc).collect();
    let median = *times.select_nth_unstable(changes.len() / 2).1;
    let is_older = |version: &Version| version.hlc < median;
    let is_untouched = |path: &RelPath| {
        changes.binary_search_by_key(&path, |(path, _)| *path).is_err() && {
            let state = store.path_state(path).unwrap_or_default();
            let file = state
                .winner()
                .filter(|winner| winner.node().is_some_and(|node| !node.is_dir()));
            file.is_some_and(|file| is_older(file) || store.versions_of(path).values().any(is_older))
        }
    };
    let next = |after: Option<&RelPath>| store.ask(|view| view.next_live_below(dir, after));
    let saved =
        std::iter::successors(next(None), |path| next(Some(path))).filter(|path| !unsaved.contains(path));
    let first = dir.and_then(first_below);
    let candidates = first.map_or_else(|| unsaved.range::<RelPath, _>(..), |first| unsaved.range(first..));
    let below = candidates.take_while(|path| dir.is_none_or(|dir| path.is_below(dir)));
    saved
        .chain(below.cloned())
        .filter(is_untouched)
        .take(changes.len())
        .count()
}

/// Returns the changes of one kind that belong to the mass change.
fn select_kind<'c>(
    kind: Kind,
    swept: &[Swept<'c>],
    incidental: &[Changed<'c>],
    limit: usize,
) -> BTreeMap<&'c RelPath, &'c Change> {
    let remaining = |swept: &Swept<'c>, selected: &BTreeMap<&RelPath, &Change>| -> Vec<Changed<'c>> {
        let changes = swept.changes.iter().copied();
        changes
            .filter(|(path, change)| change.kind == kind && !selected.contains_key(path))
            .collect()
    };
    // Each group of changes belongs to the deepest directory that explains it, so it does not implicate its neighbours.
    let mut selected = BTreeMap::new();
    let mut scopes = BTreeSet::new();
    for swept in swept {
        let changes = remaining(swept, &selected);
        if changes.len() > limit / 10 {
            selected.extend(changes);
            scopes.insert(&swept.dir);
        }
    }
    let times: BTreeSet<Hlc> = selected.values().map(|change| change.hlc).collect();
    let is_adjacent = |(_, change): &Changed<'_>| is_near(&times, change.hlc);
    for swept in swept {
        let mut changes = remaining(swept, &selected);
        changes.retain(is_adjacent);
        if changes.len() > swept.untouched {
            selected.extend(changes);
        }
    }
    let is_in_scope = |(path, change): &Changed<'_>| {
        (change.kind == kind || change.keep_both) && directories_of(path).any(|dir| scopes.contains(&dir))
    };
    selected.extend(incidental.iter().copied().filter(is_adjacent).filter(is_in_scope));
    selected
}

fn directories_of(path: &RelPath) -> impl Iterator<Item = Dir> {
    path.ancestors().map(Some).chain([None])
}
