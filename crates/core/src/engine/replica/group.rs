//! The members of the group and their rights: the admin events, and the result of their evaluation (docs/internals/roles.md).
//!
//! The result is a function of the set of admin events. All events that affect roles are held here, and evaluated again when
//! one arrives or when a device has seen an item that concerns it; both are rare. The store has a copy, so that the events
//! need not be read again at a start.

pub(in crate::engine) mod departures;
mod persons;
pub(super) mod policies;
pub(in crate::engine) mod role_changes;
mod stored;
mod unauthorized;
pub(in crate::engine) mod voters;

use std::collections::{BTreeMap, BTreeSet};

use self::departures::{Departures, current_grants};
use self::policies::Rule;
use self::voters::Epoch;
use crate::access::{
    AdminEvent, Fork, GrantChange, GrantFlags, History, Kept, LiveGrant, LogPoint, Rights, Role, RoleChange,
    Scopes, Writable, evaluate,
};
use crate::ids::{DeviceId, Dot, EventId, GroupId, ShortId};
use crate::ledger::{EventKind, Invite, Item, LogHead, LogState, Person, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::Hlc;

/// An invite, valid or not.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct KnownInvite {
    pub(in crate::engine) dot: Dot,
    pub(in crate::engine) by: DeviceId,
    pub(in crate::engine) invite: Invite,
}

/// An item that affects roles, voters, locks or persons.
#[derive(Debug, Clone, PartialEq, Eq)]
struct KnownItem {
    item: Item,
    /// The heads in the item that its author had received, with their positions in the logs.
    points: Vec<(LogHead, LogPoint)>,
}

/// The effects of an event on the group.
#[derive(Debug, Default, PartialEq, Eq)]
pub(in crate::engine) struct GroupEffects {
    /// Devices that became members.
    pub(in crate::engine) added: Vec<DeviceId>,
    /// Devices that are no longer members.
    pub(in crate::engine) removed: Vec<DeviceId>,
    /// Devices whose writable paths changed.
    pub(in crate::engine) current: Vec<DeviceId>,
    /// Whether the event contains an item that its author's rights do not allow.
    pub(in crate::engine) denied: bool,
    /// Whether the voters of an existing epoch changed.
    pub(in crate::engine) other_voters: bool,
    /// Whether existing writes must be checked again for whether they needed a lock.
    pub(in crate::engine) other_rules: bool,
    /// The paths whose lock policy changed; `None`: the whole folder.
    pub(in crate::engine) ruled: Vec<Option<RelPath>>,
    /// Ranges of logs in which the writable paths changed: the log, the first event, and the one after the last.
    pub(in crate::engine) judged: Vec<(ShortId, u64, u64)>,
    /// The logs whose limit changed, with the lower of the two limits.
    pub(in crate::engine) cuts: Vec<(ShortId, u64)>,
}

/// The id of hypothetical events, which sorts after all others.
const IMAGINED: EventId = EventId::new([0xff; 32]);

/// The admin events of a group, and the result of their evaluation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Group {
    pub(in crate::engine) id: GroupId,
    /// The name that the founder gave it.
    name: String,
    /// `None` until the Genesis has arrived.
    history: Option<History>,
    rights: Rights,
    departures: Departures,
    /// The names that devices gave themselves.
    names: BTreeMap<DeviceId, (Hlc, String)>,
    /// The persons to whom devices belong.
    persons: BTreeMap<DeviceId, Person>,
    /// The voters, by epoch from 0; none until the Genesis has arrived.
    epochs: Vec<Epoch>,
    /// The rules on how locks are used at and below paths.
    rules: Vec<Rule>,
    /// The items that affect roles, voters, locks or persons.
    items: BTreeMap<Dot, KnownItem>,
    invites: BTreeMap<[u8; 32], KnownInvite>,
    /// The devices named in grants, valid or not.
    granted: BTreeSet<DeviceId>,
    /// The items that take effect when a device has seen them: with the first event of its logs that has them in its past.
    watched: BTreeMap<DeviceId, Vec<Dot>>,
    /// Those of them that were seen, by log, with the number of the event that first had them in its past.
    met: BTreeMap<(ShortId, Dot), u64>,
}

impl Group {
    pub(in crate::engine) fn new(id: GroupId) -> Self {
        Self {
            id,
            name: String::new(),
            history: None,
            rights: Rights::default(),
            departures: Departures::new(),
            names: BTreeMap::new(),
            persons: BTreeMap::new(),
            epochs: Vec::new(),
            rules: Vec::new(),
            items: BTreeMap::new(),
            invites: BTreeMap::new(),
            granted: BTreeSet::new(),
            watched: BTreeMap::new(),
            met: BTreeMap::new(),
        }
    }

