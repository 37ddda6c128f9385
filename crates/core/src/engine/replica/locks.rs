//! What the ledger says about locks: which items count, what a holder had not seen, and which policy applies.
//!
//! Where the policy requires a lock, files are read-only except on the device that has locked them. A change made without a lock
//! nevertheless becomes a conflict copy; a new file needs no lock.
//!
//! A removal cuts a log, and the events beyond the cut do not reach every member. One of them may release a lock. Every header
//! shows how much of that log its author had seen, so the cut itself counts as an end of the lock: a write whose author had seen
//! any event beyond it is not fenced, whether or not this device has the release.

use std::collections::{BTreeMap, BTreeSet};

use super::Replica;
use super::dir_moves::At;
use super::group::Group;
use super::group::policies::Rule;
use crate::access::Role;
use crate::engine::context::lock_queries::{Grant, Stretch};
use crate::engine::context::{Context, Store};
use crate::engine::io::{CommandError, LockReply};
use crate::fold::{Fences, Past, Standing, Version};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{EndReason, Header, Item, LogState, Policy, VerifiedEvent};
use crate::lock::{Claim, Resource, Token};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// With more events than this concurrent with a lock, reading the versions of its path is likely to be cheaper.
const MAX_CONCURRENT: u64 = 16;

/// The past of an item in the last event of a log.
pub(in crate::engine) struct Before<'l> {
    pub(in crate::engine) log: &'l LogState,
    pub(in crate::engine) dot: Dot,
}

impl Past for Before<'_> {
    fn has(&self, dot: Dot) -> bool {
        if dot.device == self.log.name {
            (dot.seq, dot.item) < (self.dot.seq, self.dot.item)
        } else {
            self.log.has_seen(dot.device, dot.seq)
        }
    }
}

impl Before<'_> {
    /// Adds the item as an end of a lock, unless its log already has one. An end in another log does not make it redundant,
    /// because a removal may keep that one from reaching every member.
    pub(in crate::engine) fn end(&self, fences: &mut Fences, grant: Dot) {
        let mut same = fences.as_slice().iter().filter(|fence| fence.grant == grant);
        let is_earlier = |end: &Dot| end.device == self.dot.device && self.has(*end);
        if !same.any(|fence| fence.ends.iter().any(is_earlier)) {
            fences.end(grant, self.dot);
        }
    }
}

/// A valid lock.
pub(in crate::engine) struct LockFact {
    pub(in crate::engine) grant: Grant,
    /// The valid items that end it.
    pub(in crate::engine) ends: Vec<At>,
}

impl Replica {
    /// Applies a lock to the versions of a path that its holder had not seen; returns the path, and whether it was live, if
    /// its state changed.
    pub(in crate::engine) fn meet_lock(
        &self,
        path: &RelPath,
        token: Token,
        before: &Before<'_>,
        cx: &mut Context<'_>,
    ) -> Option<(RelPath, bool)> {
        if self.had_seen_all(path, before, cx.store()) {
            return None;
        }
        let mut versions = cx.store().versions_of(path);
        let mut met = false;
        for (dot, version) in &mut versions {
            met |= version.standing.meet(token, before.has(*dot));
        }
        let was_live = cx.store().is_live(path);
        (met && self.put_together(path, versions, &[], cx)).then(|| (path.clone(), was_live))
    }

    /// Returns `true` if a lock's holder had certainly seen all versions of a path. This reads only the events that are concurrent
    /// with the lock. Reading all versions for each lock would make a join quadratic in the number of a file's saves.
    fn had_seen_all(&self, path: &RelPath, before: &Before<'_>, store: Store<'_>) -> bool {
        let is_last = |log: &LogState| log.size() == before.dot.seq + 1;
        let unseen = self.unseen_by(before.log);
        let count: u64 = unseen.iter().map(|(_, from, to)| to - from).sum();
        if count > MAX_CONCURRENT || !self.logs.get(&before.log.name).is_some_and(is_last) {
            return false;
        }
        Resource::file(path.clone()).is_ok_and(|file| {
            let mut written = BTreeSet::new();
            store.collect_paths(&unseen, &file, &mut written);
            written.is_empty()
        })
    }

    /// Returns whether a grant proves a lock: its author may write there, and a majority of the voters granted it.
    pub(in crate::engine) fn counts_as_grant(&self, grant: &Grant) -> bool {
        let Some(group) = &self.group else { return false };
        let Dot { device: log, seq, .. } = grant.dot;
        let writable = group.writable_at(&grant.holder, log, seq);
        let mut all = grant.item.resources.iter();
        let may = all.all(|resource| writable.covers(resource.path()));
        let certificate = grant.item.certificate(grant.holder);
        let voters = group.voters(grant.item.token.epoch);
        may && voters.is_some_and(|voters| certificate.check(&group.id, &voters).is_ok())
    }

