//! The network task's main loop and command handling. Swarm events are handled in `service/inbound`, and
//! dialing in `service/dialing`.

mod dial_errors;
mod dialing;
mod hosting;
mod inbound;
mod moving;
mod outbound;
pub(crate) mod pausing;
mod relaying;
mod sharing;
mod summaries;
mod ticks;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::future::poll_fn;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use futures::{StreamExt, stream};
use libp2p::{Multiaddr, PeerId, Stream, Swarm, relay};
use p2p_sync_core::engine::{Request, RequestId};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_daemon_support::address::parse_address;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use self::dialing::Lookup;
use self::sharing::Sharing;
pub use self::summaries::Summaries;
use self::ticks::Ticks;
use super::behaviour::{
    Behaviour, CONTENT_PROTOCOL, DELTA_PROTOCOL, OFFER_PROTOCOL, OFFER_PROTOCOL_V1, build_swarm,
};
use super::book::Book;
use super::codec::LanQuestion;
use super::dialer::Dialer;
use super::executor::Executor;
use super::forwarded::{Around, Forwarding};
use super::host::{Attachment, Host, HostConfig, HostState, HostTask};
use super::identity::{keypair_of, peer_of};
use super::line::Alarm;
use super::links::{Links, Reported};
use super::offers::{self, Received};
use super::own::OwnAddresses;
use super::pending::Pending;
use super::relays::Relays;
use super::routing::Slot;
use super::sockets::Sockets;
use super::streams::{STREAM_QUEUE, StreamOpener, accept};
use super::transport::{self, PunchPort};
use super::turns::Turns;
use super::upgrade::{Owner, Upgrader};
use super::{
    COMMAND_QUEUE, EVENT_QUEUE, Ends, NetworkCommand, NetworkConfig, NetworkError, NetworkEvent,
    NetworkHandle, port, publish,
};
use crate::DialLog;

/// How long an exchange that is under way may keep a connection open whose rights have changed.
pub const REGATE_PATIENCE: Duration = Duration::from_secs(5);
/// A connection is not closed sooner than this after an answer was sent: when the end of the connection arrives
/// together with the answer, libp2p drops the answer unread.
const ANSWER_LINGER: Duration = Duration::from_millis(500);
/// A device of the trusted local network that is no member is asked this often for its group.
const LAN_QUESTION_INTERVAL: Duration = Duration::from_secs(2);

/// Members that are named to newcomers: enough for one of them to be on.
const MAX_DOORS: usize = 3;

/// The task that owns the swarm.
pub struct NetworkService {
    swarm: Swarm<Behaviour>,
    executor: Executor,
    commands: mpsc::Receiver<NetworkCommand>,
    events: mpsc::Sender<NetworkEvent>,
    /// Events that did not fit; the swarm rests until it is empty. A command adds at most one, so this is bounded by
    /// how many commands the event loop sends while it takes no events.
    backlog: VecDeque<NetworkEvent>,
    streams: mpsc::Receiver<(PeerId, Stream)>,
    stream_queue: mpsc::Sender<(PeerId, Stream)>,
    open: watch::Sender<BTreeSet<PeerId>>,
    ends: watch::Sender<Ends>,
    doors: watch::Sender<Vec<Multiaddr>>,
    slot: Slot,
    markers: watch::Sender<pausing::Markers>,
    /// Keeps the protocols of the markers on offer.
    marker_streams: Vec<libp2p_stream::IncomingStreams>,
    /// The number of ticks that still repeat the markers.
    marker_repeats: u8,
    host: watch::Receiver<HostState>,
    /// The last state of the host that was applied.
    host_state: HostState,
    /// The host, if no other folder shares it.
    own_host: Option<HostTask>,
    punch_port: PunchPort,
    /// The public IPv4 address at which another device last saw this one.
    seen_at: Option<Multiaddr>,
    /// Takes the offers of other folders.
    offers: Option<mpsc::Sender<Received>>,
    own: OwnAddresses,
    dialer: Dialer,
    dial_log: DialLog,
    sharing: Sharing,
    summaries: Summaries,
    ticks: Ticks,
    book: Option<Book>,
    lookups: JoinSet<Lookup>,
    links: Links,
    /// `None` if nobody is reached through others, and nobody through this device.
    relays: Option<Relays>,
    /// Until [`Self::with_relaying`] puts it to use.
    relay_client: Option<relay::client::Behaviour>,
    forwarding: Forwarding,
    sockets: Sockets,
    /// While this machine changes its network.
    moving_until: Option<Instant>,
    pending: Pending,
    turns: Turns<(RequestId, Request)>,
    /// `None` until there is an answer.
    announced: Option<Option<GroupId>>,
    /// Groups that devices of the local network announced.
    lan_groups: BTreeMap<PeerId, Option<GroupId>>,
    next_lan_question: Instant,
}

