//! The end of locks: released by their user after the last changes were published, or broken.

use std::collections::BTreeSet;

use super::{Ending, LockReply, LockReport, PUBLISH_TIMEOUT};
use crate::access::Role;
use crate::engine::group::Group;
use crate::engine::holding::Holding;
use crate::engine::locks::Grant;
use crate::engine::{CommandError, CommandId, Context, LookNo, Merge, Output, Parts, Store};
use crate::ids::{DeviceId, Dot};
use crate::ledger::{EndReason, EventKind, Item, LockBreak, LockEnd, MAX_REASON};
use crate::lock::Resource;
use crate::rel_path::RelPath;

impl Merge {
    /// Returns the items that break the locks of devices that are about to be removed, as far as this device may; the holders
    /// will not release them. `outcome` is the group after the removal.
    pub(in crate::engine) fn breaks_of(
        &self,
        holders: &BTreeSet<DeviceId>,
        outcome: &Group,
        reason: &str,
        store: Store<'_>,
    ) -> Vec<Item> {
        let mut locks = self.held_locks(store);
        for holder in holders {
            locks.extend(self.replica.locks_reopened_by_cut(holder, outcome, store));
        }
        locks.retain(|lock| {
            holders.contains(&lock.holder) && self.replica.may_lock(&self.replica.me, &lock.item.resources)
        });
        let broken = |lock: Grant| {
            Item::LockBreak(LockBreak {
                grant: lock.place,
                reason: reason.to_owned(),
            })
        };
        locks.into_iter().map(broken).collect()
    }
}

impl Holding {
    pub(super) fn look_and_release(
        &mut self,
        lock: &LockReport,
        command: Option<CommandId>,
        cx: &mut Context<'_>,
    ) {
        self.looks += 1;
        let look = LookNo(self.looks);
        let ending = Ending {
            command,
            look,
            is_looked: false,
            until: cx.now.boot.after(PUBLISH_TIMEOUT),
            report: None,
        };
        self.ending.insert(lock.place, ending);
        let paths = lock.resources.iter().map(|resource| resource.path().clone());
        let paths = paths.collect();
        cx.emit_now(Output::Look { no: look, paths });
    }

    /// Handles that the paths of locks that are to be released were examined.
    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        for ending in self.ending.values_mut() {
            ending.is_looked |= ending.look == no;
        }
    }

    /// Releases a lock at the voters.
    fn release_at_voters(&mut self, place: Dot, merge: &Merge, cx: &mut Context<'_>) {
        let last = merge.replica.own_log().size();
        match self.own.get(&place) {
            Some(lock) => self.manager.release_lock(*lock, last, None, cx.now.boot),
            None => {
                let ending = self.ending.remove(&place);
                let reply = ending.and_then(|ending| Some((ending.command?, ending.report?)));
                if let Some((id, lock)) = reply {
                    let by_majority = false;
                    cx.reply_lock(id, Ok(LockReply::Ended { lock, by_majority }));
                }
            }
        }
    }
}

impl Parts {
    /// Requests a look at the paths of the lock that is meant, after which it is released.
    pub(super) fn release_lock(
        &mut self,
        id: CommandId,
        is_meant: impl Fn(&LockReport) -> bool,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        self.may_hold()?;
        if self.folder.paused {
            return Err(CommandError::Invalid(
                "Cannot publish the changes made under the lock while sync is paused; run: syncctl resume",
            ));
        }
        let locks = self.holding.reports(cx.now, &self.merge, cx.store());
        let meant = locks.iter().filter(|lock| is_meant(lock));
        let Some(lock) = meant.max_by_key(|lock| lock.is_own) else {
            return Err(CommandError::NoLock);
        };
        if !lock.is_own {
            return Err(CommandError::Locked(Box::new(lock.clone())));
        }
        if self.holding.ending.contains_key(&lock.place) {
            return Err(CommandError::Busy);
        }
        self.holding.look_and_release(lock, Some(id), cx);
        Ok(())
    }

    pub(super) fn break_lock(
        &mut self,
        resource: &Resource,
        reason: String,
        cx: &mut Context<'_>,
    ) -> Result<LockReply, CommandError> {
        self.may_hold()?;
        if reason.len() > MAX_REASON {
            return Err(CommandError::Invalid(
                "The reason is too long (at most 1024 bytes)",
            ));
        }
        let locks = self.holding.reports(cx.now, &self.merge, cx.store()).into_iter();
        let Some(lock) = locks
            .filter(|lock| lock.resources.contains(resource))
            .max_by_key(|lock| lock.token)
        else {
            return Err(CommandError::NoLock);
        };
        let is_over = lock.until_ms.is_some_and(|until| cx.now.wall_ms >= until);
        let allowed = lock.is_own
            || is_over
            || self
                .merge
                .replica
                .my_role()
                .is_some_and(|role| role >= Role::Admin);
        if !allowed
            || !self
                .merge
                .replica
                .may_lock(&self.merge.replica.me, &lock.resources)
        {
            return Err(CommandError::NotAllowed);
        }
        let grant = lock.place;
        let item = if lock.is_own {
            Item::LockEnd(LockEnd {
                grant,
                reason: EndReason::Released,
            })
        } else {
            Item::LockBreak(LockBreak { grant, reason })
        };
        self.publish(EventKind::Work, vec![item], cx);
        Ok(LockReply::Ended {
            lock,
            by_majority: false,
        })
    }

    /// Ends the locks whose paths were examined, and in which no change waits to be published.
    pub(super) fn end_looked(&mut self, cx: &mut Context<'_>) {
        let open = self
            .holding
            .ending
            .iter()
            .filter(|(_, ending)| ending.report.is_none());
        let open: Vec<Dot> = open.map(|(place, _)| *place).collect();
        if open.is_empty() {
            return;
        }
        if self.may_hold().is_err() {
            // Nothing may be published now, so the locks wait.
            let later = cx.now.boot.after(PUBLISH_TIMEOUT);
            let endings = self.holding.ending.values_mut();
            endings.for_each(|ending| ending.until = later.max(ending.until));
            return;
        }
        let reports = self.holding.reports(cx.now, &self.merge, cx.store());
        for place in open {
            let Some(ending) = self.holding.ending.get_mut(&place) else {
                continue;
            };
            let Some(report) = reports.iter().find(|report| report.place == place) else {
                // The lock was broken in the meantime.
                let command = ending.command;
                self.holding.ending.remove(&place);
                self.holding.forget_lock(place, &mut self.folder, cx);
                if let Some(id) = command {
                    cx.reply_lock(id, Err(CommandError::NoLock));
                }
                continue;
            };
            let is_barred = |path: &RelPath| self.folder.leasing.is_barred(path);
            let waits = |resource: &Resource| self.folder.local.waits_in(resource, is_barred);
            if ending.is_looked && !report.resources.iter().any(waits) {
                ending.report = Some(report.clone());
                self.publish_ends(&[place], cx);
                self.holding.release_at_voters(place, &self.merge, cx);
            } else if cx.now.boot >= ending.until {
                let command = ending.command;
                self.holding.ending.remove(&place);
                if let Some(id) = command {
                    let text =
                        "Cannot unlock: a locked file is still being written or is unreadable; try again";
                    cx.reply_lock(id, Err(CommandError::Invalid(text)));
                } else {
                    self.holding
                        .expires
                        .insert(place, cx.now.boot.after(PUBLISH_TIMEOUT));
                }
            }
        }
    }
}
