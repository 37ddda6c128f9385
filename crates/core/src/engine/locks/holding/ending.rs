//! Ends locks: releases this device's on command, when a document is closed or the device is removed, and breaks others.

use super::{Ending, Holding, Wish};
use crate::access::Role;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::global::GlobalState;
use crate::engine::io::NextStep;
use crate::engine::io::locks::is_document_note;
use crate::engine::io::{CommandError, CommandId, LockReply, LockReport, LookNo, Output};
use crate::engine::timers;
use crate::ids::Dot;
use crate::ledger::{EndReason, Item, LockBreak, LockEnd, MAX_REASON};
use crate::lock::Resource;
use crate::rel_path::RelPath;

impl Wish {
    /// Takes the locks on documents that this device has open out of these, if the wish is a user's: they give way to it.
    pub(super) fn take_documents(&self, locks: &mut Vec<LockReport>) -> Vec<LockReport> {
        let gives_way =
            |lock: &mut LockReport| !is_document_note(&self.note) && lock.is_own && lock.is_of_document();
        locks.extract_if(.., gives_way).collect()
    }
}

impl Holding {
    pub(in crate::engine) fn look_and_release(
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
            until: cx.now.boot.after(timers::UNLOCK_PUBLISH_TIMEOUT),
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
    pub(in crate::engine) fn release_at_voters(
        &mut self,
        dot: Dot,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let last = global.replica.own_log().size();
        match self.own.get(&dot) {
            Some(lock) => self.manager.release_lock(*lock, last, None, cx.now.boot),
            None => {
                let ending = self.ending.remove(&dot);
                let reply = ending.and_then(|ending| Some((ending.command?, ending.report?)));
                if let Some((id, lock)) = reply {
                    let by_majority = false;
                    cx.reply_lock(id, Ok(LockReply::Ended { lock, by_majority }));
                }
            }
        }
    }

    /// Requests a look at the paths of the lock that is meant, after which it is released.
    pub(in crate::engine) fn release_lock(
        &mut self,
        id: CommandId,
        is_meant: impl Fn(&LockReport) -> bool,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        folder.state.may_hold(global)?;
        if folder.state.paused {
            return Err(CommandError::Blocked(
                "Cannot publish the changes made under the lock while sync is paused",
                NextStep::Resume,
            ));
        }
        let locks = self.reports(cx.now, global, cx.store());
        let meant = locks.iter().filter(|lock| is_meant(lock));
        let Some(lock) = meant.max_by_key(|lock| lock.is_own) else {
            return Err(CommandError::NoLock);
        };
        if !lock.is_own {
            return Err(CommandError::Locked(Box::new(lock.clone())));
        }
        if self.ending.contains_key(&lock.place) {
            return Err(CommandError::Busy);
        }
        self.look_and_release(lock, Some(id), cx);
        Ok(())
    }

    /// Returns the newest lock on a resource and the item that ends it, if this device may end it.
    pub(in crate::engine) fn plan_break(
        &self,
        resource: &Resource,
        reason: String,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Result<(LockReport, Item), CommandError> {
        folder.state.may_hold(global)?;
        if reason.len() > MAX_REASON {
            return Err(CommandError::Invalid(
                "The reason is too long (at most 1024 bytes)",
            ));
        }
        let locks = self.reports(cx.now, global, cx.store()).into_iter();
        let Some(lock) = locks
            .filter(|lock| lock.resources.contains(resource))
            .max_by_key(|lock| lock.token)
        else {
            return Err(CommandError::NoLock);
        };
        let is_over = lock.until_ms.is_some_and(|until| cx.now.wall_ms >= until);
        let allowed =
            lock.is_own || is_over || global.replica.my_role().is_some_and(|role| role >= Role::Admin);
        if !allowed || !global.replica.may_lock(&global.replica.me, &lock.resources) {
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
        Ok((lock, item))
    }

    pub(in crate::engine) fn document_closed(
        &mut self,
        id: CommandId,
        path: &RelPath,
        global: &GlobalState,
        folder: &Folder,
        cx: &mut Context<'_>,
    ) -> Result<(), CommandError> {
        let is_meant = |lock: &LockReport| {
            let mut paths = lock.resources.iter().map(Resource::path);
            lock.is_own && lock.is_of_document() && paths.any(|locked| locked == path)
        };
        self.release_lock(id, is_meant, global, folder, cx)
    }

    /// Stops work in the group. The removal has ended this device's locks, and voters no longer answer it.
    pub(in crate::engine) fn become_removed(
        &mut self,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) {
        folder.state.phase = Phase::Removed;
        self.forget_holding(global, folder, cx);
    }
}

/// Returns the note for a lock that a user requested: the same text, except that a reserved note loses its brackets.
pub(in crate::engine) fn users_note(note: String) -> String {
    if is_document_note(&note) {
        note.trim_matches(['[', ']']).to_owned()
    } else {
        note
    }
}
