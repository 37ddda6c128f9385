//! Relayed connections. Each tick makes reservations, dials through relays and closes redundant connections.
//!
//! Forwarding uses libp2p's relay protocol, which is offered only to members. Relayed connections are
//! encrypted end to end. Once connected, two devices try hole punching: both dial at the same moment, which
//! gets through most NATs.

use std::collections::BTreeSet;
use std::time::Duration;

use libp2p::core::transport::ListenerId;
use libp2p::multiaddr::Protocol;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId, dcutr, relay, request_response};
use tokio::time::Instant;

use super::NetworkService;
use super::dialing::PARALLEL;
use crate::address::{Reach, at_router, is_relayed};
use crate::behaviour::{relay_config, relay_server};
use crate::codec::SeenQuestion;
use crate::dialer::peer_in;
use crate::relays::{Helper, Kind, Relays};
use crate::{NetworkEvent, port};

/// A forwarded connection is closed so long after a direct one was made, or later if a request is under way.
const OVERLAP: Duration = Duration::from_secs(2);
const LONGEST_OVERLAP: Duration = Duration::from_secs(10);

impl NetworkService {
    /// Has this device forward connections between members that cannot reach each other, and be reached through others.
    #[must_use]
    pub fn with_relaying(mut self) -> Self {
        let local = *self.swarm.local_peer_id();
        let client = self.relay_client.take();
        let behaviour = self.swarm.behaviour_mut();
        behaviour.relay_client = Toggle::from(client);
        let members = behaviour.members.inner_mut();
        members.relay = Toggle::from(Some(relay_server(local, relay_config())));
        members.punch = Toggle::from(Some(dcutr::Behaviour::new(local)));
        self.relays = Some(Relays::new(local));
        self
    }

    /// Is reached through these relays, too: devices that are no members. Without [`Self::with_relaying`] they are ignored.
    #[must_use]
    pub fn with_relays(mut self, relays: &[Multiaddr]) -> Self {
        for address in relays {
            self.use_relay(address);
        }
        self
    }

    /// Stays connected with a relay from now on, and is reached through it.
    pub(super) fn use_relay(&mut self, address: &Multiaddr) {
        let (Some(peer), Some(relays)) = (peer_in(address), &mut self.relays) else {
            return;
        };
        if relays.add_relay(peer, address.clone()) {
            self.dial_log.add_relay(peer, address.clone());
            self.dialer.keep(peer);
            self.dialer.add_given(address.clone(), Instant::now());
        }
    }

    pub(super) fn is_relay(&self, peer: &PeerId) -> bool {
        self.relays.as_ref().is_some_and(|relays| relays.is_relay(peer))
    }

    /// The other device learns addresses with each place that it reserves here, and takes none without.
    pub(super) fn offer_at(&mut self, address: &Multiaddr) {
        if self.relays.is_some() {
            self.swarm.add_external_address(address.clone());
        }
    }

    pub(super) fn offer_no_more_at(&mut self, address: &Multiaddr) {
        if self.relays.is_some() {
            self.swarm.remove_external_address(address);
        }
    }

    pub(super) fn relay_tick(&mut self, now: Instant) {
        if self.relays.is_none() {
            return;
        }
        let helpers = self.helpers();
        self.keep_places(&helpers, now);
        self.seek_missing(&helpers, now);
        self.close_superfluous(now);
    }

    pub(super) fn handle_relay_client(&mut self, event: &relay::client::Event) {
        tracing::debug!(?event, "Relay");
        if let (relay::client::Event::ReservationReqAccepted { relay_peer_id, .. }, Some(relays)) =
            (event, &mut self.relays)
        {
            relays.given(relay_peer_id);
            if let Some(address) = self.address_at(relay_peer_id) {
                self.emit(NetworkEvent::Listening(address));
            }
        }
    }

    /// Takes a relay's answer. Members tell the same by libp2p's identify, which relays do not speak: without either the device
    /// at the other end of a forwarded connection could not be told where to dial.
    pub(super) fn handle_seen(&mut self, event: request_response::Event<SeenQuestion, Option<Multiaddr>>) {
        if let request_response::Event::Message { message, .. } = event
            && let request_response::Message::Response {
                response: Some(address),
                ..
            } = message
        {
            self.note_seen_at(address);
        }
    }

    /// Records where another device sees this one. The report can arrive before the listen port is known, and is not repeated.
    pub(super) fn note_seen_at(&mut self, address: Multiaddr) {
        if Reach::of(&address) == Some(Reach::Public) && !is_relayed(&address) {
            self.seen_at = Some(address);
            self.offer_router_address();
        }
    }

    /// Returns the listen port at the public address, once both are known.
    fn router_address(&self) -> Option<Multiaddr> {
        let listening: Vec<Multiaddr> = self.swarm.listeners().cloned().collect();
        at_router(&listening, self.seen_at.as_ref()?)
    }

    pub(super) fn offer_router_address(&mut self) {
        if let Some(router) = self.router_address() {
            self.add_punch_address(&router);
        }
    }