    /// Returns the members, in order of their ids, without the recovery key.
    pub(in crate::engine) fn members(&self) -> impl Iterator<Item = (&DeviceId, Role, &str)> {
        let recovery = self.history.as_ref().map(|history| history.recovery);
        let devices = self
            .rights
            .devices()
            .filter(move |device| Some(**device) != recovery);
        devices.filter_map(|device| Some((device, self.role(device)?, self.name_of(device))))
    }

    /// Returns the name that a device gave itself as a member.
    pub(in crate::engine) fn renamed(&self, device: &DeviceId) -> Option<&str> {
        self.names.get(device).map(|(_, name)| name.as_str())
    }

    /// Returns the name of a device; empty if unknown.
    pub(in crate::engine) fn name_of(&self, device: &DeviceId) -> &str {
        let own = self.renamed(device);
        let dots = self.rights.grants(device).iter().filter_map(|grant| grant.place);
        let given = dots
            .filter_map(|dot| match &self.items.get(&dot)?.item {
                Item::Grant(grant) => Some(&grant.name),
                _ => None,
            })
            .rfind(|name| !name.is_empty());
        own.or(given.map(String::as_str)).unwrap_or_default()
    }

    pub(in crate::engine) fn is_member(&self, device: &DeviceId) -> bool {
        self.role(device).is_some()
    }

    pub(in crate::engine) fn role(&self, device: &DeviceId) -> Option<Role> {
        self.current_grants(device).map(|grant| grant.role).max()
    }

    /// Returns the maximum number of events accepted from a log: all of a member's, and those of a former member that can
    /// still count. Later events of a former member are ignored.
    pub(in crate::engine) fn log_limit(&self, log: ShortId) -> u64 {
        let Some(device) = self.device(log) else {
            // The log of a device whose only grants are invalid is not accepted.
            return if self.is_named(log) { 0 } else { u64::MAX };
        };
        if self.has_authority(&device) || self.recovery() == Some(device) {
            return u64::MAX;
        }
        // Further events could show whether the log's author had seen a grant before it ended. That is ignored, because
        // devices with more of the log would otherwise accept more.
        let ends = self
            .grants(&device)
            .iter()
            .filter_map(|grant| grant.ends.get(&log));
        ends.map(|to| to.0).max().unwrap_or(0)
    }

    /// Returns the limit of each log of a current or former member.
    pub(in crate::engine) fn log_limits(&self) -> Vec<(ShortId, u64)> {
        let Some(history) = &self.history else {
            return Vec::new();
        };
        let logs = self.devices().flat_map(|device| history.logs(device));
        logs.map(|log| (log, self.log_limit(log))).collect()
    }

    /// Returns how many events of a log this device certainly has, if the log is that long: none for a device without any
    /// grant. Events between a removal and the next admission may have reached only other devices.
    pub(super) fn taken(&self, log: ShortId) -> u64 {
        let Some(device) = self.device(log) else {
            return 0;
        };
        let ended = self.grants(&device).iter().filter(|grant| !grant.is_current());
        let ends = ended.map(|grant| grant.spans.get(&log).map_or(0, |span| span.to.0));
        ends.min().unwrap_or(u64::MAX).min(self.log_limit(log))
    }

    /// Returns whether the device of a log was ever named in a grant, valid or not.
    pub(super) fn is_named(&self, log: ShortId) -> bool {
        self.device(log).is_some() || self.granted.range(log.devices()).next().is_some()
    }

    /// Returns whether the founder has always been the only member.
    pub(in crate::engine) fn is_of_one(&self) -> bool {
        self.members().count() == 1 && self.granted.len() <= 1
    }

    /// Returns whether a device was ever named in a grant, valid or not.
    pub(in crate::engine) fn was_granted(&self, device: &DeviceId) -> bool {
        self.granted.contains(device) || self.has_log_of(device)
    }

    /// Returns whether a device is or was a member: its log is part of the group's ledger.
    pub(super) fn has_log_of(&self, device: &DeviceId) -> bool {
        !self.rights.grants(device).is_empty()
    }

    /// Returns the device of a log, if it is or was a member.
    pub(in crate::engine) fn device(&self, log: ShortId) -> Option<DeviceId> {
        let fork = self.history.as_ref().and_then(|history| history.fork(log));
        let short = fork.map_or(log, |fork| fork.device.short());
        self.rights.device(short).copied()
    }

