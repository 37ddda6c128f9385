//! Separates a mass change from the unrelated work in the same burst (docs/internals/mass-changes.md).

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::Burst;
use crate::engine::context::Store;
use crate::engine::folder::mass::Env;
use crate::engine::folder::mass::change::{LossKind, Replacement};
use crate::engine::folder::mass::excuse::{Excuse, destroyed_repository};
use crate::engine::folder::mass::window::{PAUSE_MS, WINDOW_MS, elapsed_ms};
use crate::file_set::Role;
use crate::file_set::git::GitDir;
use crate::file_set::sqlite::{Sidecar, is_database_size};
use crate::rel_path::RelPath;
use crate::time::Hlc;
use crate::tree::Node;

/// A change at most this long before or after a bulk operation may be part of it.
const ADJACENT_MS: u64 = 2_000;
/// A program that rewrites files is at least this fast, so a large file explains the gap before its change.
const BYTES_PER_MS: u64 = 5_000;

type Changed<'c> = (&'c RelPath, &'c Replacement);

/// Returns the paths of the changes that form a mass change, and the number of later rewrites that would be left out. `copied` are
/// paths whose former content exists elsewhere, and `writes` are the times at which files were written.
pub(super) fn select(
    burst: &Burst,
    copied: &BTreeSet<RelPath>,
    writes: &BTreeSet<Hlc>,
    env: Env<'_>,
) -> (BTreeSet<RelPath>, usize) {
    let (changes, limit) = (&burst.changes, env.limit);
    let is_deleted = |path: &RelPath| changes.get(path).is_some_and(|it| it.kind == LossKind::Deletion);
    let destroyed = changes
        .keys()
        .filter_map(|path| destroyed_repository(path, is_deleted(path), env));
    let destroyed: BTreeSet<_> = destroyed.map(|git| git.work_tree()).collect();
    let is_at_risk = |(path, change): &Changed<'_>| {
        let is_void = || directories_of(path).any(|dir| destroyed.contains(&dir));
        burst.counts_all || change.excuse != Some(Excuse::Dispensable) || is_void()
    };
    let is_own_work = |change: &Replacement| !burst.counts_all && change.excuse == Some(Excuse::OwnWork);
    let is_lost = |(path, change): &Changed<'_>| !change.before.node.is_dir() && !copied.contains(*path);
    let (mut counted, incidental): (Vec<_>, Vec<_>) = changes
        .iter()
        .filter(is_at_risk)
        .partition(|it| is_lost(it) && !is_own_work(it.1));
    let rewrites = counted.iter().filter(|it| it.1.kind == LossKind::Rewrite).count();
    let most = counted.len();
    let work_end = prelude(counted.iter().map(|(_, it)| it.hlc).collect(), WINDOW_MS, limit).pop();
    counted.retain(|(_, change)| Some(change.hlc) > work_end);
    let unrelated = separate_edits(&counted, limit);
    counted.retain(|(path, _)| !unrelated.contains(path));
    // Deleted own work is not worth a question, but shows that the files beside it are being swept away.
    let own = incidental
        .iter()
        .filter(|it| is_lost(it) && it.1.kind == LossKind::Deletion);
    let own_times: BTreeSet<Hlc> = own.clone().map(|(_, change)| change.hlc).collect();
    let most = most + own.clone().count();
    let all: Vec<_> = counted.iter().chain(own).copied().collect();
    let deletions = all.iter().filter(|it| it.1.kind == LossKind::Deletion).count();
    let spare_rewrites = limit.checked_sub(most);
    let spare_rewrites =
        spare_rewrites.unwrap_or_else(|| max_left_out(deletions, limit).saturating_sub(rewrites));
    let mut by_dir = BTreeMap::<Option<RelPath>, Vec<Changed<'_>>>::new();
    for changed in all.iter().filter(|_| !counted.is_empty() && all.len() > limit) {
        directories_of(changed.0).for_each(|dir| by_dir.entry(dir).or_default().push(*changed));
    }
    let touched = changes
        .iter()
        .map(|(path, it)| it.lost_at.as_ref().unwrap_or(path));
    let (touched, unsaved): (BTreeSet<_>, _) = (touched.collect(), env.store.paths_under_way());
    let untouched = |dir: &Option<RelPath>, changes: &[Changed<'_>]| {
        let files = untouched_files(dir.as_ref(), changes, (&touched, &unsaved), env.store);
        without_replacements(files, changes, burst)
            .take(if burst.counts_all { 0 } else { changes.len() })
            .count()
    };
    if !by_dir
        .iter()
        .any(|(dir, it)| it.len() > limit && untouched(dir, it) < it.len())
    {
        return (BTreeSet::new(), spare_rewrites);
    }
    let swept = by_dir.iter().rev().map(|(dir, it)| (dir, it, untouched(dir, it)));
    let swept: Vec<_> = swept
        .filter(|(_, changes, untouched)| *untouched < changes.len())
        .collect();
    let mut selected = BTreeSet::<&RelPath>::new();
    for kind in [LossKind::Deletion, LossKind::Rewrite] {
        // A few edits beside a mass deletion are unrelated, and so are a few deletions beside a mass rewrite.
        let count = all.iter().filter(|(_, change)| change.kind == kind).count();
        if count <= max_left_out(all.len() - count, limit) {
            continue;
        }
        // Each group of changes belongs to the deepest directory that explains it, so it does not implicate its neighbours.
        let (mut times, mut scopes) = (BTreeSet::new(), BTreeSet::new());
        for is_adjacent in [false, true] {
            for (dir, changes, untouched) in &swept {
                let mut rest: Vec<_> = changes
                    .iter()
                    .filter(|(path, it)| it.kind == kind && !is_own_work(it) && !selected.contains(path))
                    .collect();
                rest.retain(|(_, change)| {
                    !is_adjacent || is_near(&times, change.hlc) || is_near(&own_times, change.hlc)
                });
                if rest.len() > if is_adjacent { *untouched } else { limit / 10 } {
                    selected.extend(rest.iter().map(|(path, _)| *path));
                    times.extend(rest.iter().filter(|_| !is_adjacent).map(|(_, it)| it.hlc));
                    scopes.extend((!is_adjacent).then_some(*dir));
                }
            }
        }
        let is_along = |(path, change): &&Changed<'_>| {
            (change.kind == kind || change.keep_both)
                && is_near(&times, change.hlc)
                && directories_of(path).any(|dir| scopes.contains(&dir))
        };
        // Moving a file over another deletes that one, and restoring it takes nothing away.
        let replaced = counted.iter().filter(|(_, change)| change.keep_both);
        selected.extend(
            replaced
                .chain(&incidental)
                .filter(is_along)
                .map(|(path, _)| *path),
        );
    }
    // `rm -r photos notes.txt` is one operation: deletions in the same event belong together.
    counted.retain(|(_, change)| change.kind == LossKind::Deletion);
    let events: BTreeSet<Hlc> = counted
        .iter()
        .filter(|(path, _)| selected.contains(path))
        .map(|(_, it)| it.hlc)
        .collect();
    selected.extend(
        counted
            .iter()
            .filter(|(_, it)| events.contains(&it.hlc))
            .map(|(path, _)| *path),
    );
    // Earlier deletions are separate, unless files were written with them: a program that encrypts pauses at each large file.
    let earlier = prelude(counted.iter().map(|(_, it)| it.hlc).collect(), PAUSE_MS, limit);
    if let Some(last) = earlier
        .last()
        .filter(|_| !earlier.iter().any(|hlc| is_near(writes, *hlc)))
    {
        selected.retain(|path| !is_deleted(path) || elapsed_ms(*last, changes[*path].hlc) > ADJACENT_MS);
    }
    // A deleted directory comes back whole, with its generated files and empty subdirectories.
    let dirs: BTreeSet<RelPath> = selected
        .iter()
        .flat_map(|path| path.ancestors())
        .filter(is_deleted)
        .collect();
    let is_inside = |path: &RelPath| dirs.contains(path) || path.ancestors().any(|dir| dirs.contains(&dir));
    selected.extend(changes.keys().filter(|path| is_deleted(path) && is_inside(path)));
    (without_partial_sets(&selected, &destroyed, env), spare_rewrites)
}