    /// Has a device dialled as any other at the addresses where libp2p did not reach it through routers. One side dials there as
    /// if it had been dialled, since both dials are meant to become one connection; where its dial alone gets through, as to a
    /// forwarded port, both wait for each other's first word.
    pub(super) fn not_punched(&mut self, peer: PeerId, tried: impl Iterator<Item = Multiaddr>) {
        let plain = tried.filter(|address| !is_relayed(address));
        let plain: Vec<Multiaddr> = plain.map(|address| address.iter().take(2).collect()).collect();
        let is_relayed = self
            .links
            .get(&peer)
            .is_some_and(|entry| entry.direct().is_none());
        if is_relayed && !plain.is_empty() {
            let reporter = *self.swarm.local_peer_id();
            self.dialer.reported(reporter, peer, plain, Instant::now());
        }
    }

    /// Returns where others reach this device through a relay.
    fn address_at(&self, relay: &PeerId) -> Option<Multiaddr> {
        let address = self.relays.as_ref()?.relay_address(relay)?;
        Some(address.clone().with(Protocol::P2pCircuit))
    }

    /// Handles the end of a listener; returns whether it was a place at a helper.
    pub(super) fn place_closed(&mut self, listener: ListenerId) -> bool {
        let relays = self.relays.as_mut();
        let Some((helper, was_given)) = relays.and_then(|relays| relays.closed(listener, Instant::now()))
        else {
            return false;
        };
        match self.address_at(&helper) {
            Some(address) if was_given => self.emit(NetworkEvent::NotListening(address)),
            Some(address) => {
                tracing::warn!(%address, "Relay reservation refused: the relay is full or belongs to another group");
            }
            None => {}
        }
        true
    }

    /// Returns the members and relays that are connected directly.
    fn helpers(&self) -> Vec<Helper> {
        let members = &self.swarm.behaviour().members;
        let helper = |peer: &PeerId| {
            let address = self.links.get(peer)?.direct()?;
            let kind = match (self.is_relay(peer), port::is_local(address)) {
                (true, _) => Kind::Relay,
                (false, true) => Kind::Near,
                (false, false) => Kind::Far,
            };
            Some(Helper { peer: *peer, kind })
        };
        let open = self
            .links
            .peers()
            .filter(|peer| members.is_open(peer) || self.is_relay(peer));
        open.filter_map(helper).collect()
    }

    fn keep_places(&mut self, helpers: &[Helper], now: Instant) {
        let Some(relays) = &self.relays else {
            return;
        };
        for peer in relays.to_reserve(helpers, now) {
            let listener = self
                .circuit(&peer)
                .and_then(|circuit| self.swarm.listen_on(circuit).ok());
            if let Some(relays) = &mut self.relays {
                match listener {
                    Some(listener) => relays.reserving(peer, listener),
                    None => relays.refused(peer, now),
                }
            }
        }
    }

    fn seek_missing(&mut self, helpers: &[Helper], now: Instant) {
        let members = self.swarm.behaviour().members.members();
        let missing: BTreeSet<PeerId> = members
            .filter(|peer| self.links.get(peer).is_none() && !self.slot.is_paused(peer))
            .copied()
            .collect();
        let relays = self.relays.as_mut();
        let sought = relays.map(|relays| relays.searches_due(&missing, helpers, now));
        for (peer, helpers) in sought.into_iter().flatten() {
            let circuits = helpers.iter().filter_map(|helper| self.circuit(helper));
            let dial = DialOpts::peer_id(peer)
                .condition(PeerCondition::Disconnected)
                .override_dial_concurrency_factor(PARALLEL)
                .addresses(
                    circuits
                        .map(|circuit| circuit.with(Protocol::P2p(peer)))
                        .collect(),
                )
                .build();
            if let Err(error) = self.swarm.dial(dial) {
                tracing::debug!(%peer, %error, "Cannot dial through a relay");
            }
        }
    }

    /// Returns the address that leads through a helper.
    fn circuit(&self, helper: &PeerId) -> Option<Multiaddr> {
        let direct = self.links.get(helper)?.direct()?;
        let line: Multiaddr = direct.iter().take(2).collect();
        Some(line.with(Protocol::P2p(*helper)).with(Protocol::P2pCircuit))
    }

    /// Closes forwarded connections with devices that are connected directly, too.
    fn close_superfluous(&mut self, now: Instant) {
        for peer in self.links.peers().copied().collect::<Vec<_>>() {
            let is_member = self.swarm.behaviour().members.is_member(&peer);
            let is_busy = self.pending.is_busy(&peer);
            let overlap = if is_busy { LONGEST_OVERLAP } else { OVERLAP };
            for connection in self.links.superfluous(&peer, is_member, now, overlap) {
                tracing::debug!(%peer, "Connected directly; closing the relayed connection");
                self.swarm.close_connection(connection);
            }
        }
    }
}

#[cfg(test)]
mod tests;