    /// Adds logs that branch off others.
    pub(in crate::engine) fn add_forks(&mut self, forks: impl IntoIterator<Item = (ShortId, Fork)>) {
        let Some(history) = &mut self.history else { return };
        let mut any = false;
        for (log, fork) in forks {
            history.add_fork(log, fork);
            any = true;
        }
        if any {
            self.settle();
        }
    }

    /// Returns the valid grants of a device, including those that have ended.
    pub(in crate::engine) fn grants(&self, device: &DeviceId) -> &[LiveGrant] {
        self.rights.grants(device)
    }

    pub(in crate::engine) fn invite(&self, key: &[u8; 32]) -> Option<&KnownInvite> {
        self.invites.get(key)
    }

    /// Returns the first owner; `None` until the Genesis has arrived.
    pub(super) fn founder(&self) -> Option<DeviceId> {
        self.history.as_ref().map(|history| history.founder)
    }

    /// Returns the device id of the recovery key; `None` until the Genesis has arrived.
    pub(super) fn recovery(&self) -> Option<DeviceId> {
        self.history.as_ref().map(|history| history.recovery)
    }

    /// Returns all invites, in order of their keys.
    pub(super) fn invites(&self) -> impl Iterator<Item = &KnownInvite> {
        self.invites.values()
    }

    /// Returns the Revokes that have ended any grants.
    pub(super) fn effective_revokes(&self) -> BTreeSet<Dot> {
        let all = self
            .rights
            .devices()
            .flat_map(|device| self.rights.grants(device));
        all.flat_map(|grant| grant.ended_by.iter().copied()).collect()
    }

    /// Returns the item at a dot, if it affects the group.
    pub(in crate::engine) fn item(&self, dot: Dot) -> Option<&Item> {
        self.items.get(&dot).map(|known| &known.item)
    }

    /// Returns the group as it would be if the author of a log, having seen all events, published these items next.
    pub(super) fn imagine(
        &self,
        log: &LogState,
        items: &[Item],
        find: impl Fn(&DeviceId, &LogHead) -> Option<LogPoint>,
    ) -> Self {
        let mut imagined = self.clone();
        let dot = |item| Dot {
            device: log.name,
            seq: log.size().saturating_sub(1),
            item,
        };
        let known = (0..).zip(items);
        let known = known
            .map(|(i, item)| (dot(i), KnownItem::new(item.clone(), &find)))
            .collect();
        imagined.record_seen(log, log.size().saturating_sub(1));
        imagined.add(IMAGINED, Hlc::from_bits(u64::MAX), log, known);
        imagined.settle();
        imagined
    }

    /// Returns whether the author of a log, having seen all events, could admit a device with an invite.
    pub(in crate::engine) fn could_admit(&self, log: &LogState, key: &[u8; 32]) -> bool {
        let Some(known) = self.invites.get(key) else {
            return false;
        };
        // No device can have this id, because it is not a valid public key.
        let stranger = DeviceId::new([0xff; 32]);
        let grant = GrantChange {
            device: stranger,
            role: known.invite.role,
            scopes: known.invite.scopes.clone(),
            flags: GrantFlags::default(),
            invite: Some(*key),
        };
        let mut imagined = self.clone();
        imagined.record_seen(log, log.size().saturating_sub(1));
        let Some(history) = &mut imagined.history else {
            return false;
        };
        let role_changes = vec![(0, RoleChange::Grant(grant))];
        history.add(last_event(IMAGINED, Hlc::from_bits(u64::MAX), log, role_changes));
        evaluate(history).role(&stranger).is_some()
    }

    /// Returns the devices that ever had a valid grant.
    pub(in crate::engine) fn devices(&self) -> impl Iterator<Item = &DeviceId> {
        self.rights.devices()
    }

    /// Returns the widest scopes with which a device may give a role from now on.
    pub(in crate::engine) fn scopes_to_give(&self, device: &DeviceId, role: Role) -> Option<Scopes> {
        let current = self
            .current_grants(device)
            .filter(|grant| grant.role.may_give(role));
        let mut scopes: Vec<&Scopes> = current.map(|grant| &grant.scopes).collect();
        scopes.sort_by_key(|scopes| (!scopes.paths().is_empty(), scopes.paths().len()));
        scopes.first().map(|scopes| (*scopes).clone())
    }

    /// Returns whether a device may give a role with these scopes from now on.
    pub(in crate::engine) fn may_give(&self, device: &DeviceId, role: Role, scopes: &Scopes) -> bool {
        let mut current = self.current_grants(device);
        current.any(|grant| grant.role.may_give(role) && scopes.within(&grant.scopes))
    }

    /// Returns the admin events that were applied.
    pub(super) fn admin_events(&self) -> impl Iterator<Item = &AdminEvent> {
        self.history.iter().flat_map(History::events)
    }

