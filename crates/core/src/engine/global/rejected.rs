//! This device's writes that a role change has overtaken. One that the new role allows is published again.

use std::collections::BTreeSet;

use super::GlobalState;
use crate::engine::context::Store;
use crate::ids::Dot;
use crate::ledger::{Item, Put};
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl GlobalState {
    /// Returns an item of this device for a path, if it is no version of that path.
    fn rejected_item(&self, path: &RelPath, dot: Dot, store: Store<'_>) -> Option<Item> {
        let is_rejected = self.replica.is_own(dot.device) && store.version(path, dot).is_none();
        is_rejected
            .then(|| store.item_at(dot))?
            .filter(|item| item.path() == Some(path))
    }

    /// Returns the Put of the installed entry, if it was rejected although this device may write the path now.
    pub(in crate::engine) fn put_to_repeat(
        &self,
        path: &RelPath,
        have: &Installed,
        store: Store<'_>,
    ) -> Option<Put> {
        let [dot] = have.dots[..] else { return None };
        let Item::Put(put) = self.rejected_item(path, dot, store)? else {
            return None;
        };
        (put.entry.node == have.entry.node && !have.is_set_aside() && self.replica.may_write(path))
            .then_some(put)
    }

    /// Returns the valid versions that the rejected ones among `dots` were derived from.
    pub(super) fn behind_rejected(
        &self,
        path: &RelPath,
        mut dots: Vec<Dot>,
        store: Store<'_>,
    ) -> BTreeSet<Dot> {
        let mut found = BTreeSet::new();
        while let Some(dot) = dots.pop() {
            if let Some(Item::Put(Put { base, .. }) | Item::Del { base, .. }) =
                self.rejected_item(path, dot, store)
            {
                dots.extend(base.into_iter().filter(|dot| found.insert(*dot)));
            }
        }
        found.retain(|dot| store.version(path, *dot).is_some());
        found
    }
}
