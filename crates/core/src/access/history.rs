//! The input for the evaluation of roles: the admin events of a group, and the relations between the logs that contain them.
//!
//! A forked log is a tree of branches. Each branch is treated as a separate **log**, identified by a [`ShortId`]: the first one
//! to arrive by that of its device, each further one by its own, together with the log and the position from which it branches
//! off. Events that a branch shares with its parent log belong to the parent log. Therefore a single number is sufficient to
//! describe a prefix of a log.

use std::collections::{BTreeMap, BTreeSet};

use super::{GrantFlags, Role, Scopes};
use crate::ids::{DeviceId, Dot, EventId, ShortId};
use crate::time::Hlc;

/// The parts of an admin event that affect roles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdminEvent {
    /// Its id.
    pub id: EventId,
    /// Its hybrid clock; greater than that of all events in its past.
    pub hlc: Hlc,
    /// The author of the event.
    pub author: DeviceId,
    /// The log that contains the event.
    pub log: ShortId,
    /// Its position in the log.
    pub seq: u64,
    /// How many events of each other log its author had; for a log with branches, at least the events shared with a branch that
    /// the author had.
    pub seen: BTreeMap<ShortId, u64>,
    /// Its relevant items with their positions in the event, in order.
    pub role_changes: Vec<(u32, RoleChange)>,
}

/// An item that affects roles.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RoleChange {
    /// Grants a role; see [`GrantChange`].
    Grant(GrantChange),
    /// Allows any device with the corresponding secret to become a member.
    Invite {
        /// The public key.
        key: [u8; 32],
        /// The strongest role that it can grant.
        role: Role,
        /// The widest scopes that it can grant.
        scopes: Scopes,
    },
    /// Ends a device's grants.
    Revoke {
        /// The device that loses its role.
        device: DeviceId,
        /// The part of the device's log that remains valid.
        keep: Kept,
    },
    /// Ends an invite.
    Cancel {
        /// The invite's key.
        key: [u8; 32],
    },
}

/// A Grant. If it refers to an invite, the signature with the invite's key was already verified.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantChange {
    /// The device that gets the role.
    pub device: DeviceId,
    /// The role.
    pub role: Role,
    /// The parts of the folder in which it may write.
    pub scopes: Scopes,
    /// Its additional permissions.
    pub flags: GrantFlags,
    /// The key of the invite on which it is based; `None` if it is based on its author's role.
    pub invite: Option<[u8; 32]>,
}

/// A prefix of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPoint {
    /// The log.
    pub log: ShortId,
    /// The number of events; more than the log shares with its parent log.
    pub size: u64,
}

/// The part of a revoked device's log that remains valid.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kept {
    /// The events that the device created before it had received the Revoke.
    UntilSeen,
    /// The events up to one of these points, as far as the Revoke's author had them.
    Points(Vec<LogPoint>),
}

/// The point at which a log branches off.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fork {
    /// The author of the log.
    pub device: DeviceId,
    /// The parent log.
    pub of: ShortId,
    /// The number of events that they share.
    pub from: u64,
}

/// The admin events of a group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct History {
    /// The first owner.
    pub founder: DeviceId,
    /// The recovery key, senior to the first owner.
    pub recovery: DeviceId,
    events: BTreeMap<(Hlc, EventId), AdminEvent>,
    forks: BTreeMap<ShortId, Fork>,
    first_seen: BTreeMap<(ShortId, Dot), u64>,
}

impl History {
    /// Creates a history without events.
    #[must_use]
    pub const fn new(founder: DeviceId, recovery: DeviceId) -> Self {
        Self {
            founder,
            recovery,
            events: BTreeMap::new(),
            forks: BTreeMap::new(),
            first_seen: BTreeMap::new(),
        }
    }

    /// Adds an event.
    pub fn add(&mut self, event: AdminEvent) {
        self.events.insert((event.hlc, event.id), event);
    }

    /// Adds a log that branches off another.
    pub fn add_fork(&mut self, log: ShortId, fork: Fork) {
        self.forks.insert(log, fork);
    }

    /// Records that event `seq` is the first of `log` whose author had the event that contains `place`.
    ///
    /// This must be called for each Grant, and for each Revoke that keeps the events which its device created before it had
    /// received it, for the logs of the device concerned.
    pub fn note_seen(&mut self, log: ShortId, place: Dot, seq: u64) {
        self.first_seen.insert((log, place), seq);
    }

    /// Returns the events in an order that respects their pasts.
    pub fn events(&self) -> impl Iterator<Item = &AdminEvent> {
        self.events.values()
    }

    /// Returns an event, if the history contains it.
    #[must_use]
    pub fn event(&self, hlc: Hlc, id: EventId) -> Option<&AdminEvent> {
        self.events.get(&(hlc, id))
    }

    /// Returns the role changes with their positions, in an order that respects their pasts.
    pub fn role_changes(&self) -> impl Iterator<Item = (Dot, &AdminEvent, &RoleChange)> {
        self.events.values().flat_map(|event| {
            let place = |item| Dot {
                device: event.log,
                seq: event.seq,
                item,
            };
            event
                .role_changes
                .iter()
                .map(move |(item, role_change)| (place(*item), event, role_change))
        })
    }

    /// Returns the logs of a device.
    pub fn logs(&self, device: &DeviceId) -> impl Iterator<Item = ShortId> {
        let device = *device;
        let forks = self.forks.iter().filter(move |(_, fork)| fork.device == device);
        std::iter::once(device.short()).chain(forks.map(|(log, _)| *log))
    }

    /// Returns the point at which a log branches off another.
    #[must_use]
    pub fn fork(&self, log: ShortId) -> Option<&Fork> {
        self.forks.get(&log)
    }

    /// Returns how many events of `log` are at or before a point, including those shared with its parent log. `None` if the point
    /// is not in `log` or one of its branches.
    #[must_use]
    pub fn reach(&self, log: ShortId, point: LogPoint) -> Option<u64> {
        let mut at = point;
        let mut passed = BTreeSet::new();
        while at.log != log {
            let fork = self.forks.get(&at.log).filter(|_| passed.insert(at.log))?;
            at = LogPoint {
                log: fork.of,
                size: fork.from.min(at.size),
            };
        }
        Some(at.size)
    }

    /// Returns the first position in `log` that has `place` in its past, as event number and item. A position in the log itself,
    /// or in a parent log, is in the past of the items that follow it in the same event.
    #[must_use]
    pub fn first_seen(&self, log: ShortId, place: Dot) -> Option<(u64, u32)> {
        if place.device == log {
            return Some((place.seq, place.item.saturating_add(1)));
        }
        let left = self.forks.get(&log);
        let inherited = left.and_then(|fork| {
            let seen = self.first_seen(fork.of, place)?;
            (seen.0 < fork.from).then_some(seen)
        });
        let own = self.first_seen.get(&(log, place)).map(|seq| (*seq, 0));
        inherited.or(own)
    }
}

impl AdminEvent {
    /// Returns whether its author had all events up to a point.
    #[must_use]
    pub fn has(&self, point: LogPoint) -> bool {
        if point.log == self.log {
            return point.size <= self.seq;
        }
        self.seen.get(&point.log).is_some_and(|next| point.size <= *next)
    }

    /// Returns whether a position is in the past of item `item` of this event.
    #[must_use]
    pub fn has_seen(&self, place: Dot, item: u32) -> bool {
        if place.device == self.log {
            return (place.seq, place.item) < (self.seq, item);
        }
        self.seen.get(&place.device).is_some_and(|next| place.seq < *next)
    }
}
