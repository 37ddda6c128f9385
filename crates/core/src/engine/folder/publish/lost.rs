//! Cancels this device's changes whose content no member has any more (docs/internals/selection.md#lost-changes).
//!
//! **A version is cancelled only if every member, including its author, reports that it has found no source for it.** The file
//! returns to the newest version that one of them has, so no device loses a file or goes back to an older one.

mod deletions;
pub(in crate::engine) mod emptied;

use std::collections::{BTreeMap, BTreeSet};

use self::deletions::Undeletion;
use super::withdrawing::{Start, check, trace_back};
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::lineage::former_versions;
use crate::file_set::git::GitDir;
use crate::fold::Version;
use crate::ids::{ContentHash, Dot};
use crate::ledger::annotation::withdrawal::Loss;
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The files whose changes were cancelled since the start.
#[derive(Debug, Clone)]
pub struct LostChanges {
    /// Their number.
    pub files: u64,
    /// One of them.
    pub example: RelPath,
    /// The time of the last cancellation, in milliseconds since 1970.
    pub wall_ms: u64,
}

/// Returns the events that cancel lost versions. `stuck` has the content that each member has at a path instead.
pub(in crate::engine) fn draft(
    folder: &mut Folder,
    stuck: &BTreeMap<RelPath, Vec<Option<ContentHash>>>,
    global: &GlobalState,
    cx: &Context<'_>,
) -> Vec<Draft> {
    let (replica, store) = (&global.replica, cx.store());
    if check(&folder.state, global).is_err() || replica.forks.forked(replica.me.short()) {
        return Vec::new();
    }
    let (mut items, mut series) = (Vec::new(), Vec::new());
    for (path, held) in stuck {
        if let Some(lost) = lost_version(folder, path, held, global, store)
            && let held = held.iter().flatten().copied().collect::<Vec<_>>()
            && let Some(item) = cancellation(path, &lost, &held, store)
        {
            items.push(item);
            folder.unaccepted.lost_here.insert(lost.dot);
            series.extend(deletions::lost_series(path, &lost, &held, store));
            if !store.is_loss(lost.dot) {
                folder.lost = Some(LostChanges {
                    files: folder.lost.as_ref().map_or(0, |it| it.files) + 1,
                    example: path.clone(),
                    wall_ms: cx.now.wall_ms,
                });
            }
        }
    }
    let undeletions = undeletions(folder, &series, &items, global, store);
    // If only the first events become durable, the rest can still be drafted again.
    Draft::split(undeletions.into_iter().chain(items), || {
        let mut draft = Draft::default();
        draft.annotate(&Loss);
        draft
    })
}

fn content(version: &Version) -> Option<ContentHash> {
    version.node().and_then(Node::content)
}

fn may_change(path: &RelPath, global: &GlobalState, store: Store<'_>) -> bool {
    // Members keep a repository's old objects for as long as a new pack is missing.
    GitDir::member(path, |entry| store.is_live(entry)).is_none() && may_write(path, global, store)
}

fn may_write(path: &RelPath, global: &GlobalState, store: Store<'_>) -> bool {
    global.replica.may_write(path)
        && global.open_lock_of_other(path, store).is_none()
        && !global.lacks_lock(path, &store.path_state(path).unwrap_or_default())
}

/// Returns the item that returns a path to an earlier version, or deletes it if there is none.
fn revert(path: RelPath, base: Vec<Dot>, earlier: Option<Version>) -> Item {
    match earlier.and_then(|it| it.entry) {
        Some(entry) => Item::Put(Put {
            path,
            entry,
            base,
            flags: PutFlags::default(),
            moved_from: None,
        }),
        None => Item::Del {
            path,
            base,
            moved_to: None,
        },
    }
}

