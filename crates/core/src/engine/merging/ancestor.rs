//! Finds the version that both sides of a conflict were derived from.
//!
//! A version's base lists what it *replaces*, which is not always what it was *derived from*. An ancestor that is too old
//! brings deleted lines back, and one that is too new drops changes. So every version between the ancestor and the two sides
//! must be a plain edit or a recorded merge; otherwise the ancestor is ambiguous.

use std::collections::{BTreeMap, BTreeSet};

use super::record::parents_of;
use super::sources::{MAX_RENAMES, moved_from, read_event, source_of};
use crate::engine::context::event_queries::note_in;
use crate::engine::io::StateView;
use crate::engine::replica::dir_moves::DirMoves;
use crate::fold::{Version, WriteOrder};
use crate::ids::Dot;
use crate::ledger::annotation::merge_note::same_item;
use crate::ledger::{Item, Put};
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The maximum number of versions that one search visits.
const MAX_VERSIONS: usize = 1_000;
/// The reports of one operation are published within this time.
const ADJACENT_MS: u64 = 5_000;
/// Flags of a visited version: the sides that reach it, and whether a common ancestor does.
const OURS: u8 = 1;
const THEIRS: u8 = 2;
const BOTH: u8 = OURS | THEIRS;
const BEHIND: u8 = 4;

/// The result of [`common_ancestor`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ancestor {
    /// The newest version that both sides were derived from; it may belong to the file's previous name.
    Found(Box<Version>),
    /// The sides were created independently.
    Unrelated,
    /// The sides share history, but the ledger does not show which changes each already contains.
    Ambiguous,
}

/// The versions of a path since two sides diverged.
#[derive(Default)]
struct Divergence {
    ours: Vec<Version>,
    theirs: Vec<Version>,
    /// Common ancestors that no other common ancestor descends from, newest first.
    common: Vec<Version>,
}

/// Returns the common ancestor of two sets of versions of a path.
#[must_use]
pub fn common_ancestor(view: &dyn StateView, path: &RelPath, ours: &[Dot], theirs: &[Dot]) -> Ancestor {
    find(view, path, ours, theirs, None)
}

/// Searches one path; if it is a former one, `moved_to` has the paths to which a discard may have carried a side.
fn find(
    view: &dyn StateView,
    path: &RelPath,
    ours: &[Dot],
    theirs: &[Dot],
    moved_to: Option<&[&RelPath]>,
) -> Ancestor {
    let Some(Divergence { ours, theirs, common }) = diverge(view, path, ours, theirs) else {
        return Ancestor::Ambiguous;
    };
    let since: Vec<&Version> = ours.iter().chain(&theirs).collect();
    let Some(ancestor) = common.iter().find(|version| version.entry.is_some()) else {
        let earlier = moved_to
            .is_none()
            .then(|| before_rename(view, path, &ours, &theirs))
            .flatten();
        return earlier.map_or(Ancestor::Unrelated, Ancestor::Found);
    };
    let mode = |version: &Version| version.entry.as_ref().map(|entry| entry.mode);
    let is_unique =
        (common.iter()).all(|other| other.node() == ancestor.node() && mode(other) == mode(ancestor));
    // Equal contents on both sides suggest that the file was copied between the devices by other means.
    let our_nodes: BTreeSet<_> = ours.iter().map(Version::node).collect();
    let has_met =
        (theirs.iter().map(Version::node)).any(|node| node != ancestor.node() && our_nodes.contains(&node));
    // Sides that were both carried here may share a newer ancestor at their old path.
    let both_carried = [&ours, &theirs]
        .iter()
        .all(|side| side.iter().any(|version| is_carried(view, version)));
    if is_unique
        && !both_carried
        && !has_met
        && since
            .iter()
            .all(|version| derives_from_base(view, path, version) == Some(true))
        && !any_discarded(view, path, &since, ancestor, moved_to.unwrap_or_default())
    {
        Ancestor::Found(Box::new(ancestor.clone()))
    } else {
        Ancestor::Ambiguous
    }
}