/// Returns how many changes of one kind are left out beside `others` of the other kind: less than a quarter of all.
fn max_left_out(others: usize, limit: usize) -> usize {
    limit.min(others.saturating_sub(1) / 3)
}

/// Leaves out the files of a database or repository that must not be restored by themselves. `destroyed` are the work trees of the
/// repositories that the change destroys.
fn without_partial_sets(
    selected: &BTreeSet<&RelPath>,
    destroyed: &BTreeSet<Option<RelPath>>,
    env: Env<'_>,
) -> BTreeSet<RelPath> {
    // Older releases publish SQLite's logs. Restored without its database, a log would be applied to a later state.
    let is_stale_log = |path: &RelPath| {
        Sidecar::by_name(path).is_some_and(|(_, database)| {
            let mut versions = env.store.versions_of(&database).into_values();
            !selected.contains(&database)
                && versions.any(|it| it.node().is_some_and(|node| is_database_size(node.size())))
        })
    };
    // git's own writes are valid only together, and rolling them back would drop commits. Objects do no harm.
    let is_git_state = |path: &RelPath| {
        GitDir::member(path, |entry| env.store.has_history(entry))
            .is_some_and(|(git, role)| role != Role::Object && !destroyed.contains(&git.work_tree()))
    };
    selected
        .iter()
        .copied()
        .filter(|path| !is_stale_log(path) && !is_git_state(path))
        .cloned()
        .collect()
}