/// Returns the items that undo the deletions around the lost versions, unless the folder keeps their content anyway.
fn undeletions(
    folder: &Folder,
    lost: &[Version],
    cancellations: &[Item],
    global: &GlobalState,
    store: Store<'_>,
) -> Vec<Item> {
    let returned = cancellations.iter().filter_map(|item| match item {
        Item::Put(put) => put.entry.node.content(),
        _ => None,
    });
    let (returned, rules) = (returned.collect::<BTreeSet<_>>(), folder.ignoring.rules());
    let is_gone = |it| !returned.contains(&it) && store.view.path_with_content(&it).is_none();
    let removed = cancellations.iter().filter(|it| matches!(it, Item::Del { .. }));
    let removed: BTreeSet<_> = removed.filter_map(Item::path).collect();
    let is_emptied = |dir: &RelPath| subdirectories(dir, &removed, global, store).is_some();
    let dirs: BTreeSet<_> = removed.iter().flat_map(|path| path.ancestors()).collect();
    let displaced = dirs
        .iter()
        .filter_map(|dir| deletions::displaced_file(dir, global.replica.me.short(), store));
    let deleted = deletions::around(lost, store)
        .into_iter()
        .chain(displaced.filter(|(dir, ..)| is_emptied(dir)));
    let deleted: BTreeMap<_, _> = deleted.map(|(path, heads, last)| (path, (heads, last))).collect();
    let mut items = BTreeMap::new();
    for (path, (heads, last)) in deleted {
        if last.node().is_some_and(|it| it.size() > 0)
            && content(&last).is_some_and(is_gone)
            && !rules.is_ignored(&path, false)
            && may_change(&path, global, store)
            && !items.contains_key(&path)
        {
            // If anything else is left in a directory at this path, the file becomes a conflict copy.
            let dirs = subdirectories(&path, &removed, global, store).unwrap_or_default();
            items.extend(
                dirs.into_iter()
                    .map(|(dir, heads)| (dir.clone(), revert(dir, heads, None))),
            );
            items.insert(path.clone(), revert(path, heads, Some(last)));
        }
    }
    items.into_values().collect()
}

/// Returns the directories below a path with their heads, if this device made them all and nothing else is there but `removed`.
fn subdirectories(
    path: &RelPath,
    removed: &BTreeSet<&RelPath>,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<Vec<(RelPath, Vec<Dot>)>> {
    let left = store.live_within(path).into_iter();
    left.filter(|it| it != path && !removed.contains(it))
        .map(|dir| {
            let heads = store.path_state(&dir)?.heads.clone();
            let is_own_dir =
                |it: &Version| global.replica.is_own(it.dot.device) && it.node().is_none_or(Node::is_dir);
            let may_go = heads.iter().all(is_own_dir) && may_change(&dir, global, store);
            may_go.then(|| (dir, heads.iter().map(|it| it.dot).collect()))
        })
        .collect()
}

/// Returns the version that every member lacks at a path, if this device wrote it and may cancel it.
fn lost_version(
    folder: &Folder,
    path: &RelPath,
    held: &[Option<ContentHash>],
    global: &GlobalState,
    store: Store<'_>,
) -> Option<Version> {
    let state = store.path_state(path)?;
    // A receipt names only the path. In a conflict, what the members have there shows which version they lack.
    let winner = state.winner()?;
    let lost = match state.copies()[..] {
        [copy] if held.iter().all(|it| *it == content(winner)) => copy,
        _ if held.contains(&content(winner)) || !folder.work.unsourced().contains(path) => return None,
        _ => winner,
    };
    (lost.dot.device == global.replica.me.short() && may_change(path, global, store)).then(|| lost.clone())
}

fn cancellation(path: &RelPath, lost: &Version, held: &[ContentHash], store: Store<'_>) -> Option<Item> {
    let state = store.path_state(path)?;
    // Other bytes are a damaged file, which may still be the best copy of the lost version.
    let kept = held.iter().map(|it| version_with(path, *it, store));
    let kept = kept.collect::<Option<Vec<_>>>()?;
    let (path, mut dots) = (path.clone(), vec![lost.dot]);
    let others = || state.standing().filter(|it| it.dot != lost.dot);
    if others().any(|it| it.entry.is_some() || held.is_empty()) {
        let is_only_change = !is_moved_in(lost, store) && shares_base(&path, lost, others(), store);
        return is_only_change.then_some(Item::Discard { path, drop: dots });
    }
    dots.extend(state.heads_with(None));
    dots.sort();
    if let Some(undeletion) = Undeletion::of(&path, lost, store).filter(|_| held.is_empty()) {
        let earlier = undeletion.next(&path, store);
        return (!undeletion.mixes_files(&path, store)).then(|| revert(path, dots, earlier));
    }
    let (kept, is_new) = match trace_back(&path, held, lost.dot.device, store) {
        Some(Start::Edited(earlier)) => (Some(*earlier), false),
        Some(Start::Created) => (None, true),
        // The members may have the two sides of a lost merge, and neither may replace the other.
        None if held.iter().any(|it| *it != held[0]) => return None,
        None => (kept.into_iter().next(), false),
    };
    if mixes_files(&path, kept.as_ref(), store) {
        return None;
    }
    let earlier = kept.or_else(|| before_move(&path, lost, store).filter(|_| !is_new));
    Some(revert(path, dots, earlier))
}

/// Returns whether a version's content has left another path. A swap may be recorded as two edits in one event.
fn is_moved_in(version: &Version, store: Store<'_>) -> bool {
    let (Some(Item::Put(put)), Some(event)) = (store.item_at(version.dot), store.event_of(version.dot))
    else {
        return false;
    };
    let is_source = |other: &Put| {
        let mut replaced = other
            .base
            .iter()
            .filter_map(|dot| store.version(&other.path, *dot));
        other.path != put.path && replaced.any(|it| it.node() == version.node())
    };
    let mut items = event.body.items.iter();
    store.is_moved_in(version.dot, &put)
        || items.any(|item| matches!(item, Item::Put(other) if is_source(other)))
}

/// Returns whether other heads also replace everything that a version does. Otherwise members may have one of its earlier
/// versions as their side of the conflict, which discarding it would remove.
fn shares_base<'v>(
    path: &RelPath,
    version: &Version,
    others: impl Iterator<Item = &'v Version>,
    store: Store<'_>,
) -> bool {
    let all = store.versions_of(path);
    let (mut replaced, mut open) = (
        BTreeSet::new(),
        others.flat_map(|it| &it.base).collect::<Vec<_>>(),
    );
    while let Some(dot) = open.pop() {
        if replaced.insert(dot) {
            open.extend(all.get(dot).into_iter().flat_map(|it| &it.base));
        }
    }
    let is_deletion = |dot| all.get(dot).is_some_and(|it| it.entry.is_none());
    version
        .base
        .iter()
        .all(|dot| replaced.contains(dot) || is_deletion(dot))
}

