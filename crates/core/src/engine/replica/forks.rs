//! Logs that forked (docs/internals/ledger.md).
//!
//! A device's log forks if its key makes two events with one number: an old copy of its state was restored undetected, or two
//! machines have the same key. A fork does not change the validity of any event: the log is a tree, and writes to a path in its
//! branches are ordinary concurrent versions.
//!
//! Each branch is stored here as a log of its own, as [`History`](crate::access::History) requires: the first one that arrived
//! has its device's short name, each further one a name that this device makes up. Events that a branch shares with the log from
//! which it branched off belong to that log. Names of branches never leave the device:
//!
//! - An entry of `seen` and a head contain a device and, by id, an event.
//! - A dot contains the author's device, unless that device's log has forked below this number as far as the dot's author knew;
//!   then it contains the first 8 bytes of the event's id instead. An author that did not know of the fork meant the branch
//!   that it had.

use std::collections::{BTreeMap, BTreeSet};

use super::Replica;
use crate::access::{Fork, LogPoint};
use crate::engine::context::Store;
use crate::engine::io::StoredEvent;
use crate::ids::{DeviceId, Dot, EventId, ShortId};
use crate::ledger::{Header, Item, Left, LogState, Seen};

/// The maximum number of branches of one device's log that are accepted: as many as a Revoke can keep. More branches do not arise
/// by accident.
const MAX_FORKS: usize = 8;

/// The logs that forked.
#[derive(Debug, Default)]
pub(in crate::engine) struct Forks {
    /// The further branches of each device's log.
    of: BTreeMap<ShortId, BTreeSet<ShortId>>,
    /// Devices of whose logs a peer has branches that do not connect to those here: peers are sent more heads of these logs.
    suspected: BTreeSet<ShortId>,
}

impl Forks {
    /// Returns the forks among these logs.
    pub(in crate::engine) fn among(logs: &BTreeMap<ShortId, LogState>) -> Self {
        let mut forks = Self::default();
        for log in logs.values().filter(|log| log.left.is_some()) {
            forks.add(log);
        }
        forks
    }

    fn add(&mut self, log: &LogState) {
        self.of.entry(log.author.short()).or_default().insert(log.name);
    }

    /// Notes that a peer has a branch of a device's log that is missing here; returns `true` if that is new.
    pub(in crate::engine) fn suspect(&mut self, device: ShortId) -> bool {
        self.suspected.insert(device)
    }

    /// Returns the number of devices whose logs are reported with their earlier heads.
    pub(in crate::engine) fn doubts(&self) -> usize {
        self.suspected.len()
    }

    /// Returns whether a device's log forked.
    pub(in crate::engine) fn forked(&self, device: ShortId) -> bool {
        self.of.contains_key(&device)
    }

    /// Returns whether a peer may have branches of a device's log that are not here.
    pub(super) fn is_doubtful(&self, device: ShortId) -> bool {
        self.forked(device) || self.suspected.contains(&device)
    }

    /// Returns whether no log forked.
    pub(in crate::engine) fn is_empty(&self) -> bool {
        self.of.is_empty()
    }

    /// Returns the devices whose logs forked.
    pub(in crate::engine) fn devices(&self) -> impl Iterator<Item = ShortId> {
        self.of.keys().copied()
    }

    /// Returns the names of a device's logs, the first branch first.
    pub(super) fn logs(&self, device: ShortId) -> impl Iterator<Item = ShortId> + use<'_> {
        let further = self.of.get(&device).into_iter().flatten();
        std::iter::once(device).chain(further.copied())
    }
}

impl LogState {
    /// Returns where this log branched off; `None` if it is no branch.
    pub(in crate::engine) fn fork(&self) -> Option<Fork> {
        self.left.map(|left| Fork {
            device: self.author,
            of: left.log,
            from: left.size,
        })
    }
}

impl Replica {
    /// Returns the logs of a device, one for each branch.
    pub(in crate::engine) fn logs_of(&self, device: ShortId) -> impl Iterator<Item = &LogState> {
        self.forks.logs(device).filter_map(|log| self.logs.get(&log))
    }