/// One rename in the past of a side.
struct PastRename {
    from: RelPath,
    /// The version that was moved.
    source: Dot,
    /// Whether it arrived with that version's content.
    is_unchanged: bool,
    to: RelPath,
    /// The side's versions at `to`.
    since: Vec<Version>,
}

/// Returns the common ancestor of two sides that were moved here separately from one path. They must be the whole history of
/// this path: an earlier arrival may have been resolved by hand.
fn before_rename(
    view: &dyn StateView,
    path: &RelPath,
    ours: &[Version],
    theirs: &[Version],
) -> Option<Box<Version>> {
    let since: Vec<&Version> = ours.iter().chain(theirs).collect();
    let nodes: BTreeSet<_> = since.iter().map(|version| version.node()).collect();
    if view.versions_of(path).len() != nodes.len() {
        return None;
    }
    let (ours, theirs) = (departures(view, path, ours), departures(view, path, theirs));
    let (our_steps, their_steps) = ours.iter().enumerate().find_map(|(at, our)| {
        let their_at = theirs.iter().position(|their| their.from == our.from)?;
        Some((&ours[..=at], &theirs[..=their_at]))
    })?;
    let (our, their) = (our_steps.last()?, their_steps.last()?);
    // A file that changed while it was moved may be a merge with its conflict copy, whose record the rename has lost.
    let is_plain = our_steps.iter().chain(their_steps).all(|step| step.is_unchanged);
    let carried_to = [&our.to, &their.to];
    let carried_to = Some(if is_plain { &carried_to[..] } else { &[] });
    let Ancestor::Found(ancestor) = find(view, &our.from, &[our.source], &[their.source], carried_to) else {
        return None;
    };
    let [our_nodes, their_nodes] = [our_steps, their_steps].map(|steps| {
        let versions = steps.iter().flat_map(|step| &step.since);
        versions.map(Version::node).collect::<BTreeSet<_>>()
    });
    let has_met = our_nodes
        .intersection(&their_nodes)
        .any(|node| *node != ancestor.node());
    (!has_met && !any_discarded(view, path, &since, &ancestor, &[])).then_some(ancestor)
}

/// Follows a side back through its renames, newest first, for as long as it is the only file that each path has had.
fn departures(view: &dyn StateView, path: &RelPath, side: &[Version]) -> Vec<PastRename> {
    let steps = std::iter::successors(departure(view, path, side.to_vec()), |step| {
        let side = diverge(view, &step.from, &[step.source], &[])?.ours;
        let files = view
            .versions_of(&step.from)
            .into_iter()
            .filter(|it| it.entry.is_some());
        let versions: Vec<&Version> = side.iter().collect();
        if files.count() != side.len()
            || any_discarded(view, &step.from, &versions, side.last()?, &[&step.to])
        {
            return None;
        }
        departure(view, &step.from, side)
    });
    steps.take(MAX_RENAMES).collect()
}

/// Returns the rename that brought a side to a path, if it has had only plain edits there.
fn departure(view: &dyn StateView, path: &RelPath, side: Vec<Version>) -> Option<PastRename> {
    let (first, later) = side.split_last()?;
    let is_edit = |version: &Version| {
        !version.base.is_empty()
            && !is_carried(view, version)
            && derives_from_base(view, path, version) == Some(true)
    };
    let event = read_event(view, first.dot)?;
    let named = moved_from(&event, first.dot);
    let unchanged = named.and_then(|from| Some((from.clone(), source_of(view, from, first)?.dot)));
    let is_unchanged = unchanged.is_some();
    let (from, source) = unchanged.or_else(|| {
        edited_while_moved(view, path, first).filter(|(from, _)| named.is_none_or(|named| named == from))
    })?;
    (from != *path && first.base.is_empty() && later.iter().all(is_edit)).then(|| PastRename {
        from,
        source,
        is_unchanged,
        to: path.clone(),
        since: side,
    })
}

