//! Decides when this device carries a version to its new path.

use super::route::Route;
use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::engine::replica::Replica;
use crate::file_set::Role;
use crate::file_set::git::GitDir;
use crate::fold::{PathState, Version};
use crate::ledger::{Item, Put, PutFlags};
use crate::lock::Token;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// A version that this device is to carry.
#[derive(Debug)]
pub(in crate::engine) struct Carry {
    version: Version,
    pub(in crate::engine) route: Route,
    /// Whether it lost a conflict, and so must not become the file at its new path.
    has_lost: bool,
    /// Whether this device is only the version's author, and steps in if no other device carries it.
    pub(in crate::engine) is_fallback: bool,
    /// Whether it also stays at its old path: a git object in a directory that holds a repository again. Which of the two
    /// repositories needs it depends on where each ref ends up.
    is_shared: bool,
}

impl Folder {
    /// Returns the next version to carry from a path. The winner goes last, so that no conflict copy takes its place.
    fn next_carry(&self, path: &RelPath, merge: &Merge, store: Store<'_>) -> Option<Carry> {
        let replica = &merge.replica;
        // A send-only device could not follow the move that it published.
        let may_carry = replica.mode.receives() && replica.may_write(path);
        let state = store.path_state(path).filter(|_| may_carry)?;
        let winner = state.winner().filter(|winner| winner.entry.is_some());
        let is_holder = merge
            .open_fences(path, store)
            .iter()
            .any(|(_, holder)| *holder == replica.me);
        let is_author = state.standing().any(|version| replica.is_own(version.dot.device));
        state.copies().into_iter().chain(winner).find_map(|version| {
            let route = self.route(path, version, replica, store)?;
            let is_fallback = !is_holder && !route.is_late && !replica.is_own(route.moved.0.device);
            // Only the device that made the move knows whether its user has deleted a version that it had seen.
            let was_seen = replica.is_before((version.dot, version.hlc), route.moved, store);
            let is_mine = !is_fallback || (is_author && !was_seen);
            let would_hide = self.ignoring.is_ignored(&route.to, None, None)
                && !self.ignoring.is_ignored(path, None, None);
            // A winner that goes elsewhere or stays is another file of the same name.
            let is_rival = |winner| {
                let other = self.route(path, winner, replica, store);
                other.is_some_and(|other| other.to == route.to) || !self.local.dir_moves.covers(path)
            };
            let is_beaten = Some(version) != winner && winner.is_none_or(is_rival);
            // A save under a lock beats the mover's, even if that was published later because the lock held the move back.
            let is_outdated = was_seen && route.base.is_empty() && version.standing.token == Token::default();
            let has_lost = is_beaten || version.import || is_outdated;
            let is_shared = self.is_in_new_repository(path, replica, store);
            let is_done = is_shared && store.is_live(&route.to);
            (is_mine && !is_done && !would_hide && replica.may_write(&route.to)).then(|| Carry {
                version: version.clone(),
                route,
                has_lost,
                is_fallback,
                is_shared,
            })
        })
    }

    /// Returns whether a path is an object of a git repository that stays where it is.
    fn is_in_new_repository(&self, path: &RelPath, replica: &Replica, store: Store<'_>) -> bool {
        let Some((dir, Role::Object)) = GitDir::member(path, |entry| store.is_live(entry)) else {
            return false;
        };
        dir.file("HEAD").is_some_and(|head| {
            let state = store.path_state(&head).unwrap_or_default();
            let mut files = state.heads.iter().filter(|version| version.entry.is_some());
            files.any(|version| self.route(&head, version, replica, store).is_none())
        })
    }

    /// Returns whether one side of a conflict in a moved directory belongs at the new path, whichever device is to carry it.
    pub(in crate::engine) fn has_conflict_to_carry(
        &self,
        dir: &RelPath,
        replica: &Replica,
        store: Store<'_>,
    ) -> bool {
        let has_one = |path: RelPath| {
            let state = store.path_state(&path).unwrap_or_default();
            let mut files = state.standing().filter(|version| version.entry.is_some());
            !state.copies().is_empty()
                && files.any(|version| self.route(&path, version, replica, store).is_some())
        };
        self.local.dir_moves.covers(dir) && store.live_within(dir).into_iter().any(has_one)
    }