    /// Returns the log that contains event `seq` on the path from the beginning to the end of `log`.
    pub(super) fn holder(&self, log: ShortId, seq: u64) -> ShortId {
        let mut at = log;
        while let Some(left) = self.logs.get(&at).and_then(|log| log.left) {
            if seq >= left.size {
                break;
            }
            at = left.log;
        }
        at
    }

    /// Returns an event on the path from the beginning to the end of a log.
    pub(super) fn event_at(&self, log: ShortId, seq: u64, store: Store<'_>) -> Option<StoredEvent> {
        store.event(self.holder(log, seq), seq)
    }

    /// Returns the id of the last of the first `size` events of a log, for `size` from 1.
    fn id_at(&self, log: ShortId, size: u64, store: Store<'_>) -> Option<EventId> {
        let state = self.logs.get(&log)?;
        if state.size() == size {
            return Some(state.last_id);
        }
        self.event_at(log, size.checked_sub(1)?, store)
            .map(|event| event.id)
    }

    /// Returns the log of a device that itself contains event number `size` (counted from 1) with this id.
    pub(super) fn find_end(
        &self,
        device: ShortId,
        size: u64,
        id16: &[u8; 16],
        store: Store<'_>,
    ) -> Option<ShortId> {
        let logs = self.forks.logs(device).filter(|log| {
            let state = self.logs.get(log);
            state.is_some_and(|state| state.size() >= size)
        });
        let holders: BTreeSet<ShortId> = logs
            .filter_map(|log| Some(self.holder(log, size.checked_sub(1)?)))
            .collect();
        holders
            .into_iter()
            .find(|log| self.id_at(*log, size, store).is_some_and(|id| id.id16() == *id16))
    }

    /// Returns the number of events of `log` that are at or before a point in another log of the same device.
    pub(super) fn reach(&self, log: ShortId, point: LogPoint) -> u64 {
        let mut at = point;
        while at.log != log {
            let Some(left) = self.logs.get(&at.log).and_then(|log| log.left) else {
                return 0;
            };
            at = LogPoint {
                log: left.log,
                size: left.size.min(at.size),
            };
        }
        at.size
    }

    /// Finds the log from which an event branches off: the one whose first `header.seq` events precede the event. `None` if no
    /// log has exactly these.
    pub(super) fn find_fork(&self, header: &Header, store: Store<'_>) -> Option<Left> {
        let logs = self.forks.logs(header.author.short());
        logs.map(|log| self.holder(log, header.seq)).find_map(|log| {
            let other = store.event(log, header.seq)?;
            let other = Header::from_bytes(&other.event.header).ok()?;
            (other.prev_root == header.prev_root).then_some(Left {
                log,
                size: header.seq,
            })
        })
    }

    /// Returns the state of a new branch before its first event. This reads all events that it shares with the log that it
    /// leaves; forks are rare.
    pub(super) fn branch_off(
        &self,
        author: DeviceId,
        first: EventId,
        left: Left,
        store: Store<'_>,
    ) -> Option<LogState> {
        let mut state = LogState {
            name: self.free_name(author.short(), first)?,
            left: Some(left),
            ..LogState::empty(author)
        };
        for seq in 0..left.size {
            let event = self.event_at(left.log, seq, store)?;
            let header = Header::from_bytes(&event.event.header).ok()?;
            let seen = self.local_seen(&header, store);
            state.push(event.id, &header, &seen);
        }
        state.note_seen(&self.with_shared(vec![(left.log, left.size)]));
        Some(state)
    }

    /// Makes up a name that begins like the device's, so that users recognise the owner; `None` if the device has too many
    /// branches.
    fn free_name(&self, device: ShortId, first: EventId) -> Option<ShortId> {
        if self.forks.logs(device).count() >= MAX_FORKS {
            return None;
        }
        let (begin, _) = device.as_bytes().split_at(ShortId::LEN / 2);
        let ends = first.as_bytes().windows(ShortId::LEN / 2);
        let names = ends.filter_map(|end| ShortId::from_slice(&[begin, end].concat()).ok());
        names.into_iter().find(|name| !self.logs.contains_key(name))
    }

