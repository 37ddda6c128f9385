//! Reevaluation of locks whose items turn out to be valid or invalid, contrary to what was assumed when they arrived.
//!
//! It starts from the mentions of a path and of the directories above it. That reads the items of all locks that they ever
//! had, and is done only where the rights of a device turned out to be different, or where an event arrived after events that
//! had seen it.

use std::collections::BTreeSet;

use super::Grant;
use crate::engine::{Context, Merge, Parts, Replica, Store};
use crate::fold::{Fences, Standing, Version};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::{Header, Item, LogState};
use crate::lock::{Claim, Resource};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// A range of events of a log: the first number, and the one after the last.
type Stretch = (ShortId, u64, u64);

/// The place of an item, and its event's clock.
type At = (Dot, Hlc);

/// A valid lock.
pub(in crate::engine) struct Fact {
    grant: Grant,
    /// The valid items that end it.
    ends: Vec<At>,
}

impl Store<'_> {
    /// Adds the paths that a resource covers and that events in these ranges name.
    pub(super) fn collect_paths(
        self,
        stretches: &[Stretch],
        resource: &Resource,
        paths: &mut BTreeSet<RelPath>,
    ) {
        for (log, from, to) in stretches {
            for seq in *from..*to {
                let stored = self.event(*log, seq);
                let Some(event) = stored.and_then(|stored| stored.event.read_stored().ok()) else {
                    continue;
                };
                let named = event.body.items.iter().filter_map(Item::path);
                paths.extend(named.filter(|path| resource.covers(path)).cloned());
            }
        }
    }

    pub(in crate::engine) fn read_grant(self, place: Dot) -> Option<Grant> {
        let stored = self.event(place.device, place.seq)?;
        let event = stored.event.read_stored().ok()?;
        match event.body.items.get(usize::try_from(place.item).ok()?)? {
            Item::LockGrant(item) => Some(Grant {
                place,
                hlc: event.header.hlc,
                holder: event.header.author,
                item: item.clone(),
            }),
            _ => None,
        }
    }
}

impl Replica {
    /// Returns the ranges of logs that the author of a log's last event had not seen.
    pub(super) fn unseen_by(&self, log: &LogState) -> Vec<Stretch> {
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
    fn unseen_at_grant(&self, grant: &Grant, store: Store<'_>) -> Vec<Stretch> {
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
                if self.is_before((dot(from - 1), header.hlc), (grant.place, grant.hlc), store) {
                    break;
                }
                from -= 1;
            }
            stretches.push((other.name, from, other.size()));
        }
        stretches
    }

    /// Returns the valid locks on exactly this path, with or without what is below it.
    fn facts_at(&self, path: &RelPath, store: Store<'_>) -> Vec<Fact> {
        let mut facts: Vec<Fact> = Vec::new();
        let mut ends = Vec::new();
        for place in store.mentions(path) {
            if let Some(grant) = store.read_grant(place) {
                if self.counts_as_grant(&grant) {
                    let ends = Vec::new();
                    facts.push(Fact { grant, ends });
                }
            } else if let Some(end) = self.read_end(place, store) {
                ends.push(end);
            }
        }
        for (of, at, author, item) in ends {
            let fact = facts.iter_mut().find(|fact| fact.grant.place == of);
            if let Some(fact) = fact
                && self.counts_as_end(&fact.grant, &author, at.0, at.1, &item)
            {
                fact.ends.push(at);
            }
        }
        facts
    }

    /// Returns the valid items that end a lock.
    pub(super) fn ends_of(&self, grant: &Grant, store: Store<'_>) -> Vec<Dot> {
        let facts = self.facts_at(grant.item.resources[0].path(), store);
        let same = facts.into_iter().filter(|fact| fact.grant.place == grant.place);
        same.flat_map(|fact| fact.ends).map(|(end, _)| end).collect()
    }

    /// Returns whether the lock of a claim was recorded, and has ended.
    pub(in crate::engine) fn is_claim_over(&self, claim: &Claim, store: Store<'_>) -> bool {
        let facts = self.facts_at(claim.resources[0].path(), store);
        let same = |fact: &&Fact| fact.grant.item.certificate(fact.grant.holder).claim == *claim;
        facts.iter().find(same).is_some_and(|fact| !fact.ends.is_empty())
    }

    /// Returns an item that ends a lock: the lock, the item's place and clock, its author, and the item.
    fn read_end(&self, place: Dot, store: Store<'_>) -> Option<(Dot, At, DeviceId, Item)> {
        let stored = store.event(place.device, place.seq)?;
        let event = stored.event.read_stored().ok()?;
        let item = event.body.items.get(usize::try_from(place.item).ok()?)?;
        let log = self.past_of(place.device, place.seq, store)?;
        let ended = self.lock_named(item.ended_lock()?, &log, place.seq, store)?;
        let at = (place, event.header.hlc);
        let is_known = self.is_before((ended.place, ended.hlc), at, store);
        is_known.then(|| (ended.place, at, event.header.author, item.clone()))
    }

    /// Returns the lock to which an item in event `seq` of a log refers.
    pub(super) fn lock_named(&self, dot: Dot, log: &LogState, seq: u64, store: Store<'_>) -> Option<Grant> {
        let device = self.log_of_dot(dot, log, seq, store).ok()??;
        store.read_grant(Dot { device, ..dot })
    }

    /// Returns how a version relates to all valid locks.
    pub(in crate::engine) fn recompute_standing(
        &self,
        version: &Version,
        facts: &[Fact],
        store: Store<'_>,
    ) -> Standing {
        let here = (version.dot, version.hlc);
        let Some(author) = self.logs.get(&version.dot.device).map(|log| log.author) else {
            return version.standing;
        };
        let mut known = Fences::default();
        for fact in facts {
            let grant = (fact.grant.place, fact.grant.hlc);
            if self.is_before(grant, here, store) {
                let mut cuts = self.cuts_after(&fact.grant);
                // The event beyond a cut may be missing here; the grant's clock is a lower bound for its clock.
                cuts.retain(|cut| self.is_before((*cut, fact.grant.hlc), here, store));
                known.add(fact.grant.fence(cuts));
                let met = fact.ends.iter().filter(|end| self.is_before(**end, here, store));
                met.for_each(|(end, _)| known.end(fact.grant.place, *end));
            }
        }
        let mut standing = Standing::judge(&author, &|_: Dot| true, [&known]);
        for fact in facts {
            let token = fact.grant.item.token;
            if !standing.fenced && standing.knew < token {
                let had_seen = self.is_before(here, (fact.grant.place, fact.grant.hlc), store);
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
            if let Some((_, next)) = seen.iter().find(|(log, _)| *log == one.device) {
                return *next > one.seq;
            }
        }
        false
    }
}

