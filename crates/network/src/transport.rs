//! The libp2p transports of a folder, of the shared port and of a relay server.
//!
//! A folder's swarm dials by itself but has no listening socket. It takes its listen addresses and its inbound connections
//! from the [`Host`](super::host::Host).

use std::collections::BTreeSet;
use std::future::{Ready, ready};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use libp2p::core::ConnectedPoint;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::timeout::TransportTimeout;
use libp2p::core::transport::{
    Boxed, DialOpts, ListenerId, PortUse, Transport, TransportError, TransportEvent,
};
use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, relay, tcp};
use socket2::SockRef;
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::mpsc;
use tokio_stream::wrappers::WatchStream;

use super::host::{Attachment, HostState};
use super::port::{is_dialable, socket_of};
use super::routing::Arrival;
use super::short_queue::ShortQueue;
use super::upgrade::{Raw, Upgrader};

/// How long sent bytes may stay unacknowledged, whatever arrives. Longer than [`super::pulse::Timing::patience`], since the kernel
/// counts from the first retransmission, and a lossy link retransmits for a while.
const UNACKNOWLEDGED: Duration = Duration::from_secs(30);
/// How long dialling and the handshakes may take.
const HANDSHAKE: Duration = Duration::from_secs(10);

/// The head start of other addresses over link-local ones, which cannot be shared with members.
const LINK_LOCAL_DELAY: Duration = Duration::from_millis(250);

type Connection = (PeerId, StreamMuxerBox);

/// Returns a transport with its own listening sockets, for the shared port and for relay servers.
pub(super) fn listening(upgrader: Upgrader) -> Boxed<Connection> {
    let tcp = tcp::tokio::Transport::new(tcp::Config::default());
    upgraded(tcp.map(|stream, _| raw_tcp(stream.0)).boxed(), upgrader)
}

/// Returns a folder's transport. Listening on the empty address subscribes to the shared port.
pub(super) fn of_folder(
    attachment: &Attachment,
    upgrader: Upgrader,
    circuits: relay::client::Transport,
    punch_port: PunchPort,
) -> Boxed<Connection> {
    let inbox = Inbox {
        id: None,
        arrivals: attachment.slot.open(),
        states: WatchStream::new(attachment.host.state()),
        wanted: BTreeSet::new(),
        reported: BTreeSet::new(),
        upgrader: upgrader.clone(),
    };
    let circuits = circuits.map(|stream, _| Raw {
        socket: Box::new(stream),
        ends: None,
    });
    let dialer = Dialer {
        attachment: attachment.clone(),
        punch_port,
    };
    let own = circuits.or_transport(dialer).map(|either, _| either.into_inner());
    let all = inbox.or_transport(upgraded(own.boxed(), upgrader));
    all.map(|either, _| either.into_inner()).boxed()
}

fn upgraded(transport: Boxed<Raw>, upgrader: Upgrader) -> Boxed<Connection> {
    let transport = transport.and_then(move |raw, endpoint| upgrader.upgrade(raw, endpoint));
    TransportTimeout::new(transport, HANDSHAKE).boxed()
}

fn raw_tcp(socket: TcpStream) -> Raw {
    let options = socket.set_nodelay(true);
    if let Err(error) = options.and(p2p_sync_platform::net::set_user_timeout(&socket, UNACKNOWLEDGED)) {
        tracing::debug!(%error, "Cannot set a socket's options");
    }
    Raw {
        ends: socket.local_addr().ok().zip(socket.peer_addr().ok()),
        socket: Box::new(ShortQueue::new(tcp::tokio::TcpStream(socket))),
    }
}

/// The source port from which a folder other than the lobby punches holes. Two devices can have only one connection between
/// their listen ports, so each further folder needs its own. Nothing listens there.
#[derive(Debug, Clone, Default)]
pub(super) struct PunchPort(std::sync::Arc<std::sync::OnceLock<Option<TcpSocket>>>);

impl PunchPort {
    /// Reserves the port at the first call.
    pub(super) fn get(&self) -> Option<u16> {
        let socket = self.0.get_or_init(|| bound(Ipv4Addr::UNSPECIFIED.into(), 0).ok());
        Some(socket.as_ref()?.local_addr().ok()?.port())
    }
}

fn new_socket(ip: IpAddr) -> io::Result<TcpSocket> {
    match ip {
        IpAddr::V4(_) => TcpSocket::new_v4(),
        IpAddr::V6(_) => TcpSocket::new_v6(),
    }
}

/// Returns a socket in the family of `remote` that shares a local port.
fn bound(remote: IpAddr, port: u16) -> io::Result<TcpSocket> {
    let socket = new_socket(remote)?;
    socket.set_reuseaddr(true)?;
    socket.set_reuseport(true)?;
    let any: IpAddr = match remote {
        IpAddr::V4(_) => Ipv4Addr::UNSPECIFIED.into(),
        IpAddr::V6(_) => {
            SockRef::from(&socket).set_only_v6(true)?;
            Ipv6Addr::UNSPECIFIED.into()
        }
    };
    socket.bind(SocketAddr::new(any, port))?;
    Ok(socket)
}

/// Dials TCP addresses.
struct Dialer {
    attachment: Attachment,
    punch_port: PunchPort,
}