/// Returns the old path and version of a file that was edited before the rename of its directory was published. Without the
/// rename, that version would be the base of `edit`.
fn edited_while_moved(view: &dyn StateView, path: &RelPath, edit: &Version) -> Option<(RelPath, Dot)> {
    let mut renames = DirMoves::stored(view, |_| true).into_iter();
    let (from, to, at) = renames.find(|(_, to, at)| *at >= edit.hlc && path.is_below(to))?;
    let from = path.rebased(&to, &from)?;
    let mut versions = view.versions_of(&from).into_iter();
    let deletion = versions.find(|version| version.hlc == at && version.dot.device == edit.dot.device)?;
    let item = view
        .event(deletion.dot.device, deletion.dot.seq)?
        .item(deletion.dot.item)?;
    let (Item::Del { moved_to, .. }, &[replaced]) = (item, &deletion.base[..]) else {
        return None;
    };
    let is_plain = moved_to.is_none_or(|to| to == *path)
        && !edit.import
        && read_event(view, edit.dot)?.restore().is_none();
    (is_plain && view.version(&from, replaced)?.hlc < edit.hlc).then_some((from, replaced))
}

/// Returns whether a version was moved here from another path, or may have been.
fn is_carried(view: &dyn StateView, version: &Version) -> bool {
    read_event(view, version.dot).is_none_or(|event| moved_from(&event, version.dot).is_some())
}

/// Returns the save that an import stands for, if its author has given the file's name to a later one.
fn late_save_of(view: &dyn StateView, path: &RelPath, import: &Version) -> Option<Version> {
    let event = import.import.then(|| read_event(view, import.dot))??;
    let Item::Discard { drop, .. } = event.body.items.get(usize::try_from(import.dot.item).ok()? + 1)? else {
        return None;
    };
    view.version(path, *drop.first()?)
        .filter(|save| save.node() == import.node())
}

/// Walks back from both sides, newest first. Returns `None` if the history is too long.
fn diverge(view: &dyn StateView, path: &RelPath, ours: &[Dot], theirs: &[Dot]) -> Option<Divergence> {
    type Queue = BTreeMap<(WriteOrder, Dot), (Version, u8)>;
    let enqueue = |queue: &mut Queue, dots: &[Dot], flags: u8| {
        for version in dots.iter().filter_map(|dot| view.version(path, *dot)) {
            let version = late_save_of(view, path, &version).unwrap_or(version);
            queue
                .entry((version.order(), version.dot))
                .or_insert((version, 0))
                .1 |= flags;
        }
    };
    let (mut queue, mut found) = (Queue::new(), Divergence::default());
    enqueue(&mut queue, ours, OURS);
    enqueue(&mut queue, theirs, THEIRS);
    for _ in 0..MAX_VERSIONS {
        if queue.values().all(|(_, flags)| flags & BEHIND != 0) {
            return Some(found);
        }
        // A base is older than its version, so the flags of the newest entry are final.
        let (_, (version, flags)) = queue.pop_last()?;
        enqueue(
            &mut queue,
            &version.base,
            if flags == BOTH { BOTH | BEHIND } else { flags },
        );
        match flags {
            OURS => found.ours.push(version),
            THEIRS => found.theirs.push(version),
            BOTH => found.common.push(version),
            _ => {}
        }
    }
    None
}

/// Returns whether a version's content was derived from all of its base; `None` if part of the record is missing.
fn derives_from_base(view: &dyn StateView, path: &RelPath, version: &Version) -> Option<bool> {
    version.node()?.content()?;
    let base = base_of(view, path, version)?;
    let nodes: BTreeSet<Option<&Node>> = base.iter().map(Version::node).collect();
    let event = read_event(view, version.dot)?;
    // The base was moved away; this is another file.
    if event.dir_moves().iter().any(|moved| path.is_below(&moved.from))
        || was_put_elsewhere(view, path, version, &nodes)
    {
        return Some(false);
    }
    if let Some(note) = note_in(&event, version.dot) {
        let parents = parents_of(view, version, &note)?;
        return Some(note.kind.is_merge() && nodes == parents.iter().map(Version::node).collect());
    }
    match (moved_from(&event, version.dot), base.first()) {
        _ if nodes.len() > 1 || event.restore().is_some() => Some(false),
        (Some(from), Some(base)) => {
            let edit = source_of(view, from, version).filter(|_| from != path)?;
            Some(last_shared(view, from, &edit, path)?.node() == base.node())
        }
        _ => Some(true),
    }
}