    /// Returns the numbers of an event's items about locks that its author's rights do not allow.
    pub(super) fn unauthorized_locks(&self, log: ShortId, event: &VerifiedEvent) -> Vec<u32> {
        let author = event.header.author;
        let is_unauthorized = |number: u32, item: &Item| {
            let dot = Dot {
                device: log,
                seq: event.header.seq,
                item: number,
            };
            match item {
                Item::LockGrant(item) => !self.counts_as_grant(&Grant {
                    dot,
                    hlc: event.header.hlc,
                    holder: author,
                    item: item.clone(),
                }),
                item => {
                    let role = self
                        .group
                        .as_ref()
                        .and_then(|group| group.role_at(&author, log, dot.seq));
                    item.is_of_lock() && role.is_none()
                }
            }
        };
        let items = (0..).zip(&event.body.items);
        items
            .filter_map(|(number, item)| is_unauthorized(number, item).then_some(number))
            .collect()
    }

    /// Returns whether the author of an item may end the lock with it.
    pub(in crate::engine) fn counts_as_end(
        &self,
        grant: &Grant,
        author: &DeviceId,
        dot: Dot,
        hlc: Hlc,
        item: &Item,
    ) -> bool {
        let Some(group) = &self.group else { return false };
        let writable = group.writable_at(author, dot.device, dot.seq);
        let covers = |resource: &Resource| writable.covers(resource.path());
        let resources = &grant.item.resources;
        match item {
            Item::LockEnd(end) => {
                let lapsed = end.reason == EndReason::Lapsed && !grant.item.durable;
                *author == grant.holder || (lapsed && resources.iter().any(covers))
            }
            Item::LockBreak(_) => {
                let is_over = grant.item.until_ms.is_some_and(|until| hlc.wall_ms() >= until);
                let role = group.role_at(author, dot.device, dot.seq);
                let may = is_over || role.is_some_and(|role| role >= Role::Admin);
                may && resources.iter().all(covers)
            }
            _ => false,
        }
    }

    /// Returns the ranges of logs that the author of a log's last event had not seen.
    pub(in crate::engine) fn unseen_by(&self, log: &LogState) -> Vec<Stretch> {
        let others = self.logs.values().filter(|other| other.name != log.name);
        let stretch = |other: &LogState| {
            let own = other.left.map_or(0, |left| left.size);
            let from = log.seen.get(&other.name).copied().unwrap_or(0).max(own);
            (other.name, from, other.size())
        };
        others.map(stretch).filter(|(_, from, to)| from < to).collect()
    }

    /// Returns the ranges of logs that a lock's holder had not seen when it recorded the lock. Reads backwards from the end
    /// of each log.
    pub(in crate::engine) fn unseen_at_grant(&self, grant: &Grant, store: Store<'_>) -> Vec<Stretch> {
        let mut stretches = Vec::new();
        for other in self.logs.values() {
            let own = other.left.map_or(0, |left| left.size);
            let dot = |seq| Dot {
                device: other.name,
                seq,
                item: 0,
            };
            let mut from = other.size();
            while from > own {
                let Some(event) = store.event(other.name, from - 1) else {
                    break;
                };
                let Ok(header) = Header::from_bytes(&event.event.header) else {
                    break;
                };
                if self.is_before((dot(from - 1), header.hlc), (grant.dot, grant.hlc), store) {
                    break;
                }
                from -= 1;
            }
            stretches.push((other.name, from, other.size()));
        }
        stretches
    }

    /// Returns the valid locks on exactly this path, with or without what is below it.
    pub(in crate::engine) fn facts_at(&self, path: &RelPath, store: Store<'_>) -> Vec<LockFact> {
        let mut facts: Vec<LockFact> = Vec::new();
        let mut ends = Vec::new();
        for dot in store.mentions(path) {
            if let Some(grant) = store.read_grant(dot) {
                if self.counts_as_grant(&grant) {
                    let ends = Vec::new();
                    facts.push(LockFact { grant, ends });
                }
            } else if let Some(end) = self.read_end(dot, store) {
                ends.push(end);
            }
        }
        for (of, at, author, item) in ends {
            let fact = facts.iter_mut().find(|fact| fact.grant.dot == of);
            if let Some(fact) = fact
                && self.counts_as_end(&fact.grant, &author, at.0, at.1, &item)
            {
                fact.ends.push(at);
            }
        }
        facts
    }

