//! Handles network changes on this machine or a peer.
//!
//! The kernel keeps connections whose local address is gone, and neither end notices for a while. So they are
//! closed and reopened as soon as the address is lost. The peer then drops its stale end: a device dials only
//! peers that it is not connected to, so a new connection shows that the earlier ones are dead.

use std::time::Duration;

use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use super::NetworkService;
use crate::NetworkEvent;
use crate::address::{Reach, ip_of, is_relayed};
use crate::own::own_ip;
use crate::port::socket_of;

/// How long after the loss of an address peers that are lost are dialled without a pause.
const MOVING: Duration = Duration::from_secs(5);
/// Connections that are made within this time of each other may both be alive: both sides, or two attempts of one, dialled.
/// That takes as long as a dial may take at most.
const TOGETHER: Duration = Duration::from_secs(11);
/// As [`TOGETHER`], if the new one comes from another address: then it is most often another network.
const TOGETHER_ELSEWHERE: Duration = Duration::from_secs(3);

impl NetworkService {
    /// The machine has an address more: who could not be reached may be near now.
    pub(super) fn address_came(&mut self, reported: Multiaddr) {
        if is_relayed(&reported) {
            return;
        }
        let Some(address) = self.own.appeared(reported, own_ip) else {
            return;
        };
        self.offer_at(&address);
        self.offer_router_address();
        if Reach::of(&address).is_some() {
            self.dialer.wake(Instant::now());
        }
        self.emit(NetworkEvent::Listening(address));
    }

    /// The machine has lost an address, and with it all connections from there.
    pub(super) fn address_went(&mut self, reported: &Multiaddr) {
        let Some(address) = self.own.vanished(reported) else {
            return;
        };
        self.offer_no_more_at(&address);
        let ip = ip_of(&address);
        // Each listener reports it; the last report counts.
        if let Some(ip) = ip.filter(|_| !self.swarm.listeners().any(|other| ip_of(other) == ip)) {
            self.moving_until = Some(Instant::now() + MOVING);
            self.sockets.cut_from(ip);
        }
        self.emit(NetworkEvent::NotListening(address));
    }

    /// Redials at once if the connection was lost because this machine moved, or was cut to reach the group of a ticket.
    pub(super) fn after_loss(&mut self, peer: PeerId, now: Instant) {
        if self.moving_until.is_some_and(|until| now < until) || self.slot.take_redial(&peer) {
            self.dialer.hurry(peer, now);
        }
    }

    /// A peer has dialled this device: its earlier connections are dead.
    pub(super) fn replace_older(&mut self, peer: &PeerId, new: &Multiaddr, now: Instant) {
        let ip = ip_of(new);
        let age = |old: &Multiaddr| {
            if ip.is_some() && ip_of(old) != ip {
                TOGETHER_ELSEWHERE
            } else {
                TOGETHER
            }
        };
        let older = self.links.older_than(peer, age, now);
        if let Some(entry) = self.links.get_mut(peer) {
            // The peer has forgotten what it was told on the old connection, so the engine must start over too.
            entry.has_reconnected |= !older.is_empty();
        }
        for address in older {
            tracing::debug!(%peer, %address, "The peer reconnected; closing the old connection");
            if let Some(socket) = socket_of(&address) {
                self.sockets.cut_to(socket);
            }
        }
    }
}