/// Returns whether a move since the kept version took the name of another file. Only one of the two could return, and the
/// other has left its former name.
fn mixes_files(path: &RelPath, kept: Option<&Version>, store: Store<'_>) -> bool {
    let here = store.versions_of(path);
    if let Some(kept) = kept.filter(|it| here.contains_key(&it.dot)) {
        return here
            .values()
            .any(|it| it.order() > kept.order() && is_moved_in(it, store));
    }
    let mut names = former_versions(store.view, path)
        .into_keys()
        .chain([path.clone()]);
    names.any(|name| {
        let versions = store.versions_of(&name);
        let first = versions.values().map(Version::order).min();
        versions
            .values()
            .any(|it| Some(it.order()) != first && is_moved_in(it, store))
    })
}

/// Returns the newest version of a file with this content, under its present name if there is one.
fn version_with(path: &RelPath, wanted: ContentHash, store: Store<'_>) -> Option<Version> {
    let matches = |it: &Version| content(it) == Some(wanted);
    let here = store.versions_of(path).into_values().filter(matches);
    here.max_by_key(Version::order).or_else(|| {
        under_former_names(path, store)
            .filter(matches)
            .max_by_key(Version::order)
    })
}

fn under_former_names(path: &RelPath, store: Store<'_>) -> impl Iterator<Item = Version> {
    former_versions(store.view, path).into_values().flatten()
}

/// Returns the newest version of a moved file that is not known to be lost. Members that have applied the move keep their copy
/// as an old version, which no receipt names. If this version has no source either, the next cancellation goes further back.
fn before_move(path: &RelPath, lost: &Version, store: Store<'_>) -> Option<Version> {
    let here = store.versions_of(path);
    let cancelled = here
        .values()
        .filter(|it| store.is_loss(it.dot))
        .flat_map(|it| &it.base);
    let cancelled = cancelled.filter_map(|dot| here.get(dot));
    let gone: BTreeSet<_> = cancelled.chain([lost]).map(content).collect();
    under_former_names(path, store)
        .filter(|it| content(it).is_some() && !gone.contains(&content(it)))
        .max_by_key(Version::order)
}
