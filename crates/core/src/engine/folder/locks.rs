//! The effects of locks on the folder: write bits, the files that a new holder must have, and locked paths that moved.

use super::Folder;
use super::follow::Followers;
use super::work::Work;
use super::work::waiting::missing_copy;
use crate::engine::context::lock_queries::Grant;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::LockReport;
use crate::engine::replica::Replica;
use crate::engine::replica::dir_moves::{DirMoves, is_trash};
use crate::ids::DeviceId;
use crate::ledger::Policy;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// The maximum number of files in a directory that are made read-only when it is locked, or when changes in it begin to
/// require a lock.
const MAX_FILES: usize = 10_000;

#[derive(Debug)]
pub(in crate::engine) struct LockMove {
    pub(in crate::engine) from: Resource,
    pub(in crate::engine) to: Resource,
    /// When to take the next step.
    pub(in crate::engine) due: Option<BootInstant>,
    pub(in crate::engine) attempts: u32,
    /// When to ask once more after the last attempt: until then, voters may hold a claim from before a crash.
    pub(in crate::engine) last_try: Option<BootInstant>,
    pub(in crate::engine) is_acquired: bool,
    /// Whether the old path belongs to a directory that took the place of the moved one.
    pub(in crate::engine) is_reused: bool,
}

impl Folder {
    /// Handles that a lock of this device began or ended.
    fn own_lock_changed(&mut self, grant: &Grant, global: &GlobalState, cx: &mut Context<'_>) {
        if grant.holder == global.replica.me {
            self.leasing.unbar_all();
        }
        let group = global.replica.group.as_ref();
        let mut rules = group.into_iter().flat_map(|group| group.rules());
        if grant.holder == global.replica.me && rules.any(|rule| rule.policy == Policy::Required) {
            let paths = cx.store().installed_in(&grant.item.resources, usize::MAX);
            paths.iter().for_each(|path| self.update_need(path, global, cx));
        }
    }

    /// Handles a change of policies at and below these paths; `None`: in the whole folder.
    pub(in crate::engine) fn rules_changed(
        &mut self,
        paths: &[Option<RelPath>],
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if !paths.is_empty() {
            self.leasing.unbar_all();
        }
        for path in paths {
            let policy_here = global
                .replica
                .group
                .as_ref()
                .and_then(|group| group.policy_set_at(path.as_ref()));
            // Removed write bits are restored, however many files there are.
            let most = match policy_here {
                Some(Policy::Required) => MAX_FILES,
                _ => usize::MAX,
            };
            self.modes_changed(path.as_ref(), most, global, cx);
        }
    }

    /// Updates the files at and below a path that may have to become read-only or writable, unless there are more than
    /// `most`; `None`: in the whole folder.
    fn modes_changed(
        &mut self,
        path: Option<&RelPath>,
        most: usize,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if !global.enforces_locks {
            return;
        }
        let mut paths = Vec::new();
        cx.store().add_installed(path, most, &mut paths);
        if paths.len() <= most {
            paths.iter().for_each(|path| self.update_need(path, global, cx));
        }
    }

    /// Handles that a valid lock is held.
    pub(in crate::engine) fn lock_begins(
        &mut self,
        grant: &Grant,
        global: &mut GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.own_lock_changed(grant, global, cx);
        if !global.enforces_locks || !grant.item.durable || grant.holder == global.replica.me {
            return;
        }
        let paths = cx.store().installed_in(&grant.item.resources, MAX_FILES);
        if paths.len() <= MAX_FILES && global.locks.read_only.insert(grant.dot) {
            paths.iter().for_each(|path| self.update_need(path, global, cx));
        }
    }

    /// Handles that a lock has ended, or turned out to be invalid.
    pub(in crate::engine) fn lock_ends(
        &mut self,
        grant: &Grant,
        global: &mut GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.own_lock_changed(grant, global, cx);
        let may_have_orphans = self.copies_count > 0 && grant.item.resources.iter().any(Resource::is_subtree);
        if global.locks.read_only.remove(&grant.dot) || may_have_orphans {
            let paths = cx.store().installed_in(&grant.item.resources, usize::MAX);
            paths.iter().for_each(|path| self.update_need(path, global, cx));
        }
    }

    /// Returns `Some` if the locked files in the folder are not as the ledger wants them; the inner value is the author of
    /// the missing version, if known.
    pub(in crate::engine) fn missing_author(
        &self,
        resource: &Resource,
        replica: &Replica,
        store: Store<'_>,
    ) -> Option<Option<DeviceId>> {
        if self.leasing.waits_in(resource, &self.unpublished) {
            return Some(Some(replica.me));
        }
        if self.selection.is_removing() && self.work.is_busy(resource.path()) {
            return Some(None);
        }
        if !replica.mode.receives() {
            // The other devices' versions will never arrive here.
            return None;
        }
        let missing = missing_copy(&self.work, resource.path(), store);
        let winner = || {
            let path = self.work.needed_in(resource).next()?;
            let state = store.path_state(&path).unwrap_or_default();
            Some(state.winner().map(|winner| winner.dot))
        };
        let dot = missing.map(Some).or_else(winner)?;
        let log = dot.and_then(|dot| replica.logs.get(&dot.device));
        Some(log.map(|log| log.author))
    }
}

/// Returns whether a path has an entry. Conflict copies of saves that the lock has fenced do not count.
pub(in crate::engine) fn is_in_use(path: &RelPath, store: Store<'_>) -> bool {
    let state = store.path_state(path).unwrap_or_default();
    state.winner().is_some_and(|winner| winner.entry.is_some())
}

/// Fetches the files that a lock waits for before all others.
pub(in crate::engine) fn prioritize_locked(work: &mut Work, resource: &Resource, store: Store<'_>) {
    // This runs for every input until the lock is recorded, so a large tree is walked only when it has new needs.
    if work
        .needed_in(resource)
        .next()
        .is_some_and(|first| !work.is_urgent(&first))
    {
        work.prioritize_below(resource.path());
    }
    for (copy, _) in &store.path_state(resource.path()).unwrap_or_default().shown {
        work.prioritize(copy);
    }
}

/// Returns the move of a lock whose file or directory has a new path.
pub(in crate::engine) fn lock_move(
    followers: &Followers,
    dir_moves: &DirMoves,
    lock: &LockReport,
    global: &GlobalState,
    store: Store<'_>,
) -> Option<LockMove> {
    let [from] = &lock.resources[..] else {
        return None;
    };
    let (path, replica) = (from.path(), &global.replica);
    let since = (lock.place, store.read_grant(lock.place)?.hlc);
    let is_reused = is_in_use(path, store);
    let to = if is_reused {
        let to = dir_moves.route_after(path, since, replica, store);
        let to = to.filter(|to| is_in_use(to, store) && !is_trash(to))?;
        if from.is_subtree() {
            Resource::subtree(to)
        } else {
            Resource::file(to)
        }
    } else if from.is_subtree() {
        let route = dir_moves.route(path, Some(since), replica, store);
        Resource::subtree(
            route
                .filter(|(_, moved)| !moved.is_before(since, replica, store))?
                .0,
        )
    } else {
        Resource::file(
            followers
                .router(dir_moves)
                .renamed_since(path, since, replica, store)?,
        )
    };
    Some(LockMove {
        from: from.clone(),
        to: to.ok()?,
        due: None,
        attempts: 0,
        last_try: None,
        is_acquired: false,
        is_reused,
    })
}