    /// Returns whether an admin event was applied.
    pub(super) fn has_event(&self, event: &VerifiedEvent) -> bool {
        self.admin_events().any(|known| known.id == event.id)
    }

    /// Returns how many grants redeem an invite.
    pub(in crate::engine) fn uses(&self, key: &[u8; 32]) -> u32 {
        let all = self
            .rights
            .devices()
            .flat_map(|device| self.rights.grants(device));
        u32::try_from(all.filter(|grant| grant.invite.as_ref() == Some(key)).count()).unwrap_or(u32::MAX)
    }

    /// Returns the paths that a device may write from now on.
    pub(in crate::engine) fn writable(&self, device: &DeviceId) -> Writable {
        Writable::of(self.current_grants(device))
    }

    /// Returns the paths that the author of event `seq` of a log may write in it.
    pub(in crate::engine) fn writable_at(&self, author: &DeviceId, log: ShortId, seq: u64) -> Writable {
        self.rights.writable_at(author, log, seq)
    }

    /// Returns the strongest role that the author of event `seq` of a log had in it.
    pub(in crate::engine) fn role_at(&self, author: &DeviceId, log: ShortId, seq: u64) -> Option<Role> {
        self.rights.role_at(author, log, seq)
    }

    /// Applies an event of any kind. `log` is its author's log with it as the last event; `find` returns the position of a
    /// head in a device's log, if the author had received it. Returns `None` if nothing changed.
    pub(in crate::engine) fn apply(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        find: impl Fn(&DeviceId, &LogHead) -> Option<LogPoint>,
    ) -> Option<GroupEffects> {
        if event.header.kind == EventKind::Genesis && !self.found(event) {
            return None;
        }
        let is_admin = matches!(event.header.kind, EventKind::Genesis | EventKind::Admin);
        let newly_seen = self.record_seen(log, event.header.seq);
        if !is_admin && !newly_seen {
            return None;
        }
        if is_admin {
            let dot = |item| Dot {
                device: log.name,
                seq: event.header.seq,
                item,
            };
            let items = (0..).zip(&event.body.items);
            let known = items.map(|(i, item)| (dot(i), KnownItem::new(item.clone(), &find)));
            self.add(event.id, event.header.hlc, log, known.collect());
        }
        self.history.as_ref()?;
        let limits = self.log_limits();
        let (before, epochs) = (std::mem::take(&mut self.rights), std::mem::take(&mut self.epochs));
        let rules = std::mem::take(&mut self.rules);
        let departed = std::mem::take(&mut self.departures);
        self.settle();
        let mut change = self.change_since(&before, &departed);
        let moved = limits
            .into_iter()
            .filter(|(log, old)| self.log_limit(*log) != *old);
        change.cuts = moved
            .map(|(log, old)| (log, old.min(self.log_limit(log))))
            .collect();
        let is_here = |dot: Dot| (dot.device, dot.seq) == (log.name, event.header.seq);
        let begins = |epoch: &Epoch| epoch.dot.is_none_or(is_here);
        // Locks granted by voters that this event appoints come after it.
        let follow = self.epochs.strip_prefix(epochs.as_slice());
        change.other_voters = !follow.is_some_and(|new| new.iter().all(begins));
        // No existing write has seen a rule that this event sets.
        change.other_rules = !self.rules.iter().filter(|rule| !is_here(rule.dot)).eq(&rules);
        let added = self.rules.iter().filter(|rule| !rules.contains(rule));
        let removed = rules.iter().filter(|rule| !self.rules.contains(rule));
        change.ruled = added.chain(removed).map(|rule| rule.path.clone()).collect();
        change.denied = is_admin && self.is_denied(event, log.name);
        Some(change)
    }

    /// Evaluates all applied events again.
    fn settle(&mut self) {
        if let Some(history) = &self.history {
            self.rights = evaluate(history);
            self.departures = self.find_departures(history);
            self.persons = self.find_persons();
            self.epochs = self.find_epochs();
            self.rules = self.find_rules();
        }
    }

    /// Adds an admin event.
    fn add(&mut self, id: EventId, hlc: Hlc, log: &LogState, items: Vec<(Dot, KnownItem)>) {
        let mut role_changes = Vec::new();
        for (dot, known) in items {
            self.record_names(dot, &log.author, hlc, &known.item);
            if let Some(role_change) = known.role_change(&self.id) {
                if let RoleChange::Grant(grant) = &role_change {
                    self.granted.insert(grant.device);
                }
                self.watch(dot, &role_change);
                role_changes.push((dot.item, role_change));
                self.items.insert(dot, known);
            } else if matches!(
                known.item,
                Item::Person { .. } | Item::Voters(_) | Item::Policy { .. }
            ) {
                self.items.insert(dot, known);
            }
        }
        if let Some(history) = &mut self.history {
            history.add(last_event(id, hlc, log, role_changes));
        }
    }

