//! Keeps new entries at the old path of a move from following that move.

use super::joiner::{has_inode_elsewhere, is_old_copy_of_moved};
use crate::engine::context::Store;
use crate::engine::folder::follow::FollowDeps;
use crate::engine::folder::unpublished::Unpublished;
use crate::engine::global::draft::Draft;
use crate::engine::global::{GlobalState, IMPLIED_DIR};
use crate::engine::io::Observed;
use crate::fold::PathState;
use crate::ids::Dot;
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// Publishes the directories at or above a new entry that reuse the old path of a moved one. Without a version of their
/// own, their entries would follow the move.
pub(super) fn publish_reused_dirs(
    deps: FollowDeps<'_>,
    path: &RelPath,
    after: &Observed,
    draft: &mut Draft,
    global: &GlobalState,
    store: Store<'_>,
) {
    let is_joining = deps.state.is_joining();
    let mut dirs = deps.dir_moves.vacated(path, store);
    dirs.extend(
        draft
            .dir_moves
            .iter()
            .map(|moved| &moved.from)
            .find(|from| *from == path)
            .cloned(),
    );
    for dir in dirs {
        let row = store.installed(&dir);
        let is_new = if dir == *path {
            // If the directory is not implied by its entries, it is published like any other.
            let is_implied = global.want(path, store).is_some_and(|want| want.dot.is_none());
            is_implied
                && after.entry.node.is_dir()
                && row.is_none_or(|row| {
                    row.is_set_aside()
                        || row
                            .fingerprint
                            .stat()
                            .ino
                            .is_some_and(|ino| ino != after.fingerprint.ino)
                })
        } else {
            !deps.unpublished.is_waiting(&dir)
                && if is_joining {
                    has_inode_elsewhere(path, after, store)
                        || (!store.has_history(path) && !is_old_copy_of_moved(deps.unpublished, &dir, store))
                } else {
                    row.is_none()
                }
        };
        if is_new && !draft.is_full() && global.replica.may_write(&dir) && draft.written.insert(dir.clone()) {
            let entry = match store.installed(&dir).filter(|row| row.entry.node.is_dir()) {
                _ if dir == *path => after.entry.clone(),
                row => row.map_or(IMPLIED_DIR, |row| row.entry),
            };
            draft.add(Item::Put(Put {
                path: dir,
                entry,
                base: Vec::new(),
                flags: PutFlags::default(),
                moved_from: None,
            }));
        }
    }
}

/// Returns the deletions at a path by devices that moved a file from there to the same path as this device's user did: a file
/// that the user puts in its place is a different file, and no edit of it.
pub(super) fn moves_shared(
    unpublished: &Unpublished,
    have: Option<&Installed>,
    after: &Observed,
    state: &PathState,
    store: Store<'_>,
) -> Vec<Dot> {
    let Some(have) = have.filter(|have| have.fingerprint.ino != after.fingerprint.ino) else {
        return Vec::new();
    };
    let is_there = |to: &RelPath| {
        let installed = store.installed(to).map(|there| there.fingerprint.ino);
        let seen = unpublished.observed(to).map(|there| there.fingerprint.ino);
        seen.or(installed) == Some(have.fingerprint.ino)
    };
    let deletions = state.heads.iter().filter(|head| head.entry.is_none());
    let is_shared = |dot: &Dot| {
        let item = store.item_at(*dot);
        matches!(item, Some(Item::Del { moved_to: Some(to), .. }) if is_there(&to))
    };
    deletions.map(|head| head.dot).filter(is_shared).collect()
}
