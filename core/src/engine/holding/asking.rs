//! Requests for locks by the user.

use std::time::Duration;

use super::{LockReply, LockReport, Wish};
use crate::engine::holding::Holding;
use crate::engine::{CommandError, Context, Merge, Parts};
use crate::ledger::MAX_NOTE;
use crate::lock::{LockError, LockNo, Voter, Wanted};

/// The minimum time for a request while another device has a lease, which that device ends on request.
const GIVE_WAY: Duration = Duration::from_secs(3);

impl Holding {
    pub(in crate::engine) fn ask_voters(
        &mut self,
        wanted: Wanted,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> LockNo {
        let electorate = merge.electorate();
        let (random, manager) = (&mut *cx.random, &mut self.manager);
        manager.acquire_lock(wanted, electorate, cx.now.boot, &mut || random.bytes16())
    }
}

impl Parts {
    pub(super) fn acquire_lock(
        &mut self,
        wish: Wish,
        wait: Duration,
        cx: &mut Context<'_>,
    ) -> Result<Option<LockReply>, CommandError> {
        self.may_hold()?;
        self.merge.replica.mode.check_sends()?;
        let resource = wish.resource.clone();
        if wish.note.len() > MAX_NOTE {
            return Err(CommandError::Invalid("The note is too long (at most 1024 bytes)"));
        }
        if wish.until_ms.is_some_and(|until| until <= cx.now.wall_ms) {
            return Err(CommandError::Invalid("The expiry time is in the past"));
        }
        if !self
            .merge
            .replica
            .may_lock(&self.merge.replica.me, std::slice::from_ref(&resource))
        {
            return Err(CommandError::NotAllowed);
        }
        let is_dir = self
            .merge
            .want(resource.path(), cx.store())
            .is_some_and(|want| want.entry.node.is_dir());
        if is_dir && !resource.is_subtree() {
            return Err(CommandError::Invalid(
                "The path is a directory; add a trailing slash to lock everything in it",
            ));
        }
        let mut overlapping = self.holding.reports(cx.now, &self.merge, cx.store());
        let held = overlapping
            .iter()
            .filter(|lock| lock.is_own && lock.durable)
            .count();
        overlapping.retain(|lock| lock.resources.iter().any(|other| other.overlaps(&resource)));
        let leases: Vec<LockReport> = overlapping.extract_if(.., |lock| !lock.durable).collect();
        let documents = wish.take_documents(&mut overlapping);
        if let Some(own) = overlapping
            .iter()
            .find(|lock| lock.is_own && lock.resources == [resource.clone()])
        {
            return Ok(Some(LockReply::Held(own.clone())));
        }
        if let Some(own) = overlapping.iter().find(|lock| lock.is_own) {
            return Err(CommandError::Locked(Box::new(own.clone())));
        }
        if let Some(other) = overlapping.into_iter().next().filter(|_| wait.is_zero()) {
            return Err(CommandError::Locked(Box::new(other)));
        }
        // Voters would grant one more as a lease, and only then refuse to keep it.
        let requested = self.holding.wishes.values().filter(|wish| wish.place.is_none());
        if held + requested.count() >= Voter::MAX_DURABLE + documents.len() {
            return Err(CommandError::Lock(LockError::TooMany));
        }
        // Leases give way to a user's lock, including this device's own.
        for lease in &leases {
            if lease.is_own {
                self.recalled(&lease.resources, cx);
            } else {
                self.peers
                    .request_release(&lease.holder, lease.resources.clone(), &self.merge, cx);
            }
        }
        for document in &documents {
            if !self.holding.ending.contains_key(&document.place) {
                self.holding.look_and_release(document, None, cx);
            }
        }
        let wait = if leases.is_empty() && documents.is_empty() {
            wait
        } else {
            wait.max(GIVE_WAY)
        };
        let wanted = Wanted {
            resources: vec![resource],
            durable: true,
            wait_until: (!wait.is_zero()).then(|| cx.now.boot.after(wait)),
        };
        let lock = self.holding.ask_voters(wanted, &self.merge, cx);
        self.holding.wishes.insert(lock, wish);
        Ok(None)
    }
}
