//! Finds the files that were deleted together with lost changes.
//!
//! A file that is renamed and edited between two scans is recorded as a deletion and an unrelated new file, as is one that its user
//! copies, edits and deletes. Cancelling only the new file would remove it from every device. Only the user knows which deletions
//! depend on a change, so **all that soon follow it are undone**. A directory that replaces a file deletes that file too.

use std::collections::BTreeSet;
use std::iter::successors;

use super::{content, is_moved_in, under_former_names};
use crate::engine::context::Store;
use crate::fold::Version;
use crate::ids::{ContentHash, Dot, ShortId};
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::tree::Node;

/// How long before a lost change a deletion counts as simultaneous; the coarsest resolution of modification times.
const BEFORE_MS: u64 = 2_000;
/// How long after a lost change a deletion may depend on it.
const AFTER_MS: u64 = 600_000;

/// A deleted file, with the heads of its path and its last version.
pub(super) type Deleted = (RelPath, Vec<Dot>, Version);

/// Returns the newest file version that a version replaces.
fn replaced(path: &RelPath, version: &Version, store: Store<'_>) -> Option<Version> {
    let base = version.base.iter().filter_map(|dot| store.version(path, *dot));
    base.filter(|it| content(it).is_some()).max_by_key(Version::order)
}

/// Returns the file that a directory took the place of, in one step or soon after its author had deleted that file.
fn replaced_by_dir(path: &RelPath, dir: &Version, store: Store<'_>) -> Option<Version> {
    let previous = |it: &Version| {
        let base = it.base.iter().filter_map(|dot| store.version(path, *dot));
        base.max_by_key(Version::order).filter(|before| {
            let is_recent = it.hlc.wall_ms() <= before.hlc.wall_ms() + AFTER_MS;
            content(before).is_some()
                || (before.dot.device == dir.dot.device && (before.entry.is_some() || is_recent))
        })
    };
    let dir = dir.node().is_some_and(Node::is_dir).then(|| dir.clone());
    successors(dir, previous).find(|it| content(it).is_some())
}

/// Returns the file that a log's directory has replaced, unless the path is in conflict.
pub(super) fn displaced_file(dir: &RelPath, log: ShortId, store: Store<'_>) -> Option<Deleted> {
    let state = store.path_state(dir)?;
    let mut entries = state.heads.iter().filter(|it| it.entry.is_some());
    let own = entries
        .next()
        .filter(|it| it.dot.device == log && entries.next().is_none())?;
    let heads = state.heads.iter().map(|it| it.dot).collect();
    Some((dir.clone(), heads, replaced_by_dir(dir, own, store)?))
}

/// Returns a lost version and its author's edits before it, back to one that a member has. For a failed attempt to return to
/// a version, returns that version: it has turned out to be lost too, and other deletions may depend on it.
pub(super) fn lost_series(
    path: &RelPath,
    lost: &Version,
    held: &[ContentHash],
    store: Store<'_>,
) -> Vec<Version> {
    let is_lost = |it: &Version| {
        it.dot.device == lost.dot.device
            && !store.is_loss(it.dot)
            && content(it).is_some_and(|it| !held.contains(&it))
    };
    if store.is_loss(lost.dot) {
        let all = store
            .versions_of(path)
            .into_values()
            .chain(under_former_names(path, store));
        return all
            .filter(|it| is_lost(it) && content(it) == content(lost))
            .collect();
    }
    let all = successors(Some(lost.clone()), |it| replaced(path, it, store));
    all.take_while(is_lost).collect()
}

/// Returns when a version was recorded and, if that was soon afterwards, written. A deletion needs no hashing, so it can be
/// recorded in between.
fn times_of(version: &Version) -> impl Iterator<Item = u64> {
    let recorded = version.hlc.wall_ms();
    let entry = version.entry.as_ref();
    let written = entry.and_then(|it| u64::try_from(it.mtime_ns / 1_000_000).ok());
    let written = written.filter(|it| (recorded.saturating_sub(AFTER_MS)..recorded).contains(it));
    written.into_iter().chain([recorded])
}

