//! The network service of one folder: a task that owns its libp2p swarm, commands in, events out. The folders of a device share
//! the listening port, mDNS and port mapping (`host`), and each connection belongs to one of them (`routing`).
//!
//! TCP, TLS and yamux; mDNS finds devices on the local network, addresses given by hand reach the rest, and
//! members share the addresses of members. The protocols: `/p2p-sync/ledger/1` (requests about
//! the ledger), `/p2p-sync/content/1` (streams of chunks), `/p2p-sync/delta/1` (what changed in a content),
//! `/p2p-sync/addresses/1`, `/p2p-sync/offer`, `/p2p-sync/summary/1` and gossip (hints of new events) are for members only:
//! they are not offered to other peers (`gate`).
//! `/p2p-sync/join/1` is open to all, within narrow limits; `/p2p-sync/lan/1` exists
//! only if the local network is trusted. `/p2p-sync/seen/1` is offered only by relays.
//!
//! A connection's permissions are fixed when it is established. When a device's membership changes, its
//! connections are closed after the current exchange ([`REGATE_PATIENCE`] at most) and reopened. Until then,
//! messages from a former member are dropped. Each side decides independently: if the peer does not consider
//! this device a member, requests fail, and the engine proves its membership over the join protocol.
//!
//! The task never waits for the event loop: when its outbox is full it stops polling the swarm, so that back-pressure
//! reaches the peers, and still takes commands, so that the two cannot wait for each other.
//!
//! Nothing here need survive a crash: requests are retried. Addresses at which members answered are stored
//! (`book`), so that two members find each other without the third that shared them.

mod address;
mod announcer;
mod behaviour;
mod book;
mod codec;
mod convert;
mod dial_log;
mod dialer;
mod executor;
mod forwarded;
mod forwarder;
mod fused;
#[cfg(test)]
#[path = "../../../fuzz/replay.rs"]
mod fuzz_replay;
mod gate;
mod host;
mod identity;
mod keep_alive;
mod line;
mod links;
mod muxer;
mod offers;
mod omitted;
mod own;
mod pace;
mod pending;
mod port;
mod pulse;
mod relays;
mod router;
mod routing;
mod secure;
mod service;
mod short_queue;
mod sockets;
mod streams;
#[cfg(test)]
mod tests;
mod transport;
mod turns;
mod upgrade;

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use libp2p::{Multiaddr, Stream};
use p2p_sync_core::engine::{GossipMessage, InboundId, Request, RequestFailed, RequestId, Response};
use p2p_sync_core::ids::{DeviceId, GroupId};
use tokio::sync::{mpsc, watch};

pub use address::{Reach, is_relayed};
pub use behaviour::{
    ADDRESSES_PROTOCOL, CONTENT_PROTOCOL, DELTA_PROTOCOL, JOIN_PROTOCOL, LAN_PROTOCOL, LEDGER_PROTOCOL,
    REQUEST_TIMEOUT,
};
pub use codec::{MAX_JOIN_REQUEST, MAX_JOIN_RESPONSE, MAX_LEDGER_REQUEST, MAX_LEDGER_RESPONSE};
pub use convert::ConvertError;
pub use dial_log::{DialFailure, DialLog, Identity, RelayHealth, RelayState};
pub use forwarded::{Around, Duplex};
pub use forwarder::{ForwardError, forward, relay_transport};
pub use fused::Fused;
pub use host::{Attachment, Host, HostConfig, HostTask};
pub use identity::unchecked_peer_of;
pub use identity::{IdentityError, device_of, peer_of};
pub use offers::{Message as OfferMessage, Offer, Received as ReceivedOffer};
pub use omitted::Omitted;
pub use port::with_port;
pub use routing::Slot;
pub use service::Summaries;
pub use service::pausing::{Halt, Markers};
pub use service::{NetworkService, REGATE_PATIENCE};
pub use streams::{OpenError, StreamOpener};

/// Commands that wait for the task; it takes them at once, so this only evens out bursts.
pub const COMMAND_QUEUE: usize = 256;
/// Events that wait for the event loop; when it is full the swarm is not polled.
pub const EVENT_QUEUE: usize = 256;

/// The settings of the network.
#[derive(Clone)]
pub struct NetworkConfig {
    /// The device's Ed25519 secret key.
    pub secret: [u8; 32],
    /// Addresses to listen on; port 0 is any free one.
    pub listen: Vec<Multiaddr>,
    /// Whether to listen on a free port when the one in [`Self::listen`] is taken.
    pub fallback_port: bool,
    /// Whether to find devices, and be found, on the local network.
    pub mdns: bool,
    /// Whether devices of the local network receive the group, and are asked for theirs.
    pub trust_lan: bool,
}

impl std::fmt::Debug for NetworkConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NetworkConfig")
            .field("listen", &self.listen)
            .field("fallback_port", &self.fallback_port)
            .field("mdns", &self.mdns)
            .field("trust_lan", &self.trust_lan)
            .finish_non_exhaustive()
    }
}

