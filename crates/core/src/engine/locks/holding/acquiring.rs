//! Acquires explicit locks: asks the voters, and decides when a granted lock is recorded in the ledger.
//!
//! Locks on documents that an office program has open are explicit locks, because only those make files read-only on other
//! devices. A reserved note (`users_note`) distinguishes them from a user's locks, even after a restart. A user's own lock
//! replaces them.

use std::time::Duration;

use super::{Holding, Wish};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::exclusions::fetch_first;
use crate::engine::folder::locks::prioritize_locked;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandId, LockReport, Request};
use crate::engine::peers::{Asked, Peers};
use crate::engine::timers;
use crate::ids::Dot;
use crate::ledger::{Item, LockGrant};
use crate::lock;
use crate::lock::{AskNo, LockError, LockNo, LockOutput, Wanted};

/// What the lock manager's output needs from outside this layer.
pub(in crate::engine) enum LockAction {
    /// A request to this device's own voter.
    Vote(AskNo, lock::Request),
    Failed(LockNo, LockError),
}

impl Holding {
    /// Handles that a voter does not know this device as a member.
    pub(in crate::engine) fn voter_refused(&mut self, ask: AskNo, cx: &mut Context<'_>) {
        let random = &mut *cx.random;
        self.manager
            .handle_refused(ask, cx.now.boot, &mut || random.bytes16());
    }

    /// Carries out an output of the lock manager as far as this layer can.
    pub(in crate::engine) fn take_lock_output(
        &mut self,
        output: LockOutput,
        global: &GlobalState,
        folder: &mut Folder,
        peers: &mut Peers,
        cx: &mut Context<'_>,
    ) -> Option<LockAction> {
        match output {
            LockOutput::Ask { voter, ask, request } if voter == global.replica.me => {
                return Some(LockAction::Vote(ask, request));
            }
            LockOutput::Ask { voter, ask, request } => {
                if peers.get(&voter).is_some() {
                    folder.leasing.note_asked(ask, voter, cx.now.boot);
                    peers.ask(voter, Asked::Lock(ask), Request::Lock(request), cx);
                } else {
                    self.vote_answered(ask, None, folder, cx);
                }
            }
            LockOutput::Granted {
                lock,
                certificate,
                has,
            } if folder.leasing.asks_for(lock) => {
                peers.lease_granted(lock, certificate, has, global, folder, cx);
            }
            LockOutput::Failed { lock, error } if folder.leasing.asks_for(lock) => {
                peers.lease_refused(lock, &error, global, folder, cx);
            }
            // The request was given up in the meantime, so the lock is released.
            LockOutput::Granted { lock, .. } if !self.wishes.contains_key(&lock) => {
                self.release_try(lock, cx.now);
            }
            LockOutput::Granted {
                lock,
                certificate,
                has,
            } => self.lock_granted(lock, certificate, has, global, peers, cx),
            LockOutput::Held { lock } => self.lock_held(lock, global, cx),
            LockOutput::Failed { lock, error } => return Some(LockAction::Failed(lock, error)),
            LockOutput::Released { lock, by_majority } => {
                self.lock_released(lock, by_majority, folder, cx);
            }
        }
        None
    }

    /// Drops a lock that the voters refused or no longer have. Returns the command that waits for it, and its grant if that is
    /// to be ended in the ledger, so that other devices need not wait for it.
    pub(in crate::engine) fn drop_failed(
        &mut self,
        lock: LockNo,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &Context<'_>,
    ) -> (Option<CommandId>, Option<Dot>) {
        let Some(wish) = self.wishes.remove(&lock) else {
            return (None, self.drop_lapsed(lock, global, folder, cx));
        };
        let dot = wish.dot.filter(|_| folder.state.may_hold(global).is_ok());
        if let Some(dot) = &dot {
            self.own.remove(dot);
        }
        (Some(wish.command), dot)
    }

