//! Finds a save that was moved to a path while another device moved a later save of the same file there.
//!
//! The two are concurrent at the new path, so the fold makes them a conflict. Only the old path's history has their order.

use std::collections::BTreeSet;

use super::route::Router;
use crate::engine::context::Store;
use crate::fold::{PathState, Version};
use crate::ids::{Dot, ShortId};
use crate::ledger::Item;
use crate::rel_path::RelPath;

/// A version that a later save of its file has made redundant.
pub(super) struct Outdated<'a> {
    pub(super) version: &'a Version,
    /// The device that moved the later save.
    pub(super) by: ShortId,
}

/// Returns the old path of a moved file, and the versions that its event removed there.
fn source(put: Dot, store: Store<'_>) -> Option<(RelPath, Vec<Dot>)> {
    let event = store.event_of(put)?;
    let Item::Put(put) = event.body.items.get(usize::try_from(put.item).ok()?)? else {
        return None;
    };
    let from = super::came_from(put)?;
    let removed = event.body.items.iter().find_map(|item| match item {
        Item::Del { path, base, .. } | Item::Discard { path, drop: base } if path == from => Some(base),
        _ => None,
    })?;
    Some((from.clone(), removed.clone()))
}

impl Router<'_> {
    /// Returns a version of a path that was moved there unchanged, and whose successor was moved there as well.
    pub(super) fn outdated<'s>(
        &self,
        path: &RelPath,
        state: &'s PathState,
        store: Store<'_>,
    ) -> Option<Outdated<'s>> {
        state.standing().nth(1)?;
        state.standing().find_map(|version| {
            let (from, removed) = source(version.dot, store)?;
            let (old, new) = (self.history(&from, store), self.history(path, store));
            let saves = old.with_node(&removed, version.node()?);
            let saves: BTreeSet<Dot> = saves.map(|save| save.dot).collect();
            let is_successor = |other: &&Version| {
                let removed = source(other.dot, store).filter(|(path, _)| *path == from);
                removed.zip(other.node()).is_some_and(|((_, removed), node)| {
                    old.with_node(&removed, node)
                        .any(|later| !later.standing.fenced && saves.is_subset(&old.lineage(later)))
                }) && other.node() != version.node()
            };
            // A version that lost to a lock cannot become the file.
            let rivals = state.heads.iter().filter(|head| head.dot != version.dot);
            let earlier: BTreeSet<Dot> = rivals.flat_map(|head| new.lineage(head)).collect();
            let later = new.among(&earlier).find(is_successor)?;
            (!saves.is_empty()).then_some(Outdated {
                version,
                by: later.dot.device,
            })
        })
    }
}
