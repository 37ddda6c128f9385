//! Finds the moves of files among the changes that are about to be published.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::Store;
use crate::engine::folder::run_state::RunState;
use crate::engine::folder::unpublished::Unpublished;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::folder::vanished::Vanished;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::Observed;
use crate::ledger::MAX_ITEMS;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Installed, Node};

/// Returns the previous path and row of a moved file.
pub(super) fn source_of(
    vanished: &Vanished,
    path: &RelPath,
    after: &Observed,
    draft: &Draft,
    store: Store<'_>,
) -> Option<(RelPath, Installed)> {
    let from = draft
        .vanished
        .get(&(after.fingerprint.ino, after.entry.node.clone()));
    let moved = from.and_then(|from| {
        let row = store
            .installed(from)
            .or_else(|| draft.moved_rows.get(from).cloned())?;
        Some((from.clone(), row))
    });
    moved.or_else(|| vanished.file(path, after).cloned())
}

/// Gives a moved entry its previous mode. Where modes are not synced, the scanner reports a default for a new path, which would
/// make a private file readable on other devices.
pub(super) fn keep_mode(
    vanished: &Vanished,
    path: &RelPath,
    after: &mut Observed,
    draft: &Draft,
    store: Store<'_>,
) {
    let in_moved_dir = || {
        let ino = after.fingerprint.ino;
        let mut sources = draft
            .dir_moves
            .iter()
            .filter_map(|moved| path.rebased(&moved.to, &moved.from));
        sources.find_map(|from| {
            let row = store
                .installed(&from)
                .or_else(|| draft.moved_rows.get(&from).cloned());
            row.or_else(|| vanished.dir_row(ino).cloned()).filter(|row| {
                row.fingerprint.ino == ino && row.entry.node.is_dir() == after.entry.node.is_dir()
            })
        })
    };
    let source = source_of(vanished, path, after, draft, store).map(|(_, row)| row);
    if let Some(row) = source.or_else(in_moved_dir)
        && row.fingerprint.mode == after.fingerprint.mode
    {
        after.entry.mode = row.entry.mode;
    }
}

/// Returns the entry to publish for a file that may have been moved or copied from one that a lock made read-only.
///
/// Where write bits are not synced, the scanner has reported a default mode. `after` then gets that of the source, so that the
/// bits are restored on disk.
pub(super) fn without_lock_mode(
    vanished: &Vanished,
    path: &RelPath,
    after: &mut Observed,
    draft: &Draft,
    global: &GlobalState,
    store: Store<'_>,
) -> Entry {
    let is_unreported = global.enforces_locks && !global.keeps_modes && after.fingerprint.mode & 0o222 == 0;
    let Some(content) = after
        .entry
        .node
        .content()
        .filter(|_| is_unreported || after.entry.mode & 0o222 == 0)
    else {
        return after.entry.clone();
    };
    let with_row = |path: &RelPath| Some((path.clone(), store.installed(path)?));
    let source = source_of(vanished, path, after, draft, store);
    let source = source.or_else(|| {
        with_row(&store.view.path_with_content(&content)?).filter(|_| store.installed(path).is_none())
    });
    if is_unreported
        && let Some((from, row)) = &source
        && global.removed_bits(from, row, store) != 0
    {
        after.entry.mode = row.entry.mode;
    }
    match source.filter(|(_, row)| row.entry.mode == after.entry.mode) {
        Some((from, row)) => global.published_entry(&from, Some(&row), &after.entry, store),
        None => after.entry.clone(),
    }
}

/// Finds files that vanished from one path and appeared at another.
pub(super) fn find_moves(unpublished: &Unpublished, draft: &mut Draft, store: Store<'_>) {
    let (mut vanished, mut copies) = (BTreeMap::new(), BTreeSet::new());
    for (path, change) in unpublished.queue().iter().take(MAX_ITEMS) {
        if change.after.is_none()
            && let Some(have) = store.installed(path)
            && matches!(have.entry.node, Node::File { .. })
        {
            copies.extend(have.copy_of.is_some().then_some(have.fingerprint.ino));
            // A file in the daemon's own directory that is no conflict copy has no origin, and no event may contain its path.
            let from = have.copy_of.unwrap_or_else(|| path.clone());
            if !from.is_own() {
                vanished.insert((have.fingerprint.ino, have.entry.node), from);
            }
        }
    }
    if vanished.is_empty() {
        return;
    }
    for (path, change) in unpublished.queue().iter().take(MAX_ITEMS) {
        let Some(after) = change.after.as_ref().filter(|_| !path.is_own()) else {
            continue;
        };
        // If the origin of a moved conflict copy is deleted too, it has not gone to the same path.
        if let Some(from) = vanished.get(&(after.fingerprint.ino, after.entry.node.clone()))
            && !copies.contains(&after.fingerprint.ino)
        {
            draft.moved.insert(from.clone(), path.clone());
        }
    }
    draft.vanished = vanished;
}

/// Returns the path that a new file was moved from: one where a file with the same inode and content is recorded.
pub(super) fn moved_from(
    state: &RunState,
    work: &Work,
    path: &RelPath,
    change: &Change,
    store: Store<'_>,
) -> Option<RelPath> {
    let after = change.after.as_ref()?;
    let joining = state.is_joining();
    let Node::File { size, .. } = after.entry.node else {
        return None;
    };
    if size == 0 || joining || change.import || store.installed(path).is_some() {
        return None;
    }
    let from = store.recorded_elsewhere(path, after)?;
    let busy = work.is_busy(path) || work.is_busy(&from);
    if from.is_own() || path.is_own() || busy {
        return None;
    }
    let row = store.installed(&from)?;
    let same = row.entry.node == after.entry.node && row.fingerprint.ino == after.fingerprint.ino;
    same.then_some(from)
}
