//! Turns a byte stream into a connection: encryption, the choice of the folder, then stream multiplexing.
//!
//! With `/p2p-sync/tls/2`, two messages follow the TLS handshake. The dialer sends a [`Selector`] of 32 bytes, and the
//! listener answers with one byte ([`Outcome`]) or closes the connection. A relay has no folders, and speaks
//! `/p2p-sync/tls/1`, which has no such exchange.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use libp2p::PeerId;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::{ConnectedPoint, Endpoint};
use libp2p::identity::Keypair;
use multistream_select::{Negotiated, Version, dialer_select_proto, listener_select_proto};

use super::NetworkError;
use super::forwarded::{Forwarding, With};
use super::identity::device_of;
use super::line::MonitoredStream;
use super::muxer::{Muxer, YAMUX};
use super::pulse::{SharedPulse, TIMING};
use super::routing::{Arrival, Outcome, Routing, Selector, Slot, SlotId};
use super::secure::{Channel, Tls};
use super::sockets::{Cut, Sockets};

const TLS_WITH_SELECTOR: &str = "/p2p-sync/tls/2";
const TLS_OF_RELAYS: &str = "/p2p-sync/tls/1";

/// Any byte stream that can carry a connection.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin + 'static {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin + 'static> Socket for S {}

/// A byte stream before its upgrade; a TCP socket has its local and remote address.
pub(super) struct Raw {
    pub(super) socket: Box<dyn Socket>,
    pub(super) ends: Option<(SocketAddr, SocketAddr)>,
}

type Encrypted = Channel<Negotiated<MonitoredStream<Box<dyn Socket>>>>;

/// An authenticated, multiplexed connection that no swarm has taken yet.
pub(super) struct Upgraded {
    peer: PeerId,
    muxer: Muxer<Negotiated<Encrypted>>,
}

/// Who upgrades a connection.
#[derive(Clone)]
pub(super) enum Owner {
    /// A folder's swarm. It also accepts connections, through relays and by hole punching.
    Folder(Slot),
    /// The shared port, which passes every connection on.
    Port(Routing),
    /// A relay server, which has no folders.
    Relay,
}

/// The upgrade of one swarm.
#[derive(Clone)]
pub(super) struct Upgrader {
    tls: Tls,
    local: PeerId,
    owner: Owner,
    sockets: Sockets,
    forwarding: Forwarding,
}

fn refused(why: &'static str) -> io::Error {
    io::Error::new(io::ErrorKind::ConnectionRefused, why)
}

impl Upgrader {
    /// # Errors
    /// If the key cannot be used.
    pub(super) fn new(
        keypair: &Keypair,
        owner: Owner,
        sockets: Sockets,
        forwarding: Forwarding,
    ) -> Result<Self, NetworkError> {
        Ok(Self {
            tls: Tls::new(keypair).map_err(NetworkError::Tls)?,
            local: keypair.public().to_peer_id(),
            owner,
            sockets,
            forwarding,
        })
    }

