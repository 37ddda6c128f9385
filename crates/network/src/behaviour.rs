//! Configures the libp2p behaviours. This is the only place that lists the protocols open to non-members.

#![expect(
    unreachable_code,
    reason = "the derived `NetworkBehaviour` wraps events of type `Infallible`"
)]

use std::num::NonZeroU32;
use std::time::Duration;

use libp2p::allow_block_list::{self, BlockedPeers};
use libp2p::connection_limits::ConnectionLimits;
use libp2p::core::muxing::StreamMuxerBox;
use libp2p::core::transport::Boxed;
use libp2p::core::upgrade::Version;
use libp2p::gossipsub::{self, IdentTopic, MessageAuthenticity, MessageId, ValidationMode};
use libp2p::identity::Keypair;
use libp2p::request_response::{self, ProtocolSupport};
use libp2p::swarm::NetworkBehaviour;
use libp2p::swarm::behaviour::toggle::Toggle;
use libp2p::{PeerId, StreamProtocol, Swarm, connection_limits, dcutr, identify, relay, swarm};
use p2p_sync_core::engine::GossipMessage;
use p2p_sync_core::merkle;
use p2p_sync_proto::peer::v1 as wire;
use prost::Message;

use super::NetworkError;
use super::codec::{
    AddressesExchange, FrameCodec, JoinExchange, LanExchange, LedgerExchange, SeenExchange, SummaryExchange,
};
use super::convert::gossip_from_wire;
use super::executor::Executor;
use super::gate::Gated;
use super::turns::MAX_UNDER_WAY;

/// Heads, pulls and pushes; members only.
pub const LEDGER_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/ledger/1");
/// Joining and presenting; anybody.
pub const JOIN_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/join/1");
/// "Which group are you in?"; only with a trusted local network.
pub const LAN_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/lan/1");
/// Addresses of members; members only.
pub const ADDRESSES_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/addresses/1");
/// "Where do you see me?"; relays answer it, and devices only ask.
const SEEN_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/seen/1");
/// Streams of chunks; members only.
pub const CONTENT_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/content/1");
/// Streams of pieces, to find out what changed in a content; members only.
pub const DELTA_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/delta/1");

/// Which members are in sync; members only.
const SUMMARY_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/summary/1");
/// Carries nothing. It is offered while the folder is paused, which members learn through identify.
pub(super) const PAUSED_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/paused/1");
/// The same for a folder that needs its user before it can apply all changes.
pub(super) const BLOCKED_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/blocked/1");
/// Offers of other folders; members only.
pub(super) const OFFER_PROTOCOL: StreamProtocol = StreamProtocol::new("/p2p-sync/offer/2");
pub(super) const OFFER_PROTOCOL_V1: StreamProtocol = StreamProtocol::new("/p2p-sync/offer/1");

/// How long a peer may take over a request; one about the ledger may take longer while its bytes move, see `codec`.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a request about the ledger may take in all: the largest page at 5 kB/s.
const LEDGER_TIMEOUT: Duration = Duration::from_secs(15 * 60);

/// All behaviours. The limits come first: a denied connection must not have reached another behaviour.
#[derive(NetworkBehaviour)]
pub(super) struct Behaviour {
    limits: connection_limits::Behaviour,
    pub(super) paused: allow_block_list::Behaviour<BlockedPeers>,
    /// Not for members only, since a device may be reached through one that is none. It forwards nothing itself.
    pub(super) relay_client: Toggle<relay::client::Behaviour>,
    pub(super) members: Gated<MemberBehaviour>,
    pub(super) join: request_response::Behaviour<FrameCodec<JoinExchange>>,
    pub(super) lan: Toggle<request_response::Behaviour<FrameCodec<LanExchange>>>,
    pub(super) seen: Seen,
}

