//! Asks the router to forward this device's listen port.
//!
//! libp2p's UPnP is tried first. If it yields no address in time, PCP and NAT-PMP (`router`) are used for the
//! rest of the run, because libp2p searches for a router only once.

use std::collections::BTreeSet;
use std::net::SocketAddrV4;
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{Multiaddr, upnp};
use tokio::time::Instant;

use super::{NetworkService, publish};
use crate::network::NetworkEvent;
use crate::network::address::Reach;
use crate::network::router::{Answer, Nonce, Refusal, Router, nonce_of};

/// A little longer than libp2p looks for a router.
const UPNP_PATIENCE: Duration = Duration::from_secs(12);

/// What routers were asked for, and what they gave.
pub(super) struct Mapping {
    nonce: Nonce,
    /// Until then UPnP is waited for; `None` if no router is to be asked.
    upnp_until: Option<Instant>,
    by_upnp: BTreeSet<Multiaddr>,
    router: Option<Router>,
    by_router: Option<Multiaddr>,
    /// Whether it was said that the router is behind another one.
    is_behind: bool,
}

impl Mapping {
    pub(super) fn new(secret: &[u8; 32]) -> Self {
        Self {
            nonce: nonce_of(secret),
            upnp_until: None,
            by_upnp: BTreeSet::new(),
            router: None,
            by_router: None,
            is_behind: false,
        }
    }

    /// As [`Router::answer`].
    pub(super) async fn answer(&mut self) -> Answer {
        match &mut self.router {
            Some(router) => router.answer().await,
            None => std::future::pending().await,
        }
    }

    pub(super) async fn close(&mut self) {
        if let Some(router) = self.router.take() {
            router.close().await;
        }
    }

    fn is_behind_another(&mut self) {
        if !std::mem::replace(&mut self.is_behind, true) {
            tracing::warn!(
                "The port is mapped, but the router is behind another NAT; this device is not reachable \
                 from the Internet"
            );
        }
    }
}

impl NetworkService {
    /// Has the router forward this device's port to it, for as long as it runs.
    #[must_use]
    pub fn with_port_mapping(mut self) -> Self {
        self.swarm.behaviour_mut().upnp = Toggle::from(Some(upnp::tokio::Behaviour::default()));
        self.mapping.upnp_until = Some(Instant::now() + UPNP_PATIENCE);
        self
    }

    /// Members learn the address as any other at which this device listens, since libp2p counts it as one of its own.
    pub(super) fn handle_upnp(&mut self, event: upnp::Event) {
        match event {
            upnp::Event::NewExternalAddr { external_addr, .. } => {
                self.mapping.by_upnp.insert(external_addr.clone());
                self.emit(NetworkEvent::Listening(external_addr));
            }
            upnp::Event::ExpiredExternalAddr { external_addr, .. } => {
                self.mapping.by_upnp.remove(&external_addr);
                if self.mapping.by_router.as_ref() == Some(&external_addr) {
                    // libp2p does not know that it is still good.
                    self.swarm.add_external_address(external_addr);
                } else {
                    self.emit(NetworkEvent::NotListening(external_addr));
                }
            }
            upnp::Event::GatewayNotFound => tracing::debug!("No UPnP router found"),
            upnp::Event::NonRoutableGateway => self.mapping.is_behind_another(),
        }
    }

    /// Tells the router where this device listens, once it is its turn.
    pub(super) fn mapping_tick(&mut self, now: Instant) {
        let mapping = &mut self.mapping;
        let is_due = mapping.upnp_until.is_some_and(|until| until <= now) && mapping.by_upnp.is_empty();
        if mapping.router.is_none() && is_due {
            mapping.router = Some(Router::start(mapping.nonce));
        }
        if let Some(router) = &mapping.router {
            let mut hidden = self.own.sockets();
            hidden.retain(|socket| !is_public(&address_of(*socket)));
            publish(router.listening(), hidden);
        }
    }

    pub(super) fn handle_router(&mut self, answer: Answer) {
        let address = answer.ok().map(address_of);
        self.replace_mapped(address.filter(is_public));
        match answer {
            Ok(_) if self.mapping.by_router.is_some() => self.mapping.is_behind = false,
            Ok(_) => self.mapping.is_behind_another(),
            Err(Refusal::NoRouter) => tracing::debug!("No router found for port mapping"),
            // What UPnP has found out says more.
            Err(_) if self.mapping.is_behind || !self.mapping.by_upnp.is_empty() => {}
            Err(Refusal::Silent | Refusal::Version) => tracing::warn!(
                "No router supports port mapping (UPnP, PCP, NAT-PMP); forward the port manually"
            ),
            Err(reason) => {
                tracing::warn!(%reason, "Port mapping failed; forward the port manually");
            }
        }
    }

    /// Does what libp2p does with an address that UPnP gave.
    fn replace_mapped(&mut self, address: Option<Multiaddr>) {
        let old = std::mem::replace(&mut self.mapping.by_router, address.clone());
        if old == address {
            return;
        }
        if let Some(old) = old.filter(|old| !self.mapping.by_upnp.contains(old)) {
            self.swarm.remove_external_address(&old);
            self.emit(NetworkEvent::NotListening(old));
        }
        if let Some(new) = address {
            self.swarm.add_external_address(new.clone());
            self.emit(NetworkEvent::Listening(new));
        }
    }
}

fn is_public(address: &Multiaddr) -> bool {
    Reach::of(address) == Some(Reach::Public)
}

fn address_of(socket: SocketAddrV4) -> Multiaddr {
    let parts = [Protocol::Ip4(*socket.ip()), Protocol::Tcp(socket.port())];
    parts.into_iter().collect()
}
