//! The result of the evaluation of roles: the valid grants with their logs and events.

use std::collections::BTreeMap;

use super::{GrantFlags, Role, Scopes};
use crate::ids::{DeviceId, Dot, ShortId};
use crate::rel_path::RelPath;

/// A position in a log: event number and item.
pub type Position = (u64, u32);

/// The seniority of an owner grant: a smaller rank is more senior.
pub type Rank = Vec<Position>;

/// A range of a log in which a grant is live: from `from` up to, but excluding, `to`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// The first position.
    pub from: Position,
    /// The first position after the range.
    pub to: Position,
}

/// A valid grant.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LiveGrant {
    /// The item that made the grant; `None` for the Genesis event itself.
    pub place: Option<Dot>,
    /// The member.
    pub device: DeviceId,
    /// Its role.
    pub role: Role,
    /// Its rank among owner grants; empty for others.
    pub rank: Rank,
    /// The parts of the folder in which it may write.
    pub scopes: Scopes,
    /// Its additional permissions.
    pub flags: GrantFlags,
    /// The invite on which it is based.
    pub invite: Option<[u8; 32]>,
    /// The range in which it is live, for each of the device's logs; logs in which it is never live are omitted.
    pub spans: BTreeMap<ShortId, Span>,
    /// The position at which it ends in each of the device's logs, as far as the log is known; included even if the author had
    /// not received the grant.
    pub ends: BTreeMap<ShortId, Position>,
    /// The Revokes that end it.
    pub ended_by: Vec<Dot>,
}

/// The result of an evaluation.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Rights {
    grants: BTreeMap<DeviceId, Vec<LiveGrant>>,
}

/// The paths that the author of an event may write.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct Writable(Vec<Scopes>);

impl Span {
    /// The end of a range that has no end.
    pub const OPEN: Position = (u64::MAX, u32::MAX);

    /// Returns whether the range contains a position.
    #[must_use]
    pub fn contains(&self, at: Position) -> bool {
        self.from <= at && at < self.to
    }
}

impl LiveGrant {
    /// Returns 0 for an owner grant, 1 for an admin grant, and 2 for any other.
    #[must_use]
    pub const fn level(&self) -> u8 {
        level(self.role)
    }

    /// Returns whether the grant is live at a position.
    #[must_use]
    pub fn is_live_at(&self, log: ShortId, at: Position) -> bool {
        self.spans.get(&log).is_some_and(|span| span.contains(at))
    }

    /// Returns whether the grant is valid for future events of its device, once the device has received all events.
    #[must_use]
    pub const fn is_current(&self) -> bool {
        self.ended_by.is_empty()
    }
}

/// Returns a role's level; a smaller one has more permissions.
#[must_use]
pub const fn level(role: Role) -> u8 {
    match role {
        Role::Owner => 0,
        Role::Admin => 1,
        Role::Editor | Role::Viewer => 2,
    }
}

impl Writable {
    /// Returns whether it includes a path.
    #[must_use]
    pub fn covers(&self, path: &RelPath) -> bool {
        self.0.iter().any(|scopes| scopes.covers(path))
    }

    /// Returns whether it includes a path that another one does not.
    #[must_use]
    pub fn exceeds(&self, other: &Self) -> bool {
        self.0
            .iter()
            .any(|scopes| !other.0.iter().any(|known| scopes.within(known)))
    }
}

impl Rights {
    pub(super) fn add(&mut self, grant: LiveGrant) {
        self.grants.entry(grant.device).or_default().push(grant);
    }

    /// Returns the valid grants of a device, live or ended.
    #[must_use]
    pub fn grants(&self, device: &DeviceId) -> &[LiveGrant] {
        self.grants.get(device).map_or(&[], Vec::as_slice)
    }

    /// Returns all devices that ever had a valid grant.
    pub fn devices(&self) -> impl Iterator<Item = &DeviceId> {
        self.grants.keys()
    }

    /// Returns the device with this short id that ever had a valid grant.
    #[must_use]
    pub fn device(&self, short: ShortId) -> Option<&DeviceId> {
        self.grants
            .range(short.devices())
            .next()
            .map(|(device, _)| device)
    }

    /// Returns a device's grants that are live at a position of one of its logs.
    pub fn live_at(&self, device: &DeviceId, log: ShortId, at: Position) -> impl Iterator<Item = &LiveGrant> {
        self.grants(device)
            .iter()
            .filter(move |grant| grant.is_live_at(log, at))
    }

    /// Returns the strongest role that a device has at a position of one of its logs.
    #[must_use]
    pub fn role_at(&self, device: &DeviceId, log: ShortId, seq: u64) -> Option<Role> {
        self.live_at(device, log, (seq, u32::MAX))
            .map(|grant| grant.role)
            .max()
    }

    /// Returns the paths that the author of event `seq` of a log may write.
    #[must_use]
    pub fn writable_at(&self, device: &DeviceId, log: ShortId, seq: u64) -> Writable {
        let live = self.live_at(device, log, (seq, u32::MAX));
        Writable::of(live)
    }

    /// Returns a device's grants that are valid for its future events.
    pub fn current(&self, device: &DeviceId) -> impl Iterator<Item = &LiveGrant> {
        self.grants(device).iter().filter(|grant| grant.is_current())
    }

    /// Returns the strongest role that a device has for its future events; `None` if it is no member.
    #[must_use]
    pub fn role(&self, device: &DeviceId) -> Option<Role> {
        self.current(device).map(|grant| grant.role).max()
    }

    /// Returns the paths that a device may write from now on.
    #[must_use]
    pub fn writable(&self, device: &DeviceId) -> Writable {
        Writable::of(self.current(device))
    }

    /// Returns the event numbers at which the permissions of a log's author change, each with the paths that are writable from
    /// there on. The first number is 0.
    #[must_use]
    pub fn steps(&self, device: &DeviceId, log: ShortId) -> BTreeMap<u64, Writable> {
        let spans = self
            .grants(device)
            .iter()
            .filter_map(|grant| grant.spans.get(&log));
        let mut edges: Vec<u64> = spans
            .flat_map(|span| [span.from.0, span.from.0.saturating_add(1), span.to.0])
            .collect();
        edges.push(0);
        edges.sort_unstable();
        edges.dedup();
        let mut steps: BTreeMap<u64, Writable> = BTreeMap::new();
        for seq in edges {
            let now = self.writable_at(device, log, seq);
            if steps.last_key_value().is_none_or(|(_, last)| *last != now) {
                steps.insert(seq, now);
            }
        }
        steps
    }
}

impl Writable {
    pub(crate) fn of<'a>(grants: impl Iterator<Item = &'a LiveGrant>) -> Self {
        let mut scopes: Vec<Scopes> = grants
            .filter(|grant| grant.role.may_write())
            .map(|grant| grant.scopes.clone())
            .collect();
        scopes.sort();
        scopes.dedup();
        Self(scopes)
    }
}
