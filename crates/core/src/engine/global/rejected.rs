//! Installed entries that the group has not accepted, or no longer accepts.
//!
//! **A file that was saved here leaves the folder only if the group accepted its bytes.** The same holds for the work of a
//! device that was removed without a cut, until a user decides. An explicit cut keeps neither.

use std::collections::BTreeSet;

use super::GlobalState;
use super::draft::Draft;
use crate::access::LiveGrant;
use crate::engine::context::Store;
use crate::file_set::Role;
use crate::file_set::git::{self, GitDir};
use crate::fold::Version;
use crate::ids::Dot;
use crate::ledger::{Item, Keep, Put, PutFlags, Revoke};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// What becomes of such an entry instead of being replaced.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::engine) enum Unaccepted {
    /// It is published again. An import cannot replace the group's version.
    Repeat { import: bool },
    /// This device may not publish it, so a copy stays beside its path.
    Refused,
    /// It is a removed device's work, and stays in place.
    Held,
}

impl GlobalState {
    /// Returns what becomes of an installed entry that is not the wanted one; `None` if it may be replaced. `lost_here` has the
    /// versions that this run has cancelled because it could not read them.
    pub(in crate::engine) fn unaccepted(
        &self,
        path: &RelPath,
        have: &Installed,
        lost_here: &BTreeSet<Dot>,
        store: Store<'_>,
    ) -> Option<Unaccepted> {
        let (origin, node) = (have.copy_of.as_ref().unwrap_or(path), &have.entry.node);
        let is_own = |dot: &Dot| self.replica.is_own(dot.device);
        let follows = |later: &&Version| later.base.iter().any(|dot| have.dots.contains(dot));
        let is_loss = |dot: Dot| is_own(&dot) && store.is_loss(dot);
        let state = store.path_state(origin).unwrap_or_default();
        // Nearly every install ends here: its version was written over this one.
        let is_replaced = state.heads.iter().filter(follows).any(|it| !is_loss(it.dot));
        if is_replaced || origin.is_own() || have.is_set_aside() {
            return None;
        }
        let versions = store.versions_of(origin);
        if versions.values().filter(follows).any(|it| !is_loss(it.dot)) {
            return None;
        }
        let mentions = store.mentions(origin).into_iter();
        let (mut rejected, mut is_cancelled) = (Vec::new(), versions.values().any(|it| follows(&it)));
        for (dot, item) in mentions.filter_map(|dot| Some((dot, store.item_at(dot)?))) {
            match item {
                Item::Put(put) if put.entry.node == *node => rejected.push((dot, put.flags.import)),
                Item::Discard { drop, .. } if drop.iter().any(|dot| have.dots.contains(dot)) => {
                    is_cancelled |= is_loss(dot);
                }
                _ => {}
            }
        }
        let has_node = |version: &Version| version.node() == Some(node);
        let is_lost =
            |dot: &Dot| is_own(dot) && !lost_here.contains(dot) && versions.get(dot).is_some_and(has_node);
        // Another machine with this device's key cannot know that this one has the bytes.
        let is_lost = is_cancelled && node.size() > 0 && have.dots.iter().any(is_lost);
        let is_unknown = !node.is_dir() && !versions.values().any(has_node);
        let mut own = rejected.iter().filter(|(dot, _)| is_own(dot));

        if self.replica.may_write(origin) {
            if let Some((_, import)) = own.clone().find(|(dot, _)| have.dots == [*dot]) {
                return Some(Unaccepted::Repeat { import: *import });
            } else if is_lost || (is_unknown && own.next().is_some()) {
                return Some(Unaccepted::Repeat { import: true });
            }
        } else {
            let is_saved_here = match own.next() {
                Some((dot, _)) => have.dots.is_empty() || self.was_cut(*dot, origin, store) != Some(true),
                None => have.dots.is_empty(),
            };
            if is_lost || (is_unknown && is_saved_here) {
                // Git would take a copy for one of its own files.
                let has_place = !path.is_own() && !git::misreads_copies(path);
                return (self.replica.mode.sends() && node.size() > 0 && has_place)
                    .then_some(Unaccepted::Refused);
            }
        }
        let is_overtaken = |(dot, _): &(Dot, bool)| {
            have.dots.contains(dot) && !is_own(dot) && self.was_cut(*dot, origin, store) == Some(false)
        };
        let is_held = self.replica.mode.receives()
            && !state.standing().any(has_node)
            && !have.dots.iter().any(|dot| versions.contains_key(dot))
            && rejected.iter().any(is_overtaken);
        // The user's next commit may name a git object, which has no effect by itself.
        let is_object =
            GitDir::member(path, |it| store.is_live(it)).is_some_and(|(_, role)| role == Role::Object);
        is_held.then(
            || match is_object && !store.is_live(origin) && self.replica.may_write(origin) {
                true => Unaccepted::Repeat { import: true },
                false => Unaccepted::Held,
            },
        )
    }

