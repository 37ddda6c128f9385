//! Confirmations in large groups: members report to one collector, which sends a [`Summary`] to the others.
//!
//! If every device sent `InSync` to every other, an edit would cost the square of the group's size. A device with more than
//! [`SMALL_GROUP`] connections therefore sends it only where [`Peers::reports_to`] says so. The collector is the author of the
//! newest event among the connected devices, so devices with equal heads choose the same one without any agreement.
//!
//! Summaries are hints. If one is late or incomplete, a device reports to each unconfirmed peer after
//! [`timers::SUMMARY_FALLBACK`], and every device answers a report of its own digest. A summary never confirms that this device's
//! own events have arrived.

use std::collections::{BTreeMap, BTreeSet};

use super::{Peer, Peers};
use crate::engine::global::GlobalState;
use crate::engine::io::Summary;
use crate::engine::timers;
use crate::ids::{DeviceId, ShortId};
use crate::time::BootInstant;

/// The number of connections up to which a device reports to every peer.
const SMALL_GROUP: usize = 8;

/// The state of one connection.
#[derive(Debug, Default)]
pub(in crate::engine) struct Confirmations {
    /// Whether the peer was sent the empty summary, which says that this device accepts summaries.
    is_greeted: bool,
    /// The size of this device's log when the peer itself last confirmed the current heads.
    own_events: Option<u64>,
    /// The digest that the peer holds according to a summary.
    pub(super) summarized: Option<[u8; 32]>,
}

/// The state of all connections.
#[derive(Debug, Default)]
pub(super) struct Summaries {
    /// The peers that accept summaries. Older releases and devices with few connections never say so.
    readers: BTreeSet<DeviceId>,
    /// `None` in a small group.
    collection: Option<Collection>,
    /// The newest unsent summary for each peer.
    outbox: BTreeMap<DeviceId, Summary>,
    /// The last digest at which this device was in sync.
    announced: Option<[u8; 32]>,
}

/// The confirmations of one digest.
#[derive(Debug, Default)]
struct Collection {
    digest: [u8; 32],
    collector: Option<DeviceId>,
    /// The number of devices in the last summary that this device sent.
    sent: usize,
    is_complete: bool,
    send_at: Option<BootInstant>,
    fallback_at: Option<BootInstant>,
    has_fallen_back: bool,
}

impl Summaries {
    pub(super) fn deadline(&self) -> Option<(BootInstant, &'static str)> {
        let collection = self.collection.as_ref()?;
        let send = collection.send_at.map(|at| (at, "send a summary"));
        let fallback = collection.fallback_at.map(|at| (at, "wait for a summary"));
        send.into_iter().chain(fallback).min()
    }

    pub(super) fn disconnected(&mut self, device: &DeviceId) {
        self.readers.remove(device);
        self.outbox.remove(device);
    }

    /// Records that this device is in sync, which starts the wait for a summary.
    pub(super) fn announce(&mut self, digest: [u8; 32], now: BootInstant) {
        self.announced = Some(digest);
        if let Some(collection) = self.collection.as_mut().filter(|it| !it.has_fallen_back) {
            collection
                .fallback_at
                .get_or_insert(now.after(timers::SUMMARY_FALLBACK));
        }
    }

    /// Returns whether any peer may believe that this device holds all content of these heads.
    pub(super) fn has_announced(&self, digest: [u8; 32]) -> bool {
        self.announced == Some(digest)
    }
}

impl Peers {
    pub(super) fn is_large_group(&self) -> bool {
        self.map.len() > SMALL_GROUP
    }

    /// Returns whether a peer gets this device's `InSync` and `Lacking` reports directly.
    pub(super) fn reports_to(&self, device: &DeviceId, peer: &Peer, global: &GlobalState) -> bool {
        let Some(collection) = &self.summaries.collection else {
            return true;
        };
        let is_with_collector =
            (collection.collector).is_none_or(|it| it == *device || it == global.replica.me);
        is_with_collector
            || !self.summaries.readers.contains(device)
            || peer.sent_digest.is_none()
            || peer.received_digest == Some(collection.digest)
            || peer.confirmations.own_events != Some(global.replica.own_seq())
            || (collection.has_fallen_back && !self.holds_all(peer))
    }