/// Returns the few rewrites that are apart from all runs of more than `limit` changes, both in time and in the tree.
fn separate_edits<'c>(counted: &[Changed<'c>], limit: usize) -> BTreeSet<&'c RelPath> {
    let mut changes = counted.to_vec();
    let writing_ms = |change: &Replacement| change.written.as_ref().map_or(0, Node::size) / BYTES_PER_MS;
    changes.sort_by_key(|(_, change)| (change.hlc, Reverse(writing_ms(change))));
    let runs = changes.chunk_by(|(_, a), (_, b)| elapsed_ms(a.hlc, b.hlc) <= PAUSE_MS + writing_ms(b));
    let (bulk, rest): (Vec<_>, Vec<_>) = runs.partition(|run| run.len() > limit);
    let rest = rest.concat();
    if bulk.is_empty() || rest.is_empty() || rest.len() > limit {
        return BTreeSet::new();
    }
    let parents: BTreeSet<_> = bulk
        .iter()
        .copied()
        .flatten()
        .map(|(path, _)| path.parent())
        .collect();
    let contains_all = |top: &RelPath| {
        parents
            .iter()
            .all(|dir| dir.as_ref().is_some_and(|it| it.is_within(top)))
    };
    let top = bulk[0][0].0.ancestors().find(contains_all);
    let is_apart = |(path, change): &Changed<'_>| {
        change.kind == LossKind::Rewrite
            && !parents.contains(&path.parent())
            && !top.as_ref().is_some_and(|top| path.is_below(top))
    };
    rest.into_iter().filter(is_apart).map(|(path, _)| path).collect()
}

/// Returns the times of the few changes that a pause separates from a later run of more than `limit`.
fn prelude(mut times: Vec<Hlc>, pause_ms: u64, limit: usize) -> Vec<Hlc> {
    times.sort_unstable();
    let runs = times.chunk_by(|a, b| elapsed_ms(*a, *b) <= pause_ms);
    let count: usize = runs.map(<[_]>::len).take_while(|len| *len <= limit).sum();
    times.truncate(if count < times.len() && count <= limit {
        count
    } else {
        0
    });
    times
}

/// Returns whether one of these times is adjacent to another.
pub(super) fn is_near(times: &BTreeSet<Hlc>, hlc: Hlc) -> bool {
    let before = times.range(..=hlc).next_back().map(|time| elapsed_ms(*time, hlc));
    let after = times.range(hlc..).next().map(|time| elapsed_ms(hlc, *time));
    before.into_iter().chain(after).any(|gap| gap <= ADJACENT_MS)
}

/// Returns the unchanged files below a directory. Files created after half of the changes are left out: they may be encrypted
/// replacements, and the count must not grow with later events.
fn untouched_files(
    dir: Option<&RelPath>,
    changes: &[Changed<'_>],
    (touched, unsaved): (&BTreeSet<&RelPath>, &BTreeSet<RelPath>),
    store: Store<'_>,
) -> impl Iterator<Item = RelPath> {
    let mut times: Vec<Hlc> = changes.iter().map(|(_, change)| change.hlc).collect();
    let median = *times.select_nth_unstable(changes.len() / 2).1;
    let next = move |after: Option<&RelPath>| store.ask(|view| view.next_live_below(dir, after));
    let saved = std::iter::successors(next(None), move |path| next(Some(path)))
        .filter(|path| !unsaved.contains(path));
    let unsaved = unsaved
        .iter()
        .filter(move |path| dir.is_none_or(|dir| path.is_below(dir)));
    saved.chain(unsaved.cloned()).filter(move |path| {
        let state = store
            .path_state(path)
            .filter(|_| !touched.contains(path))
            .unwrap_or_default();
        let file = state
            .winner()
            .filter(|it| it.node().is_some_and(|node| !node.is_dir()));
        file.is_some_and(|file| {
            file.hlc < median || store.versions_of(path).values().any(|it| it.hlc < median)
        })
    })
}

/// Leaves out one new file for each deletion: a program may write all its replacements before it deletes the originals. The
/// deletion of a file that is new itself does not count, since the other new files may have arrived along with it.
fn without_replacements(
    files: impl Iterator<Item = RelPath>,
    changes: &[Changed<'_>],
    burst: &Burst,
) -> impl Iterator<Item = RelPath> {
    let is_original = |(_, change): &&Changed<'_>| change.kind == LossKind::Deletion && !change.was_new;
    let mut originals = changes.iter().filter(is_original);
    files.filter(move |path| !burst.has_created(path) || originals.next().is_none())
}

fn directories_of(path: &RelPath) -> impl Iterator<Item = Option<RelPath>> {
    path.ancestors().map(Some).chain([None])
}
