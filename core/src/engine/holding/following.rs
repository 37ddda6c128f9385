//! Moves this device's locks along with their files and directories.
//!
//! A lock covers a path, so the holder acquires a second lock on the new path and then releases the first. The new path is
//! derived from the ledger, so this resumes after a restart. Locks on open documents follow their lock files instead.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{LockReport, Wish};
use crate::engine::{CommandId, Context, Parts, Phase, Store};
use crate::ids::Dot;
use crate::lock::Resource;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// Stands for the command of a request that no user waits for.
pub(in crate::engine) const NO_COMMAND: CommandId = CommandId(u64::MAX);
/// How long both locks are held. Some editors save by renaming the file and writing a new one at its path.
const OVERLAP: Duration = Duration::from_secs(2);
/// The number of requests after which the next one waits for a new event or connection.
const MAX_ATTEMPTS: u32 = 3;

/// The locks that are being moved.
#[derive(Debug, Default)]
pub(in crate::engine) struct LockMoves {
    /// By the item that granted the old lock.
    moves: BTreeMap<Dot, LockMove>,
    /// The state of the ledger and the number of peers at the last attempt.
    tried_at: (u64, usize),
}

#[derive(Debug)]
struct LockMove {
    from: Resource,
    to: Resource,
    /// When to take the next step.
    due: Option<BootInstant>,
    attempts: u32,
    is_acquired: bool,
}

impl LockMoves {
    pub(super) fn deadline(&self) -> Option<BootInstant> {
        self.moves.values().filter_map(|moving| moving.due).min()
    }

    /// Returns the new paths that could not be locked, with the reason to report.
    pub(in crate::engine) fn stuck(&self) -> impl Iterator<Item = (RelPath, String)> {
        let failed = self
            .moves
            .values()
            .filter(|moving| !moving.is_acquired && moving.attempts > 1);
        failed.map(|LockMove { from, to, .. }| {
            let reason = format!(
                "your lock on {from} has not followed its move yet; to see why, run syncctl lock {to}"
            );
            (to.path().clone(), reason)
        })
    }
}

impl Parts {
    /// Takes the next step for each lock whose file or directory was moved.
    pub(super) fn move_locks(&mut self, cx: &mut Context<'_>) {
        let now = cx.now.boot;
        if self.folder.rests() || self.folder.phase != Phase::Running || self.may_hold().is_err() {
            self.holding
                .lock_moves
                .moves
                .values_mut()
                .for_each(|moving| moving.due = None);
            self.holding.lock_moves.tried_at = (0, 0);
            return;
        }
        let has_moved = self.folder.local.take_has_moved() && !self.holding.own.is_empty();
        if !has_moved && self.holding.lock_moves.moves.is_empty() {
            return;
        }
        let state = (self.merge.rights_version(), self.peers.connected().count());
        let is_news = std::mem::replace(&mut self.holding.lock_moves.tried_at, state) != state;
        if !has_moved && !is_news && self.holding.lock_moves.deadline().is_none_or(|due| now < due) {
            return;
        }
        let mut locks = self.holding.reports(cx.now, &self.merge, cx.store());
        locks.retain(|lock| {
            lock.is_own
                && lock.durable
                && !lock.is_of_document()
                && !self.holding.ending.contains_key(&lock.place)
        });
        let mut before = std::mem::take(&mut self.holding.lock_moves.moves);
        for lock in &locks {
            let (known, found) = (before.remove(&lock.place), self.lock_move(lock, cx.store()));
            let is_current = |known: &LockMove| {
                known.is_acquired || found.as_ref().is_none_or(|found| found.to == known.to)
            };
            if let Some(mut moving) = known.filter(is_current).or(found)
                && self.step_lock_move(lock, &mut moving, &locks, cx)
            {
                self.holding.lock_moves.moves.insert(lock.place, moving);
            }
        }
    }

    /// Returns the move of a lock whose file or directory has a new path.
    fn lock_move(&self, lock: &LockReport, store: Store<'_>) -> Option<LockMove> {
        let [from] = &lock.resources[..] else {
            return None;
        };
        let (path, replica) = (from.path(), &self.merge.replica);
        let since = (lock.place, store.read_grant(lock.place)?.hlc);
        if is_in_use(path, store) {
            return None;
        }
        let to = if from.is_subtree() {
            let route = self
                .folder
                .local
                .dir_moves
                .route(path, Some(since), replica, store);
            Resource::subtree(
                route
                    .filter(|(_, moved)| !moved.is_before(since, replica, store))?
                    .0,
            )
        } else {
            Resource::file(self.folder.renamed_since(path, since, replica, store)?)
        };
        Some(LockMove {
            from: from.clone(),
            to: to.ok()?,
            due: None,
            attempts: 0,
            is_acquired: false,
        })
    }

    /// Advances the move of a lock; returns `false` when it is over.
    fn step_lock_move(
        &mut self,
        lock: &LockReport,
        moving: &mut LockMove,
        locks: &[LockReport],
        cx: &mut Context<'_>,
    ) -> bool {
        let covers = |other: &&LockReport| {
            other
                .resources
                .iter()
                .any(|resource| resource.covers(moving.to.path()))
        };
        let new = locks.iter().find(covers);
        moving.is_acquired |= new.is_some();
        if moving.due.is_some_and(|due| cx.now.boot < due) {
            return true;
        }
        moving.due = Some(cx.now.boot.after(OVERLAP));
        if self
            .holding
            .wishes
            .values()
            .any(|wish| wish.resource == moving.to)
        {
            return true;
        }
        if is_in_use(moving.from.path(), cx.store()) {
            // The user locked a name that is in use again, so the lock stays there.
            if let Some(new) = new.filter(|new| moving.attempts > 0 && new.resources.contains(&moving.to)) {
                self.holding.look_and_release(new, None, cx);
            }
            return false;
        }
        if moving.is_acquired {
            self.holding.look_and_release(lock, None, cx);
            return false;
        }
        moving.attempts += 1;
        moving.due = moving.due.filter(|_| moving.attempts < MAX_ATTEMPTS);
        let wish = Wish::new(NO_COMMAND, moving.to.clone(), lock.until_ms, lock.note.clone());
        // A refusal is reported by `stuck`, and the request is repeated.
        let _ = self.acquire_lock(wish, Duration::ZERO, cx);
        true
    }
}

/// Returns whether a path has an entry. Conflict copies of saves that the lock has fenced do not count.
fn is_in_use(path: &RelPath, store: Store<'_>) -> bool {
    let state = store.path_state(path).unwrap_or_default();
    state.winner().is_some_and(|winner| winner.entry.is_some())
}