/// The behaviours for members only.
#[derive(NetworkBehaviour)]
pub(super) struct MemberBehaviour {
    pub(super) ledger: request_response::Behaviour<FrameCodec<LedgerExchange>>,
    pub(super) addresses: request_response::Behaviour<FrameCodec<AddressesExchange>>,
    pub(super) summaries: request_response::Behaviour<FrameCodec<SummaryExchange>>,
    pub(super) gossip: gossipsub::Behaviour,
    pub(super) streams: libp2p_stream::Behaviour,
    pub(super) identify: identify::Behaviour,
    /// Forwards connections between members.
    pub(super) relay: Toggle<relay::Behaviour>,
    /// Replaces forwarded connections by direct ones, through the routers of both sides.
    pub(super) punch: Toggle<dcutr::Behaviour>,
}

/// Asks relays where they see this device, or answers.
pub(super) type Seen = request_response::Behaviour<FrameCodec<SeenExchange>>;

pub(super) fn seen(support: ProtocolSupport) -> Seen {
    Seen::new([(SEEN_PROTOCOL, support)], rpc_config(MAX_SEEN_STREAMS))
}

/// Returns the topic of all broadcasts. It needs no group in its name: only members of one group are subscribed to each
/// other.
pub(super) fn topic() -> IdentTopic {
    IdentTopic::new("p2p-sync/events/1")
}

/// Builds the swarm. Needs a running tokio runtime.
pub(super) fn build_swarm(
    keypair: &Keypair,
    trust_lan: bool,
    transport: Boxed<(PeerId, StreamMuxerBox)>,
    executor: Executor,
) -> Result<Swarm<Behaviour>, NetworkError> {
    let behaviour = build_behaviour(trust_lan, keypair)?;
    // The opener of a stream sends at once: negotiating its protocol first would cost each request another round trip.
    let swarm_config = swarm::Config::with_executor(executor)
        .with_substream_upgrade_protocol_override(Version::V1Lazy)
        .with_idle_connection_timeout(IDLE_TIMEOUT);
    let local = keypair.public().to_peer_id();
    Ok(Swarm::new(transport, behaviour, local, swarm_config))
}

/// Idle connections are the normal state of a folder in sync. Strangers are closed by the service's own rule, and dead
/// lines fail by themselves, so this is only what catches a mistake in those.
const IDLE_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// Changed addresses are pushed, so asking for them again is only a safety net.
const IDENTIFY_INTERVAL: Duration = Duration::from_secs(6 * 3600);
/// The heartbeat only repairs the mesh; announcements are forwarded as they arrive. libp2p's default is one second.
const GOSSIP_HEARTBEAT: Duration = Duration::from_secs(10);
/// The number of peers to which a device forwards announcements, at least. It accepts up to twelve.
const GOSSIP_MESH: usize = 4;
/// Handshakes under way at a time, each way; further ones are refused and have to be retried.
const MAX_PENDING: u32 = 32;
/// Connections of one peer: both sides may dial at once, directly and through others, and what a crashed peer leaves lingers
/// until its line is dead.
const MAX_PER_PEER: u32 = 8;
/// Connections in all: more members than any group is meant to have.
pub(super) const MAX_CONNECTIONS: u32 = 512;
/// Requests under way on one connection, both ways together; neither side sends more than its share, see `turns`.
const MAX_LEDGER_STREAMS: usize = 32;
const _: () = assert!(2 * MAX_UNDER_WAY < MAX_LEDGER_STREAMS);
/// Joins under way on one connection: one, and one that presents itself at the same time, each way.
const MAX_JOIN_STREAMS: usize = 4;
/// Questions about the group under way on one connection, each way.
const MAX_LAN_STREAMS: usize = 4;
/// Questions to a relay under way on one connection; a device asks once.
const MAX_SEEN_STREAMS: usize = 2;
/// Address messages in flight on one connection; each side sends one at a time.
const MAX_ADDRESSES_STREAMS: usize = 4;
/// Summaries in flight on one connection; further ones are dropped.
const MAX_SUMMARY_STREAMS: usize = 8;
/// Bytes of a broadcast. A header that does not fit is not broadcast: gossip is a hint. The limit is 8 KiB, topic and
/// lengths included.
pub(super) const MAX_GOSSIP: usize = (8 << 10) - 64;
/// What libp2p calls the size of a broadcast is the size of all that has come and is not taken apart yet: the rest of one
/// broadcast and 8 KiB more. Were it less, broadcasts that pile up in a pause of the line would end all later ones.
const MAX_GOSSIP_READ: usize = 64 << 10;

