//! Checks a request for a lock, sends it to the voters, and queues the answer if it fails.

use std::ops::ControlFlow;
use std::time::Duration;

use super::{Holding, Wish};
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandError, CommandId, LockReport};
use crate::engine::peers::Peers;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ledger::MAX_NOTE;
use crate::lock::{LockError, LockNo, Voter, Wanted};
use crate::time::Now;

/// The leases and the locks on open documents that overlap a request.
pub(in crate::engine) type Yielding = (Vec<LockReport>, Vec<LockReport>);

impl Wish {
    /// Checks that this device may request the lock now.
    pub(in crate::engine) fn check(
        &self,
        global: &GlobalState,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Result<(), CommandError> {
        folder.state.may_hold(global)?;
        global.replica.mode.check_sends()?;
        let resource = &self.resource;
        if self.note.len() > MAX_NOTE {
            return Err(CommandError::Invalid("The note is too long (at most 1024 bytes)"));
        }
        if self.until_ms.is_some_and(|until| until <= cx.now.wall_ms) {
            return Err(CommandError::Invalid("The expiry time is in the past"));
        }
        if !global
            .replica
            .may_lock(&global.replica.me, std::slice::from_ref(resource))
        {
            return Err(CommandError::NotAllowed);
        }
        let is_dir = global
            .want(resource.path(), cx.store())
            .is_some_and(|want| want.entry.node.is_dir());
        if is_dir && !resource.is_subtree() {
            return Err(CommandError::Invalid(
                "The path is a directory; add a trailing slash to lock everything in it",
            ));
        }
        Ok(())
    }
}

impl Holding {
    pub(in crate::engine) fn ask_voters(
        &mut self,
        wanted: Wanted,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> LockNo {
        let electorate = global.electorate();
        let (random, manager) = (&mut *cx.random, &mut self.manager);
        manager.acquire_lock(wanted, electorate, cx.now.boot, &mut || random.bytes16())
    }

    /// Returns the locks that must give way to a request, or breaks with the lock if this device holds it already.
    pub(in crate::engine) fn find_overlaps(
        &self,
        wish: &Wish,
        wait: Duration,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Result<ControlFlow<LockReport, Yielding>, CommandError> {
        let resource = &wish.resource;
        let mut overlapping = self.reports(cx.now, global, cx.store());
        let held = overlapping
            .iter()
            .filter(|lock| lock.is_own && lock.durable)
            .count();
        overlapping.retain(|lock| lock.resources.iter().any(|other| other.overlaps(resource)));
        let leases: Vec<LockReport> = overlapping.extract_if(.., |lock| !lock.durable).collect();
        let documents = wish.take_documents(&mut overlapping);
        if let Some(own) = overlapping
            .iter()
            .find(|lock| lock.is_own && lock.resources == [resource.clone()])
        {
            return Ok(ControlFlow::Break(own.clone()));
        }
        if let Some(own) = overlapping.iter().find(|lock| lock.is_own) {
            return Err(CommandError::Locked(Box::new(own.clone())));
        }
        if let Some(other) = overlapping.into_iter().next().filter(|_| wait.is_zero()) {
            return Err(CommandError::Locked(Box::new(other)));
        }
        // Voters would grant one more as a lease, and only then refuse to keep it.
        let requested = self.wishes.values().filter(|wish| wish.dot.is_none());
        if held + requested.count() >= Voter::MAX_DURABLE + documents.len() {
            return Err(CommandError::Lock(LockError::TooMany));
        }
        Ok(ControlFlow::Continue((leases, documents)))
    }

    /// Queues the answer to a command whose request failed.
    pub(in crate::engine) fn refuse(
        &mut self,
        command: CommandId,
        error: LockError,
        now: Now,
        global: &GlobalState,
        peers: &Peers,
    ) {
        let until = match &error {
            LockError::Busy { .. } => now.boot.after(timers::LOCK_CONFLICT_TIMEOUT),
            _ => now.boot,
        };
        let error = match error {
            // The request failed as soon as too many voters were known to be unreachable, before the others could answer.
            LockError::NoQuorum { reached, needed } => {
                let voters = global.electorate().voters;
                let is_there = |voter: &&DeviceId| **voter == global.replica.me || peers.get(voter).is_some();
                let there = voters.iter().filter(is_there).count();
                let reached = reached.max(there.min(needed.saturating_sub(1)));
                LockError::NoQuorum { reached, needed }
            }
            error => error,
        };
        self.refused.push((command, error, until));
    }
}