    /// Chooses the collector for the current heads, and acts on the deadlines that have passed.
    pub(super) fn collect_confirmations(&mut self, global: &GlobalState, now: BootInstant) {
        if !self.is_large_group() {
            self.summaries.collection = None;
            return;
        }
        let (digest, own_seq) = (self.digest(global), global.replica.own_seq());
        for (device, peer) in &mut self.map {
            if peer.received_digest == Some(digest) {
                peer.confirmations.own_events = Some(own_seq);
            }
            if peer.caught_up && !std::mem::replace(&mut peer.confirmations.is_greeted, true) {
                self.summaries.outbox.entry(*device).or_default();
            }
        }
        let current = self.summaries.collection.take().filter(|it| it.digest == digest);
        let mut collection = current.unwrap_or_else(|| Collection {
            digest,
            ..Collection::default()
        });
        collection.collector = self.collector(global);
        if collection.collector == Some(global.replica.me) && !collection.is_complete {
            self.summarize(&mut collection, global, now);
        } else {
            collection.send_at = None;
        }
        if collection.fallback_at.take_if(|at| *at <= now).is_some() {
            collection.has_fallen_back = true;
            self.ask_unconfirmed(global, now);
        }
        self.summaries.collection = Some(collection);
    }

    fn collector(&self, global: &GlobalState) -> Option<DeviceId> {
        let can_collect = |device: &DeviceId| {
            let is_reader = self.summaries.readers.contains(device) && self.has_caught_up(device);
            (is_reader || *device == global.replica.me) && global.replica.is_member(device)
        };
        let logs = global
            .replica
            .logs
            .values()
            .filter(|log| can_collect(&log.author));
        logs.max_by_key(|log| (log.hlc, log.author)).map(|log| log.author)
    }

    /// Sends the list of confirmed peers to these peers, at once if it is complete.
    fn summarize(&mut self, collection: &mut Collection, global: &GlobalState, now: BootInstant) {
        let members = self
            .map
            .iter()
            .filter(|(device, _)| global.replica.is_member(device));
        let confirmed = (members.clone()).filter(|(_, peer)| peer.received_digest == Some(collection.digest));
        let count = confirmed.clone().count();
        if count <= collection.sent {
            collection.send_at = None;
            return;
        }
        collection.is_complete = count == members.count();
        if !collection.is_complete
            && now
                < *collection
                    .send_at
                    .get_or_insert(now.after(timers::SUMMARY_COLLECT))
        {
            return;
        }
        (collection.sent, collection.send_at) = (count, None);
        let summary = Summary {
            digest: collection.digest,
            devices: confirmed.clone().map(|(device, _)| device.short()).collect(),
        };
        for (device, _) in confirmed.filter(|(device, _)| self.summaries.readers.contains(device)) {
            self.summaries.outbox.insert(*device, summary.clone());
        }
    }

    /// Compares heads with silent peers that may have no other source: a push of this device's was lost, or they have few
    /// connections.
    fn ask_unconfirmed(&mut self, global: &GlobalState, now: BootInstant) {
        let own_events = Some(global.replica.own_seq());
        let silent = self.map.iter().filter(|(device, peer)| {
            let depends =
                peer.confirmations.own_events != own_events || !self.summaries.readers.contains(device);
            depends && peer.caught_up && peer.lacks.is_none() && !self.holds_all(peer)
        });
        let silent: Vec<DeviceId> = silent.map(|(device, _)| *device).collect();
        for device in &silent {
            self.ask_at(device, now);
        }
    }

    /// Handles a member's summary; returns whether it confirmed any further peer.
    pub(in crate::engine) fn take_summary(
        &mut self,
        from: DeviceId,
        summary: &Summary,
        global: &GlobalState,
        now: BootInstant,
    ) -> bool {
        if !global.replica.is_member(&from) {
            return false;
        }
        self.summaries.readers.insert(from);
        if summary.devices.is_empty() || summary.digest != self.digest(global) {
            return false;
        }
        let listed: BTreeSet<ShortId> = summary.devices.iter().copied().collect();
        let (digest, own_events) = (Some(summary.digest), Some(global.replica.own_seq()));
        let mut is_news = false;
        for (device, peer) in &mut self.map {
            // A peer that has reported a backlog also reports its end; the summary may be older than that report.
            let is_trusted = peer.lacks.is_none() && peer.confirmations.own_events == own_events;
            if is_trusted && listed.contains(&device.short()) && peer.confirmations.summarized != digest {
                (peer.confirmations.summarized, peer.in_sync) = (digest, true);
                is_news = true;
            }
        }
        let collection = self.summaries.collection.as_mut().filter(|_| is_news);
        if let Some(at) = collection.and_then(|it| it.fallback_at.as_mut()) {
            *at = now.after(timers::SUMMARY_FALLBACK);
        }
        is_news
    }

    pub(in crate::engine) fn next_summary(&mut self) -> Option<(DeviceId, Summary)> {
        self.summaries.outbox.pop_first()
    }
}