    /// Returns whether a version of a moved file is still at its old path. It may replace one of the versions that came first.
    pub(in crate::engine::folder) fn awaits_carry(
        &self,
        path: &RelPath,
        state: &PathState,
        replica: &Replica,
        store: Store<'_>,
    ) -> bool {
        let source = |version: &Version| match store.item_at(version.dot)? {
            Item::Put(put) => put.moved_from.filter(|from| from != path),
            _ => None,
        };
        state.standing().filter_map(source).any(|from| {
            let old = store.path_state(&from).unwrap_or_default();
            let files = old.standing().filter(|version| version.entry.is_some());
            let mut routes = files.filter_map(|version| self.route(&from, version, replica, store));
            routes.any(|route| route.to == *path)
        })
    }

    /// Checks again whether a version at a path is to be carried; `is_settled` is true if the path needs nothing else.
    pub(in crate::engine::folder) fn look_after_edit(
        &mut self,
        path: &RelPath,
        is_settled: bool,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) {
        self.check_carry(path, is_settled, merge, cx);
        // The path may be a conflict copy whose content a carry waited for.
        if is_settled
            && !self.local.followers.unchecked.is_empty()
            && let Some(origin) = cx.store().copy_origin(path)
        {
            self.check_carry(&origin, !self.work.needs(&origin), merge, cx);
        }
    }

    /// Like [`Self::look_after_edit`]; returns the version that is ready to be carried.
    pub(in crate::engine) fn check_carry(
        &mut self,
        path: &RelPath,
        is_settled: bool,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Option<Carry> {
        let followers = &mut self.local.followers;
        let since = followers.ready.remove(path);
        let was_blocked = followers.blocked.remove(path).is_some();
        let was_deferred = followers.deferred.remove(path).is_some();
        if !followers.unchecked.remove(path) && !was_blocked && !was_deferred && since.is_none() {
            return None;
        }
        let is_settled = is_settled && self.missing_copy(path, cx.store()).is_none();
        let carry = is_settled
            .then(|| self.next_carry(path, merge, cx.store()))
            .flatten();
        cx.pending.set_need(path, !is_settled || carry.is_some());
        if !is_settled {
            self.local.followers.unchecked.insert(path.clone());
            return None;
        }
        let carry = carry?;
        let to = &carry.route.to;
        if self.local.defers_carry(path, to) {
            self.local.followers.deferred.insert(path.clone(), to.clone());
            return None;
        }
        if let Some(why) = [path, to]
            .into_iter()
            .find_map(|end| merge.why_locked(end, cx.store()))
            .or_else(|| {
                // Carried under this device's lock, another device's write would replace the holder's file.
                let is_foreign = !merge.replica.is_own(carry.version.dot.device);
                let fences = merge.open_fences(to, cx.store()).into_iter();
                let mut locks = fences.filter_map(|(place, _)| cx.store().read_grant(place));
                (is_foreign && locks.any(|lock| lock.item.durable))
                    .then(|| "it is another device's change, and you have locked that path".to_owned())
            })
            .or_else(|| {
                let is_held = self.mass.is_rewrite_pending(path, cx.store());
                is_held.then(|| "its change awaits confirmation; see syncctl status".to_owned())
            })
        {
            self.local
                .followers
                .blocked
                .insert(path.clone(), format!("not moved to {to} yet: {why}"));
            return None;
        }
        self.local
            .followers
            .ready
            .insert(path.clone(), since.unwrap_or(cx.now.boot));
        Some(carry)
    }

    /// Checks the deferred versions again whose local changes are published or dropped. Neither needs to touch their paths.
    pub(in crate::engine) fn retry_deferred(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let local = &self.local;
        // A large rename has many inputs, and may defer many versions.
        if !local.queue.is_empty() || !local.renames.parked.is_empty() {
            return;
        }
        let deferred = local.followers.deferred.iter();
        let free = deferred.filter(|(path, to)| !local.defers_carry(path, to));
        for path in free.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            self.look_after_edit(&path, !self.work.needs(&path), merge, cx);
        }
    }

