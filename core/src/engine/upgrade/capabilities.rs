//! Advertises this device's capabilities, and reports the members that need an upgrade.
//!
//! An advertisement is an event, so it is signed, needs no right to write, and is known while its author is offline.

use std::time::Duration;

use super::Upgrades;
use crate::engine::{Context, Parts, Phase, Replica, SyncEngine};
use crate::ids::DeviceId;
use crate::ledger::annotation::Capabilities;
use crate::ledger::{Annotation, EventKind, Item, VerifiedEvent};
use crate::time::BootInstant;

/// How long a new member may take to fetch the ledger and advertise before it is reported as outdated.
const JOIN_GRACE: Duration = Duration::from_mins(5);

/// How this device's release compares with those of the other members.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct UpgradeStatus {
    /// Members that have not advertised all capabilities of this release.
    pub older: Vec<DeviceId>,
    /// Members that have advertised a capability which this release lacks.
    pub newer: Vec<DeviceId>,
    /// An owner who made an event that this release cannot apply. No file is published or installed until the upgrade.
    pub required_by: Option<DeviceId>,
}

impl Upgrades {
    pub(super) fn note_advertisement(&mut self, event: &VerifiedEvent) {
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

    fn advertised_by(&self, device: &DeviceId) -> Option<&Capabilities> {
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
    pub(super) fn note_newcomers(&mut self, event: &VerifiedEvent, now: BootInstant) {
        for item in &event.body.items {
            if let Item::Grant(grant) = item
                && self.is_member(&grant.device)
            {
                self.upgrades
                    .newcomers
                    .insert(grant.device, now.after(JOIN_GRACE));
            }
        }
    }

    fn other_members(&self) -> impl Iterator<Item = DeviceId> {
        let members = self.group.iter().flat_map(|group| group.members());
        members
            .map(|(device, ..)| *device)
            .filter(|device| *device != self.me)
    }
}

impl Parts {
    /// Publishes this release's capabilities unless the ledger has them already.
    pub(in crate::engine) fn advertise(&mut self, cx: &mut Context<'_>) {
        let newcomers = &mut self.merge.replica.upgrades.newcomers;
        newcomers.retain(|_, until| cx.now.boot < *until);
        let replica = &self.merge.replica;
        let upgrades = &replica.upgrades;
        if upgrades.has_advertised || upgrades.advertised_by(&replica.me) == Some(&upgrades.supported) {
            return;
        }
        // A device restored from a backup first gets its own events back from a member; otherwise this would fork its log.
        let is_current =
            self.peers.connected().any(|(_, peer)| peer.caught_up) && replica.own_events_missing() == 0;
        let is_active = matches!(self.folder.phase, Phase::Scanning { .. } | Phase::Running);
        if !is_current || !is_active || self.folder.stopping || replica.my_role().is_none() {
            return;
        }
        let annotations = upgrades.advertisement();
        self.merge.replica.upgrades.has_advertised = true;
        if !annotations.is_empty() {
            self.publish_annotated(EventKind::Work, Vec::new(), annotations, cx);
        }
    }
}

impl SyncEngine {
    /// Returns which members run another release, and whether this device has stopped until it is upgraded.
    #[must_use]
    pub fn upgrade_status(&self) -> UpgradeStatus {
        let replica = &self.parts.merge.replica;
        let mut status = UpgradeStatus {
            required_by: replica.upgrade_required_by(),
            ..UpgradeStatus::default()
        };
        if matches!(self.parts.folder.phase, Phase::CatchingUp | Phase::Removed) {
            return status;
        }
        let own = &replica.upgrades.supported;
        status
            .older
            .extend(own.0.iter().flat_map(|tag| replica.members_lacking(*tag)));
        status.older.sort_unstable();
        status.older.dedup();
        // A new member advertises in its first event, and before it reports being in sync.
        let peers = &self.parts.peers;
        status.older.retain(|device| {
            !replica.upgrades.newcomers.contains_key(device)
                || replica.logs.contains_key(&device.short())
                || peers.get(device).is_some_and(|peer| peers.holds_all(peer))
        });
        let is_newer = |device: &DeviceId| {
            replica
                .upgrades
                .advertised_by(device)
                .is_some_and(|has| !own.includes(has))
        };
        status.newer.extend(replica.other_members().filter(is_newer));
        status
    }

    /// Makes the engine advertise, skip and replay items like a release that understands these tags from 24 on. For
    /// simulations of mixed groups; call it before [`Input::Start`](crate::engine::Input::Start).
    #[doc(hidden)]
    pub fn emulate_release(&mut self, tags: impl IntoIterator<Item = u64>) {
        self.parts.merge.replica.upgrades.supported = Capabilities(tags.into_iter().collect());
    }
}
