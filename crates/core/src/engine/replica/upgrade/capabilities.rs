//! The capabilities that this device and the other members advertise.
//!
//! An advertisement is an event, so it is signed, needs no right to write, and is known while its author is offline.

use super::Upgrades;
use crate::engine::replica::Replica;
use crate::engine::timers;
use crate::ids::DeviceId;
use crate::ledger::annotation::Capabilities;
use crate::ledger::{Annotation, Item, VerifiedEvent};
use crate::time::BootInstant;

/// How this device's release compares with those of the other members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UpgradeStatus {
    /// Members that have not advertised all capabilities of this release.
    pub older: Vec<DeviceId>,
    /// Members that have advertised a capability which this release lacks.
    pub newer: Vec<DeviceId>,
    /// An owner who made an event that this release cannot apply. No file is published or installed until the upgrade.
    pub required_by: Option<DeviceId>,
}

impl Upgrades {
    pub(in crate::engine) fn note_advertisement(&mut self, event: &VerifiedEvent) {
        let (author, hlc) = (event.header.author, event.header.hlc);
        let advertised = &mut self.record.advertised;
        if let Some(new) = event.annotations::<Capabilities>().pop()
            && advertised
                .get(&author)
                .is_none_or(|(at, old)| (*at, &old.0) < (hlc, &new.0))
        {
            advertised.insert(author, (hlc, new));
        }
    }

    /// Returns the annotations that advertise this release.
    pub(in crate::engine) fn advertisement(&self) -> Vec<Vec<u8>> {
        let can_advertise = self.supported.contains(Capabilities::TAG);
        can_advertise
            .then(|| self.supported.encode())
            .into_iter()
            .collect()
    }

    pub(in crate::engine) fn advertised_by(&self, device: &DeviceId) -> Option<&Capabilities> {
        self.record
            .advertised
            .get(device)
            .map(|(_, capabilities)| capabilities)
    }
}

impl Replica {
    /// Returns the other members, connected or not, that are not known to understand items with this tag. A rule that would
    /// harm such a member may be used only while there is none.
    pub(in crate::engine) fn members_lacking(&self, tag: u64) -> impl Iterator<Item = DeviceId> {
        let lacks = move |device: &DeviceId| {
            !self
                .upgrades
                .advertised_by(device)
                .is_some_and(|has| has.contains(tag))
        };
        self.other_members().filter(lacks)
    }

    /// Starts the grace period of the members that an applied event admits.
    pub(in crate::engine) fn note_newcomers(&mut self, event: &VerifiedEvent, now: BootInstant) {
        for item in &event.body.items {
            if let Item::Grant(grant) = item
                && self.is_member(&grant.device)
            {
                self.upgrades
                    .newcomers
                    .insert(grant.device, now.after(timers::JOIN_GRACE));
            }
        }
    }

    pub(in crate::engine) fn other_members(&self) -> impl Iterator<Item = DeviceId> {
        let members = self.group.iter().flat_map(|group| group.members());
        members
            .map(|(device, ..)| *device)
            .filter(|device| *device != self.me)
    }
}
