//! Repeats a deletion at the new path if another device moved the unchanged entry with its directory. The old end of a
//! rename counts as a deletion.
//!
//! Only the deleting device does this, and only before it has installed the moved file: a user who has both may have deleted
//! a duplicate. The moving device does it for a file that it moved without having it. Whenever a condition fails, the file stays.

use std::collections::BTreeMap;

use super::route::MAX_RENAMES;
use super::{FollowDeps, Followers};
use crate::engine::context::Store;
use crate::engine::context::path_map::below;
use crate::engine::folder::own_events::has_other_holder;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::unpublished::change::Change;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::fold::{PathState, Version};
use crate::ids::Dot;
use crate::ledger::Item;
use crate::rel_path::RelPath;
use crate::tree::Installed;

impl Followers {
    /// Notes a path that has just been deleted, if it was deleted concurrently as well.
    pub(super) fn note_deletion(&mut self, path: &RelPath, state: &PathState, phase: Phase) {
        let is_current = matches!(phase, Phase::Running | Phase::Scanning { joining: false });
        if is_current && state.heads_with(None).len() > 1 {
            self.deleted.insert(path.clone());
        }
    }

    /// Returns the path and version to which this device carried a file that it does not have, if another device deleted the
    /// file meanwhile, or edited and moved it. That may have been the last copy, which all devices would then wait for forever.
    fn carried_in_vain(
        &self,
        path: &RelPath,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<(RelPath, Dot)> {
        let deletions = |path: &RelPath| {
            let heads = store
                .path_state(path)
                .unwrap_or_default()
                .heads
                .clone()
                .into_iter();
            heads.filter_map(move |head| match store.item_at(head.dot)? {
                Item::Del { moved_to, .. } => Some((head, moved_to)),
                _ => None,
            })
        };
        let is_own = |version: &Version| global.replica.is_own(version.dot.device);
        let own_move = |from: &RelPath| {
            deletions(from).find_map(|(head, to)| Some((head.dot, to.filter(|_| is_own(&head))?)))
        };
        let moves = std::iter::successors(own_move(path), |(_, to)| {
            own_move(to).filter(|_| !store.is_live(to))
        });
        let (own, to) = moves.take(MAX_RENAMES).last()?;
        let there = store.path_state(&to)?;
        let carried =
            (there.heads.iter()).find(|head| (head.dot.device, head.dot.seq) == (own.device, own.seq))?;
        let node = carried.node()?;
        // A file that was moved unchanged, however often, still has its bytes.
        let is_lost = |first: &Version, target: Option<RelPath>| {
            let steps = std::iter::successors(Some((path.clone(), first.clone(), target)), |(.., from)| {
                let from = from.clone().filter(|from| !store.is_live(from))?;
                let (head, to) = deletions(&from).find(|(head, _)| head.dot.device == first.dot.device)?;
                Some((from, head, to))
            });
            steps.take(MAX_RENAMES).any(|(from, head, to)| {
                let mut base = head.base.iter().filter_map(|dot| store.version(&from, *dot));
                base.all(|version| version.node() != Some(node))
                    || to.is_none_or(|to| {
                        let there = store.path_state(&to).unwrap_or_default();
                        (there.winner().and_then(Version::node)).is_some_and(|now| now != node)
                    })
            })
        };
        let is_in_vain = (deps.selection.excludes(&to) || deps.ignoring.is_ignored(&to, None, None))
            && !has_other_holder(carried, [path, &to], store)
            && deletions(path).any(|(head, to)| {
                !is_own(&head)
                    && is_lost(&head, to)
                    && self.router(deps.dir_moves).has_replaced(path, &head, node, store)
            });
        (is_in_vain && global.replica.may_write(&to) && global.is_free(&to, store))
            .then_some((to, carried.dot))
    }

    /// Takes the recorded deletions, and returns the versions at which they must be repeated.
    fn take_revived(
        &mut self,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> BTreeMap<RelPath, Dot> {
        let paths = std::mem::take(&mut self.deleted);
        let mut revived = BTreeMap::new();
        // Entries come before their directory, which is deleted only if it ends up empty.
        for path in paths.iter().rev() {
            if let Some((to, dot)) = revived_by_move(deps, path, global, store)
                && may_repeat_deletion(deps, path, &to, global, store)
                && (store.installed(&to).is_none() || below(&revived, &to).next().is_some())
                && store
                    .live_within(&to)
                    .iter()
                    .all(|entry| *entry == to || revived.contains_key(entry))
            {
                revived.insert(to, dot);
            }
            revived.extend(self.carried_in_vain(path, deps, global, store));
        }
        revived
    }

    /// Drafts the deletions that follow a move.
    pub(in crate::engine) fn repeated_deletions(
        &mut self,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Vec<Draft> {
        if deps.state.phase != Phase::Running || deps.state.is_suspended() {
            return Vec::new();
        }
        let revived = self.take_revived(deps, global, store).into_iter();
        Draft::split(
            revived.map(|(path, dot)| Item::Del {
                path,
                base: vec![dot],
                moved_to: None,
            }),
            Draft::default,
        )
    }
}

/// Returns the path and version that a move gave to an entry which this device deleted or renamed.
fn revived_by_move(
    deps: FollowDeps<'_>,
    path: &RelPath,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<(RelPath, Dot)> {
    let (replica, moves) = (&global.replica, deps.dir_moves);
    let state = store.path_state(path)?;
    let deletions = || state.heads.iter().filter(|head| head.entry.is_none());
    let moved_dir = |deletion: &Version| moves.move_in_event(path, deletion.dot).map(|moved| &moved.from);
    let own = deletions().find(|head| replica.is_own(head.dot.device))?;
    // Of two renames, only the inner one is repeated, so two devices never delete each other's result.
    let inner = moved_dir(own);
    deletions()
        .filter_map(moved_dir)
        .find(|outer| inner.is_none_or(|inner| inner.is_below(outer)))?;
    let Item::Del { moved_to, .. } = store.item_at(own.dot)? else {
        return None;
    };
    let (to, _) = moves.route_outside(path, inner, Some((own.dot, own.hlc)), replica, store)?;
    // The route may lead to the file that this device's own rename put in place.
    let is_own_result = |target: &RelPath| {
        *target == to
            || moves
                .route_after(target, (own.dot, own.hlc), replica, store)
                .as_ref()
                == Some(&to)
            || moves
                .route_outside(target, None, Some((own.dot, own.hlc)), replica, store)
                .is_some_and(|(end, _)| end == to)
    };
    if moved_to.as_ref().is_some_and(is_own_result) {
        return None;
    }
    let there = store.path_state(&to)?;
    let [moved] = there.heads.as_slice() else {
        return None;
    };
    let node = moved.node()?;
    let mut equal = store.versions_of(path);
    equal.retain(|_, version| version.node() == Some(node));
    let is_unchanged = own.base.iter().any(|dot| equal.contains_key(dot));
    let was_restored = !node.is_dir() && equal.values().any(|version| version.hlc > own.hlc);
    let was_moved = node.is_dir()
        || matches!(store.item_at(moved.dot)?, Item::Put(put) if put.moved_from.is_some() && put.moved_from != moved_to);
    (is_unchanged && was_moved && !was_restored && !replica.is_own(moved.dot.device))
        .then_some((to, moved.dot))
}

/// Withdraws the version that this device carried away from a path, if the user removed or edited the file there before it
/// was moved on disk. No device may have its bytes any more. An edit that meets no other version replaces it when it is carried.
pub(in crate::engine::folder) fn withdraw_carried(
    deps: FollowDeps<'_>,
    path: &RelPath,
    (have, is_edit): (&Installed, bool),
    draft: &mut Draft,
    global: &GlobalState,
    store: Store<'_>,
) {
    let is_overwritten = (draft.moved_nodes.get(path)).is_some_and(|node| *node != have.entry.node);
    if have.is_set_aside() || (draft.moved.contains_key(path) && !is_overwritten) {
        return;
    }
    let deletions = store.path_state(path).unwrap_or_default().heads_with(None);
    for carry in deletions
        .into_iter()
        .filter(|dot| global.replica.is_own(dot.device))
    {
        let Some(Item::Del {
            moved_to: Some(to), ..
        }) = store.item_at(carry)
        else {
            continue;
        };
        let there = store.path_state(&to).unwrap_or_default();
        let mut base = there.heads_with(Some(&have.entry.node));
        base.retain(|dot| (dot.device, dot.seq) == (carry.device, carry.seq));
        let has_arrived = |name: &RelPath| {
            deps.work.installs().may_bring(name, &have.entry.node)
                || store
                    .installed(name)
                    .is_some_and(|row| row.entry.node == have.entry.node)
        };
        if !base.is_empty()
            && !there
                .shown
                .iter()
                .map(|(name, _)| name)
                .chain([&to])
                .any(has_arrived)
            && may_repeat_deletion(deps, path, &to, global, store)
        {
            let has_rival =
                || (there.heads.iter()).any(|head| head.entry.is_some() && !base.contains(&head.dot));
            if !is_edit && draft.written.insert(to.clone()) {
                let (path, moved_to) = (to, None);
                draft.add(Item::Del { path, base, moved_to });
            } else if is_edit && has_rival() {
                draft.add(Item::Discard { path: to, drop: base });
            }
        }
    }
}

fn may_repeat_deletion(
    deps: FollowDeps<'_>,
    from: &RelPath,
    to: &RelPath,
    global: &GlobalState,
    store: Store<'_>,
) -> bool {
    let is_changing = |path: &RelPath| {
        let is_news = |change: &Change| change.after.is_some() || store.installed(path).is_some();
        deps.unpublished.report(path).is_some_and(is_news) || deps.renames.covers(path)
    };
    global.replica.may_write(to)
        && global.is_free(to, store)
        && !deps.mass.is_unanswered(from)
        && !deps.ignoring.is_ignored(to, None, None)
        && !is_changing(from)
        && !is_changing(to)
}
