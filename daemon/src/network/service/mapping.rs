//! Connects the port mapping task (`router`) to the service: listen addresses go in, the public address comes out.

use std::net::SocketAddrV4;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

use super::{NetworkService, publish};
use crate::network::NetworkEvent;
use crate::network::address::Reach;
use crate::network::router::{Answer, NonceKey, Refusal, Router};

pub(super) struct Mapping {
    key: NonceKey,
    /// `None` if port mapping is disabled.
    router: Option<Router>,
    /// The advertised public address.
    address: Option<Multiaddr>,
}

impl Mapping {
    pub(super) fn new(secret: &[u8; 32]) -> Self {
        Self {
            key: NonceKey::derive(secret),
            router: None,
            address: None,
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
}

impl NetworkService {
    /// Has the router forward this device's port to it, for as long as it runs.
    #[must_use]
    pub fn with_port_mapping(mut self) -> Self {
        self.mapping.router = Some(Router::start(self.mapping.key));
        self
    }

    /// Passes the private listen addresses to the port mapping task.
    pub(super) fn mapping_tick(&self) {
        if let Some(router) = &self.mapping.router {
            let mut private = self.own.sockets();
            private.retain(|socket| !is_public(&address_of(*socket)));
            publish(router.listening(), private);
        }
    }

    pub(super) fn handle_router(&mut self, answer: Answer) {
        let address = answer.ok().map(address_of);
        self.replace_mapped(address.filter(is_public));
        match answer {
            Ok(_) if self.mapping.address.is_some() => {}
            Ok(_) => tracing::warn!(
                "The port is mapped, but the router is behind another NAT; this device is not reachable \
                 from the Internet"
            ),
            Err(Refusal::NoRouter) => tracing::debug!("No router found for port mapping"),
            Err(Refusal::Silent | Refusal::Version) => tracing::warn!(
                "No router supports port mapping (UPnP, PCP, NAT-PMP); forward the port manually"
            ),
            Err(reason) => {
                tracing::warn!(%reason, "Port mapping failed; forward the port manually");
            }
        }
    }

    /// Members learn the address through libp2p's identify protocol.
    fn replace_mapped(&mut self, address: Option<Multiaddr>) {
        let old = std::mem::replace(&mut self.mapping.address, address.clone());
        if old == address {
            return;
        }
        if let Some(old) = old {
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