    /// Adds a new branch, before its first event.
    pub(in crate::engine) fn add_fork(&mut self, log: &LogState) {
        self.forks.add(log);
        if let (Some(group), Some(fork)) = (&mut self.group, log.fork()) {
            group.add_forks([(log.name, fork)]);
        }
    }

    /// Returns how much of each log an event's author had, by the local names of the logs. A log that is missing here keeps the
    /// name that the author gave it.
    pub(in crate::engine) fn local_seen(&self, header: &Header, store: Store<'_>) -> Vec<(ShortId, u64)> {
        let local = |seen: &Seen| {
            let log = if self.forks.forked(seen.device) {
                self.find_end(seen.device, seen.next_seq, &seen.id16, store)
            } else {
                None
            };
            (log.unwrap_or(seen.device), seen.next_seq)
        };
        let named: Vec<_> = header.seen.iter().map(local).collect();
        self.with_shared(named)
    }

    /// Adds the events shared with the logs from which these branched off.
    pub(in crate::engine) fn with_shared(&self, named: Vec<(ShortId, u64)>) -> Vec<(ShortId, u64)> {
        let mut all: BTreeMap<ShortId, u64> = BTreeMap::new();
        for (log, next) in named {
            let mut at = (log, next);
            loop {
                let known = all.entry(at.0).or_default();
                *known = at.1.max(*known);
                let Some(left) = self.logs.get(&at.0).and_then(|log| log.left) else {
                    break;
                };
                at = (left.log, left.size.min(at.1));
            }
        }
        all.into_iter().collect()
    }

    /// Returns an item with its dots translated to local names; `None` if one of them refers to no event in the past of event
    /// `seq` of `log`, which includes everything that its author had seen (docs/internals/merge.md, rule 1).
    ///
    /// This does not check whether a dot is a version of the item's path: that can depend on events without authority, which not
    /// every device has.
    pub(in crate::engine) fn localize(
        &self,
        item: &Item,
        log: &LogState,
        seq: u64,
        store: Store<'_>,
    ) -> Option<Item> {
        let mut item = item.clone();
        if let Some(dots) = dots_of(&mut item) {
            let mut here = Vec::with_capacity(dots.len());
            for dot in dots.iter() {
                let device = self.log_of_dot(*dot, log, seq, store).ok()?;
                here.extend(device.map(|device| Dot { device, ..*dot }));
            }
            *dots = here;
        }
        Some(item)
    }

    /// Returns the log that a dot refers to; `None` if that log is missing here because nothing of it counts. Without a fork the
    /// number alone decides, also for logs that not every device has in full.
    pub(super) fn log_of_dot(
        &self,
        dot: Dot,
        log: &LogState,
        seq: u64,
        store: Store<'_>,
    ) -> Result<Option<ShortId>, NotInPast> {
        let had = |other: ShortId| {
            if other == log.name {
                dot.seq < seq
            } else {
                log.has_seen(other, dot.seq)
            }
        };
        if self.forks.forked(dot.device) {
            let logs = self.forks.logs(dot.device);
            let logs: BTreeSet<ShortId> = logs.map(|log| self.holder(log, dot.seq)).collect();
            let mut meant = logs.into_iter().filter(|log| had(*log));
            let first = meant.next().ok_or(NotInPast)?;
            return if meant.next().is_none() {
                Ok(Some(first))
            } else {
                Err(NotInPast)
            };
        }
        if had(dot.device) {
            return Ok(Some(dot.device));
        }
        if self.forks.is_empty() || self.logs.contains_key(&dot.device) {
            return Err(NotInPast);
        }
        let is_named = |log: &ShortId| {
            let event = store.event(*log, dot.seq);
            event.is_some_and(|event| event.id.as_bytes().starts_with(dot.device.as_bytes()))
        };
        let all = self.forks.devices().flat_map(|device| self.forks.logs(device));
        let mut logs = all.map(|log| self.holder(log, dot.seq));
        // The dot's author may have had more of a removed device's log than is accepted here; then not even the branch can be
        // determined.
        let had_more = |log: ShortId| {
            let author = self.logs.get(&log).map(|log| log.author);
            author.is_some_and(|author| !self.has_authority(&author) && had(author.short()))
        };
        Ok(logs.find(|log| is_named(log) && (had(*log) || had_more(*log))))
    }

