//! The persons to whom devices belong, for display: the tags in Grants, Invites and Persons. They give no rights.
//!
//! The newest tag of a device counts, in the order in which admin events are evaluated, so all devices that have the same
//! events agree. A Grant without a tag leaves the previous one. An owner may tag any device; an admin may tag its own device,
//! and those that were not admins or owners as far as it had seen. Other tags have no effect.

use std::collections::{BTreeMap, BTreeSet};

use super::Group;
use crate::access::{AdminEvent, History, LiveGrant, Role};
use crate::ids::{DeviceId, Dot};
use crate::ledger::{Grant, GrantVia, Item, Person};

impl Group {
    /// Returns the person whose device it is, if known.
    pub(in crate::engine) fn person_of(&self, device: &DeviceId) -> Option<&Person> {
        self.persons.get(device)
    }

    /// Evaluates the tags.
    pub(super) fn find_persons(&self) -> BTreeMap<DeviceId, Person> {
        let invited: BTreeSet<([u8; 32], &Person)> = self
            .items
            .values()
            .filter_map(|known| match &known.item {
                Item::Invite(invite) => Some((invite.key, invite.person.as_ref()?)),
                _ => None,
            })
            .collect();
        let mut persons = BTreeMap::new();
        for event in self.history.iter().flat_map(History::events) {
            for (dot, item) in self.items_of(event) {
                let (device, person) = match item {
                    Item::Grant(grant) if self.is_valid(grant, dot) => {
                        let tag = grant
                            .person
                            .as_ref()
                            .filter(|tag| is_tag_valid(grant, tag, &invited));
                        let Some(tag) = tag else { continue };
                        (grant.device, Some(tag))
                    }
                    Item::Person { device, person } if self.may_tag(event, dot, device) => {
                        (*device, person.as_ref())
                    }
                    _ => continue,
                };
                match person {
                    Some(person) => persons.insert(device, person.clone()),
                    None => persons.remove(&device),
                };
            }
        }
        persons
    }

    /// Returns whether the author of an event may tag a device in it.
    pub(super) fn may_tag(&self, event: &AdminEvent, dot: Dot, device: &DeviceId) -> bool {
        let is_senior = |grant: &LiveGrant| {
            let seen = grant.place.is_none_or(|made| event.has_seen(made, dot.item));
            grant.level() <= 1 && seen
        };
        let held = self.rights.grants(device);
        let at = (dot.seq, dot.item);
        let mut acting = self.rights.live_at(&event.author, dot.device, at);
        acting.any(|by| match by.role {
            Role::Owner => !held.is_empty(),
            Role::Admin => *device == event.author || (!held.is_empty() && !held.iter().any(is_senior)),
            Role::Editor | Role::Viewer => false,
        })
    }

    pub(super) fn items_of(&self, event: &AdminEvent) -> impl Iterator<Item = (Dot, &Item)> {
        let from = Dot {
            device: event.log,
            seq: event.seq,
            item: 0,
        };
        let to = Dot {
            item: u32::MAX,
            ..from
        };
        self.items
            .range(from..=to)
            .map(|(dot, known)| (*dot, &known.item))
    }
}

/// Returns whether a Grant's tag counts: one for an invite must equal the tag of the invite.
fn is_tag_valid(grant: &Grant, person: &Person, invited: &BTreeSet<([u8; 32], &Person)>) -> bool {
    match &grant.via {
        GrantVia::Author => true,
        GrantVia::Invite { key, .. } => invited.contains(&(*key, person)),
    }
}
