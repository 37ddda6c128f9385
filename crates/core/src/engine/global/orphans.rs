//! New files that were saved under another device's directory lock.
//!
//! Such a save is fenced, so it is a conflict copy of nothing: an *orphan*. Once the lock has ended, its author publishes it again,
//! which gives it its name on every device. It stays a copy if another device has used that name. A file server keeps each save,
//! and the newest gets the name.

use super::GlobalState;
use crate::engine::context::Store;
use crate::ledger::{Item, Put, PutFlags};
use crate::rel_path::RelPath;

impl GlobalState {
    /// Returns the item that gives this device's orphan at a path its name, if there is one and locks allow that now.
    pub(in crate::engine) fn name_orphan(&self, path: &RelPath, store: Store<'_>) -> Option<Item> {
        if self.locks.above(path).is_empty() {
            return None;
        }
        let state = store.path_state(path)?;
        let save = state.fenced.iter().max_by_key(|save| save.order())?;
        let is_installed = |(copy, _): &(RelPath, _)| {
            store
                .installed(copy)
                .is_some_and(|row| row.dots.contains(&save.dot))
        };
        let is_new = state
            .heads
            .iter()
            .all(|head| head.entry.is_none() && save.base.contains(&head.dot));
        let is_ready = is_new
            && state
                .fenced
                .iter()
                .all(|save| self.replica.is_own(save.dot.device))
            && self.replica.may_write(path)
            && self.is_free(path, store)
            && self.want(path, store).is_none()
            && store.installed(path).is_none()
            && state.shown.iter().any(is_installed);
        let entry = save.entry.clone().filter(|_| is_ready)?;
        Some(Item::Put(Put {
            path: path.clone(),
            entry,
            base: self.base_of(path, None, vec![save.dot], &state, store),
            flags: PutFlags::default(),
            moved_from: None,
        }))
    }
}
