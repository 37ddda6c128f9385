//! The evaluation of roles (docs/internals/roles.md): determines the valid grants from the admin events.
//!
//! Owner grants are evaluated by rank, then admin grants, then the others in an order that respects their pasts. Each depends
//! only on grants that dominate or precede it, so one pass suffices, and the result is unique.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};

use super::history::{AdminEvent, GrantChange, History, Kept, RoleChange};
use super::rights::{LiveGrant, Position, Rank, Rights, Span, level};
use super::{GrantFlags, Role, Scopes};
use crate::ids::{DeviceId, Dot, ShortId};

/// The ranks of the recovery key and of the first owner.
const RECOVERY: Position = (0, 0);
const FOUNDER: Position = (1, 0);

/// Evaluates a group's admin events.
#[must_use]
pub fn evaluate(history: &History) -> Rights {
    let mut evaluation = Evaluation::new(history);
    evaluation.settle_owners();
    for changes_of in [1, 2] {
        evaluation.settle_level(changes_of);
    }
    evaluation.rights
}

/// A role change with its position.
struct At<'a, T> {
    place: Dot,
    event: &'a AdminEvent,
    role_change: &'a T,
}

impl<T> Clone for At<'_, T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for At<'_, T> {}

struct Evaluation<'a> {
    history: &'a History,
    rights: Rights,
    grants: Vec<At<'a, GrantChange>>,
    by_author: BTreeMap<DeviceId, Vec<usize>>,
    revokes: BTreeMap<DeviceId, Vec<At<'a, Kept>>>,
    invites: BTreeMap<[u8; 32], Vec<At<'a, RoleChange>>>,
    cancels: BTreeMap<[u8; 32], Vec<At<'a, RoleChange>>>,
    events: BTreeMap<(ShortId, u64), &'a AdminEvent>,
}

impl<'a> Evaluation<'a> {
    fn new(history: &'a History) -> Self {
        let mut new = Self {
            history,
            rights: Rights::default(),
            grants: Vec::new(),
            by_author: BTreeMap::new(),
            revokes: BTreeMap::new(),
            invites: BTreeMap::new(),
            cancels: BTreeMap::new(),
            events: history
                .events()
                .map(|event| ((event.log, event.seq), event))
                .collect(),
        };
        for (place, event, role_change) in history.role_changes() {
            match role_change {
                RoleChange::Grant(grant) => {
                    let of_author = new.by_author.entry(event.author).or_default();
                    of_author.push(new.grants.len());
                    new.grants.push(At {
                        place,
                        event,
                        role_change: grant,
                    });
                }
                RoleChange::Revoke { device, keep } => {
                    let at = At {
                        place,
                        event,
                        role_change: keep,
                    };
                    new.revokes.entry(*device).or_default().push(at);
                }
                RoleChange::Invite { key, .. } => {
                    let at = At {
                        place,
                        event,
                        role_change,
                    };
                    new.invites.entry(*key).or_default().push(at);
                }
                RoleChange::Cancel { key } => {
                    let at = At {
                        place,
                        event,
                        role_change,
                    };
                    new.cancels.entry(*key).or_default().push(at);
                }
            }
        }
        new.ignore_duplicate_ids();
        new
    }