    /// Returns a log as it was when event `seq` was its last, with respect to the events that it had seen. This reads the whole
    /// log if any log has forked.
    pub(in crate::engine) fn past_of(&self, log: ShortId, seq: u64, store: Store<'_>) -> Option<LogState> {
        let mut state = self.logs.get(&log)?.clone();
        if self.forks.is_empty() {
            return Some(state);
        }
        let mut seen = Vec::new();
        for seq in 0..=seq {
            let event = self.event_at(log, seq, store)?;
            seen.extend(self.local_seen(&Header::from_bytes(&event.event.header).ok()?, store));
        }
        if let Some(left) = state.left {
            seen.extend(self.with_shared(vec![(left.log, left.size)]));
        }
        state.seen = self.with_shared(seen).into_iter().collect();
        Some(state)
    }

    /// Returns an item with its dots translated to the names that all devices use.
    pub(in crate::engine) fn to_wire(&self, mut item: Item, store: Store<'_>) -> Item {
        for dot in dots_of(&mut item).into_iter().flatten() {
            *dot = self.to_wire_dot(*dot, store);
        }
        match &mut item {
            Item::LockEnd(end) => end.grant = self.to_wire_dot(end.grant, store),
            Item::LockBreak(broken) => broken.grant = self.to_wire_dot(broken.grant, store),
            _ => {}
        }
        item
    }

    fn to_wire_dot(&self, dot: Dot, store: Store<'_>) -> Dot {
        let Some(log) = self.logs.get(&dot.device) else {
            return dot;
        };
        let device = log.author.short();
        let forks = self
            .forks
            .logs(device)
            .filter_map(|log| self.logs.get(&log)?.left);
        let first = forks.map(|left| left.size).min();
        if first.is_none_or(|first| dot.seq < first) {
            return Dot { device, ..dot };
        }
        let event = store.event(dot.device, dot.seq);
        let id = event.and_then(|event| ShortId::from_slice(&event.id.as_bytes()[..ShortId::LEN]).ok());
        id.map_or(dot, |device| Dot { device, ..dot })
    }

    /// Returns the members whose logs forked, unless one branch has seen all others and none of these has grown since: a device
    /// that was restored from an old copy merges its branches in this way with its next event.
    pub(in crate::engine) fn forked_members(&self) -> Vec<DeviceId> {
        let is_open = |device: &ShortId| {
            let logs: Vec<&LogState> = self.logs_of(*device).collect();
            let own = |log: &LogState| log.left.map_or(0, |left| left.size);
            let has_all = |log: &&LogState| {
                logs.iter()
                    .all(|other| log.has_seen(other.name, other.size() - 1))
            };
            let knows = |log: &LogState, other: &LogState| log.has_seen(other.name, own(other).max(own(log)));
            let both_live = |log: &&LogState| {
                let mut others = logs.iter().filter(|other| other.name != log.name);
                others.any(|other| knows(log, other) && knows(other, log))
            };
            !logs.iter().any(has_all) || logs.iter().any(both_live)
        };
        let forked = self.forks.devices().filter(is_open);
        let authors = forked.filter_map(|device| Some(self.logs.get(&device)?.author));
        authors.filter(|author| self.is_member(author)).collect()
    }

    /// Returns whether a log is this device's own, or a branch of it.
    pub(in crate::engine) fn is_own(&self, log: ShortId) -> bool {
        log == self.me.short() || self.logs.get(&log).is_some_and(|log| log.author == self.me)
    }
}

/// The error for a dot that refers to an event which its author did not have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct NotInPast;

fn dots_of(item: &mut Item) -> Option<&mut Vec<Dot>> {
    match item {
        Item::Put(put) => Some(&mut put.base),
        Item::Del { base, .. } => Some(base),
        Item::Discard { drop, .. } => Some(drop),
        _ => None,
    }
}