    fn drop_lapsed(
        &mut self,
        lock: LockNo,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &Context<'_>,
    ) -> Option<Dot> {
        let (&dot, _) = self.own.iter().find(|(_, own)| **own == lock)?;
        self.drop_lease(dot, folder);
        if folder.state.may_hold(global).is_ok() {
            return Some(dot);
        }
        if let Some(grant) = cx.store().read_grant(dot).filter(|grant| grant.item.durable) {
            // Nothing can be published now; the voters will report the same again later.
            self.resume_lock(&grant, cx.now, global);
        }
        None
    }

    /// Asks the voters for a lock, once the leases and the locks on documents that overlap it have been told to give way.
    pub(in crate::engine) fn request_lock(
        &mut self,
        wish: Wish,
        wait: Duration,
        (leases, documents): (&[LockReport], &[LockReport]),
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        for document in documents {
            if !self.ending.contains_key(&document.place) {
                self.look_and_release(document, None, cx);
            }
        }
        let wait = if leases.is_empty() && documents.is_empty() {
            wait
        } else {
            wait.max(timers::LOCK_RECALL)
        };
        let wanted = Wanted {
            resources: vec![wish.resource.clone()],
            durable: true,
            wait_until: (!wait.is_zero()).then(|| cx.now.boot.after(wait)),
        };
        let lock = self.ask_voters(wanted, global, cx);
        self.wishes.insert(lock, wish);
    }

    /// Returns the locks that the voters have granted and the ledger does not contain yet.
    pub(in crate::engine) fn granted_locks(&self) -> Vec<LockNo> {
        let open = self.wishes.iter().filter(|(_, wish)| wish.granted.is_some());
        open.map(|(lock, _)| *lock).collect()
    }

    /// Returns the item that records a granted lock, if all events and content that the voters reported are present. Gives the
    /// lock up if it has waited too long.
    pub(in crate::engine) fn grant_to_record(
        &mut self,
        lock: LockNo,
        global: &GlobalState,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> Option<Item> {
        let wish = self.wishes.get(&lock)?;
        let granted = wish.granted.as_ref()?;
        let path = wish.resource.path();
        let is_absent = || cx.store().is_live(path) && cx.store().installed(path).is_none();
        if !wish.resource.is_subtree() && folder.selection.excludes(path) && is_absent() {
            fetch_first(folder, path, global, cx);
        }
        prioritize_locked(&mut folder.work, &wish.resource, cx.store());
        let behind = match global.replica.missing(&granted.has) {
            Some(log) => Some(global.replica.group.as_ref().and_then(|group| group.device(log))),
            None => folder.missing_author(&wish.resource, &global.replica, cx.store()),
        };
        let error = match behind {
            None if folder.state.may_hold(global).is_ok() => return self.take_grant(lock, global, cx),
            // By the time it could be recorded, another device may have the lock.
            None => LockError::Lapsed,
            Some(device) => LockError::Behind { device },
        };
        if cx.now.boot >= granted.until {
            self.wishes.get_mut(&lock)?.granted = None;
            self.manager.release_lock(lock, 0, Some(error), cx.now.boot);
        }
        None
    }

    /// Registers a lock as the first item of this device's next event, and returns the item.
    fn take_grant(&mut self, lock: LockNo, global: &GlobalState, cx: &Context<'_>) -> Option<Item> {
        let wish = self.wishes.get_mut(&lock)?;
        let granted = wish.granted.take()?;
        let until_ms = wish.until_ms;
        let item = LockGrant::new(granted.certificate, until_ms, wish.note.clone());
        let item = Item::LockGrant(item);
        let log = global.replica.own_log();
        let dot = Dot {
            device: log.name,
            seq: log.size(),
            item: 0,
        };
        wish.dot = Some(dot);
        self.own.insert(dot, lock);
        self.note_expiry(dot, until_ms, cx.now);
        Some(item)
    }
}
