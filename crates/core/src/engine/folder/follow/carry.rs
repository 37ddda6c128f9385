//! Decides when this device carries a version to its new path.

use std::collections::BTreeSet;
use std::time::Duration;

use super::outdated::Outdated;
use super::route::Route;
use super::{FollowDeps, Followers};
use crate::engine::context::{Context, Store};
use crate::engine::folder::connections::Connections;
use crate::engine::folder::own_events::installed_name;
use crate::engine::folder::pace::Pace;
use crate::engine::folder::run_state::{Phase, RunState};
use crate::engine::folder::unpublished::WaitsFor;
use crate::engine::folder::work::waiting::missing_copy;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::replica::Replica;
use crate::engine::timers;
use crate::fold::Version;
use crate::ledger::{Item, MAX_ITEMS, Put, PutFlags};
use crate::lock::{Resource, Token};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// A version that this device is to carry.
#[derive(Debug)]
pub(in crate::engine) struct Carry {
    version: Version,
    route: Route,
    /// Whether it lost a conflict, and so must not become the file at its new path.
    has_lost: bool,
    /// Whether this device is only the version's author, and steps in if no other device carries it.
    is_fallback: bool,
    /// Whether it also stays at its old path: a git object in a directory that holds a repository again. Which of the two
    /// repositories needs it depends on where each ref ends up.
    is_shared: bool,
    /// Whether it is only discarded, because another device has carried a later save to the same path.
    is_outdated: bool,
}

