//! Finds the versions that a change on disk replaces.

use std::sync::Arc;

use super::GlobalState;
use super::draft::Draft;
use crate::engine::context::Store;
use crate::engine::io::view::was_locked_by_hand;
use crate::file_set::git::GitDir;
use crate::file_set::sqlite::is_database_size;
use crate::fold::{Origin, PathState, Version};
use crate::ids::Dot;
use crate::ledger::{Item, MAX_DOTS};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Installed, Node};

/// The maximum time between two saves of a file by one device that count as one where other devices write the file as well:
/// within it, no user has looked at the copy of the first save and begun to merge the two.
pub(in crate::engine) const ONE_SAVE_MS: u64 = 10_000;
/// The maximum number of fenced saves through which a file's earlier saves are looked for.
const MAX_FENCED_SAVES: usize = 64;

impl GlobalState {
    /// Returns the versions that this device wrote at a path a moment ago and that lost to others: of a file that is saved
    /// repeatedly while another device writes it, only the last save becomes a copy. Files that a user locked are exempt, since
    /// there the user knows whose turn it is.
    fn saved_just_now(
        &self,
        path: &RelPath,
        after: &Entry,
        wall_ms: u64,
        state: &PathState,
        store: Store<'_>,
    ) -> Vec<Dot> {
        let is_it = |write: &&Version| {
            // Neither time suffices alone: a file saved long ago may have been found only now, and a program can set any file
            // time. A link or a directory is no save of a file.
            let is_new = matches!(after.node, Node::File { .. })
                && write.entry.as_ref().is_some_and(|entry| {
                    matches!(entry.node, Node::File { .. })
                        && after.mtime_ns.abs_diff(entry.mtime_ns) <= ONE_SAVE_MS * 1_000_000
                        && wall_ms.abs_diff(write.hlc.wall_ms()) <= ONE_SAVE_MS
                });
            // A touch is as old as the content that it preserves.
            let is_recent = |origin: &Origin| wall_ms.abs_diff(origin.order.0.wall_ms()) <= ONE_SAVE_MS;
            is_new && write.origins.iter().all(is_recent) && self.replica.is_own(write.dot.device)
        };
        let fenced: Vec<&Version> = state.fenced.iter().filter(is_it).collect();
        let is_by_hand = || {
            !self.locks.above(path).is_empty()
                || was_locked_by_hand(
                    path,
                    |path| store.path_state(path).map(Arc::unwrap_or_clone),
                    |dot| store.item_at(dot),
                )
        };
        let fenced = Some(fenced).filter(|fenced| !fenced.is_empty() && !is_by_hand());
        let writes = state.heads.iter().filter(is_it);
        writes
            .chain(fenced.into_iter().flatten())
            .map(|write| write.dot)
            .collect()
    }

    /// Returns this device's earlier saves that a new save of the file supersedes, although they are conflict copies: those of
    /// a moment ago, and those under the same lock of another device. A deletion, rename or mode change supersedes none.
    pub(in crate::engine) fn superseded_saves(
        &self,
        path: &RelPath,
        have: Option<&Installed>,
        after: &Entry,
        wall_ms: u64,
        state: &PathState,
        store: Store<'_>,
    ) -> Vec<Dot> {
        // On a file server, the earlier save may be another person's. A rewind continues no save.
        if self.editors.is_some() || self.is_rewinding {
            return Vec::new();
        }
        // A database or a ref is changed from its state on disk, so a later save does not contain the one that lost.
        if is_database_size(after.node.size()) || GitDir::member(path, |entry| store.is_live(entry)).is_some()
        {
            return Vec::new();
        }
        let mut saves = self.saved_just_now(path, after, wall_ms, state, store);
        // A save over a file that was moved here continues that file, and not the one that it displaced.
        let was_moved_here =
            |dot: &Dot| matches!(store.item_at(*dot), Some(Item::Put(put)) if store.is_moved_in(*dot, &put));
        if let Some(have) = have {
            // Neither do further saves: what an earlier one left is not theirs to replace.
            let was_left =
                |save: &Dot| (have.dots.iter()).any(|dot| dot.device == save.device && dot.seq > save.seq);
            saves.retain(|save| !have.dots.contains(save) && !was_left(save));
            if !saves.is_empty() && have.dots.iter().any(was_moved_here) {
                saves.clear();
            }
        }
        if matches!(after.node, Node::File { .. }) {
            saves.extend(self.own_fenced_writes(path, state, store).map(|write| write.dot));
        }
        // The installed versions are replaced in any case, so the usual save reads no event.
        saves.retain(|dot| have.is_none_or(|have| !have.dots.contains(dot)));
        // A file that this device touched, moved, merged or restored here may be another device's edit.
        let is_own_save = |dot: Dot| {
            self.replica.is_own(dot.device)
                && matches!(store.item_at(dot), Some(Item::Put(put)) if !store.is_moved_in(dot, &put))
                && !store.is_merge(dot)
                && !store.is_restored(dot)
        };
        saves.retain(|dot| {
            // A fenced touch leaves its content where it is.
            let heads = state.heads.iter().filter(|head| head.dot == *dot);
            is_own_save(*dot) && heads.flat_map(|head| &head.origins).all(|it| is_own_save(it.dot))
        });
        saves
    }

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
        let drop: Vec<Dot> = have.dots.iter().filter(is_dropped).copied().collect();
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
        base.extend(self.behind_rejected(path, ended, store));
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
