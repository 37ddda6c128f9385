//! Devices that left the group by their own decision (docs/internals/roles.md, "Leaving").
//!
//! A departure is a Revoke of its own author with a reserved reason. No grant outranks itself, so the evaluation of roles
//! ignores it in every release, and **a departure never changes which events count**. It only hides the device's grants from
//! the queries about the present: who is a member, and what a device may do from now on.

use std::collections::{BTreeMap, BTreeSet};

use super::Group;
use crate::access::{History, LiveGrant, Rights, RoleChange};
use crate::ids::{DeviceId, Dot};
use crate::ledger::{Item, Keep, Revoke};
use crate::time::Hlc;

/// The reason that marks a device's Revoke of itself as a departure.
pub(in crate::engine) const LEFT_THE_GROUP: &str = "left the group";

/// The latest departure of each device that has not withdrawn it.
pub(super) type Departures = BTreeMap<DeviceId, Departure>;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Departure {
    dot: Dot,
    /// The valid grants whose authors had seen the departure: they admit the device again.
    later_grants: BTreeSet<Dot>,
}

/// Returns the item by which a device records that it leaves.
pub(in crate::engine) fn departure_item(device: DeviceId) -> Item {
    Item::Revoke(Revoke {
        device,
        keep: Keep::UntilSeen,
        reason: LEFT_THE_GROUP.to_owned(),
    })
}

pub(super) fn is_departure(author: &DeviceId, item: &Item) -> bool {
    matches!(item, Item::Revoke(revoke) if revoke.device == *author && revoke.reason == LEFT_THE_GROUP)
}

/// Returns a device's grants that were neither revoked nor given up.
pub(super) fn current_grants<'a>(
    rights: &'a Rights,
    departures: &'a Departures,
    device: &DeviceId,
) -> impl Iterator<Item = &'a LiveGrant> + use<'a> {
    let later = departures.get(device).map(|departure| &departure.later_grants);
    let is_kept = move |grant: &&LiveGrant| {
        grant.is_current() && later.is_none_or(|later| grant.place.is_some_and(|dot| later.contains(&dot)))
    };
    rights.grants(device).iter().filter(is_kept)
}

impl Group {
    /// Returns whether any device besides the founder had been admitted before a time, even if it has left since.
    pub(in crate::engine) fn had_second_device(&self, time: Hlc) -> bool {
        self.history.as_ref().is_some_and(|history| {
            let mut earlier = history.role_changes().filter(|(_, event, _)| event.hlc < time);
            earlier.any(
                |(.., change)| matches!(change, RoleChange::Grant(grant) if grant.device != history.founder),
            )
        })
    }

    /// Returns the grants under which a device acts from now on.
    pub(in crate::engine) fn current_grants<'a>(
        &'a self,
        device: &DeviceId,
    ) -> impl Iterator<Item = &'a LiveGrant> + use<'a> {
        current_grants(&self.rights, &self.departures, device)
    }

    /// Returns whether further events of a device would count. Unlike membership, all releases agree on this.
    pub(in crate::engine) fn has_authority(&self, device: &DeviceId) -> bool {
        self.rights.role(device).is_some()
    }

    /// Returns the item by which a device left, unless it was admitted again.
    pub(in crate::engine) fn departure(&self, device: &DeviceId) -> Option<Dot> {
        let departure = self.departures.get(device)?;
        departure.later_grants.is_empty().then_some(departure.dot)
    }

    /// Returns whether a device has left, even if it was admitted again.
    pub(in crate::engine) fn has_ever_left(&self, device: &DeviceId) -> bool {
        self.departures.contains_key(device)
    }

    pub(super) fn find_departures(&self, history: &History) -> Departures {
        let own_revokes = history.role_changes().filter(|(dot, event, change)| {
            matches!(change, RoleChange::Revoke { .. })
                && self
                    .item(*dot)
                    .is_some_and(|item| is_departure(&event.author, item))
        });
        let latest: BTreeMap<DeviceId, Dot> =
            own_revokes.map(|(dot, event, _)| (event.author, dot)).collect();
        let evaluate = |(device, dot): (DeviceId, Dot)| {
            let is_valid = |at: Dot| self.grants(&device).iter().any(|grant| grant.place == Some(at));
            let later_grants: BTreeSet<Dot> = history
                .role_changes()
                .filter(|(at, event, _)| is_valid(*at) && event.has_seen(dot, at.item))
                .map(|(at, ..)| at)
                .collect();
            // A member that has not seen the departure still considers the device a member and readmits it without a Grant. The device then withdraws
            // its departure with another admin event.
            let mut events = history.events();
            let is_withdrawn = later_grants.is_empty()
                && events.any(|event| event.author == device && event.has_seen(dot, 0));
            (!is_withdrawn).then_some((device, Departure { dot, later_grants }))
        };
        latest.into_iter().filter_map(evaluate).collect()
    }
}
