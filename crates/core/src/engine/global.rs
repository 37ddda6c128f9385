//! The state that all devices agree on. Derives the wanted tree from the versions in the ledger (docs/internals/merge.md):
//! applies items to path states and names conflict copies.

mod busy_files;
pub(super) mod draft;
pub(super) mod editors;
pub(super) mod lock_events;
mod lock_queries;
pub(super) mod locks;
mod orphans;
mod read_only;
pub(super) mod rejected;
mod replaced;
mod versions;

use std::collections::{BTreeMap, BTreeSet};

use self::editors::Editors;
use self::locks::Locks;
pub(super) use self::read_only::WRITE_BITS;
use crate::engine::context::{Context, Store};
use crate::engine::io::Notification;
use crate::engine::replica::Replica;
use crate::engine::replica::versions::{Want, version_of};
use crate::fold::names::{self, Here, Words};
use crate::fold::{PathState, Version, behind};
use crate::ids::{Dot, ShortId};
use crate::ledger::{Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::tree::{Entry, Node};

/// A directory that no version describes.
pub(super) const IMPLIED_DIR: Entry = Entry {
    node: Node::Dir,
    mode: 0o755,
    mtime_ns: 0,
};

/// The replica and the locks, from which the wanted tree is derived.
#[derive(Debug)]
pub(super) struct GlobalState {
    pub(super) replica: Replica,
    pub(super) locks: Locks,
    /// Whether the modes on disk are those of the ledger.
    pub(super) keeps_modes: bool,
    /// Whether locks make files read-only.
    pub(super) enforces_locks: bool,
    /// Present if several people use this device through a file server.
    pub(super) editors: Option<Editors>,
    /// Whether the local changes are those of a rewind, and not a user's saves.
    pub(in crate::engine) is_rewinding: bool,
}

/// The words for the events that one input made necessary. An event of an import names thousands of files, so it is decoded once
/// and not for each of them.
#[derive(Debug, Default)]
pub(super) struct Bylines(BTreeMap<(ShortId, u64), Option<Words>>);

impl Bylines {
    pub(super) fn words_of(&mut self, dot: Dot, store: Store<'_>) -> Option<Words> {
        let known = self.0.entry((dot.device, dot.seq));
        known.or_insert_with(|| store.words_of(dot)).clone()
    }

    /// Returns a copy's name and all preferred ones.
    fn names_up_to(&mut self, path: &RelPath, dot: Dot, name: &RelPath, store: Store<'_>) -> Vec<RelPath> {
        let words = self.words_of(dot, store);
        let in_words = words.and_then(|words| names::name_in_words(path, &words));
        let others = in_words.into_iter().filter(|in_words| in_words != name);
        others.chain(names::names_up_to(path, dot, name)).collect()
    }
}

impl GlobalState {
    /// Applies an authorised item to the state of its path.
    pub(super) fn apply_item(
        &self,
        event: &VerifiedEvent,
        (dot, log): (Dot, &LogState),
        item: &Item,
        state: &mut PathState,
        cx: &mut Context<'_>,
    ) {
        if let Item::Discard { path, drop } = item {
            state.discard(&cx.store().named_versions(path, drop));
            return;
        }
        let (Some(path), Some(mut version)) = (item.path(), version_of(event, dot, item)) else {
            return;
        };
        let base = cx.store().named_versions(path, &version.base);
        version.standing = self.standing_of(dot, log, path, &state.fences);
        if self.replica.needed_lock(dot, log, path) {
            version.require_lock(&base);
        }
        version.origins = Version::origins_of(version.entry.as_ref(), &base);
        let replaced_by = version.node().and_then(|node| cx.store().replaced(path, node));
        let order = version.order();
        cx.pending.set_version(path, dot, Some(version.clone()));
        let behind = behind(&base, |dot| cx.store().version(path, *dot));
        for node in state.apply(version, &base, &behind, replaced_by).replaced {
            if cx.store().replaced(path, &node).is_none_or(|known| known < order) {
                cx.pending.set_replaced(path, node, Some(order));
            }
        }
    }

    pub(super) fn rename_copies(
        &self,
        path: &RelPath,
        old: &[(RelPath, Dot)],
        new: &[(RelPath, Dot)],
        affected: &mut BTreeSet<RelPath>,
        (bylines, cx): (&mut Bylines, &mut Context<'_>),
    ) {
        for (name, dot) in old.iter().filter(|copy| !new.contains(copy)) {
            for name in bylines.names_up_to(path, *dot, name, cx.store()) {
                cx.pending.set_copy_name(&name, None);
            }
            affected.insert(name.clone());
        }
        for (name, dot) in new {
            for name in bylines.names_up_to(path, *dot, name, cx.store()) {
                cx.pending.set_copy_name(&name, Some(path.clone()));
            }
            affected.insert(name.clone());
            if !old.iter().any(|(known, _)| known == name) {
                cx.notify(Notification::ConflictCopy {
                    path: name.clone(),
                    origin: path.clone(),
                });
            }
        }
    }

    /// Returns the entry that is wanted at a path.
    pub(super) fn want(&self, path: &RelPath, store: Store<'_>) -> Option<Want> {
        if let Some(want) = self.want_own(path, store) {
            return Some(want);
        }
        let origin = store.copy_origin(path)?;
        let state = store.path_state(&origin)?;
        let (_, dot) = state.shown.iter().find(|(name, _)| name == path)?;
        let entry = state.head(*dot)?.entry.clone()?;
        let dots = state.heads_with(Some(&entry.node));
        Some(Want {
            entry,
            dots,
            dot: Some(*dot),
            copy_of: Some(origin),
        })
    }

    fn want_own(&self, path: &RelPath, store: Store<'_>) -> Option<Want> {
        let state = store.path_state(path).unwrap_or_default();
        let below = store.is_crowded(&state, path);
        match names::resolve(&state, below).here {
            Here::Nothing => None,
            Here::ImpliedDir => Some(Want {
                entry: IMPLIED_DIR,
                dots: Vec::new(),
                dot: None,
                copy_of: None,
            }),
            Here::Version(version) => {
                let mut entry = version.entry.clone()?;
                self.take_write_bits(path, &state, &mut entry);
                let dots = state.heads_with(Some(&entry.node));
                Some(Want {
                    entry,
                    dots,
                    dot: Some(version.dot),
                    copy_of: None,
                })
            }
        }
    }

    /// Returns whether the mode allows meeting the need of a path. A send-only folder only drops conflict copies from the
    /// daemon's own directory, and corrects the metadata of the version that it has: its own, or one that a lock left read-only.
    /// It also repairs that version if its bytes are damaged, and installs what its own user has restored.
    pub(super) fn may_install(&self, path: &RelPath, store: Store<'_>) -> bool {
        if self.replica.mode.receives() {
            return true;
        }
        let Some(want) = self.want(path, store) else {
            return path.is_own();
        };
        if (want.dot).is_some_and(|dot| self.replica.is_own(dot.device) && store.is_restored(dot)) {
            return true;
        }
        let Some((have, dot)) = store.installed(path).zip(want.dot) else {
            return false;
        };
        let read_only = Entry {
            mode: want.entry.mode & !WRITE_BITS,
            ..want.entry
        };
        have.dots.contains(&dot)
            && (have.entry.node != read_only.node
                || self.replica.is_own(dot.device)
                || have.entry == read_only)
    }

    pub(super) fn wants_dir(&self, path: &RelPath, store: Store<'_>) -> bool {
        !path.is_own()
            && self
                .want(path, store)
                .is_some_and(|want| want.entry.node.is_dir())
    }

    /// Returns whether locks allow this device to change a path now.
    pub(super) fn is_free(&self, path: &RelPath, store: Store<'_>) -> bool {
        let state = store.path_state(path).unwrap_or_default();
        let others = self.open_fences(path, store);
        others.iter().all(|(_, holder)| *holder == self.replica.me) && !self.lacks_lock(path, &state)
    }
}
