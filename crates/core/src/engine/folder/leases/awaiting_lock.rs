//! Changes that were made without a lock where one is required. They stay on this device, and are published once it has
//! locked their files.
//!
//! If they were published at once they would become conflict copies, and the replaced bytes might exist nowhere any more. So
//! only changes that cannot lose anything are published at once: where another device has the newest version, or a lock.

use super::{LeaseStage, Leasing, is_on_head};
use crate::engine::context::Store;
use crate::engine::folder::unpublished::Unpublished;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::ledger::Policy;
use crate::lock::Resource;
use crate::rel_path::RelPath;

impl Leasing {
    /// Makes a change wait until this device has locked its file.
    pub(in crate::engine::folder) fn bar(&mut self, path: &RelPath) {
        self.waiting.entry(path.clone()).or_default().stage = LeaseStage::Barred;
    }

    /// Returns whether a change waits until this device has locked its file.
    pub(in crate::engine) fn is_barred(&self, path: &RelPath) -> bool {
        let wait = self.waiting.get(path);
        wait.is_some_and(|wait| wait.stage == LeaseStage::Barred)
    }

    /// Has such a change evaluated again, because the state of its path changed.
    pub(in crate::engine::folder) fn unbar(&mut self, path: &RelPath) {
        if self.is_barred(path) {
            self.waiting.remove(path);
        }
    }

    /// Has all such changes evaluated again.
    pub(in crate::engine) fn unbar_all(&mut self) {
        self.waiting.retain(|_, wait| wait.stage != LeaseStage::Barred);
    }

    /// Returns whether a change at a path that a resource covers is about to be published.
    pub(in crate::engine::folder) fn waits_in(&self, resource: &Resource, unpublished: &Unpublished) -> bool {
        let needs_it = |path: &RelPath| self.is_barred(path);
        unpublished.waits_in(resource, needs_it)
    }
}

/// Returns whether a change must wait until this device has locked its file.
pub(in crate::engine::folder) fn needs_lock_first(
    work: &Work,
    path: &RelPath,
    change: &Change,
    global: &GlobalState,
    store: Store<'_>,
) -> bool {
    if path.is_own() || change.is_import() || global.replica.policy(path) != Policy::Required {
        return false;
    }
    let Some(have) = store.installed(path) else {
        return false;
    };
    let state = store.path_state(path).unwrap_or_default();
    let after = change.after().map(|after| &after.entry.node);
    have.copy_of.is_none()
// A file that went missing while it was ignored is not published as a deletion.
&& (after.is_some() || !have.is_set_aside())
            && after != Some(&have.entry.node)
            && global.lacks_lock(path, &state)
            && global.open_lock_of_other(path, store).is_none()
            && is_on_head(work, path, store)
            && global.replica.may_write(path)
}
