//! Tells peers about this device's events and heads, and asks for theirs.

use std::collections::BTreeMap;

use sha2::{Digest, Sha256};

use super::{Asked, MAX_PUSHES, Peers};
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{GossipMessage, Head, MAX_PUSH_BYTES, Output, Request};
use crate::engine::replica::heads::COMPLETE;
use crate::engine::timers;
use crate::ids::{DeviceId, EventId, ShortId};
use crate::ledger::{Header, LogState, SignedEvent};
use crate::time::Now;

impl Head {
    pub(in crate::engine) fn of(log: &LogState) -> Self {
        Self {
            device: log.author.short(),
            size: log.size(),
            id16: log.last_id.id16(),
        }
    }
}

impl Peers {
    /// Returns the digest of all heads, cached until one changes.
    pub(in crate::engine) fn digest(&mut self, global: &GlobalState) -> [u8; 32] {
        if let Some(digest) = self.digest {
            return digest;
        }
        let mut heads: Vec<(ShortId, u64, [u8; 16])> = global
            .replica
            .logs
            .values()
            .filter_map(|log| global.replica.head_that_counts(log))
            .collect();
        heads.sort_unstable();
        let mut hasher = Sha256::new();
        for (device, size, id16) in heads {
            hasher.update(device.as_bytes());
            hasher.update(size.to_be_bytes());
            hasher.update(id16);
        }
        *self.digest.insert(hasher.finalize().into())
    }

    /// If this device's log forked, pushes the events of it that a peer lacks, because the peer's own pulls may reach another
    /// machine with this device's key. Returns whether there were any.
    pub(in crate::engine) fn push_own_branches(
        &mut self,
        to: DeviceId,
        heads: &[Head],
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> bool {
        let own = global.replica.me.short();
        let busy = self.get(&to).is_none_or(|peer| peer.pushes >= MAX_PUSHES);
        if !global.replica.forks.forked(own) || busy {
            return false;
        }
        let heads: Vec<Head> = heads.iter().filter(|head| head.device == own).copied().collect();
        let (mut held, _) = global.replica.held_by(&heads, cx.store());
        for log in global.replica.logs.values() {
            // Logs of other devices are not pushed. Nor is anything pushed to a peer whose head is unknown here, until that
            // head has arrived.
            let unknown = if log.author == global.replica.me {
                0
            } else {
                COMPLETE
            };
            held.entry(log.name).or_insert(unknown);
        }
        let (events, _) = cx.view.events_beyond(&held, MAX_PUSH_BYTES);
        let fit = events.len() > 1 || events.iter().all(|event| event.event.len() <= MAX_PUSH_BYTES);
        if events.is_empty() || !fit {
            return false;
        }
        if let Some(peer) = self.map.get_mut(&to) {
            peer.pushes += 1;
        }
        let events = events.into_iter().map(|stored| stored.event).collect();
        self.ask(to, Asked::Push, Request::Push { events }, cx);
        true
    }

    /// Schedules a comparison of heads with all peers after an event of a device whose log forked.
    pub(in crate::engine) fn ask_all_of_branches(
        &mut self,
        event: &SignedEvent,
        now: Now,
        global: &GlobalState,
    ) {
        if global.replica.forks.is_empty() {
            return;
        }
        let author = Header::from_bytes(&event.header).map(|header| header.author.short());
        if !author.is_ok_and(|author| global.replica.forks.forked(author)) {
            return;
        }
        if global.replica.forks.forked(global.replica.me.short()) {
            let soon = now.boot.after(timers::FORKED_ROUND);
            self.round = self.round.map(|round| round.min(soon));
        }
        let devices: Vec<DeviceId> = self.map.keys().copied().collect();
        for device in devices {
            self.ask_at(&device, now.boot.after(timers::GOSSIP_GRACE));
        }
    }

    /// Returns whether own events, or those of a damaged database, are missing and a member or the vault has yet to be asked.
    pub(in crate::engine) fn awaits_lost_events(&self, global: &GlobalState) -> bool {
        let everybody = || {
            let mut members = global.replica.group.iter().flat_map(|group| group.members());
            let asked =
                members.all(|(device, ..)| *device == global.replica.me || self.has_caught_up(device));
            let is_vault_read = self.has_read_vault() || !global.replica.has_vault();
            asked && is_vault_read && global.replica.members_count() >= global.replica.expected_log.members
        };
        (global.replica.own_events_missing() > 0 || global.replica.lacks_former_events()) && !everybody()
    }

    /// Returns the connected members that have not confirmed that they have all events known here.
    pub(in crate::engine) fn behind(&self, global: &GlobalState) -> Vec<DeviceId> {
        let members = self
            .connected()
            .filter(|(device, _)| global.replica.is_member(device));
        let behind = members.filter(|(_, peer)| !self.holds_all(peer));
        behind.map(|(device, _)| *device).collect()
    }

    /// Compares heads with the voters if they reported events that this device lacks.
    pub(in crate::engine) fn catch_up(
        &mut self,
        voters: impl IntoIterator<Item = DeviceId>,
        has: &BTreeMap<ShortId, u64>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if global.replica.missing(has).is_some() {
            voters
                .into_iter()
                .for_each(|voter| self.ask_heads(voter, global, cx));
        }
    }

    pub(in crate::engine) fn broadcast(
        &mut self,
        event: &SignedEvent,
        header: &Header,
        id: EventId,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let members: Vec<DeviceId> = self
            .map
            .iter()
            .filter(|(device, peer)| global.replica.is_member(device) && peer.pushes < MAX_PUSHES)
            .map(|(device, _)| *device)
            .collect();
        if members.is_empty() {
            return;
        }
        if event.len() <= MAX_PUSH_BYTES {
            for device in &members {
                if let Some(peer) = self.map.get_mut(device) {
                    peer.pushes += 1;
                }
                self.ask(
                    *device,
                    Asked::Push,
                    Request::Push {
                        events: vec![event.clone()],
                    },
                    cx,
                );
            }
        }
        // Gossip repeats each announcement several times per member, which is wasted if all of them got the event itself.
        let reaches_all = event.len() <= MAX_PUSH_BYTES
            && (global.replica.other_members()).all(|device| members.binary_search(&device).is_ok());
        if reaches_all && self.is_large_group() {
            return;
        }
        let message = GossipMessage::EventAnnounced {
            author: header.author,
            seq: header.seq,
            id,
            header: event.header.clone(),
            signature: event.signature,
        };
        cx.emit(Output::Gossip(message));
    }
}