    /// Applies the Genesis; returns `false` if it is another group's, or was applied before.
    fn found(&mut self, event: &VerifiedEvent) -> bool {
        let Some(Item::Genesis(genesis)) = event.body.items.first() else {
            return false;
        };
        if self.history.is_some() || event.id.as_group() != self.id || event.header.seq != 0 {
            return false;
        }
        self.name.clone_from(&genesis.name);
        self.history = Some(History::new(event.header.author, DeviceId::new(genesis.recovery)));
        true
    }

    /// Records the names and invites that an item contains.
    fn record_names(&mut self, item_dot: Dot, author: &DeviceId, hlc: Hlc, item: &Item) {
        match item {
            Item::Name(name) => {
                let known = self.names.get(author);
                if known.is_none_or(|(at, _)| *at < hlc) {
                    self.names.insert(*author, (hlc, name.clone()));
                }
            }
            Item::Invite(invite) => {
                self.invites.entry(invite.key).or_insert(KnownInvite {
                    dot: item_dot,
                    by: *author,
                    invite: invite.clone(),
                });
            }
            _ => {}
        }
    }

    /// Records that a role change takes effect when the device that it concerns has seen it.
    fn watch(&mut self, dot: Dot, role_change: &RoleChange) {
        let device = match role_change {
            RoleChange::Grant(grant) => grant.device,
            RoleChange::Revoke {
                device,
                keep: Kept::UntilSeen,
            } => *device,
            _ => return,
        };
        self.watched.entry(device).or_default().push(dot);
    }

    /// Records the watched items that the last event of a log has in its past for the first time; returns whether there are
    /// any.
    fn record_seen(&mut self, log: &LogState, seq: u64) -> bool {
        let Some(history) = &mut self.history else {
            return false;
        };
        let key = log.name;
        let mut any = false;
        for dot in self.watched.get(&log.author).into_iter().flatten() {
            let seen = dot.device != key && log.has_seen(dot.device, dot.seq);
            if seen && !self.met.contains_key(&(key, *dot)) {
                self.met.insert((key, *dot), seq);
                history.note_seen(key, *dot, seq);
                any = true;
            }
        }
        any
    }

    /// Returns how the rights differ from those before.
    fn change_since(&self, before: &Rights, departed: &Departures) -> GroupEffects {
        let mut change = GroupEffects::default();
        let devices: BTreeSet<&DeviceId> = before.devices().chain(self.rights.devices()).collect();
        for device in devices {
            let former = || current_grants(before, departed, device);
            let (was, is) = (former().next().is_some(), self.is_member(device));
            if is && !was {
                change.added.push(*device);
            }
            if was && !is {
                change.removed.push(*device);
            }
            if Writable::of(former()) != self.writable(device) {
                change.current.push(*device);
            }
            for log in self.history.iter().flat_map(|history| history.logs(device)) {
                let (old, new) = (before.steps(device, log), self.rights.steps(device, log));
                change
                    .judged
                    .extend(differences(&old, &new).map(|(from, to)| (log, from, to)));
            }
        }
        change
    }
}

/// Returns the last event of a log, reduced to what affects roles.
fn last_event(id: EventId, hlc: Hlc, log: &LogState, role_changes: Vec<(u32, RoleChange)>) -> AdminEvent {
    AdminEvent {
        id,
        hlc,
        author: log.author,
        log: log.name,
        seq: log.size().saturating_sub(1),
        seen: log.seen.clone(),
        role_changes,
    }
}

/// Returns the ranges in which two step functions differ.
fn differences(
    old: &BTreeMap<u64, Writable>,
    new: &BTreeMap<u64, Writable>,
) -> impl Iterator<Item = (u64, u64)> + use<> {
    let edges: BTreeSet<u64> = old.keys().chain(new.keys()).copied().collect();
    let value = |steps: &BTreeMap<u64, Writable>, at: u64| {
        let step = steps.range(..=at).next_back();
        step.map(|(_, writable)| writable.clone()).unwrap_or_default()
    };
    let ends = edges.iter().skip(1).copied().chain([u64::MAX]);
    let stretches: Vec<(u64, u64)> = edges
        .iter()
        .zip(ends)
        .filter(|(from, _)| value(old, **from) != value(new, **from))
        .map(|(from, to)| (*from, to))
        .collect();
    stretches.into_iter()
}