fn build_behaviour(trust_lan: bool, keypair: &Keypair) -> Result<Behaviour, NetworkError> {
    let limits = ConnectionLimits::default()
        .with_max_pending_incoming(Some(MAX_PENDING))
        .with_max_pending_outgoing(Some(MAX_PENDING))
        .with_max_established(Some(MAX_CONNECTIONS))
        .with_max_established_per_peer(Some(MAX_PER_PEER));
    let join = request_response::Behaviour::new(
        [(JOIN_PROTOCOL, ProtocolSupport::Full)],
        rpc_config(MAX_JOIN_STREAMS),
    );
    let lan = trust_lan.then(|| {
        request_response::Behaviour::new(
            [(LAN_PROTOCOL, ProtocolSupport::Full)],
            rpc_config(MAX_LAN_STREAMS),
        )
    });
    Ok(Behaviour {
        limits: connection_limits::Behaviour::new(limits),
        paused: allow_block_list::Behaviour::default(),
        relay_client: Toggle::from(None),
        members: Gated::new(build_member_behaviour(keypair)?),
        join,
        lan: Toggle::from(lan),
        seen: seen(ProtocolSupport::Outbound),
    })
}

fn build_member_behaviour(keypair: &Keypair) -> Result<MemberBehaviour, NetworkError> {
    let ledger = request_response::Behaviour::new(
        [(LEDGER_PROTOCOL, ProtocolSupport::Full)],
        rpc_config(MAX_LEDGER_STREAMS).with_request_timeout(LEDGER_TIMEOUT),
    );
    let addresses = request_response::Behaviour::new(
        [(ADDRESSES_PROTOCOL, ProtocolSupport::Full)],
        rpc_config(MAX_ADDRESSES_STREAMS),
    );
    let summaries = request_response::Behaviour::new(
        [(SUMMARY_PROTOCOL, ProtocolSupport::Full)],
        rpc_config(MAX_SUMMARY_STREAMS),
    );
    let gossip = gossipsub::ConfigBuilder::default()
        .heartbeat_interval(GOSSIP_HEARTBEAT)
        .mesh_n_low(GOSSIP_MESH)
        .mesh_n(GOSSIP_MESH)
        // Comparing heads finds what the mesh missed, so recent announcements are not advertised as well.
        .history_gossip(0)
        .history_length(2)
        .validation_mode(ValidationMode::Anonymous)
        .validate_messages()
        .message_id_fn(message_id)
        .max_transmit_size(MAX_GOSSIP_READ)
        .build()
        .map_err(|_| NetworkError::Gossip)?;
    let mut gossip = gossipsub::Behaviour::new(MessageAuthenticity::Anonymous, gossip)
        .map_err(|_| NetworkError::Gossip)?;
    gossip.subscribe(&topic()).map_err(|_| NetworkError::Gossip)?;
    let identify = identify::Config::new("p2p-sync/1".to_owned(), keypair.public())
        .with_agent_version(concat!("p2p-sync/", env!("CARGO_PKG_VERSION")).to_owned())
        .with_interval(IDENTIFY_INTERVAL)
        .with_push_listen_addr_updates(true)
        .with_cache_size(0);
    Ok(MemberBehaviour {
        ledger,
        addresses,
        summaries,
        gossip,
        streams: libp2p_stream::Behaviour::new(),
        identify: identify::Behaviour::new(identify),
        relay: Toggle::from(None),
        punch: Toggle::from(None),
    })
}