/// Returns the files that the author of the lost versions deleted around them. Files that were moved, or that have been created
/// again or also deleted by another device, are left out.
pub(super) fn around(lost: &[Version], store: Store<'_>) -> Vec<Deleted> {
    let times: BTreeSet<_> = lost.iter().flat_map(times_of).collect();
    let (Some(first), Some(earliest), Some(latest)) =
        (lost.iter().map(|it| it.dot).min(), times.first(), times.last())
    else {
        return Vec::new();
    };
    let event = |seq| {
        let event = store.event_of(Dot { seq, ..first })?;
        Some((seq, event.header.hlc.wall_ms(), event))
    };
    let before = (0..first.seq).rev().map_while(event);
    let before = before.take_while(|(_, time, _)| time + BEFORE_MS >= *earliest);
    let after = (first.seq..).map_while(event);
    let after = after.take_while(|(_, time, _)| *time <= latest + AFTER_MS);
    let mut found = Vec::new();
    for (seq, time, event) in before.chain(after) {
        let mut near = times.range(time.saturating_sub(AFTER_MS)..=time + BEFORE_MS);
        if near.next().is_none() || event.is_withdrawal() {
            continue;
        }
        for (item, change) in (0..).zip(&event.body.items) {
            let dot = Dot { seq, item, ..first };
            if let Item::Del {
                path, moved_to: None, ..
            } = change
                && let Some(state) = store.path_state(path)
                && let Some(deletion) = state.heads.iter().find(|it| it.dot == dot)
                && let Some(last) = replaced(path, deletion, store)
                // A deletion that once lost against an edit remains a head.
                && let mut others = state.heads.iter().filter(|it| it.dot != dot)
                && others.all(|it| it.entry.is_none() && !it.base.contains(&last.dot))
            {
                found.push((path.clone(), state.heads_with(None), last));
            } else if let Item::Put(put) = change
                && put.entry.node.is_dir()
                && !put.flags.metadata
            {
                found.extend(displaced_file(&put.path, dot.device, store));
            }
        }
    }
    found
}

/// The attempts so far to return a deleted file.
pub(super) struct Undeletion {
    deletion: Version,
    /// The contents for which no source was found.
    tried: BTreeSet<Option<ContentHash>>,
}

impl Undeletion {
    /// Returns `None` unless the lost version is such an attempt.
    pub(super) fn of(path: &RelPath, lost: &Version, store: Store<'_>) -> Option<Self> {
        let all = successors(Some(lost.clone()), |it| replaced(path, it, store));
        let attempts: Vec<_> = all.take_while(|it| store.is_loss(it.dot)).collect();
        let first = attempts.last().filter(|it| replaced(path, it, store).is_none())?;
        let own = first.base.iter().filter(|dot| dot.device == lost.dot.device);
        Some(Self {
            deletion: store.version(path, *own.max()?)?,
            tried: attempts.iter().map(content).collect(),
        })
    }

    fn versions<'a>(&self, path: &'a RelPath, store: Store<'a>) -> impl Iterator<Item = Version> + use<'a> {
        let last =
            replaced(path, &self.deletion, store).or_else(|| replaced_by_dir(path, &self.deletion, store));
        successors(last, move |it| replaced(path, it, store))
    }

    /// Returns whether a tried version was moved over another file, to which the earlier versions belong.
    pub(super) fn mixes_files(&self, path: &RelPath, store: Store<'_>) -> bool {
        let mut tried = self
            .versions(path, store)
            .take_while(|it| self.tried.contains(&content(it)));
        tried.any(|it| replaced(path, &it, store).is_some() && is_moved_in(&it, store))
    }

    /// Returns the newest version that has not been tried. Members have a deleted file only as an old version, which no receipt names.
    pub(super) fn next(&self, path: &RelPath, store: Store<'_>) -> Option<Version> {
        let is_untried = |it: &Version| content(it).is_some() && !self.tried.contains(&content(it));
        let all: Vec<_> = self.versions(path, store).collect();
        let was_moved = all.last().is_some_and(|it| is_moved_in(it, store));
        all.into_iter().find(is_untried).or_else(|| {
            let former = under_former_names(path, store).filter(|it| was_moved && is_untried(it));
            former.max_by_key(Version::order)
        })
    }
}
