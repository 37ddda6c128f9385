//! Connects the port mapping task (`router`) to the host: listen addresses go in, the public address comes out.

use std::net::SocketAddrV4;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

use super::HostConfig;
use crate::address::Reach;
use crate::own::OwnAddresses;
use crate::publish;
use crate::router::{NonceKey, Refusal, Router};

/// `None` if port mapping is disabled.
pub(super) struct Mapping(Option<Router>);

impl Mapping {
    pub(super) fn new(config: &HostConfig) -> Self {
        Self(
            config
                .map_port
                .then(|| Router::start(NonceKey::derive(&config.secret))),
        )
    }

    /// Passes the private listen addresses to the port mapping task.
    pub(super) fn set_listening(&self, own: &OwnAddresses) {
        if let Some(router) = &self.0 {
            let mut private = own.sockets();
            private.retain(|socket| !is_public(&address_of(*socket)));
            publish(router.listening(), private);
        }
    }

    /// Waits for the router's next answer, and returns the public address if there is one. Cancel safe.
    pub(super) async fn next(&mut self) -> Option<Multiaddr> {
        let Some(router) = &mut self.0 else {
            return std::future::pending().await;
        };
        match router.answer().await.map(address_of) {
            Ok(address) if is_public(&address) => return Some(address),
            Ok(_) => tracing::warn!(
                "The port is mapped, but the router is behind another NAT; this device is not reachable \
                 from the Internet"
            ),
            Err(Refusal::NoRouter) => tracing::debug!("No router found for port mapping"),
            Err(Refusal::Silent | Refusal::Version) => tracing::warn!(
                "No router supports port mapping (UPnP, PCP, NAT-PMP); forward the port manually"
            ),
            Err(reason) => tracing::warn!(%reason, "Port mapping failed; forward the port manually"),
        }
        None
    }

    pub(super) async fn close(self) {
        if let Some(router) = self.0 {
            router.close().await;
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
