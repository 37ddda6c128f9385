//! The checks for items that the engine publishes although no user made that change.
//!
//! **Such an item neither ends a content's last visible version, nor names bytes that were not just seen.** An installed row
//! is no proof of its bytes, because the watcher may have missed a change.
//!
//! | item | check |
//! |---|---|
//! | the Put of a carry or an undo | [`SourceCheck`] |
//! | the Del of a version that was carried in vain | [`has_other_holder`] |
//! | the Discard of a renamed conflict copy | [`renamed_copies`], [`source_copy`] |

use std::collections::{BTreeMap, BTreeSet};

use super::unpublished::Unpublished;
use super::unpublished::change::Change;
use crate::engine::context::{Context, Store};
use crate::engine::io::{LookNo, Observed, Output};
use crate::fold::Version;
use crate::ledger::MAX_ITEMS;
use crate::rel_path::RelPath;
use crate::tree::Node;

/// The first numbers of the looks for carries and for undos. Both are [for names](LookNo::is_for_names).
pub(super) const CARRY: u64 = 0b110 << 61;
pub(super) const UNDO: u64 = 0b101 << 61;

/// Has the scanner examine the files whose bytes Puts are about to name. It reports any change before it answers.
#[derive(Debug, Default)]
pub(super) struct SourceCheck<const FIRST: u64> {
    looks: u64,
    is_waiting: bool,
    paths: BTreeSet<RelPath>,
}

impl<const FIRST: u64> SourceCheck<FIRST> {
    pub(super) fn request(&mut self, paths: BTreeSet<RelPath>, cx: &mut Context<'_>) {
        if !paths.is_empty() {
            self.looks += 1;
            cx.emit(Output::Look {
                no: LookNo(FIRST | self.looks),
                paths: paths.iter().cloned().collect(),
            });
            (self.paths, self.is_waiting) = (paths, true);
        }
    }

    pub(super) fn looked(&mut self, no: LookNo) {
        self.is_waiting &= no != LookNo(FIRST | self.looks);
    }

    pub(super) const fn is_waiting(&self) -> bool {
        self.is_waiting
    }

    /// Returns the paths of the answered request. They count for one event.
    pub(super) fn take_seen(&mut self) -> BTreeSet<RelPath> {
        std::mem::take(&mut self.paths)
    }
}

/// Returns the name under which a content of a path is recorded here: the path itself, or one of its conflict copies.
pub(super) fn installed_name(path: &RelPath, node: &Node, store: Store<'_>) -> Option<RelPath> {
    let state = store.path_state(path).unwrap_or_default();
    let mut names = std::iter::once(path).chain(state.shown.iter().map(|(name, _)| name));
    names
        .find(|name| store.installed(name).is_some_and(|row| row.entry.node == *node))
        .cloned()
}

/// Returns whether the content that this device carried from one path to another is installed at either end, or was carried there
/// by another device too. A Del would end that device's version as well.
pub(super) fn has_other_holder(carried: &Version, [from, to]: [&RelPath; 2], store: Store<'_>) -> bool {
    carried.node().is_some_and(|node| {
        store
            .path_state(to)
            .unwrap_or_default()
            .heads_with(Some(node))
            .len()
            > 1
            || [from, to]
                .iter()
                .any(|end| installed_name(end, node, store).is_some())
    })
}

/// Returns the conflict copies whose queued deletion is the old end of a rename, each with its unpublished new end.
/// The copy's Discard belongs only in the event that has the Put of the new end.
pub(super) fn renamed_copies(unpublished: &Unpublished, store: Store<'_>) -> BTreeMap<RelPath, RelPath> {
    let deleted = unpublished
        .queue()
        .iter()
        .take(MAX_ITEMS)
        .filter(|(_, change)| change.after.is_none());
    let copies: BTreeMap<_, _> = deleted
        .filter_map(|(path, _)| {
            let row = store.installed(path).filter(|row| row.copy_of.is_some())?;
            Some(((row.fingerprint.ino, row.entry.node), path))
        })
        .collect();
    if copies.is_empty() {
        return BTreeMap::new();
    }
    let pair = |(to, change): (&RelPath, &Change)| {
        let after = change.after().filter(|_| !to.is_own())?;
        let copy = *copies.get(&(after.fingerprint.ino, after.entry.node.clone()))?;
        Some((copy.clone(), to.clone()))
    };
    unpublished.reports().filter_map(pair).collect()
}

/// Returns the conflict copy from which a file was renamed, whether or not its deletion has been reported.
pub(super) fn source_copy(path: &RelPath, file: &Observed, store: Store<'_>) -> Option<RelPath> {
    let mut rows = store.files_with_inode(file.fingerprint.ino).into_iter();
    let found =
        rows.find(|(name, row)| name != path && row.copy_of.is_some() && row.entry.node == file.entry.node);
    found.map(|(name, _)| name)
}
