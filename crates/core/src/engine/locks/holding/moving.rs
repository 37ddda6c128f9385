//! Makes explicit locks follow their files.
//!
//! A lock covers a path, so after a move the holder acquires a second lock on the new path and then releases the first. The new
//! path is derived from the ledger, so this resumes after a restart. Locks on open documents follow their lock files instead.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use super::{Holding, Wish};
use crate::engine::context::{Context, NO_COMMAND};
use crate::engine::folder::Folder;
use crate::engine::folder::locks::{LockMove, is_in_use, lock_move};
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::LockReport;
use crate::engine::peers::Peers;
use crate::engine::timers;
use crate::ids::Dot;

/// The number of requests after which the next one waits for a new event or connection.
const MAX_ATTEMPTS: u32 = 3;

impl Holding {
    /// Begins a pass over the locks, if one may have to move: returns them, and takes the moves in progress.
    pub(in crate::engine) fn begin_moves(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &Peers,
        cx: &Context<'_>,
    ) -> Option<(Vec<LockReport>, BTreeMap<Dot, LockMove>)> {
        let now = cx.now.boot;
        if folder.state.is_suspended()
            || folder.state.phase != Phase::Running
            || folder.state.may_hold(global).is_err()
        {
            self.lock_moves
                .moves
                .values_mut()
                .for_each(|moving| (moving.due, moving.last_try) = (None, None));
            self.lock_moves.tried_at = (0, 0);
            return None;
        }
        let has_moved = folder.followers.take_has_moved() && !self.own.is_empty();
        if !has_moved && self.lock_moves.moves.is_empty() {
            return None;
        }
        let state = (global.rights_version(), peers.connected().count());
        let is_news = std::mem::replace(&mut self.lock_moves.tried_at, state) != state;
        if !has_moved && !is_news && self.lock_moves.deadline().is_none_or(|due| now < due) {
            return None;
        }
        let mut locks = self.reports(cx.now, global, cx.store());
        locks.retain(|lock| {
            lock.is_own && lock.durable && !lock.is_of_document() && !self.ending.contains_key(&lock.place)
        });
        Some((locks, std::mem::take(&mut self.lock_moves.moves)))
    }

    /// Returns the move that a lock has to make, given the one that was in progress.
    pub(in crate::engine) fn current_move(
        known: Option<LockMove>,
        lock: &LockReport,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Option<LockMove> {
        let mut found = lock_move(&folder.followers, &folder.dir_moves, lock, global, cx.store());
        if let Some(found) = found.as_mut().filter(|found| found.is_reused) {
            // The renames of a swap may take several events.
            found.due = Some(cx.now.boot.after(timers::LOCK_MOVE_OVERLAP));
        }
        let is_current =
            |known: &LockMove| known.is_acquired || found.as_ref().is_none_or(|found| found.to == known.to);
        let is_reused = found.as_ref().is_some_and(|found| found.is_reused);
        let mut current = known.filter(is_current).or(found)?;
        // The old path of a renamed directory may have come into use during the move.
        current.is_reused |= is_reused;
        Some(current)
    }

    /// Advances the move of a lock; breaks when it is over, and otherwise returns the lock to request, if any. `leaving` are
    /// the locks that have a move to make.
    pub(in crate::engine) fn step_lock_move(
        &mut self,
        lock: &LockReport,
        moving: &mut LockMove,
        locks: &[LockReport],
        leaving: &[Dot],
        cx: &mut Context<'_>,
    ) -> ControlFlow<(), Option<Wish>> {
        moving.last_try.take_if(|at| *at <= cx.now.boot);
        let covers = |other: &&LockReport| {
            other
                .resources
                .iter()
                .any(|resource| resource.covers(moving.to.path()))
        };
        let new = locks.iter().find(covers);
        if !moving.is_acquired
            && new.is_some_and(|new| new.place != lock.place && leaving.contains(&new.place))
        {
            // That lock is released first. If both sides of a swap are locked, both locks stay.
            moving.due = None;
            return ControlFlow::Continue(None);
        }
        moving.is_acquired |= new.is_some();
        if moving.due.is_some_and(|due| cx.now.boot < due) {
            return ControlFlow::Continue(None);
        }
        moving.due = Some(cx.now.boot.after(timers::LOCK_MOVE_OVERLAP));
        if self.wishes.values().any(|wish| wish.resource == moving.to) {
            return ControlFlow::Continue(None);
        }
        if !moving.is_reused && is_in_use(moving.from.path(), cx.store()) {
            // The user locked a name that is in use again, so the lock stays there.
            if let Some(new) = new.filter(|new| moving.attempts > 0 && new.resources.contains(&moving.to)) {
                self.look_and_release(new, None, cx);
            }
            return ControlFlow::Break(());
        }
        if moving.is_acquired {
            self.look_and_release(lock, None, cx);
            return ControlFlow::Break(());
        }
        moving.attempts += 1;
        moving.due = moving.due.filter(|_| moving.attempts < MAX_ATTEMPTS);
        if moving.attempts == MAX_ATTEMPTS {
            moving.last_try = Some(cx.now.boot.after(timers::LEASE_LAPSE));
        }
        let wish = Wish::new(NO_COMMAND, moving.to.clone(), lock.until_ms, lock.note.clone());
        ControlFlow::Continue(Some(wish))
    }
}