impl Followers {
    /// Returns the next version to carry from a path. The winner goes last, so that no conflict copy takes its place.
    fn next_carry(
        &self,
        path: &RelPath,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<Carry> {
        let (replica, router) = (&global.replica, self.router(deps.dir_moves));
        // A send-only device could not follow the move that it published.
        let may_carry = replica.mode.receives() && replica.may_write(path);
        let state = store.path_state(path).filter(|_| may_carry)?;
        let winner = state.winner().filter(|winner| winner.entry.is_some());
        let is_holder = global
            .open_fences(path, store)
            .iter()
            .any(|(_, holder)| *holder == replica.me);
        if let Some(Outdated { version, by }) = router.outdated(path, &state, store) {
            let is_mine = is_holder || replica.is_own(version.dot.device) || replica.is_own(by);
            return is_mine.then(|| Carry {
                version: version.clone(),
                route: Route::new(path.clone(), Vec::new(), (version.dot, version.hlc)),
                has_lost: true,
                is_fallback: false,
                is_shared: false,
                is_outdated: true,
            });
        }
        let is_author = state.standing().any(|version| replica.is_own(version.dot.device));
        state.copies().into_iter().chain(winner).find_map(|version| {
            let mut route = router.route(path, version, replica, store)?;
            let is_fallback = !is_holder && !route.is_late && !replica.is_own(route.moved.0.device);
            // Only the device that made the move knows whether its user has deleted a version that it had seen.
            let was_seen = replica.is_before((version.dot, version.hlc), route.moved, store);
            let is_mine = !is_fallback || (is_author && !was_seen);
            let would_hide = deps.ignoring.is_ignored(&route.to, None, None)
                && !deps.ignoring.is_ignored(path, None, None);
            // A winner that goes elsewhere or stays is another file of the same name.
            let rival = (winner.filter(|winner| *winner != version))
                .and_then(|winner| router.route(path, winner, replica, store))
                .filter(|other| other.to == route.to);
            let is_beaten = Some(version) != winner
                && (winner.is_none() || rival.is_some() || !deps.dir_moves.covers(path));
            // A save under a lock beats the mover's, even if that was published later because the lock held the move back.
            let is_overruled =
                was_seen && route.base.is_empty() && version.standing.token == Token::default();
            let has_lost = is_beaten || version.import || is_overruled;
            if has_lost {
                route.spare_current_file(rival.as_ref(), store);
            }
            // Put back under this device's lock on the directory, a save that lost to that lock would win.
            let locks = global.open_fences(path, store).into_iter();
            let mut locks = locks.filter_map(|(dot, _)| store.read_grant(dot));
            route.displaced.take_if(|file| {
                file.standing.fenced && locks.any(|lock| lock.item.resources.iter().any(Resource::is_subtree))
            });
            let is_shared = router.is_in_new_repository(path, replica, store);
            let is_done = is_shared && store.is_live(&route.to);
            (is_mine && !is_done && !would_hide && replica.may_write(&route.to)).then(|| Carry {
                version: version.clone(),
                route,
                has_lost,
                is_fallback,
                is_shared,
                is_outdated: false,
            })
        })
    }

    /// Checks again whether a version at a path is to be carried; `is_settled` is true if the path needs nothing else.
    pub(in crate::engine::folder) fn check(
        &mut self,
        path: &RelPath,
        is_settled: bool,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.check_carry(path, is_settled, deps, global, cx);
        // The path may be a conflict copy whose content a carry waited for.
        if is_settled
            && !self.unchecked.is_empty()
            && let Some(origin) = cx.store().copy_origin(path)
        {
            self.check_carry(&origin, !deps.work.needs(&origin), deps, global, cx);
        }
    }

    /// Like [`Self::check`]; returns the version that is ready to be carried.
    fn check_carry(
        &mut self,
        path: &RelPath,
        is_settled: bool,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Carry> {
        let since = self.ready.remove(path);
        let was_blocked = self.blocked.remove(path).is_some();
        let was_deferred = self.deferred.remove(path).is_some();
        if !self.unchecked.remove(path) && !was_blocked && !was_deferred && since.is_none() {
            return None;
        }
        let is_settled = is_settled && missing_copy(deps.work, path, cx.store()).is_none();
        let carry = is_settled
            .then(|| self.next_carry(path, deps, global, cx.store()))
            .flatten();
        cx.pending.set_need(path, !is_settled || carry.is_some());
        if !is_settled {
            self.unchecked.insert(path.clone());
            return None;
        }
        let carry = carry?;
        let to = &carry.route.to;
        if defers_carry(deps, path, to, cx.store()) {
            self.deferred.insert(path.clone(), to.clone());
            return None;
        }
        if let Some(why) = [path, to]
            .into_iter()
            .find_map(|end| global.why_locked(end, cx.store()))
            .or_else(|| {
                // Carried under this device's lock, another device's write would replace the holder's file.
                let is_foreign = !global.replica.is_own(carry.version.dot.device);
                let fences = global.open_fences(to, cx.store()).into_iter();
                let mut locks = fences.filter_map(|(dot, _)| cx.store().read_grant(dot));
                (is_foreign && locks.any(|lock| lock.item.durable))
                    .then(|| "it is another device's change, and you have locked that path".to_owned())
            })
            .or_else(|| {
                let is_held = deps.mass.is_rewrite_pending(path, cx.store());
                is_held.then(|| "its change awaits confirmation".to_owned())
            })
        {
            let why = if carry.is_outdated {
                format!("an earlier save is not removed yet: {why}")
            } else {
                format!("not moved to {to} yet: {why}")
            };
            self.blocked.insert(path.clone(), why);
            return None;
        }
        self.ready.insert(path.clone(), since.unwrap_or(cx.now.boot));
        Some(carry)
    }

    /// Checks the deferred versions again whose local changes are published or dropped. Neither needs to touch their paths.
    fn retry_deferred(&mut self, deps: FollowDeps<'_>, global: &GlobalState, cx: &mut Context<'_>) {
        // A large rename has many inputs, and may defer many versions.
        if !deps.unpublished.queue().is_empty() || !deps.unpublished.waiting(WaitsFor::Rename).is_empty() {
            return;
        }
        let deferred = self.deferred.iter();
        let free = deferred.filter(|(path, to)| !defers_carry(deps, path, to, cx.store()));
        for path in free.map(|(path, _)| path.clone()).collect::<Vec<_>>() {
            self.check(&path, !deps.work.needs(&path), deps, global, cx);
        }
    }

    /// Checks the blocked versions again if a lock may have ended.
    fn retry_blocked(&mut self, deps: FollowDeps<'_>, global: &GlobalState, cx: &mut Context<'_>) {
        if self.blocked.is_empty() || self.checked_at == global.rights_version() {
            return;
        }
        self.checked_at = global.rights_version();
        let blocked: Vec<RelPath> = self.blocked.keys().cloned().collect();
        for path in blocked {
            self.check(&path, !deps.work.needs(&path), deps, global, cx);
        }
    }

    /// Returns when to carry the versions that are ready.
    pub(in crate::engine::folder) fn deadline(
        &self,
        state: &RunState,
        pace: &Pace,
    ) -> Option<(BootInstant, &'static str)> {
        let is_due = pace.may_publish()
            && !state.is_suspended()
            && state.phase == Phase::Running
            && !self.sources.is_waiting()
            && !self.ready.is_empty();
        is_due.then(|| {
            (
                pace.next_at().max(self.not_before),
                "carry versions that a move left behind",
            )
        })
    }

    /// Drafts an event with the versions that are ready to be carried, if one may be published now.
    pub(in crate::engine) fn draft_due(
        &mut self,
        peers: &impl Connections,
        deps: FollowDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Draft> {
        self.retry_deferred(deps, global, cx);
        self.retry_blocked(deps, global, cx);
        self.deadline(deps.state, deps.pace)
            .filter(|(at, _)| *at <= cx.now.boot)?;
        let mut draft = Draft {
            seq: global.replica.own_log().size(),
            ..Draft::default()
        };
        let is_receiving = peers.is_pulling() || !deps.work.is_empty();
        let (seen, mut unseen) = (self.sources.take_seen(), BTreeSet::new());
        for (path, since) in self.ready.clone() {
            let waited = cx.now.boot.since(since);
            if draft.is_full() || unseen.len() >= MAX_ITEMS || (is_receiving && waited < timers::CARRY_BATCH)
            {
                continue;
            }
            if let Some(carry) = self.check_carry(&path, !deps.work.needs(&path), deps, global, cx)
                && waited >= carry.delay(peers, global)
                && [&path, &carry.route.to]
                    .iter()
                    .all(|end| !draft.written.contains(*end))
            {
                if let Some(source) = carry.source(&path, cx.store()).filter(|it| !seen.contains(it)) {
                    unseen.insert(source);
                } else if carry.credit_author(&global.replica, &mut draft, cx.store()) {
                    carry.add_to(path, &mut draft, cx.store());
                }
            }
        }
        self.sources.request(unseen, cx);
        // Directories need no check, but belong in one event with their files.
        if self.sources.is_waiting() && (seen.is_empty() || draft.items.is_empty()) {
            return None;
        }
        if draft.items.is_empty() {
            self.not_before = cx.now.boot.after(timers::CARRY_RETRY);
            return None;
        }
        self.has_moved = true;
        Some(draft)
    }
}

impl Carry {
    /// Returns the file on this device whose bytes the Put would name.
    fn source(&self, path: &RelPath, store: Store<'_>) -> Option<RelPath> {
        let node = self
            .version
            .node()
            .filter(|node| node.size() > 0 && !self.is_outdated)?;
        installed_name(path, node, store)
    }

    /// Makes a draft name the version's author if it may become a conflict copy.
    /// Returns `false` if the draft names another device.
    fn credit_author(&self, replica: &Replica, draft: &mut Draft, store: Store<'_>) -> bool {
        let may_conflict = !self.is_outdated && (self.has_lost || store.is_live(&self.route.to));
        let name = may_conflict.then(|| replica.author_name(self.version.dot, store));
        name.flatten()
            .is_none_or(|name| *draft.author.get_or_insert_with(|| name.clone()) == name)
    }

    fn add_to(self, path: RelPath, draft: &mut Draft, store: Store<'_>) {
        let (
            Route {
                to,
                mut base,
                mut earlier,
                first,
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
        if self.is_outdated {
            let drop = vec![self.version.dot];
            return draft.add(Item::Discard { path, drop });
        }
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
            earlier.extend(first);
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

    /// Returns how long to leave the version to the device that made the move.
    fn delay(&self, peers: &impl Connections, global: &GlobalState) -> Duration {
        match global.replica.logs.get(&self.route.moved.0.device) {
            _ if !self.is_fallback => Duration::ZERO,
            Some(mover) if peers.is_connected(&mover.author) => timers::CARRY_FALLBACK,
            _ => timers::CARRY_BATCH,
        }
    }
}

/// Returns whether an unpublished change keeps a version from being carried to its new path.
fn defers_carry(deps: FollowDeps<'_>, path: &RelPath, to: &RelPath, store: Store<'_>) -> bool {
    let state = store.path_state(path).unwrap_or_default();
    // A held deletion is not known to be the user's intention yet.
    deps.unpublished.is_waiting(path)
        || state
            .shown
            .iter()
            .any(|(copy, _)| deps.unpublished.is_waiting(copy) || deps.unpublished.guard().covers(copy))
        || deps.renames.covers(path)
        || deps.unpublished.guard().covers(path)
        || deps.unpublished.guard().covers(to)
}