    /// Drafts a Put of an installed entry over its own versions and `base`; without a base, as an import. Returns its new row.
    pub(in crate::engine) fn put_again(
        &self,
        name: &RelPath,
        have: Installed,
        base: Option<Vec<Dot>>,
        draft: &mut Draft,
        store: Store<'_>,
    ) -> Installed {
        // A conflict copy is published at its origin, where it must lose again.
        let path = have.copy_of.as_ref().unwrap_or(name).clone();
        let base = base.filter(|_| have.copy_of.is_none());
        let (import, state) = (base.is_none(), store.path_state(&path).unwrap_or_default());
        let base = base.map_or_else(Vec::new, |base| {
            self.base_of(&path, Some(&have), base, &state, store)
        });
        let entry = self.published_entry(&path, Some(&have), &have.entry, store);
        let dots = vec![draft.next_dot(self.replica.own_log().name)];
        draft.written.insert(path.clone());
        draft.add(Item::Put(Put {
            path,
            entry,
            base,
            flags: PutFlags {
                import,
                metadata: false,
            },
            moved_from: None,
        }));
        Installed { dots, ..have }
    }

    /// Returns whether a user asked to reject an item, by a cut or an immediate change of its author's role; `None` if no valid
    /// grant of its author has ended in that way or by a removal.
    fn was_cut(&self, dot: Dot, path: &RelPath, store: Store<'_>) -> Option<bool> {
        let is_cut = |revoke: &Dot| match store.item_at(*revoke)? {
            Item::Revoke(Revoke {
                keep: Keep::Heads(_), ..
            }) => Some(!store.event_of(*revoke)?.is_uncut_removal()),
            _ => None,
        };
        let group = self.replica.group.as_ref()?;
        let grants = group.grants(&group.device(dot.device)?).iter();
        // A later cut also ends the earlier grants, but an earlier cut says nothing about a later grant.
        let grants = grants.filter(|grant| grant.role.may_write() && grant.scopes.covers(path));
        let had_begun =
            |grant: &&LiveGrant| (grant.spans.get(&dot.device)).is_none_or(|span| span.from.0 <= dot.seq);
        let ends = grants
            .filter(had_begun)
            .filter_map(|grant| grant.ended_by.iter().filter_map(is_cut).max());
        ends.min()
    }

    /// Returns the valid versions that the rejected ones among `dots` were derived from, and the rejected ones in between. Follows
    /// only the items that `follows` accepts.
    pub(in crate::engine) fn behind_rejected(
        path: &RelPath,
        mut dots: Vec<Dot>,
        follows: impl Fn(Dot) -> bool,
        store: Store<'_>,
    ) -> (Vec<Dot>, Vec<Dot>) {
        let mut found = BTreeSet::new();
        while let Some(dot) = dots.pop() {
            if follows(dot)
                && store.version(path, dot).is_none()
                && let Some(item) = store.item_at(dot).filter(|item| item.path() == Some(path))
                && let Item::Put(Put { base, .. }) | Item::Del { base, .. } = item
            {
                dots.extend(base.into_iter().filter(|dot| found.insert(*dot)));
            }
        }
        found
            .into_iter()
            .partition(|dot| store.version(path, *dot).is_some())
    }
}