    /// Ignores the grants of devices whose short id equals that of another device, because their events could not be
    /// distinguished. Such an id can be created only by someone who knows the first device, whose grant then precedes that
    /// of the second, so that only the second one is ignored.
    fn ignore_duplicate_ids(&mut self) {
        let mut devices: BTreeMap<ShortId, BTreeSet<DeviceId>> = BTreeMap::new();
        let founders = [self.history.founder, self.history.recovery];
        let granted = self.grants.iter().map(|grant| grant.role_change.device);
        for device in founders.into_iter().chain(granted) {
            devices.entry(device.short()).or_default().insert(device);
        }
        let is_duplicate =
            |device: &DeviceId| devices.get(&device.short()).is_some_and(|same| same.len() > 1);
        if !self
            .grants
            .iter()
            .any(|grant| is_duplicate(&grant.role_change.device))
        {
            return;
        }
        let all = self.grants.clone();
        let is_unauthorized = |grant: &At<'a, GrantChange>| {
            let shares_short_id = |other: &DeviceId| {
                *other != grant.role_change.device && other.short() == grant.role_change.device.short()
            };
            founders.iter().any(shares_short_id)
                || all.iter().any(|other| {
                    shares_short_id(&other.role_change.device)
                        && !other.event.has_seen(grant.place, other.place.item)
                })
        };
        for indices in self.by_author.values_mut() {
            indices.retain(|i| !is_unauthorized(&all[*i]));
        }
    }

    /// Evaluates the owner grants by rank. Those made with the recovery key are senior to the founder's own.
    fn settle_owners(&mut self) {
        let mut offered = BTreeSet::new();
        let mut open = BinaryHeap::from([Reverse((vec![RECOVERY], None)), Reverse((vec![FOUNDER], None))]);
        while let Some(Reverse((rank, index))) = open.pop() {
            let device = match index {
                Some(index) => {
                    let At {
                        place,
                        event,
                        role_change,
                    } = self.grants[index];
                    self.settle(Some((place, event)), role_change, rank);
                    role_change.device
                }
                None => self.settle_genesis(rank),
            };
            let newest = self.rights.grants(&device).len() - 1;
            open.extend(self.offers(&device, newest, &mut offered).map(Reverse));
        }
    }

    /// Adds the initial grant of the recovery key or the founder, and returns its device.
    fn settle_genesis(&mut self, rank: Rank) -> DeviceId {
        let is_recovery = rank == [RECOVERY];
        let device = if is_recovery {
            self.history.recovery
        } else {
            self.history.founder
        };
        let genesis = GrantChange {
            device,
            role: Role::Owner,
            scopes: Scopes::whole(),
            flags: GrantFlags::default(),
            invite: None,
        };
        self.settle(None, &genesis, rank);
        device
    }

    /// Returns the owner grants that a device made under its grant number `by`, with their ranks, except those that it made under
    /// a senior grant of its own: these were already returned for that grant, because grants are evaluated by rank.
    fn offers(
        &self,
        device: &DeviceId,
        by: usize,
        offered: &mut BTreeSet<usize>,
    ) -> impl Iterator<Item = (Rank, Option<usize>)> + use<> {
        let giver = &self.rights.grants(device)[by];
        let mut offers = Vec::new();
        for index in self.by_author.get(device).into_iter().flatten() {
            let At {
                place,
                event,
                role_change,
            } = self.grants[*index];
            let at = (place.seq, place.item);
            let is_given = role_change.role == Role::Owner
                && role_change.invite.is_none()
                && giver.is_live_at(event.log, at)
                && may_give(giver, role_change);
            if is_given && offered.insert(*index) {
                let mut rank = giver.rank.clone();
                rank.push(at);
                offers.push((rank, Some(*index)));
            }
        }
        offers.into_iter()
    }

    /// Evaluates the grants of a level, after all grants that dominate them.
    fn settle_level(&mut self, wanted: u8) {
        let mut indices: Vec<usize> = self.by_author.values().flatten().copied().collect();
        indices.sort_unstable();
        for index in indices {
            let at = self.grants[index];
            if level(at.role_change.role) == wanted && self.is_valid(&at) {
                self.settle(Some((at.place, at.event)), at.role_change, Rank::new());
            }
        }
    }

    fn is_valid(&self, grant: &At<'a, GrantChange>) -> bool {
        match &grant.role_change.invite {
            None => self.acting(grant).any(|giver| may_give(giver, grant.role_change)),
            Some(key) => {
                let redeemer = |by: &LiveGrant| {
                    (by.level() <= 1 || by.flags.admit) && by.level() <= level(grant.role_change.role)
                };
                let invites = self.invites.get(key).into_iter().flatten();
                grant.role_change.flags == GrantFlags::default()
                    && self.acting(grant).any(redeemer)
                    && invites.into_iter().any(|invite| self.lets_in(invite, grant))
            }
        }
    }

    /// Returns whether an invite makes a grant valid.
    fn lets_in(&self, invite: &At<'a, RoleChange>, grant: &At<'a, GrantChange>) -> bool {
        let RoleChange::Invite { key, role, scopes } = invite.role_change else {
            return false;
        };
        let fits = *role != Role::Owner
            && grant.role_change.role <= *role
            && grant.role_change.scopes.within(scopes);
        if !fits || !grant.event.has_seen(invite.place, grant.place.item) {
            return false;
        }
        let before = |end: Dot| {
            let event = self.events.get(&(end.device, end.seq));
            event.is_some_and(|event| event.has_seen(grant.place, end.item))
        };
        let inviter = |by: &LiveGrant| {
            by.role.may_give(*role) && scopes.within(&by.scopes) && by.ended_by.iter().all(|end| before(*end))
        };
        let cancelled = |cancel: &At<'a, RoleChange>| {
            self.acting(cancel).any(|by| by.role.may_give(*role)) && !before(cancel.place)
        };
        self.acting(invite).any(inviter) && !self.cancels.get(key).into_iter().flatten().any(cancelled)
    }

    /// Returns the evaluated grants that are live for a role change's author at its position.
    fn acting<T>(&self, at: &At<'a, T>) -> impl Iterator<Item = &LiveGrant> + use<'_, 'a, T> {
        let position = (at.place.seq, at.place.item);
        self.rights.live_at(&at.event.author, at.event.log, position)
    }

    /// Adds a valid grant and determines for which events it is live. All grants that dominate it must have been evaluated.
    fn settle(&mut self, made: Option<(Dot, &AdminEvent)>, role_change: &GrantChange, rank: Rank) {
        let mut grant = LiveGrant {
            place: made.map(|(place, _)| place),
            device: role_change.device,
            role: role_change.role,
            rank,
            scopes: role_change.scopes.clone(),
            flags: role_change.flags,
            invite: role_change.invite,
            spans: BTreeMap::new(),
            ends: BTreeMap::new(),
            ended_by: Vec::new(),
        };
        let revokes = self.revokes.get(&role_change.device).into_iter().flatten();
        let ends: Vec<&At<'a, Kept>> = revokes
            .filter(|revoke| {
                let earlier = made.is_some_and(|(place, event)| event.has_seen(revoke.place, place.item));
                !earlier && self.acting(revoke).any(|by| dominates(by, &grant))
            })
            .collect();
        for log in self.history.logs(&role_change.device) {
            let from = match grant.place {
                None => Some((0, 0)),
                Some(place) => self.history.first_seen(log, place),
            };
            let to = ends
                .iter()
                .map(|revoke| self.limit(log, revoke))
                .min()
                .unwrap_or(Span::OPEN);
            grant.ends.insert(log, to);
            if let Some(from) = from.filter(|from| *from < to) {
                grant.spans.insert(log, Span { from, to });
            }
        }
        grant.ended_by = ends.iter().map(|revoke| revoke.place).collect();
        self.rights.add(grant);
    }

    /// Returns the position from which on a Revoke invalidates the events of a log.
    fn limit(&self, log: ShortId, revoke: &At<'a, Kept>) -> Position {
        match revoke.role_change {
            Kept::UntilSeen => self.history.first_seen(log, revoke.place).unwrap_or(Span::OPEN),
            Kept::Points(points) => {
                let known = points.iter().filter(|point| revoke.event.has(**point));
                let reach = known.filter_map(|point| self.history.reach(log, *point));
                (reach.max().unwrap_or(0), 0)
            }
        }
    }
}

/// Returns whether the holder of a grant may make another one.
fn may_give(giver: &LiveGrant, role_change: &GrantChange) -> bool {
    let flags = match giver.role {
        Role::Owner => true,
        Role::Admin => !role_change.flags.archive && !role_change.flags.voter,
        Role::Editor | Role::Viewer => false,
    };
    flags && giver.role.may_give(role_change.role) && role_change.scopes.within(&giver.scopes)
}

/// Returns whether the holder of a grant may end another one.
#[must_use]
pub fn dominates(grant: &LiveGrant, other: &LiveGrant) -> bool {
    let level = grant.level();
    (level < other.level() && level <= 1) || (level == 0 && other.level() == 0 && grant.rank < other.rank)
}