    /// Upgrades a connection. If it belongs to another folder, it is passed on and this fails.
    pub(super) async fn upgrade(
        self,
        raw: Raw,
        endpoint: ConnectedPoint,
    ) -> io::Result<(PeerId, StreamMuxerBox)> {
        // In hole punching both sides dial, and one of them acts as the listener.
        let role = match endpoint {
            ConnectedPoint::Dialer { role_override, .. } => role_override,
            ConnectedPoint::Listener { .. } => Endpoint::Listener,
        };
        let cut = Arc::<Cut>::default();
        let names: &[_] = match (&self.owner, role) {
            (Owner::Relay, _) => &[TLS_OF_RELAYS],
            (_, Endpoint::Dialer) => &[TLS_WITH_SELECTOR, TLS_OF_RELAYS],
            (_, Endpoint::Listener) => &[TLS_WITH_SELECTOR],
        };
        let pulse = SharedPulse::new(TIMING);
        let line = MonitoredStream::new(raw.socket, pulse.clone(), Arc::clone(&cut));
        let (name, socket) = negotiate(line, names, role).await?;
        let (peer, mut socket) = match role {
            Endpoint::Dialer => self.tls.clone().connect(socket).await?,
            Endpoint::Listener => self.tls.clone().accept(socket).await?,
        };
        let other = match (&self.owner, role) {
            (Owner::Relay, _) => None,
            (Owner::Folder(slot), Endpoint::Dialer) => {
                if slot.is_paused(&peer) {
                    return Err(refused("The device is paused"));
                } else if name == TLS_WITH_SELECTOR {
                    select(&mut socket, slot, (self.local, peer), &cut).await?;
                } else if !slot.admit_as_relay(peer) {
                    // Without a selector the peer could take this connection for that of another group.
                    return Err(refused(
                        "The device runs a release before 0.4.0, and needs an upgrade",
                    ));
                }
                None
            }
            (Owner::Folder(slot), Endpoint::Listener) => {
                let chosen = assign(&mut socket, slot.routing(), peer, &cut).await?;
                (chosen != slot.id()).then(|| (slot.routing(), chosen))
            }
            (Owner::Port(routing), _) => Some((routing, assign(&mut socket, routing, peer, &cut).await?)),
        };
        let (_, socket) = negotiate(socket, &[YAMUX], role).await?;
        let muxer = Muxer::new(socket, role, pulse);
        let arrival = Arrival {
            connection: Upgraded { peer, muxer },
            endpoint,
            ends: raw.ends,
            cut,
        };
        match other {
            None => Ok(self.adopt(arrival)),
            Some((routing, slot)) => {
                routing.deliver(slot, arrival);
                Err(refused("The connection was passed to its folder"))
            }
        }
    }

    /// Makes a connection this swarm's own.
    pub(super) fn adopt(&self, arrival: Arrival) -> (PeerId, StreamMuxerBox) {
        let Upgraded { peer, muxer } = arrival.connection;
        if let Some(ends) = arrival.ends {
            self.sockets.add(ends, &arrival.cut);
        }
        let with = device_of(&peer).ok().map(|device| With {
            device,
            forwarding: self.forwarding.clone(),
        });
        let muxer = muxer.watched(with).among(self.sockets.clone());
        (peer, StreamMuxerBox::new(muxer))
    }
}

async fn negotiate<S: Socket>(
    socket: S,
    names: &[&'static str],
    role: Endpoint,
) -> io::Result<(&'static str, Negotiated<S>)> {
    let names = names.to_vec();
    Ok(match role {
        Endpoint::Dialer => dialer_select_proto(socket, names, Version::V1Lazy).await?,
        Endpoint::Listener => listener_select_proto(socket, names).await?,
    })
}

/// The dialer's half of the choice of the folder.
async fn select(
    socket: &mut Encrypted,
    slot: &Slot,
    (local, peer): (PeerId, PeerId),
    cut: &Arc<Cut>,
) -> io::Result<()> {
    let random = p2p_sync_daemon_support::identity::random32().map_err(io::Error::other)?;
    socket.write_all(&slot.selector(&local, random).0).await?;
    socket.flush().await?;
    let mut answer = [0];
    if socket.read_exact(&mut answer).await.is_err() {
        return Err(refused(NO_FOLDER));
    }
    let known = [Outcome::Matched, Outcome::Stranger, Outcome::Member];
    let outcome = known.into_iter().find(|known| *known as u8 == answer[0]);
    let outcome = outcome.ok_or(io::ErrorKind::InvalidData)?;
    if slot.keeps(peer, outcome, cut) {
        Ok(())
    } else {
        Err(refused(NO_FOLDER))
    }
}

const NO_FOLDER: &str = "The device is not syncing this folder, or has paused this device";

/// The listener's half of the choice of the folder.
async fn assign(
    socket: &mut Encrypted,
    routing: &Routing,
    peer: PeerId,
    cut: &Arc<Cut>,
) -> io::Result<SlotId> {
    let mut selector = Selector([0; 32]);
    socket.read_exact(&mut selector.0).await?;
    let assigned = routing.assign(peer, selector, cut);
    let (slot, outcome) = assigned.ok_or_else(|| refused("No running folder accepts the connection"))?;
    socket.write_all(&[outcome as u8]).await?;
    socket.flush().await?;
    Ok(slot)
}
