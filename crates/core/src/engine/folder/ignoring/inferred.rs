//! Infers the renames of directories from the moves of their files, in events of earlier releases, which record nothing else.

use std::collections::BTreeSet;

use crate::engine::context::Store;
use crate::ids::ShortId;
use crate::ledger::{Item, VerifiedEvent};
use crate::rel_path::RelPath;

/// How long a device may take to publish the parts of one rename.
const WITHIN_MS: u64 = 5 * 60 * 1_000;

/// Returns the old and new paths of the directories that an applied event of `log` appears to rename: files kept their relative
/// paths, and the author has just deleted the one directory and created the other. Only authorized items have versions.
pub(super) fn renames(event: &VerifiedEvent, log: ShortId, store: Store<'_>) -> BTreeSet<(RelPath, RelPath)> {
    let parents = |from: &RelPath, to: &RelPath| {
        from.parent()
            .zip(to.parent())
            .filter(|_| from.file_name() == to.file_name())
    };
    let mut dirs = BTreeSet::new();
    for item in &event.body.items {
        if let Item::Put(put) = item
            && let Some(from) = put.moved_from.as_ref().filter(|from| **from != put.path)
        {
            dirs.extend(std::iter::successors(parents(from, &put.path), |(from, to)| {
                parents(from, to)
            }));
        }
    }
    let has_just_written = |dir: &RelPath, exists: bool| {
        store.versions_of(dir).values().any(|version| {
            version.dot.device == log
                && version.entry.is_some() == exists
                && version.origins.is_empty()
                && version.hlc.wall_ms().abs_diff(event.header.hlc.wall_ms()) <= WITHIN_MS
        })
    };
    dirs.retain(|(from, to)| has_just_written(from, false) && has_just_written(to, true));
    dirs
}
