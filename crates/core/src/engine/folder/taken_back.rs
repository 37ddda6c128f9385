//! Applies another device's withdrawal at a path that this device ignores.
//!
//! **Only the withdrawn file leaves, as an old version.** When the withdrawal arrives, the row that was set aside gets its
//! fingerprint back, and the path syncs like any other for one install. If that finds another file, the row is set aside again.

use crate::engine::context::Store;
use crate::engine::global::GlobalState;
use crate::rel_path::RelPath;
use crate::tree::{Installed, Node};

/// Returns whether another device has withdrawn an entry from a path.
pub(super) fn is_withdrawn(path: &RelPath, node: &Node, global: &GlobalState, store: Store<'_>) -> bool {
    let by_other = |dot: &crate::ids::Dot| !global.replica.is_own(dot.device) && !store.is_loss(*dot);
    store.withdrawal_of(path, node).as_ref().is_some_and(by_other)
        && global
            .want(path, store)
            .is_none_or(|want| want.entry.node != *node)
}

/// Returns whether a row at an ignored path awaits that install.
pub(super) fn is_due(path: &RelPath, row: &Installed, global: &GlobalState, store: Store<'_>) -> bool {
    !row.is_set_aside() && is_withdrawn(path, &row.entry.node, global, store)
}

/// Returns the row that makes the install due, after an event has changed a path.
pub(super) fn due_row(path: &RelPath, global: &GlobalState, store: Store<'_>) -> Option<Installed> {
    let row = store.installed(path).filter(Installed::is_set_aside)?;
    is_withdrawn(path, &row.entry.node, global, store).then(|| row.taken_up())?
}