/// Returns whether the author of a write moved the file that it replaces to another path, in the same event or an adjacent one.
/// If the old path is in use again at once, the move has no deletion, and its Put may not name that path. An editor's backup,
/// `NAME~`, does not count.
fn was_put_elsewhere(
    view: &dyn StateView,
    path: &RelPath,
    write: &Version,
    replaced: &BTreeSet<Option<&Node>>,
) -> bool {
    let seqs = write.dot.seq.saturating_sub(1)..=write.dot.seq + 1;
    let mut events = seqs.filter_map(|seq| read_event(view, Dot { seq, ..write.dot }));
    events.any(|event| {
        let is_from_here = |put: &Put| match &put.moved_from {
            Some(from) => from == path,
            None => put.base.is_empty() && event.header.seq >= write.dot.seq,
        };
        let is_moved = |put: &Put| {
            put.path != *path
                && put.path.as_bytes().strip_suffix(b"~") != Some(path.as_bytes())
                && replaced.contains(&Some(&put.entry.node))
                && is_from_here(put)
        };
        write.hlc.wall_ms().abs_diff(event.header.hlc.wall_ms()) <= ADJACENT_MS
            && (event.body.items.iter()).any(|item| matches!(item, Item::Put(put) if is_moved(put)))
    })
}

/// Returns a version's base; `None` if part of it has lost its authorization.
fn base_of(view: &dyn StateView, path: &RelPath, version: &Version) -> Option<Vec<Version>> {
    version.base.iter().map(|dot| view.version(path, *dot)).collect()
}

/// Follows plain edits at `from` back to the newest version whose content also existed at `to`.
fn last_shared(view: &dyn StateView, from: &RelPath, edit: &Version, to: &RelPath) -> Option<Version> {
    let mut version = edit.clone();
    for _ in 0..MAX_VERSIONS {
        let event = read_event(view, version.dot)?;
        if moved_from(&event, version.dot).is_some() || note_in(&event, version.dot).is_some() {
            return None;
        }
        [version] = <[Version; 1]>::try_from(base_of(view, from, &version)?).ok()?;
        if !view.versions_with(to, version.node()?).is_empty() {
            return Some(version);
        }
    }
    None
}

/// Returns whether one of the versions was discarded as a conflict copy. Its changes may have been rejected, copied to the
/// other side by hand, or merged by a release that did not record parents. A discard that carries the version to
/// `moved_to`, or that repeats it as an import, does not count.
fn any_discarded(
    view: &dyn StateView,
    path: &RelPath,
    versions: &[&Version],
    ancestor: &Version,
    moved_to: &[&RelPath],
) -> bool {
    let discards = |items: &[Item], version: &Version| {
        let is_it = |dot: &Dot| same_item(version.dot, *dot);
        let is_discard = |item: &Item| match item {
            Item::Discard { path: of, drop } => of == path && drop.iter().any(is_it),
            _ => false,
        };
        let is_carry = |item: &Item| {
            matches!(item, Item::Put(put) if Some(&put.entry.node) == version.node() && match &put.moved_from {
                Some(from) => from == path && moved_to.contains(&&put.path),
                None => put.flags.import && put.path == *path,
            })
        };
        items.iter().any(is_discard) && !items.iter().any(is_carry)
    };
    let mentions = view.mentions(path);
    mentions.chunk_by(|a, b| a.device == b.device).any(|of_log| {
        let events = of_log.iter().rev().filter_map(|dot| read_event(view, *dot));
        let mut newer = events.take_while(|event| event.header.hlc > ancestor.hlc);
        newer.any(|event| {
            versions
                .iter()
                .any(|version| discards(&event.body.items, version))
        })
    })
}
