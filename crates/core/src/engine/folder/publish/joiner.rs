//! Classifies a joining device's files: old copies of the group's files, new files, and files awaiting a decision.

use std::collections::BTreeMap;

use super::move_sources::source_of;
use crate::engine::context::path_map::below;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::leftovers::{origin_of_old_copy, was_deleted};
use crate::engine::folder::unpublished::change::Change;
use crate::engine::folder::unpublished::{Unpublished, WaitsFor};
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Observed;
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

/// The number of entries by which a directory is judged.
const SAMPLE: usize = 256;

/// Returns whether a recorded file was moved to a path. It may equal an old version there, but is no old copy: removed as one, it
/// would be gone from both paths. A joiner's counts only where the group has nothing.
pub(super) fn is_moved_here(
    folder: &Folder,
    path: &RelPath,
    after: &Observed,
    draft: &Draft,
    global: &GlobalState,
    store: Store<'_>,
) -> bool {
    let is_same_inode = || {
        source_of(&folder.vanished, path, after, draft, store).is_some()
            || has_inode_elsewhere(path, after, store)
    };
    (global.want(path, store).is_none() && store.recorded_elsewhere(path, after).is_some())
        || (!folder.state.is_joining() && is_same_inode())
}

/// Returns whether this very file is recorded at another path: its user has moved it, so neither it nor its directory is an old copy.
pub(super) fn has_inode_elsewhere(path: &RelPath, after: &Observed, store: Store<'_>) -> bool {
    let row = store
        .recorded_elsewhere(path, after)
        .and_then(|from| store.installed(&from));
    row.is_some_and(|row| row.fingerprint.ino == after.fingerprint.ino)
}

/// Returns some of a joiner's entries in a directory that are queued, or recorded but not durable yet.
pub(super) fn unsaved_files(
    dir: &RelPath,
    queue: &BTreeMap<RelPath, Change>,
    store: Store<'_>,
) -> Vec<(RelPath, Node)> {
    let recorded = store.installed_below(Some(dir)).into_iter().take(SAMPLE);
    let recorded = recorded.filter_map(|path| Some((path.clone(), store.installed(&path)?.entry.node)));
    let queued = below(queue, dir).take(SAMPLE);
    let queued = queued.filter_map(|(path, change)| Some((path.clone(), change.after()?.entry.node.clone())));
    recorded.chain(queued).collect()
}

impl Folder {
    /// Classifies a joiner's file or, if `joining` is not set, one that was ignored until now: as an old copy, a file of unknown
    /// origin, or one that the group never had.
    pub(super) fn joiner_entry(
        &mut self,
        path: RelPath,
        after: Observed,
        joining: bool,
        draft: &mut Draft,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let want = global.want(&path, cx.store());
        let same = want.as_ref().filter(|want| want.entry.node == after.entry.node);
        let is_withdrawn = || {
            cx.store()
                .withdrawal_of(&path, &after.entry.node)
                .is_some_and(|dot| global.replica.is_own(dot.device))
        };
        let is_new = want.is_none() && (!cx.store().has_history(&path) || cx.store().was_never_sent(&path));
        let (mut dots, copy_of) = match same {
            Some(want) => (want.dots.clone(), want.copy_of.clone()),
            None if is_new || is_withdrawn() => (Vec::new(), None),
            None => (cx.store().versions_with(&path, &after.entry.node), None),
        };
        // A conflict that was resolved or moved while this device was no member. Moving the copy away resolves it too.
        let is_old_conflict_copy = || {
            joining && want.is_none() && origin_of_old_copy(&path, &after.entry.node, cx.store()).is_some()
        };
        if same.is_some() || !dots.is_empty() || is_old_conflict_copy() {
            if !after.entry.node.is_dir() {
                self.join.counts.same += u64::from(same.is_some());
                self.join.counts.old += u64::from(same.is_none());
            }
            if want.is_none() && was_deleted(&path, &after.entry.node, cx.store()) {
                // A leftover.
                dots.clear();
            }
            cx.keep_manifest(&after);
            let installed = Installed {
                entry: after.entry,
                fingerprint: after.fingerprint,
                dots,
                copy_of,
            };
            self.record_installed(&path, Some(installed), cx);
            draft.adopted.push(path);
        } else if is_new {
            self.join.counts.new += u64::from(!after.entry.node.is_dir());
            self.changed(path, None, (after, false), draft, global, cx);
        } else if after.entry.node.is_dir() {
            // A directory of any origin counts as the wanted directory there, or is removed if it is empty.
            self.record_unversioned(&path, &after, cx);
            draft.adopted.push(path);
        } else if joining {
            self.scrub
                .note_lookalike(&path, &after, want.as_ref(), cx.now.wall_ms);
            self.unpublished
                .insert(WaitsFor::JoinChoice, path, Change::import(after));
        } else {
            self.changed(path, None, (after, true), draft, global, cx);
        }
    }
}

/// Returns whether a joiner's directory, which the group has moved away, has files that the group had there. Its new files
/// then follow the move.
pub(super) fn is_old_copy_of_moved(unpublished: &Unpublished, dir: &RelPath, store: Store<'_>) -> bool {
    let saved = store.saved_below(dir).take(SAMPLE);
    let saved = saved.filter_map(|path| Some((path.clone(), store.installed(&path)?.entry.node)));
    saved
        .chain(unsaved_files(dir, unpublished.queue(), store))
        .any(|(path, node)| {
            node.size() > 0 && !store.is_live(&path) && !store.versions_with(&path, &node).is_empty()
        })
}