impl Dialer {
    fn source_port(&self, remote: IpAddr) -> Option<u16> {
        if !self.attachment.slot.is_lobby() {
            return self.punch_port.get();
        }
        let state = self.attachment.host.state();
        let state = state.borrow();
        let kind = |ip: IpAddr| (ip.is_ipv4(), ip.is_loopback());
        let mut sockets = state.listening.iter().filter_map(socket_of);
        Some(sockets.find(|local| kind(local.ip()) == kind(remote))?.port())
    }
}

async fn connect(remote: SocketAddr, source_port: Option<u16>) -> io::Result<Raw> {
    if let Some(Ok(socket)) = source_port.map(|port| bound(remote.ip(), port)) {
        match socket.connect(remote).await {
            // A connection between these two ports exists already.
            Err(error) if error.kind() == io::ErrorKind::AddrNotAvailable => {}
            result => return result.map(raw_tcp),
        }
    }
    new_socket(remote.ip())?.connect(remote).await.map(raw_tcp)
}

/// mDNS does not report the interface of a link-local address, so this tries all of them.
async fn connect_on_any_link(remote: SocketAddrV6) -> io::Result<Raw> {
    tokio::time::sleep(LINK_LOCAL_DELAY).await;
    let interfaces = if_addrs::get_if_addrs()?
        .into_iter()
        .filter(|it| it.ip().is_ipv6() && it.is_link_local());
    let scopes: BTreeSet<u32> = interfaces.filter_map(|it| it.index).collect();
    if scopes.is_empty() {
        return Err(io::ErrorKind::NetworkUnreachable.into());
    }
    let dials = scopes.into_iter().map(|scope| {
        connect(
            SocketAddrV6::new(*remote.ip(), remote.port(), 0, scope).into(),
            None,
        )
        .boxed()
    });
    Ok(futures::future::select_ok(dials).await?.0)
}

impl Transport for Dialer {
    type Output = Raw;
    type Error = io::Error;
    type ListenerUpgrade = Ready<io::Result<Raw>>;
    type Dial = BoxFuture<'static, io::Result<Raw>>;

    fn listen_on(&mut self, _: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn remove_listener(&mut self, _: ListenerId) -> bool {
        false
    }

    fn dial(
        &mut self,
        address: Multiaddr,
        options: DialOpts,
    ) -> Result<Self::Dial, TransportError<io::Error>> {
        let is_plain = address
            .iter()
            .skip(2)
            .all(|part| matches!(part, Protocol::P2p(_)));
        let Some(remote) = socket_of(&address).filter(|_| is_plain && is_dialable(&address)) else {
            return Err(TransportError::MultiaddrNotSupported(address));
        };
        let source_port = match options.port_use {
            PortUse::Reuse => self.source_port(remote.ip()),
            PortUse::New => None,
        };
        Ok(match remote {
            SocketAddr::V6(remote) if remote.ip().is_unicast_link_local() => {
                connect_on_any_link(remote).boxed()
            }
            _ => connect(remote, source_port).boxed(),
        })
    }

    fn poll(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        Poll::Pending
    }
}

/// Presents the shared port to a folder's swarm as a listener of its own.
struct Inbox {
    id: Option<ListenerId>,
    arrivals: mpsc::Receiver<Arrival>,
    states: WatchStream<HostState>,
    wanted: BTreeSet<Multiaddr>,
    reported: BTreeSet<Multiaddr>,
    upgrader: Upgrader,
}

impl Transport for Inbox {
    type Output = Connection;
    type Error = io::Error;
    type ListenerUpgrade = Ready<io::Result<Connection>>;
    type Dial = Ready<io::Result<Connection>>;

    fn listen_on(&mut self, id: ListenerId, address: Multiaddr) -> Result<(), TransportError<io::Error>> {
        if !address.is_empty() {
            return Err(TransportError::MultiaddrNotSupported(address));
        }
        self.id = Some(id);
        Ok(())
    }

    fn remove_listener(&mut self, _: ListenerId) -> bool {
        false
    }

    fn dial(&mut self, address: Multiaddr, _: DialOpts) -> Result<Self::Dial, TransportError<io::Error>> {
        Err(TransportError::MultiaddrNotSupported(address))
    }

    fn poll(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<TransportEvent<Self::ListenerUpgrade, io::Error>> {
        let Some(listener_id) = self.id else {
            return Poll::Pending;
        };
        while let Poll::Ready(Some(state)) = self.states.poll_next_unpin(cx) {
            self.wanted = state.listening;
        }
        if let Some(listen_addr) = self.reported.difference(&self.wanted).next().cloned() {
            self.reported.remove(&listen_addr);
            return Poll::Ready(TransportEvent::AddressExpired {
                listener_id,
                listen_addr,
            });
        }
        if let Some(listen_addr) = self.wanted.difference(&self.reported).next().cloned() {
            self.reported.insert(listen_addr.clone());
            return Poll::Ready(TransportEvent::NewAddress {
                listener_id,
                listen_addr,
            });
        }
        let Poll::Ready(Some(arrival)) = self.arrivals.poll_recv(cx) else {
            return Poll::Pending;
        };
        let (local_addr, send_back_addr) = match arrival.endpoint.clone() {
            ConnectedPoint::Listener {
                local_addr,
                send_back_addr,
            } => (local_addr, send_back_addr),
            ConnectedPoint::Dialer { address, .. } => (Multiaddr::empty(), address),
        };
        Poll::Ready(TransportEvent::Incoming {
            listener_id,
            upgrade: ready(Ok(self.upgrader.adopt(arrival))),
            local_addr,
            send_back_addr,
        })
    }
}