impl std::fmt::Debug for NetworkService {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NetworkService")
            .field("peer", self.swarm.local_peer_id())
            .finish_non_exhaustive()
    }
}

impl NetworkService {
    /// Sets everything up, with a port of its own; nothing is listened to or dialled before [`Self::run`]. Needs a running tokio
    /// runtime.
    ///
    /// # Errors
    /// [`NetworkError`]. A machine without multicast is not an error: mDNS is left out with a warning.
    pub fn new(config: NetworkConfig) -> Result<(Self, NetworkHandle), NetworkError> {
        let (host, task) = Host::new(HostConfig {
            secret: config.secret,
            listen: config.listen,
            fallback_port: config.fallback_port,
            port_file: None,
            mdns: config.mdns,
            map_port: false,
        })?;
        let (mut service, handle) = Self::attached(config.secret, config.trust_lan, &host.attach(true))?;
        service.own_host = Some(task);
        Ok((service, handle))
    }

    /// Like [`Self::new`], at a port that is shared with other folders.
    pub fn attached(
        secret: [u8; 32],
        trust_lan: bool,
        attachment: &Attachment,
    ) -> Result<(Self, NetworkHandle), NetworkError> {
        let keypair = keypair_of(secret)?;
        let (sockets, forwarding, punch_port) =
            (Sockets::default(), Forwarding::default(), PunchPort::default());
        let owner = Owner::Folder(attachment.slot.clone());
        let upgrader = Upgrader::new(&keypair, owner, sockets.clone(), forwarding.clone())?;
        let (circuits, relay_client) = relay::client::new(keypair.public().to_peer_id());
        let transport = transport::of_folder(attachment, upgrader, circuits, punch_port.clone());
        let executor = Executor::default();
        let mut swarm = build_swarm(&keypair, trust_lan, transport, executor.clone())?;
        swarm
            .listen_on(Multiaddr::empty())
            .map_err(|_| NetworkError::Streams)?;
        let seed = getrandom::u64().map_err(NetworkError::Random)?;
        let dialer = Dialer::new(*swarm.local_peer_id(), seed);
        let (command_sender, commands) = mpsc::channel(COMMAND_QUEUE);
        let (events, event_receiver) = mpsc::channel(EVENT_QUEUE);
        let (stream_queue, streams) = mpsc::channel(STREAM_QUEUE);
        let (open, open_receiver) = watch::channel(BTreeSet::new());
        let (ends, ends_receiver) = watch::channel(Ends::new());
        let mut service = Self {
            swarm,
            executor,
            commands,
            events,
            backlog: VecDeque::new(),
            streams,
            stream_queue,
            open,
            ends,
            doors: watch::Sender::default(),
            slot: attachment.slot.clone(),
            markers: watch::Sender::default(),
            marker_streams: Vec::new(),
            marker_repeats: 0,
            host: attachment.host.state(),
            host_state: HostState::default(),
            own_host: None,
            punch_port,
            seen_at: None,
            offers: None,
            own: OwnAddresses::default(),
            dialer,
            dial_log: DialLog::default(),
            sharing: Sharing::default(),
            summaries: Summaries::pair().0,
            ticks: Ticks::new(Instant::now(), SystemTime::now()),
            book: None,
            lookups: JoinSet::new(),
            links: Links::default(),
            relays: None,
            relay_client: Some(relay_client),
            forwarding,
            sockets,
            moving_until: None,
            pending: Pending::default(),
            turns: Turns::default(),
            announced: None,
            lan_groups: BTreeMap::new(),
            next_lan_question: Instant::now(),
        };
        let control = service
            .swarm
            .behaviour_mut()
            .members
            .inner_mut()
            .streams
            .new_control();
        let handle = NetworkHandle {
            commands: command_sender,
            events: event_receiver,
            streams: StreamOpener::new(control, open_receiver),
            ends: ends_receiver,
        };
        Ok((service, handle))
    }

