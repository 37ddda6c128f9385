//! Decides when explicit locks and leases end.

use super::Holding;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, LockReport};
use crate::engine::timers;
use crate::ids::Dot;
use crate::lock::{LockNo, Resource};
use crate::rel_path::RelPath;

impl Holding {
    /// Returns the locks that are being released, with the reports of all locks; `None` if none can end now.
    pub(in crate::engine) fn open_endings(
        &mut self,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Option<(Vec<Dot>, Vec<LockReport>)> {
        let open = self.ending.iter().filter(|(_, ending)| ending.report.is_none());
        let open: Vec<Dot> = open.map(|(dot, _)| *dot).collect();
        if open.is_empty() {
            return None;
        }
        if folder.state.may_hold(global).is_err() {
            // Nothing may be published now, so the locks wait.
            let later = cx.now.boot.after(timers::UNLOCK_PUBLISH_TIMEOUT);
            let endings = self.ending.values_mut();
            endings.for_each(|ending| ending.until = later.max(ending.until));
            return None;
        }
        Some((open, self.reports(cx.now, global, cx.store())))
    }

    /// Returns whether a lock ends now: its paths were examined, and no change in them waits to be published.
    pub(in crate::engine) fn may_end(
        &mut self,
        dot: Dot,
        reports: &[LockReport],
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> bool {
        let Some(ending) = self.ending.get_mut(&dot) else {
            return false;
        };
        let Some(report) = reports.iter().find(|report| report.place == dot) else {
            // The lock was broken in the meantime.
            let command = ending.command;
            self.ending.remove(&dot);
            self.forget_lock(dot, folder, cx);
            if let Some(id) = command {
                cx.reply_lock(id, Err(CommandError::NoLock));
            }
            return false;
        };
        let is_barred = |path: &RelPath| folder.leasing.is_barred(path);
        let waits = |resource: &Resource| folder.unpublished.waits_in(resource, is_barred);
        if ending.is_looked && !report.resources.iter().any(waits) {
            ending.report = Some(report.clone());
            return true;
        }
        if cx.now.boot >= ending.until {
            let command = ending.command;
            self.ending.remove(&dot);
            if let Some(id) = command {
                let text = "Cannot unlock: a locked file is still being written or is unreadable; try again";
                cx.reply_lock(id, Err(CommandError::Invalid(text)));
            } else {
                self.expires
                    .insert(dot, cx.now.boot.after(timers::UNLOCK_PUBLISH_TIMEOUT));
            }
        }
        false
    }

    /// Returns, once per run, this device's leases that are in the ledger but unknown to this run; resumes such durable locks.
    pub(in crate::engine) fn left_over_leases(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &Context<'_>,
    ) -> Vec<Dot> {
        let is_due = folder.state.may_hold(global).is_ok() && folder.state.phase == Phase::Running;
        if !is_due || std::mem::replace(&mut folder.leasing.is_swept, true) {
            return Vec::new();
        }
        let mut over = Vec::new();
        for grant in global.held_locks(cx.store()) {
            if grant.holder != global.replica.me || self.own.contains_key(&grant.dot) {
                continue;
            }
            if grant.item.durable {
                self.resume_lock(&grant, cx.now, global);
            } else {
                over.push(grant.dot);
            }
        }
        over
    }

    /// Returns the leases that were not used for a while.
    pub(in crate::engine) fn idle_leases(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &Context<'_>,
    ) -> Vec<Dot> {
        let held = &folder.leasing.held;
        if !held.values().any(|held| held.idle_at() <= cx.now.boot) {
            return Vec::new();
        }
        let soon = cx.now.boot.after(timers::LEASE_END_BATCH);
        let idle = held.iter().filter(|(_, held)| held.idle_at() <= soon);
        let idle: Vec<Dot> = idle.map(|(dot, _)| *dot).collect();
        let may = folder.state.may_hold(global).is_ok();
        let mut over = Vec::new();
        for dot in idle {
            if !may {
                // The voters drop the lease when it is not renewed; its end is recorded in the ledger once that is possible.
                self.drop_lease(dot, folder);
            } else if folder.leasing.is_unused(dot, &folder.unpublished) {
                over.push(dot);
            } else if let Some(held) = folder.leasing.held.get_mut(&dot) {
                held.used_at = cx.now.boot;
            }
        }
        over
    }

    /// Stops using leases; returns their numbers in the lock manager.
    pub(in crate::engine) fn take_leases(&mut self, places: &[Dot], folder: &mut Folder) -> Vec<LockNo> {
        let mut locks = Vec::new();
        for dot in places {
            self.own.remove(dot);
            locks.extend(folder.leasing.held.remove(dot).map(|held| held.lock));
        }
        locks
    }
}
