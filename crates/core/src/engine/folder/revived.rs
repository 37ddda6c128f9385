//! Notices a directory that one device deleted while another added or edited a file in it. That file keeps the directory, but
//! may be useless without the others, as in an encrypted directory whose key file is gone.

use std::collections::BTreeMap;

use crate::engine::context::{Context, Store};
use crate::file_set::git::GitDir;
use crate::ids::{Dot, EventId};
use crate::ledger::Item;
use crate::rel_path::RelPath;

/// A deleted directory that exists only for changes that its deletion did not cover.
#[derive(Debug, Clone, Copy)]
pub struct RevivedDir {
    /// The event that deleted it.
    pub deletion: EventId,
    /// When this device noticed, in milliseconds since 1970.
    pub wall_ms: u64,
}

/// Updates the list for a path. `is_implied` says that it is a directory without a version of its own.
pub(super) fn note(
    all: &mut BTreeMap<RelPath, RevivedDir>,
    path: &RelPath,
    is_implied: bool,
    cx: &Context<'_>,
) {
    match is_implied.then(|| deletion(path, cx.store())).flatten() {
        Some(deletion) => {
            let wall_ms = cx.now.wall_ms;
            all.entry(path.clone())
                .or_insert(RevivedDir { deletion, wall_ms });
        }
        None => drop(all.remove(path)),
    }
}

/// Returns the event that deleted a directory together with some of its entries. A repository is restored without a report.
pub(in crate::engine) fn deletion(dir: &RelPath, store: Store<'_>) -> Option<EventId> {
    let dot = store.path_state(dir)?.winner()?.dot;
    let is_gone = |item: &Item| {
        matches!(item, Item::Del { path, moved_to: None, .. }
            if path.is_below(dir) && is_deleted_only(path, store) && GitDir::member(path, |it| store.is_live(it)).is_none())
    };
    // The entries of a directory may be deleted one event ahead of it.
    let mut events =
        (dot.seq.saturating_sub(1)..=dot.seq).filter_map(|seq| store.event_of(Dot { seq, ..dot }));
    let is_deleted = matches!(store.item_at(dot)?, Item::Del { moved_to: None, .. });
    (is_deleted && events.any(|event| event.body.items.iter().any(is_gone)))
        .then_some(store.event_of(dot)?.id)
}

/// Returns whether an entry is gone, and no concurrent change has moved it.
fn is_deleted_only(path: &RelPath, store: Store<'_>) -> bool {
    let heads = store.path_state(path).unwrap_or_default().heads_with(None);
    !store.is_live(path) && heads.into_iter().all(|dot| store.moved_to(dot).is_none())
}