    /// Has the router forward the port of a service made by [`Self::new`], for as long as it runs.
    #[must_use]
    pub fn with_port_mapping(mut self) -> Self {
        if let Some(host) = &mut self.own_host {
            host.config.map_port = true;
        }
        self
    }

    pub fn with_offers(mut self, offers: mpsc::Sender<Received>) -> Self {
        self.offers = Some(offers);
        self
    }

    pub fn slot(&self) -> Slot {
        self.slot.clone()
    }

    /// Puts something around each stream whose bytes this device forwards between others, such as its limits.
    pub fn set_around_forwarded(&self, around: Around) {
        self.forwarding.set(around);
    }

    /// Has it write down where members can be reached, and take up what an earlier run wrote. A file that cannot be read is as
    /// none: it holds nothing that would not be learned again.
    #[must_use]
    pub fn with_address_book(mut self, path: PathBuf) -> Self {
        let book = Book::new(path);
        for (peer, word, address) in book.read() {
            self.dialer.remember(peer, word, &address);
        }
        self.book = Some(book);
        self
    }

    /// Returns the members that a newcomer can reach on the Internet, each with an address: a ticket names them if this device is
    /// not reachable itself.
    #[must_use]
    pub fn doors(&self) -> watch::Receiver<Vec<Multiaddr>> {
        self.doors.subscribe()
    }

    /// Runs until [`NetworkCommand::Shutdown`], or until either end of the handle is dropped. All connections are
    /// closed then.
    ///
    /// # Errors
    /// [`NetworkError::Streams`] if streams cannot be accepted; [`NetworkError::ConnectionPanicked`].
    ///
    /// # Cancel safety
    /// Dropping the future closes all connections without notice to the peers; nothing durable is lost.
    pub async fn run(mut self) -> Result<(), NetworkError> {
        let mut control = self
            .swarm
            .behaviour_mut()
            .members
            .inner_mut()
            .streams
            .new_control();
        let mut accept_all = |protocol| control.accept(protocol).map_err(|_| NetworkError::Streams);
        let incoming = stream::select(accept_all(CONTENT_PROTOCOL)?, accept_all(DELTA_PROTOCOL)?);
        let mut acceptors = JoinSet::new();
        acceptors.spawn(accept(incoming, self.stream_queue.clone()));
        if let Some(sink) = self.offers.take() {
            acceptors.spawn(offers::receive(
                accept_all(OFFER_PROTOCOL_V1)?,
                offers::Message::from_v1,
                sink.clone(),
            ));
            acceptors.spawn(offers::receive(
                accept_all(OFFER_PROTOCOL)?,
                offers::Message::from_v2,
                sink,
            ));
        }
        let (stop_host, host_stopped) = tokio::sync::oneshot::channel::<()>();
        let own_host = self.own_host.take();
        let own_host = own_host.map(|host| tokio::spawn(host.run(async { drop(host_stopped.await) })));
        let restart = self.executor.restart_due();
        let result = tokio::select! {
            () = self.run_loop() => Ok(()),
            () = restart => Err(NetworkError::ConnectionPanicked),
        };
        self.close_book().await;
        drop(stop_host);
        if let Some(host) = own_host {
            let _ended = host.await;
        }
        acceptors.shutdown().await;
        result
    }