/// Commands for the network.
#[derive(Debug)]
pub enum NetworkCommand {
    /// Ask a connected device; answered by one [`NetworkEvent::Response`], at once if it is not connected.
    Request {
        /// Whom.
        to: DeviceId,
        /// Named again in the response.
        id: RequestId,
        /// The request.
        request: Request,
    },
    /// Answer a [`NetworkEvent::Request`]. Too late an answer is dropped.
    Respond {
        /// The request that is answered.
        id: InboundId,
        /// The answer.
        response: Response,
    },
    /// Broadcast to the connected members.
    Gossip(GossipMessage),
    /// Replace the members; connections whose rights change are made anew.
    Members(BTreeSet<DeviceId>),
    /// The answer to the local network, if it is trusted; before the first such command there is none.
    Announce {
        /// `None` while waiting for a group.
        group: Option<GroupId>,
    },
    /// Dial at once all that mDNS lists and all that is to be dialled, members or not.
    SeekLan,
    /// Keep dialling an address until a device that answers there is connected. A `/p2p/…` at its end is checked;
    /// without it any device is accepted.
    Dial {
        /// The address, in a form that [`p2p_sync_daemon_support::address::parse_address`] accepts.
        address: String,
    },
    /// Stop dialling an address; connections stay.
    Forget {
        /// The address as given.
        address: String,
    },
    /// Close all connections of a device. They may be made again.
    Disconnect(DeviceId),
    /// End [`NetworkService::run`].
    Shutdown,
}

/// An event of the network.
#[derive(Debug)]
pub enum NetworkEvent {
    /// Connections are accepted at this address.
    Listening(Multiaddr),
    /// The machine has lost an address: no connections are accepted there any more.
    NotListening(Multiaddr),
    /// No connections are accepted (any more) at an address; the others are not affected.
    ListenFailed {
        /// The address as configured.
        address: Multiaddr,
        /// The error of the operating system.
        reason: String,
    },
    /// A device is connected. Comes with its first connection, and again when `member`, `local` or `near` has become
    /// true since, or a direct connection has replaced one through another device or the reverse, or the device has
    /// reconnected before its old connection was found dead; between two of them with less, there is a
    /// [`NetworkEvent::Disconnected`].
    Connected {
        /// The device; proven by the handshake.
        device: DeviceId,
        /// The other end of the connection, for people.
        address: String,
        /// Whether mDNS lists the device.
        local: bool,
        /// Whether it does, or the other end's address is one of a local network or of this machine.
        near: bool,
        /// Whether members' protocols can be used; the other side may still refuse them.
        member: bool,
    },
    /// The last connection of a device is gone.
    Disconnected {
        /// The peer.
        device: DeviceId,
    },
    /// A device asks; to be answered with [`NetworkCommand::Respond`] within [`REQUEST_TIMEOUT`].
    Request {
        /// The sender. A request that is not [`Request::is_join`] comes from a member.
        from: DeviceId,
        /// To be named in the answer.
        id: InboundId,
        /// The request.
        request: Request,
    },
    /// A device answered, or did not.
    Response {
        /// The request.
        id: RequestId,
        /// The answer.
        result: Result<Response, RequestFailed>,
    },
    /// A member broadcast something.
    Gossip {
        /// The neighbour that passed it on; a member.
        from: DeviceId,
        /// Its message.
        message: GossipMessage,
    },
    /// A device found by mDNS has announced its group, or a change of it. Only if the local network is trusted.
    LanPeer {
        /// The device that was found.
        device: DeviceId,
        /// `None`: it waits for a group.
        group: Option<GroupId>,
    },
    /// A member opened a stream of content.
    Stream {
        /// The peer that opened the stream.
        from: DeviceId,
        /// The stream.
        stream: Stream,
    },
}

/// The ends that the rest of the daemon holds.
#[derive(Debug)]
pub struct NetworkHandle {
    /// To the task; [`COMMAND_QUEUE`].
    pub commands: mpsc::Sender<NetworkCommand>,
    /// From the task; [`EVENT_QUEUE`].
    pub events: mpsc::Receiver<NetworkEvent>,
    /// Opens streams of content.
    pub streams: StreamOpener,
    /// The other ends of each connected device's connections.
    pub ends: watch::Receiver<Ends>,
}

/// The IP addresses at which each connected device is seen.
pub type Ends = BTreeMap<DeviceId, BTreeSet<IpAddr>>;

/// The error because of which the network cannot be used.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum NetworkError {
    /// The secret key is unusable.
    #[error("The device's key cannot be used")]
    Identity(#[from] IdentityError),
    /// TLS could not be set up.
    #[error("Cannot set up encryption")]
    Tls(#[source] rustls::Error),
    /// Gossip could not be set up.
    #[error("Cannot set up gossip")]
    Gossip,
    /// Streams could not be set up.
    #[error("Cannot accept content streams")]
    Streams,
    /// The task of a connection panicked, so the service must be replaced.
    #[error("A connection crashed")]
    ConnectionPanicked,
    /// The system gave no randomness.
    #[error("Cannot get random bytes from the operating system")]
    Random(#[source] getrandom::Error),
}

/// Wakes those who watch a value only if it has changed.
fn publish<T: PartialEq>(watched: &watch::Sender<T>, value: T) {
    watched.send_if_modified(|known| {
        let is_changed = *known != value;
        *known = value;
        is_changed
    });
}
