//! A standalone relay: it belongs to no group and only forwards connections between any devices, within limits.

#![expect(
    unreachable_code,
    reason = "the derived `NetworkBehaviour` wraps events of type `Infallible`"
)]

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::io;

use futures::StreamExt;
use libp2p::connection_limits::ConnectionLimits;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::identity::Keypair;
use libp2p::multiaddr::Protocol;
use libp2p::request_response::{Event, Message, ProtocolSupport};
use libp2p::swarm::{NetworkBehaviour, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, connection_limits, relay, swarm};

use super::behaviour::{Seen, relay_config, relay_server, seen};
use super::executor::Executor;
use super::forwarded::{Around, Forwarding};
use super::identity::keypair_of;
use super::sockets::Sockets;
use super::upgrade::{Owner, Upgrader};
use super::{NetworkError, port, transport};

/// Devices that can be reached at a time.
const MAX_DEVICES: usize = 512;
/// Connections that are forwarded at a time.
const MAX_CIRCUITS: usize = 512;
/// Connections with devices, of those that want to be reached and of others, and handshakes under way.
const MAX_CONNECTIONS: u32 = 1024;
const MAX_PENDING: u32 = 64;

/// Folders of one device; each has its own connection and reservation.
const MAX_FOLDERS: u32 = 32;

/// Returns the transport of a relay, which has no folders.
///
/// # Errors
/// The key is no Ed25519 key.
pub fn relay_transport(
    keypair: &Keypair,
    around: Option<Around>,
) -> Result<Boxed<(PeerId, StreamMuxerBox)>, NetworkError> {
    let forwarding = Forwarding::default();
    if let Some(around) = around {
        forwarding.set(around);
    }
    let upgrader = Upgrader::new(keypair, Owner::Relay, Sockets::default(), forwarding)?;
    Ok(transport::listening(upgrader))
}

#[derive(NetworkBehaviour)]
struct Behaviour {
    limits: connection_limits::Behaviour,
    relay: relay::Behaviour,
    seen: Seen,
}

/// The error because of which nothing is forwarded.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ForwardError {
    /// The key or encryption cannot be used, or a connection crashed.
    #[error(transparent)]
    Network(#[from] NetworkError),
    /// No connections are accepted at an address.
    #[error("Cannot listen on {address}")]
    Listen {
        /// The address.
        address: Multiaddr,
        /// The error of the system.
        #[source]
        source: io::Error,
    },
}

/// Forwards connections until the future is dropped, with `around` put around their streams. Reports each address at which it
/// listens.
///
/// # Errors
/// [`ForwardError`].
pub async fn forward(
    secret: [u8; 32],
    listen: &[Multiaddr],
    around: Option<Around>,
    report: impl FnMut(Multiaddr),
) -> Result<Infallible, ForwardError> {
    let keypair = keypair_of(secret).map_err(NetworkError::from)?;
    let local = keypair.public().to_peer_id();
    let transport = relay_transport(&keypair, around)?;
    let limits = ConnectionLimits::default()
        .with_max_pending_incoming(Some(MAX_PENDING))
        .with_max_established(Some(MAX_CONNECTIONS))
        .with_max_established_per_peer(Some(MAX_FOLDERS + 3));
    let config = relay::Config {
        max_reservations: MAX_DEVICES,
        max_reservations_per_peer: MAX_FOLDERS as usize,
        max_circuits_per_peer: 4 * MAX_FOLDERS as usize,
        max_circuits: MAX_CIRCUITS,
        ..relay_config()
    };
    let behaviour = Behaviour {
        limits: connection_limits::Behaviour::new(limits),
        relay: relay_server(local, config),
        seen: seen(ProtocolSupport::Inbound),
    };
    // Who neither keeps a place nor is connected to anybody is disconnected after 10 s.
    let executor = Executor::default();
    let restart = executor.restart_due();
    let mut swarm = Swarm::new(
        transport,
        behaviour,
        local,
        swarm::Config::with_executor(executor),
    );
    let mut claims = Vec::new();
    for address in listen {
        let failed = |source| ForwardError::Listen {
            address: address.clone(),
            source,
        };
        claims.push(port::claim(address).map_err(failed)?);
        let listening = swarm.listen_on(address.clone());
        listening.map_err(|error| failed(io::Error::other(error)))?;
    }
    tokio::select! {
        never = run(&mut swarm, report) => Ok(never),
        () = restart => Err(NetworkError::ConnectionPanicked.into()),
    }
}

async fn run(swarm: &mut Swarm<Behaviour>, mut report: impl FnMut(Multiaddr)) -> Infallible {
    let local = *swarm.local_peer_id();
    let mut ends = BTreeMap::new();
    loop {
        match swarm.select_next_some().await {
            SwarmEvent::NewListenAddr { address, .. } => {
                // Devices take no place from a relay that names no address.
                swarm.add_external_address(address.clone());
                report(address.with(Protocol::P2p(local)));
            }
            SwarmEvent::ConnectionEstablished {
                connection_id,
                endpoint,
                ..
            } => {
                ends.insert(connection_id, endpoint.get_remote_address().clone());
            }
            SwarmEvent::ConnectionClosed { connection_id, .. } => {
                ends.remove(&connection_id);
            }
            SwarmEvent::Behaviour(BehaviourEvent::Seen(Event::Message {
                connection_id,
                message: Message::Request { channel, .. },
                ..
            })) => {
                if let Some(end) = ends.get(&connection_id) {
                    // An error means that the connection is gone.
                    let _gone = swarm
                        .behaviour_mut()
                        .seen
                        .send_response(channel, Some(end.clone()));
                }
            }
            event => tracing::debug!(?event, "Relay"),
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::sync::mpsc;

    use super::*;
    use crate::address::ip_of;
    use crate::codec::SeenQuestion;

    #[tokio::test]
    async fn a_device_is_told_where_the_relay_sees_it() {
        let (sender, mut addresses) = mpsc::unbounded_channel();
        let relay = tokio::spawn(async move {
            let listen = ["/ip4/127.0.0.1/tcp/0".parse().unwrap()];
            forward([9; 32], &listen, None, |address| sender.send(address).unwrap()).await
        });
        let keypair = keypair_of([1; 32]).unwrap();
        let local = keypair.public().to_peer_id();
        let upgrader = Upgrader::new(&keypair, Owner::Relay, Sockets::default(), Forwarding::default());
        let transport = transport::listening(upgrader.unwrap());
        let config = swarm::Config::with_tokio_executor();
        let mut device = Swarm::new(transport, seen(ProtocolSupport::Outbound), local, config);
        device.dial(addresses.recv().await.unwrap()).unwrap();
        let seen_at = loop {
            match device.select_next_some().await {
                SwarmEvent::ConnectionEstablished { peer_id, .. } => {
                    device.behaviour_mut().send_request(&peer_id, SeenQuestion);
                }
                SwarmEvent::Behaviour(Event::Message {
                    message: Message::Response { response, .. },
                    ..
                }) => break response.unwrap(),
                _ => {}
            }
        };
        assert_eq!(ip_of(&seen_at), Some([127, 0, 0, 1].into()));
        assert!(port::is_dialable(&seen_at), "{seen_at} has a port");
        relay.abort();
    }
}