    async fn run_loop(&mut self) {
        let events = self.events.clone();
        let mut tick = Alarm::default();
        let (mut paused_peers, mut markers) = (self.slot.routing().paused(), self.markers.subscribe());
        self.announce_markers();
        loop {
            let regate = self.links.next_regate();
            let due = self.dialer.next_due().into_iter().chain(regate).min();
            let has_members = self.swarm.behaviour().members.members().next().is_some();
            let next_tick = self
                .ticks
                .next(!has_members && self.links.peers().next().is_none());
            let is_drained = self.backlog.is_empty();
            tokio::select! {
                biased;
                command = self.commands.recv() => match command {
                    None | Some(NetworkCommand::Shutdown) => return,
                    Some(command) => self.handle_command(command),
                },
                permit = events.reserve(), if !is_drained => match (permit, self.backlog.pop_front()) {
                    (Ok(permit), Some(event)) => permit.send(event),
                    (Ok(_), None) => {}
                    (Err(_), _) => return,
                },
                () = poll_fn(|cx| tick.poll_at(Some(next_tick), cx)) => {
                    self.handle_tick();
                    continue;
                }
                Ok(()) = paused_peers.changed() => self.block_paused(),
                Ok(()) = markers.changed() => self.announce_markers(),
                () = sleep_until(due) => self.handle_due(),
                Some((to, summary)) = self.summaries.receiver.recv() => self.send_summary(&to, summary),
                Ok(()) = self.host.changed(), if is_drained => {
                    let state = self.host.borrow_and_update().clone();
                    self.handle_host(state);
                }
                Some(found) = self.lookups.join_next() => self.handle_lookup(found),
                Some((peer, stream)) = self.streams.recv(), if is_drained => self.handle_stream(peer, stream),
                event = self.swarm.select_next_some(), if is_drained => self.handle_swarm_event(event),
            }
            self.ticks.note_activity();
        }
    }

    fn handle_command(&mut self, command: NetworkCommand) {
        match command {
            NetworkCommand::Request { to, id, request } => self.send_request(to, id, request),
            NetworkCommand::Respond { id, response } => self.send_response(id, response),
            NetworkCommand::Gossip(message) => self.publish(message),
            NetworkCommand::Members(members) => self.set_members(&members),
            NetworkCommand::Announce { group } => self.announced = Some(group),
            NetworkCommand::SeekLan => self.dialer.seek(Instant::now()),
            NetworkCommand::Dial { address } => self.add_address(&address),
            NetworkCommand::Forget { address } => {
                if let Ok(address) = parse_address(&address) {
                    self.dialer.remove_given(&address);
                }
            }
            NetworkCommand::Disconnect(device) => {
                if let Ok(peer) = peer_of(&device) {
                    self.close_all(&peer);
                }
            }
            NetworkCommand::Shutdown => {}
        }
    }

    fn set_members(&mut self, members: &BTreeSet<DeviceId>) {
        let local = *self.swarm.local_peer_id();
        let peers: BTreeSet<PeerId> = members
            .iter()
            .filter_map(|device| peer_of(device).ok())
            .filter(|peer| *peer != local)
            .collect();
        let now = Instant::now();
        // The time that a former member has left as a stranger starts now, not at the last tick.
        self.close_expired_strangers(now);
        self.slot.set_members(peers.clone());
        self.dialer.set_members(peers.clone(), now);
        let changed = self.swarm.behaviour_mut().members.set_members(peers);
        self.block_paused();
        self.publish_open();
        for peer in changed {
            if let Some(entry) = self.links.get_mut(&peer) {
                entry.regate(now + REGATE_PATIENCE);
            }
            if !self.swarm.behaviour().members.is_member(&peer) {
                self.pending.drop_ledger_of(&peer);
            }
            self.regate(&peer);
        }
    }

    /// Closes a peer's connections of the wrong kind, unless an exchange is under way and there is still time.
    fn regate(&mut self, peer: &PeerId) {
        let now = Instant::now();
        let Some(entry) = self.links.get_mut(peer) else {
            return;
        };
        let Some(deadline) = entry.regate_by else {
            return;
        };
        entry.linger_until = entry.linger_until.filter(|until| now < *until);
        let is_in_use = entry.linger_until.is_some() || self.pending.is_busy(peer);
        if is_in_use && now < deadline {
            return;
        }
        let is_member = self.swarm.behaviour().members.is_member(peer);
        for connection in self.links.wrong(peer, is_member) {
            self.swarm.close_connection(connection);
        }
        if let Some(entry) = self.links.get_mut(peer) {
            entry.regate_by = None;
        }
    }

    fn close_all(&mut self, peer: &PeerId) {
        // An error means that there was no connection.
        let _none = self.swarm.disconnect_peer_id(*peer);
    }

