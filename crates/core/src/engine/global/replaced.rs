//! Finds the versions that a change on disk replaces.
//!
//! **A save replaces only the bytes that it overwrote.** An earlier save that has become a conflict copy stays, because a program
//! may have read the file again in between. `busy_files` limits the number of such copies.

use super::GlobalState;
use super::draft::Draft;
use crate::engine::context::Store;
use crate::fold::{PathState, Version};
use crate::ids::Dot;
use crate::ledger::MAX_DOTS;
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The maximum number of fenced saves through which a file's earlier saves are looked for.
const MAX_FENCED_SAVES: usize = 64;

impl GlobalState {
    /// Discards this device's conflict copy of a database that it went on writing under another device's lock. Fenced saves do not
    /// replace it, so each change of the lock's holder would leave one more copy of the same work.
    pub(in crate::engine) fn discard_continued_save(
        &self,
        path: &RelPath,
        have: &Installed,
        state: &PathState,
        draft: &mut Draft,
        store: Store<'_>,
    ) {
        let mut copies = state.copies();
        copies.retain(|copy| !copy.standing.fenced && self.replica.is_own(copy.dot.device));
        let mut dots = have.dots.clone();
        for _ in (0..MAX_FENCED_SAVES).filter(|_| !copies.is_empty()) {
            let [dot] = dots[..] else { return };
            if copies.iter().any(|copy| copy.dot == dot) {
                draft.bytes += path.as_bytes().len() + 16;
                draft.discards.push((path.clone(), dots));
                return;
            }
            let is_save = |save: &Version| save.standing.fenced && self.replica.is_own(save.dot.device);
            let Some(save) = store.version(path, dot).filter(is_save) else {
                return;
            };
            dots = save.base;
        }
    }

    /// Returns the versions that this device wrote at a path under the current lock of another device.
    fn own_fenced_writes<'s>(
        &self,
        path: &RelPath,
        state: &'s PathState,
        store: Store<'_>,
    ) -> impl Iterator<Item = &'s Version> {
        let lock = state
            .fenced
            .first()
            .and_then(|_| self.open_lock_of_other(path, store));
        state.fenced.iter().filter(move |write| {
            self.replica.is_own(write.dot.device) && lock.as_ref().is_some_and(|lock| write.hlc > lock.hlc)
        })
    }

    /// Discards the version that a conflict copy shows, since the user's change of the copy resolves the conflict. Returns the
    /// path that it was a copy of.
    pub(in crate::engine) fn discard_copy(
        &self,
        have: Option<&Installed>,
        draft: &mut Draft,
        store: Store<'_>,
    ) -> Option<RelPath> {
        let have = have.filter(|have| have.copy_of.is_some())?;
        let origin = have.copy_of.clone()?;
        // A copy that was moved to the path itself, and is wanted there, is retained.
        let own = store.installed(&origin).map(|own| own.dots).unwrap_or_default();
        let mut retained = self
            .want(&origin, store)
            .map(|want| want.dots)
            .unwrap_or_default();
        retained.retain(|dot| own.contains(dot));
        self.give_up(&origin, have, &retained, draft, store);
        Some(origin)
    }

    /// Discards the versions that were on disk and are still heads, except those in `retained`.
    pub(in crate::engine) fn give_up(
        &self,
        path: &RelPath,
        have: &Installed,
        retained: &[Dot],
        draft: &mut Draft,
        store: Store<'_>,
    ) {
        let path = have.copy_of.as_ref().unwrap_or(path);
        let heads = store.path_state(path).unwrap_or_default();
        let is_dropped = |dot: &&Dot| heads.head(**dot).is_some() && !retained.contains(dot);
        let mut drop: Vec<Dot> = have.dots.iter().filter(is_dropped).copied().collect();
        // A late save is replaced by an import of its bytes, which has no other file until its conflict copy is installed.
        if let [save] = have.dots[..]
            && self.replica.is_own(save.device)
            && have.copy_of.is_none()
            && heads.head(save).is_none()
        {
            let is_import = |head: &Version| {
                head.import && head.dot.device == save.device && head.node() == Some(&have.entry.node)
            };
            let missing = (heads.shown.iter()).filter(|(name, _)| store.installed(name).is_none());
            let dots = missing.map(|(_, dot)| dot).filter(is_dropped);
            drop.extend(dots.filter(|dot| heads.head(**dot).is_some_and(is_import)));
        }
        if !drop.is_empty() && self.replica.mode.sends() {
            draft.bytes += path.as_bytes().len() + drop.len() * 16;
            draft.discards.push((path.clone(), drop));
        }
    }

    /// Returns the versions that a change of the working copy replaces: those that it was based on, every head of the same kind
    /// and content, this device's fenced deletions, and `base`.
    pub(in crate::engine) fn base_of(
        &self,
        path: &RelPath,
        have: Option<&Installed>,
        mut base: Vec<Dot>,
        state: &PathState,
        store: Store<'_>,
    ) -> Vec<Dot> {
        base.extend(have.iter().flat_map(|have| &have.dots));
        let ended = base
            .iter()
            .filter(|dot| state.head(**dot).is_none())
            .copied()
            .collect();
        let is_own = |dot: Dot| self.replica.is_own(dot.device);
        base.extend(Self::behind_rejected(path, ended, is_own, store).0);
        let fenced = self.own_fenced_writes(path, state, store);
        base.extend(
            fenced
                .filter(|write| write.entry.is_none())
                .map(|write| write.dot),
        );
        base.extend(state.heads_with(have.map(|have| &have.entry.node)));
        base.sort();
        base.dedup();
        base.truncate(usize::try_from(MAX_DOTS).unwrap_or(usize::MAX));
        base
    }
}
