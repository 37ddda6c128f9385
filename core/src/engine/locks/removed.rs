//! Locks of removed devices.
//!
//! A removal cuts a log, and the events beyond the cut do not reach every member. One of them may release a lock. Every header
//! shows how much of that log its author had seen, so the cut itself counts as an end of the lock: a write whose author had seen
//! any event beyond it is not fenced, whether or not this device has the release.

use std::collections::BTreeSet;

use super::Grant;
use crate::engine::group::Group;
use crate::engine::{Context, Parts, Replica, Store};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::ledger::Item;

impl Store<'_> {
    /// Returns the grants among the first `size` events of a log that these events do not release.
    fn unreleased_grants(self, log: ShortId, size: u64) -> BTreeSet<Dot> {
        let mut grants = BTreeSet::new();
        for seq in 0..size {
            let event = self
                .event(log, seq)
                .and_then(|stored| stored.event.read_stored().ok());
            for (item, number) in event.iter().flat_map(|event| &event.body.items).zip(0..) {
                if let Item::LockEnd(end) = item {
                    grants.remove(&end.grant);
                } else if matches!(item, Item::LockGrant(_)) {
                    grants.insert(Dot {
                        device: log,
                        seq,
                        item: number,
                    });
                }
            }
        }
        grants
    }
}

impl Replica {
    /// Returns the first position beyond the cut on each branch of a holder's log; none while the holder is a member.
    pub(super) fn cuts_after(&self, grant: &Grant) -> Vec<Dot> {
        let cuts = self.logs_of(grant.holder.short()).filter_map(|log| {
            let seq = self.log_limit(log.name);
            let device = self.holder(log.name, seq);
            (grant.place.seq < seq && seq < u64::MAX).then_some(Dot { device, seq, item: 0 })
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
            .filter_map(|place| store.read_grant(place))
            .filter(is_reopened)
            .collect()
    }
}

impl Parts {
    /// Evaluates again the locks that were open at cuts which were made, moved or lifted. Each cut is a log and a size.
    pub(in crate::engine) fn judge_locks_at_cuts(&mut self, cuts: &[(ShortId, u64)], cx: &mut Context<'_>) {
        let mut events = Vec::new();
        for (name, size) in cuts
            .iter()
            .filter(|(_, size)| self.merge.locks.any && *size < u64::MAX)
        {
            if let Some(log) = self.merge.replica.logs.get(name) {
                let grants = cx.store().unreleased_grants(*name, log.size().min(*size));
                events.extend(grants.iter().map(|grant| (*name, grant.seq, grant.seq + 1)));
            }
        }
        self.judge_again(&events, cx);
    }
}