    /// Returns the valid items that end a lock.
    fn ends_of(&self, grant: &Grant, store: Store<'_>) -> Vec<Dot> {
        let facts = self.facts_at(grant.item.resources[0].path(), store);
        let same = facts.into_iter().filter(|fact| fact.grant.dot == grant.dot);
        same.flat_map(|fact| fact.ends).map(|(end, _)| end).collect()
    }

    /// Returns whether the lock of a claim was recorded, and has ended or was voided by a removal.
    pub(in crate::engine) fn is_claim_over(&self, claim: &Claim, store: Store<'_>) -> bool {
        let path = claim.resources[0].path();
        let is_same = |grant: &Grant| grant.item.certificate(grant.holder).claim == *claim;
        match self
            .facts_at(path, store)
            .iter()
            .find(|fact| is_same(&fact.grant))
        {
            Some(fact) => !fact.ends.is_empty(),
            None => {
                let places = store.mentions(path).into_iter();
                places
                    .filter_map(|dot| store.read_grant(dot))
                    .any(|grant| is_same(&grant))
            }
        }
    }

    /// Returns an item that ends a lock: the lock, the item's dot and clock, its author, and the item.
    fn read_end(&self, dot: Dot, store: Store<'_>) -> Option<(Dot, At, DeviceId, Item)> {
        let stored = store.event(dot.device, dot.seq)?;
        let event = stored.event.read_stored().ok()?;
        let item = event.body.items.get(usize::try_from(dot.item).ok()?)?;
        let log = self.past_of(dot.device, dot.seq, store)?;
        let ended = self.lock_named(item.ended_lock()?, &log, dot.seq, store)?;
        let at = (dot, event.header.hlc);
        let is_known = self.is_before((ended.dot, ended.hlc), at, store);
        is_known.then(|| (ended.dot, at, event.header.author, item.clone()))
    }

    /// Returns the lock to which an item in event `seq` of a log refers.
    pub(in crate::engine) fn lock_named(
        &self,
        dot: Dot,
        log: &LogState,
        seq: u64,
        store: Store<'_>,
    ) -> Option<Grant> {
        let device = self.log_of_dot(dot, log, seq, store).ok()??;
        store.read_grant(Dot { device, ..dot })
    }

    /// Returns how a version relates to all valid locks.
    pub(in crate::engine) fn recompute_standing(
        &self,
        version: &Version,
        facts: &[LockFact],
        store: Store<'_>,
    ) -> Standing {
        let here = (version.dot, version.hlc);
        let Some(author) = self.logs.get(&version.dot.device).map(|log| log.author) else {
            return version.standing;
        };
        let mut known = Fences::default();
        for fact in facts {
            let grant = (fact.grant.dot, fact.grant.hlc);
            if self.is_before(grant, here, store) {
                let mut cuts = self.cuts_after(&fact.grant);
                // The event beyond a cut may be missing here; the grant's clock is a lower bound for its clock.
                cuts.retain(|cut| self.is_before((*cut, fact.grant.hlc), here, store));
                known.add(fact.grant.fence(cuts));
                let met = fact.ends.iter().filter(|end| self.is_before(**end, here, store));
                met.for_each(|(end, _)| known.end(fact.grant.dot, *end));
            }
        }
        let mut standing = Standing::judge(&author, &|_: Dot| true, [&known]);
        for fact in facts {
            let token = fact.grant.item.token;
            if !standing.fenced && standing.knew < token {
                let had_seen = self.is_before(here, (fact.grant.dot, fact.grant.hlc), store);
                standing.meet(token, had_seen);
            }
        }
        standing
    }

    /// Returns whether the author of item `two` had seen item `one`. Reads the headers between the two in the log of `two`.
    pub(in crate::engine) fn is_before(&self, one: At, two: At, store: Store<'_>) -> bool {
        let ((one, then), (two, now)) = (one, two);
        if self.holder(two.device, one.seq) == one.device {
            return (one.seq, one.item) < (two.seq, two.item);
        }
        let knows = |log: &LogState| log.has_seen(one.device, one.seq);
        if then >= now || !self.logs.get(&two.device).is_some_and(knows) {
            return false;
        }
        for seq in (0..=two.seq).rev() {
            let event = self.event_at(two.device, seq, store);
            let Some(header) = event.and_then(|event| Header::from_bytes(&event.event.header).ok()) else {
                return false;
            };
            if header.hlc <= then {
                return false;
            }
            let seen = self.local_seen(&header, store);
            // A header that names another branch implies only the shared events; an earlier one may name more of this log.
            if let Some((_, next)) = seen.iter().find(|(log, _)| *log == one.device)
                && (*next > one.seq || self.forks.is_empty())
            {
                return *next > one.seq;
            }
        }
        false
    }

