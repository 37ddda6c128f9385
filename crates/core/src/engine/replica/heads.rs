//! Comparison of heads: which events this device and a peer have, and which ones each lacks.
//!
//! Without forks a head is a number: a device that has event `n` of a log has all events before it. Where a log forked, or
//! two devices do not know yet that it did, heads are compared by event ids; earlier heads, at growing distances, show where
//! two branches diverge.

use std::collections::{BTreeMap, BTreeSet};

use super::Replica;
use crate::access::LogPoint;
use crate::engine::context::Store;
use crate::engine::io::Head;
use crate::ids::ShortId;
use crate::ledger::LogState;

/// The size of a head that marks a log as complete: no more of its events are wanted.
pub(in crate::engine) const COMPLETE: u64 = u64::MAX;

impl Replica {
    /// Returns the head of the accepted part of a log; `None` if that is empty, or is part of other branches too.
    pub(in crate::engine) fn head_that_counts(&self, log: &LogState) -> Option<(ShortId, u64, [u8; 16])> {
        let limit = self.log_limit(log.name);
        let size = log.size().min(limit);
        let shared = log.left.map_or(0, |left| left.size);
        let goes_on = |fork: &LogState| {
            let left = fork.left.filter(|left| left.log == log.name);
            left.is_some_and(|left| left.size >= size && self.size_that_counts(fork) > left.size)
        };
        let device = log.author.short();
        if size <= shared || self.logs_of(device).any(goes_on) {
            return None;
        }
        // Beyond the limit, devices may have different events; the digest must not depend on them.
        let id16 = if size < limit { log.last_id.id16() } else { [0; 16] };
        Some((device, size, id16))
    }

    fn size_that_counts(&self, log: &LogState) -> u64 {
        log.size().min(self.log_limit(log.name))
    }

    pub(in crate::engine) fn heads(&self) -> Vec<Head> {
        let mut heads: Vec<Head> = self.logs.values().map(Head::of).collect();
        heads.sort_unstable();
        heads
    }

    /// Returns whether a peer's head names events that this device lacks.
    pub(in crate::engine) fn lacks(&mut self, head: &Head, store: Store<'_>) -> bool {
        let counts = self
            .logs_of(head.device)
            .map(|log| self.log_limit(log.name))
            .max();
        let limit = counts.unwrap_or_else(|| self.log_limit(head.device));
        let longest = self.logs_of(head.device).map(LogState::size).max().unwrap_or(0);
        if longest < head.size.min(limit) {
            return true;
        }
        let known = head.size > limit || self.find_end(head.device, head.size, &head.id16, store).is_some();
        let author = self.logs.get(&head.device).map(|log| log.author);
        let forks = !known && author.is_some_and(|author| self.has_authority(&author));
        if forks {
            self.forks.suspect(head.device);
        }
        forks
    }

    /// Returns the heads for a pull: the events that a peer need not send.
    pub(in crate::engine) fn have(&self, store: Store<'_>) -> Vec<Head> {
        let mut have = BTreeSet::new();
        for log in self.logs.values() {
            let complete = log.size() >= self.log_limit(log.name);
            let device = log.author.short();
            if complete && !self.forks.is_doubtful(device) {
                have.insert(Head {
                    device,
                    size: COMPLETE,
                    id16: [0; 16],
                });
                continue;
            }
            have.insert(Head::of(log));
            if self.forks.is_doubtful(device) {
                have.extend(self.earlier_heads(log, store));
            }
        }
        have.into_iter().collect()
    }

    /// Returns earlier heads of a log, each twice as far from its end as the one before, down to the first event.
    fn earlier_heads(&self, log: &LogState, store: Store<'_>) -> Vec<Head> {
        let mut heads = Vec::new();
        let mut back = 1;
        let mut size = log.size();
        while size > 1 {
            size = log.size().saturating_sub(back).max(1);
            back *= 2;
            let event = self.event_at(log.name, size - 1, store);
            heads.extend(event.map(|event| Head {
                device: log.author.short(),
                size,
                id16: event.id.id16(),
            }));
        }
        heads
    }

    /// Returns how many events of each local log a peer with these heads has, and the devices for whose logs the heads do not
    /// determine that.
    pub(in crate::engine) fn held_by(
        &self,
        have: &[Head],
        store: Store<'_>,
    ) -> (BTreeMap<ShortId, u64>, Vec<ShortId>) {
        let mut named: BTreeMap<ShortId, Vec<&Head>> = BTreeMap::new();
        for head in have {
            named.entry(head.device).or_default().push(head);
        }
        let mut held = BTreeMap::new();
        let mut unclear = Vec::new();
        for (device, heads) in named {
            let wants_none = heads.iter().any(|head| head.size == COMPLETE);
            let found = |head: &&Head| {
                let log = self.find_end(device, head.size, &head.id16, store)?;
                Some(LogPoint { log, size: head.size })
            };
            let points: Vec<LogPoint> = heads.iter().filter_map(found).collect();
            let longest = self.logs_of(device).map(LogState::size).max().unwrap_or(0);
            let first = heads.iter().map(|head| head.size).min().unwrap_or(0);
            // A peer with a longer log has all of this one, or a later pull from it reveals the fork.
            let is_unclear = points.is_empty() && first > 1 && !wants_none;
            if is_unclear && first <= longest {
                unclear.push(device);
            }
            for log in self.logs_of(device) {
                let reach = points.iter().map(|point| self.reach(log.name, *point)).max();
                let none = wants_none || is_unclear;
                held.insert(log.name, if none { COMPLETE } else { reach.unwrap_or(0) });
            }
        }
        (held, unclear)
    }
}