    fn handle_due(&mut self) {
        let now = Instant::now();
        for peer in self.links.regating(now) {
            self.regate(&peer);
        }
        self.dial_due(now);
    }

    fn close_expired_strangers(&mut self, now: Instant) {
        let members = &self.swarm.behaviour().members;
        let pending = &self.pending;
        let relays = self.relays.as_ref();
        let is_kept =
            |peer: &PeerId| members.is_member(peer) || relays.is_some_and(|relays| relays.is_relay(peer));
        let expired = self
            .links
            .expired_strangers(is_kept, |peer| pending.is_busy(peer), now);
        for peer in expired {
            tracing::debug!(%peer, "Closing an idle connection to a non-member");
            self.close_all(&peer);
        }
    }

    fn handle_tick(&mut self) {
        let now = Instant::now();
        if self.ticks.tick(now, SystemTime::now()) {
            // Peers drop their connections while this machine is suspended. Sending anything finds that out.
            self.push_addresses();
        }
        self.close_expired_strangers(now);
        self.dialer.set_lobby(self.slot.is_lobby());
        self.relay_tick(now);
        self.publish_doors();
        self.share_addresses(now);
        self.repeat_markers();
        self.keep_book(now);
        if now >= self.next_lan_question {
            self.next_lan_question = now + LAN_QUESTION_INTERVAL;
            let peers: Vec<_> = self.links.peers().copied().collect();
            peers.iter().for_each(|peer| self.ask_lan(peer));
        }
    }

    /// Asks a device that mDNS found for its group, if the local network is trusted and it is no member yet.
    fn ask_lan(&mut self, peer: &PeerId) {
        let behaviour = self.swarm.behaviour_mut();
        if !self.dialer.is_discovered(peer) || behaviour.members.is_member(peer) {
            return;
        }
        if let Some(lan) = behaviour.lan.as_mut() {
            lan.send_request(peer, LanQuestion);
        }
    }

    /// Reports the state of a connected peer to the event loop, if it has changed.
    fn report_connected(&mut self, peer: &PeerId) {
        let local = self.dialer.is_discovered(peer);
        let member = self.swarm.behaviour().members.is_member(peer);
        if self.is_relay(peer) && !member {
            return;
        }
        let Some(entry) = self.links.get_mut(peer) else {
            return;
        };
        let open = entry.links.values().filter(|link| link.is_open && member);
        let open = open.min_by_key(|link| link.is_relayed());
        let reported = entry.reported.unwrap_or_default();
        let current = Reported {
            member: reported.member || open.is_some(),
            local: reported.local || local,
            ..reported
        };
        let Some(link) = open.or_else(|| entry.links.values().next()) else {
            return;
        };
        let near = current.local || entry.links.values().any(|link| port::is_local(&link.address));
        let current = Reported {
            near: reported.near || near,
            relayed: link.is_relayed(),
            ..current
        };
        let address = link.address.to_string();
        if !std::mem::take(&mut entry.has_reconnected) && entry.reported == Some(current) {
            return;
        }
        entry.reported = Some(current);
        let device = entry.device;
        self.emit(NetworkEvent::Connected {
            device,
            address,
            local: current.local,
            near: current.near,
            member: current.member,
        });
    }

    /// Has tickets name the members that a newcomer can reach.
    fn publish_doors(&mut self) {
        let members = self.dialer.public_members().into_iter().take(MAX_DOORS);
        let doors: Vec<Multiaddr> = members.flatten().collect();
        publish(&self.doors, doors);
    }

    /// Lets others know who is connected, and the stream opener who is so as a member.
    fn publish_open(&mut self) {
        self.ends.send_replace(self.links.ends());
        let members = &self.swarm.behaviour().members;
        let open: BTreeSet<PeerId> = self
            .links
            .peers()
            .filter(|peer| members.is_member(peer) && members.is_open(peer))
            .copied()
            .collect();
        publish(&self.open, open);
    }

    fn emit(&mut self, event: NetworkEvent) {
        self.backlog.push_back(event);
    }
}

async fn sleep_until(due: Option<Instant>) {
    match due {
        Some(due) => tokio::time::sleep_until(due).await,
        None => std::future::pending().await,
    }
}