    /// Returns the policies that owners set.
    pub(in crate::engine) fn policies(&self) -> Result<LockReply, CommandError> {
        let group = self.group.as_ref().ok_or(CommandError::NoGroup)?;
        let rules = group.rules().iter();
        let policies = rules.map(|rule| (rule.path.clone(), rule.policy));
        Ok(LockReply::Policies(policies.collect()))
    }

    /// Returns the policy that applies to a path for a device that had seen these rules.
    fn policy_for(&self, path: &RelPath, seen: impl Fn(&Rule) -> bool) -> Policy {
        let group = self.group.as_ref();
        group.map_or(Policy::Auto, |group| group.policy_at(path, seen))
    }

    /// Returns the policy that applies to a path now.
    pub(in crate::engine) fn policy(&self, path: &RelPath) -> Policy {
        self.policy_for(path, |_| true)
    }

    /// Returns whether a write that arrives needed a lock under the rules that its author had seen; `log` is its author's
    /// log, with its event as the last.
    pub(in crate::engine) fn needed_lock(&self, dot: Dot, log: &LogState, path: &RelPath) -> bool {
        let before = Before { log, dot };
        self.policy_for(path, |rule| before.has(rule.dot)) == Policy::Required
    }

    /// As [`Self::needed_lock`], for a write that was applied before, by its dot and its event's clock.
    pub(super) fn needed_lock_then(&self, write: (Dot, Hlc), path: &RelPath, store: Store<'_>) -> bool {
        let seen = |rule: &Rule| self.is_before((rule.dot, rule.hlc), write, store);
        self.policy_for(path, seen) == Policy::Required
    }

    /// Returns the first position beyond the cut on each branch of a holder's log; none while the holder is a member.
    pub(in crate::engine) fn cuts_after(&self, grant: &Grant) -> Vec<Dot> {
        let cuts = self.logs_of(grant.holder.short()).filter_map(|log| {
            let seq = self.log_limit(log.name);
            let device = self.holder(log.name, seq);
            (grant.dot.seq < seq && seq < u64::MAX).then_some(Dot { device, seq, item: 0 })
        });
        cuts.collect()
    }

    /// Returns the locks of a device that have ended, but only in events that its removal cuts off. `outcome` is the group after
    /// the removal.
    pub(in crate::engine) fn locks_reopened_by_cut(
        &self,
        holder: &DeviceId,
        outcome: &Group,
        store: Store<'_>,
    ) -> Vec<Grant> {
        let logs = self.logs_of(holder.short());
        let cut = logs.filter(|log| outcome.log_limit(log.name) < log.size());
        let places = cut.flat_map(|log| store.unreleased_grants(log.name, outcome.log_limit(log.name)));
        let is_reopened = |grant: &Grant| {
            let ends = self.ends_of(grant, store);
            !ends.is_empty() && ends.iter().all(|end| end.seq >= outcome.log_limit(end.device))
        };
        places
            .filter_map(|dot| store.read_grant(dot))
            .filter(is_reopened)
            .collect()
    }

    /// Returns whether a device may lock all these resources.
    pub(in crate::engine) fn may_lock(&self, device: &DeviceId, resources: &[Resource]) -> bool {
        self.group.as_ref().is_some_and(|group| {
            let writable = group.writable(device);
            resources.iter().all(|resource| writable.covers(resource.path()))
        })
    }

    /// Returns the sizes of all logs, in order.
    pub(in crate::engine) fn sizes(&self) -> Vec<(ShortId, u64)> {
        self.logs.iter().map(|(name, log)| (*name, log.size())).collect()
    }

    /// Returns whether another member may write to a path, connected or not.
    pub(in crate::engine) fn has_other_editor(&self, resource: &Resource) -> bool {
        let one = std::slice::from_ref(resource);
        let mut members = self.group.iter().flat_map(Group::members);
        members.any(|(device, ..)| *device != self.me && self.may_lock(device, one))
    }

    /// Returns a log of which a voter has events that are missing here.
    pub(in crate::engine) fn missing(&self, has: &BTreeMap<ShortId, u64>) -> Option<ShortId> {
        let size = |log: &ShortId| self.logs.get(log).map_or(0, LogState::size);
        let lacking = has.iter().find(|(log, wanted)| size(log) < **wanted);
        lacking.map(|(log, _)| *log)
    }
}