/// Connections between others that this device forwards at a time: in all, and of one member.
const MAX_CIRCUITS: usize = 64;
const MAX_CIRCUITS_PER_PEER: usize = 16;
/// A forwarded connection ends after so many bytes, both ways together, or after this time, and may be made anew.
const MAX_CIRCUIT_BYTES: u64 = 16 << 30;
const MAX_CIRCUIT_TIME: Duration = Duration::from_secs(12 * 3600);
/// In effect, a reservation lasts as long as its connection. libp2p panics if one expires while it is being renewed. Clients
/// also reject an expiry that is in the past by their own clock.
const RESERVATION_TIME: Duration = Duration::from_secs(10 * 365 * 24 * 3600);
/// Connections that one member may ask for in an hour, refused ones included. A search for an absent member takes one.
const MAX_CIRCUITS_PER_HOUR: NonZeroU32 = NonZeroU32::new(3_600).expect("3 600 is not 0");

/// Returns what forwards connections between others.
pub(super) fn relay_server(local: PeerId, config: relay::Config) -> relay::Behaviour {
    let mut relay = relay::Behaviour::new(local, config);
    // Otherwise it changes with the addresses of this device, and libp2p tells that to forwarded connections, too, whose tasks
    // panic: they have nothing that could be told.
    relay.set_status(Some(relay::Status::Enable));
    relay
}

/// Returns the limits of forwarding.
pub(super) fn relay_config() -> relay::Config {
    let mut config = relay::Config {
        max_reservations: MAX_CONNECTIONS as usize,
        reservation_duration: RESERVATION_TIME,
        max_circuits: MAX_CIRCUITS,
        max_circuits_per_peer: MAX_CIRCUITS_PER_PEER,
        max_circuit_duration: MAX_CIRCUIT_TIME,
        max_circuit_bytes: MAX_CIRCUIT_BYTES,
        ..relay::Config::default()
    };
    // libp2p's are meant for strangers.
    config.reservation_rate_limiters.clear();
    config.circuit_src_rate_limiters.clear();
    config.circuit_src_per_peer(MAX_CIRCUITS_PER_HOUR, Duration::from_secs(1))
}

fn rpc_config(max_streams: usize) -> request_response::Config {
    request_response::Config::default()
        .with_request_timeout(REQUEST_TIMEOUT)
        .with_max_concurrent_streams(max_streams)
}

/// The event's id, so that all copies of an announcement count as one, from whichever peer; for bytes that are no
/// announcement, their hash. Conversion has checked that the id is the header's hash, so it cannot be squatted.
fn message_id(message: &gossipsub::Message) -> MessageId {
    let announced = wire::GossipMessage::decode(message.data.as_slice())
        .ok()
        .and_then(|message| gossip_from_wire(message).ok());
    match announced {
        Some(GossipMessage::EventAnnounced { id, .. }) => MessageId::new(id.as_bytes()),
        None => MessageId::new(&merkle::leaf_hash(&message.data)),
    }
}

#[cfg(test)]
mod tests {
    use std::task::{Context, Waker};

    use libp2p::swarm::FromSwarm;
    use libp2p::swarm::behaviour::ExternalAddrConfirmed;

    use super::*;

    #[tokio::test]
    async fn the_relay_has_nothing_to_tell_connections_when_addresses_change() {
        let mut relay = relay_server(PeerId::random(), relay_config());
        let addr = "/ip4/192.0.2.7/tcp/1".parse().unwrap();
        relay.on_swarm_event(FromSwarm::ExternalAddrConfirmed(ExternalAddrConfirmed {
            addr: &addr,
        }));
        assert!(relay.poll(&mut Context::from_waker(Waker::noop())).is_pending());
    }
}