    /// Checks the blocked versions again if a lock may have ended.
    pub(in crate::engine) fn retry_blocked(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        let followers = &mut self.local.followers;
        if followers.blocked.is_empty() || followers.checked_at == merge.rights_version() {
            return;
        }
        followers.checked_at = merge.rights_version();
        let blocked: Vec<RelPath> = followers.blocked.keys().cloned().collect();
        for path in blocked {
            self.look_after_edit(&path, !self.work.needs(&path), merge, cx);
        }
    }

    /// Returns when to carry the versions that are ready.
    pub(in crate::engine) fn followers_deadline(
        &self,
        may_publish: bool,
    ) -> Option<(BootInstant, &'static str)> {
        let followers = &self.local.followers;
        let is_due = may_publish && self.state.phase == Phase::Running && followers.is_any_ready();
        is_due.then(|| {
            (
                self.local.next_at().max(followers.not_before),
                "carry versions that a move left behind",
            )
        })
    }
}

impl Carry {
    /// Makes a draft name the version's author if it may become a conflict copy.
    /// Returns `false` if the draft names another device.
    pub(in crate::engine) fn credit_author(
        &self,
        replica: &Replica,
        draft: &mut Draft,
        store: Store<'_>,
    ) -> bool {
        let may_conflict = self.has_lost || store.is_live(&self.route.to);
        let name = may_conflict.then(|| replica.author_name(self.version.dot, store));
        name.flatten()
            .is_none_or(|name| *draft.author.get_or_insert_with(|| name.clone()) == name)
    }

    pub(in crate::engine) fn add_to(self, path: RelPath, draft: &mut Draft, store: Store<'_>) {
        let (
            Route {
                to,
                mut base,
                earlier,
                displaced,
                ..
            },
            Some(entry),
        ) = (self.route, self.version.entry)
        else {
            return;
        };
        let state = store.path_state(&path).unwrap_or_default();
        let is_winner = state
            .winner()
            .is_some_and(|winner| winner.dot == self.version.dot);
        let (is_dir, is_taken) = (entry.node.is_dir(), store.is_live(&to));
        let carried = state.heads_with(Some(&entry.node));
        draft.written.extend([path.clone(), to.clone()]);
        if to == path {
            base.extend(carried);
            base.sort();
            return draft.add(Item::Put(Put {
                path,
                entry,
                base,
                flags: PutFlags::default(),
                moved_from: Some(to),
            }));
        }
        if !(is_dir && is_taken) {
            // An import never wins against another version.
            let import = self.has_lost && (is_taken || !is_winner);
            if !earlier.is_empty() {
                let there = store.path_state(&to).unwrap_or_default();
                base.retain(|dot| there.head(*dot).is_some() && !earlier.contains(dot));
                base.extend(&earlier);
                base.sort();
            }
            draft.add(Item::Put(Put {
                path: to.clone(),
                entry,
                base: if import { Vec::new() } else { base },
                flags: PutFlags {
                    import,
                    metadata: false,
                },
                moved_from: (!is_dir && !self.is_shared).then(|| path.clone()),
            }));
            if import && !earlier.is_empty() {
                let (path, drop) = (to.clone(), earlier);
                draft.add(Item::Discard { path, drop });
            }
        }
        if self.is_shared {
            return;
        }
        let is_last = (state.heads.iter()).all(|head| head.entry.is_none() || carried.contains(&head.dot));
        if let Some((dot, entry)) = displaced.and_then(|file| Some((file.dot, file.entry?)))
            && is_winner
            && is_last
        {
            // With the displaced file in its base, the Put is no edit of the moved one.
            let mut base = [carried, state.heads_with(None), vec![dot]].concat();
            base.sort();
            draft.add(Item::Put(Put {
                path: path.clone(),
                entry,
                base,
                flags: PutFlags::default(),
                moved_from: None,
            }));
            if state.fenced.iter().any(|fenced| fenced.dot == dot) {
                draft.add(Item::Discard {
                    path,
                    drop: vec![dot],
                });
            }
            return;
        }
        draft.add(if is_winner {
            let base = [carried, state.heads_with(None)].concat();
            Item::Del {
                path,
                base,
                moved_to: (!is_dir).then_some(to),
            }
        } else {
            Item::Discard { path, drop: carried }
        });
    }
}
