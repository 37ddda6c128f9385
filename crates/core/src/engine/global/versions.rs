//! Decisions about the versions of one path: re-evaluation, recovered installs, merge parents, claims and restores.

use super::GlobalState;
use crate::engine::context::{Context, Store};
use crate::engine::io::RestoreFailure;
use crate::engine::replica::versions::Want;
use crate::ids::Dot;
use crate::ledger::annotation::merge_note::MergeNote;
use crate::ledger::{MAX_DOTS, Put};
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Installed, Node};

impl GlobalState {
    /// Rebuilds a path's state from all items that refer to it and all locks on it; returns `false` if nothing changed.
    pub(in crate::engine) fn judge_path(&self, path: &RelPath, cx: &mut Context<'_>) -> bool {
        let mut versions = cx.store().versions_of(path);
        let facts = self.facts_on(path, cx.store());
        for version in versions.values_mut() {
            version.standing = self.replica.recompute_standing(version, &facts, cx.store());
        }
        self.replica.put_together(path, versions, &facts, cx)
    }

    /// Returns whether the store is newer than the install that recovery found at a path: the recorded entry is not the one
    /// that the install replaced. Then the install was already recorded, and the user may have changed the path since, which
    /// the scan finds. The installed entry counts as recorded only if it is also wanted; otherwise it would be taken for the
    /// user's. An edit of the installed entry that this device published counts too.
    pub(in crate::engine) fn is_newer_than_recovery(
        &self,
        path: &RelPath,
        before: Option<Fingerprint>,
        put: Option<&Node>,
        store: Store<'_>,
    ) -> bool {
        let Some(have) = store.installed(path) else {
            // The replaced entry was recorded durably, so the record was removed after the install.
            return before.is_some();
        };
        // Nothing was recorded when the install began, so the present record is newer.
        let Some(before) = before else { return true };
        let as_wanted = |want: Want| want.dots == have.dots && want.copy_of == have.copy_of;
        !is_same(&before, &have.fingerprint)
            && put.is_none_or(|node| {
                self.want(path, store).is_some_and(as_wanted)
                    || self.replica.is_edit_of(path, &have, node, store)
            })
    }

    /// Returns the base of a Put with this note: its parents, and the other heads with their contents.
    pub(in crate::engine) fn base_of_merge(&self, note: &MergeNote, store: Store<'_>) -> Vec<Dot> {
        let state = store.path_state(&note.path).unwrap_or_default();
        let parents = note
            .parents
            .iter()
            .filter_map(|dot| store.version(&note.path, *dot));
        let mut base = note.parents.clone();
        base.extend(parents.flat_map(|parent| state.heads_with(parent.node())));
        base.truncate(usize::try_from(MAX_DOTS).unwrap_or(usize::MAX));
        base.sort();
        base.dedup();
        base
    }

    /// Returns whether the installed entry at a path is this device's own write, fenced by a lock that has ended, and based on
    /// every current head.
    pub(in crate::engine) fn may_claim(&self, path: &RelPath, have: &Installed, store: Store<'_>) -> bool {
        if have.copy_of.is_some() || path.is_own() {
            return false;
        }
        let state = store.path_state(path).unwrap_or_default();
        let mut fenced = state.fenced.iter();
        let Some(own) =
            fenced.find(|write| self.replica.is_own(write.dot.device) && have.dots.contains(&write.dot))
        else {
            return false;
        };
        let is_newest = state.heads.iter().all(|head| own.base.contains(&head.dot));
        let others = self.open_fences(path, store);
        let is_free = others.iter().all(|(_, holder)| *holder == self.replica.me);
        let is_free = is_free && !self.lacks_lock(path, &state);
        is_newest && is_free && own.node() == Some(&have.entry.node) && self.replica.may_write(path)
    }

    /// Returns why a Put by this device would have no effect. Leases are no obstacle: a restore waits for them.
    pub(in crate::engine) fn restore_obstacle(&self, put: &Put, store: Store<'_>) -> Option<RestoreFailure> {
        let state = store.path_state(&put.path).unwrap_or_default();
        let replaces_entry = put
            .base
            .iter()
            .any(|dot| state.head(*dot).is_some_and(|head| head.entry.is_some()));
        if !self.replica.may_write(&put.path) {
            Some(RestoreFailure::NotAllowed)
        } else if self
            .open_lock_of_other(&put.path, store)
            .is_some_and(|lock| lock.item.durable)
        {
            Some(RestoreFailure::Locked)
        } else {
            (replaces_entry && self.lacks_lock(&put.path, &state)).then_some(RestoreFailure::NeedsLock)
        }
    }
}

/// Returns whether two fingerprints belong to the same entry. Modes and change times are ignored: if recovery finds two
/// installs at one path, the second may have replaced the entry of the first after its mode was set.
fn is_same(a: &Fingerprint, b: &Fingerprint) -> bool {
    (a.ino, a.size, a.mtime_ns) == (b.ino, b.size, b.mtime_ns)
}