impl Merge {
    /// Evaluates the locks on exactly this resource again, and stores what they decide about writes.
    fn fence_again(&mut self, resource: &Resource, cx: &mut Context<'_>) {
        let mut fences = Fences::default();
        let path = resource.path();
        for fact in self.replica.facts_at(path, cx.store()) {
            if fact.grant.item.resources.contains(resource) {
                fences.add(fact.grant.fence(self.replica.cuts_after(&fact.grant)));
                for (end, _) in &fact.ends {
                    fences.end(fact.grant.place, *end);
                }
            }
        }
        if !resource.is_subtree() {
            let mut state = cx.store().path_state_to_change(path);
            state.fences = fences;
            cx.pending.set_path_state(path, Some(state));
        } else if fences.as_slice().is_empty() {
            self.locks.trees.remove(path);
        } else {
            self.locks.trees.insert(path.clone(), fences);
        }
    }

    /// Returns the valid locks that cover a path.
    pub(in crate::engine) fn facts_on(&self, path: &RelPath, store: Store<'_>) -> Vec<Fact> {
        if !self.locks.any {
            return Vec::new();
        }
        let mut facts = Vec::new();
        for dir in std::iter::once(path.clone()).chain(path.ancestors()) {
            let here = self.replica.facts_at(&dir, store).into_iter().filter(|fact| {
                let mut at = fact.grant.item.resources.iter().filter(|r| *r.path() == dir);
                at.any(|resource| resource.covers(path))
            });
            facts.extend(here);
        }
        facts.sort_by_key(|fact| fact.grant.place);
        facts.dedup_by_key(|fact| fact.grant.place);
        facts
    }
}

impl Parts {
    /// Evaluates the locks that an item of an applied event concerns again, and adds the paths whose writes may now relate to
    /// them differently.
    pub(in crate::engine) fn judge_lock_item(
        &mut self,
        place: Dot,
        item: &Item,
        paths: &mut BTreeSet<RelPath>,
        cx: &mut Context<'_>,
    ) {
        let grant = match item {
            Item::LockGrant(_) => cx.store().read_grant(place),
            item => item.ended_lock().and_then(|dot| {
                let log = self.merge.replica.past_of(place.device, place.seq, cx.store())?;
                self.merge.replica.lock_named(dot, &log, place.seq, cx.store())
            }),
        };
        let Some(grant) = grant else { return };
        for resource in &grant.item.resources {
            self.merge.fence_again(resource, cx);
            if resource.is_subtree() {
                let stretches = self.merge.replica.unseen_at_grant(&grant, cx.store());
                cx.store().collect_paths(&stretches, resource, paths);
            } else {
                paths.insert(resource.path().clone());
            }
        }
        let facts = self
            .merge
            .replica
            .facts_at(grant.item.resources[0].path(), cx.store());
        let fact = facts.iter().find(|fact| fact.grant.place == grant.place);
        if fact.is_some_and(|fact| fact.ends.is_empty()) {
            self.merge.locks.held.insert(grant.place);
            self.merge.locks.top = self.merge.locks.top.max(grant.item.token);
            self.lock_begins(&grant, cx);
        } else if self.merge.locks.held.remove(&grant.place) {
            self.drop_ended_lock(&grant, cx);
            self.lock_ends(&grant, cx);
        }
        self.merge.save_locks(cx);
    }
}
