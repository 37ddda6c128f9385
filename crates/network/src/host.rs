//! The part of the network that all folders of one key share: the listening port, mDNS and port mapping.
//!
//! The host authenticates inbound connections and passes each to its folder ([`super::routing`]). It never waits for a
//! folder, and publishes everything else as one [`HostState`].

mod discovery;
mod listen;
mod mapping;

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::poll_fn;
use std::io;
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::time::Duration;

use futures::{FutureExt as _, StreamExt as _};
use libp2p::connection_limits::{Behaviour, ConnectionLimits};
use libp2p::identity::Keypair;

use libp2p::swarm::{self, SwarmEvent};
use libp2p::{Multiaddr, PeerId, Swarm, mdns};
use p2p_sync_core::ids::GroupId;
use tokio::sync::watch;

use self::discovery::Discovery;
use self::mapping::Mapping;
use super::NetworkError;
use super::address::ip_of;
use super::announcer::Announcer;
use super::forwarded::Forwarding;
use super::identity::keypair_of;
use super::own::{OwnAddresses, own_ip};
use super::port;
use super::routing::{Routing, Slot};
use super::sockets::Sockets;
use super::transport;
use super::upgrade::{Owner, Upgrader};

/// Inbound handshakes at a time, for all folders together; further ones are refused and retried by their dialers.
const MAX_HANDSHAKES: u32 = 128;
/// Addresses found by mDNS that are kept. Its answers can be forged.
const MAX_DISCOVERED: usize = 4096;
const ANNOUNCE_INTERVAL: Duration = Duration::from_secs(1);
/// The time between attempts to bind an unavailable address. The system does not report that a port was freed.
const BIND_INTERVAL: Duration = Duration::from_secs(2);
/// The delay before the host starts again after a panic in a library.
const RESTART_DELAY: Duration = Duration::from_secs(5);

/// The settings of a host.
#[derive(Clone, PartialEq, Eq)]
pub struct HostConfig {
    pub secret: [u8; 32],
    pub listen: Vec<Multiaddr>,
    /// Whether to use another port if the one in `listen` is taken.
    pub fallback_port: bool,
    /// The file that keeps a port which the system chose, so that it stays the same across restarts.
    pub port_file: Option<PathBuf>,
    pub mdns: bool,
    pub map_port: bool,
}

/// What the folders know of the host.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct HostState {
    /// The listen addresses as libp2p reports them.
    pub(super) listening: BTreeSet<Multiaddr>,
    /// The addresses that cannot be listened on, each with the reason.
    pub(super) failed: BTreeSet<(Multiaddr, String)>,
    pub(super) discovered: BTreeSet<(PeerId, Multiaddr)>,
    /// The public address that the router forwards.
    pub(super) mapped: Option<Multiaddr>,
}

/// A handle to a host.
#[derive(Debug, Clone)]
pub struct Host {
    routing: Routing,
    config: watch::Sender<HostConfig>,
    state: watch::Receiver<HostState>,
}

/// A folder's connection to its host.
#[derive(Debug, Clone)]
pub struct Attachment {
    pub(super) host: Host,
    pub slot: Slot,
}

/// The task behind a [`Host`].
#[expect(missing_debug_implementations, reason = "it holds the secret key")]
pub struct HostTask {
    pub(super) config: HostConfig,
    changes: watch::Receiver<HostConfig>,
    keypair: Keypair,
    upgrader: Upgrader,
    state: watch::Sender<HostState>,
}

impl std::fmt::Debug for HostConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("HostConfig").finish_non_exhaustive()
    }
}

impl Host {
    /// Nothing is listened on before [`HostTask::run`].
    ///
    /// # Errors
    /// If the key cannot be used.
    pub fn new(config: HostConfig) -> Result<(Self, HostTask), NetworkError> {
        let keypair = keypair_of(config.secret)?;
        let routing = Routing::default();
        let owner = Owner::Port(routing.clone());
        let upgrader = Upgrader::new(&keypair, owner, Sockets::default(), Forwarding::default())?;
        let (state, view) = watch::channel(HostState::default());
        let (sender, changes) = watch::channel(config.clone());
        let task = HostTask {
            config,
            changes,
            keypair,
            upgrader,
            state,
        };
        Ok((
            Self {
                routing,
                config: sender,
                state: view,
            },
            task,
        ))
    }

    /// Adds a folder. The primary folder answers strangers.
    pub fn attach(&self, is_primary: bool) -> Attachment {
        Attachment {
            host: self.clone(),
            slot: self.routing.add(is_primary),
        }
    }

    /// Restarts the listener if its settings differ. The key must be the same. Connections stay open.
    pub fn configure(&self, config: HostConfig) {
        crate::publish(&self.config, config);
    }

    /// # Errors
    /// If another program has the address's port, or it is privileged.
    pub fn check_port(&self, address: &Multiaddr) -> io::Result<()> {
        let port_of = |address: &Multiaddr| port::socket_of(address).map(|socket| socket.port());
        let is_own = self
            .state
            .borrow()
            .listening
            .iter()
            .any(|own| port_of(own) == port_of(address));
        match port::claim(address) {
            Err(error)
                if !is_own
                    && matches!(
                        error.kind(),
                        io::ErrorKind::AddrInUse | io::ErrorKind::PermissionDenied
                    ) =>
            {
                Err(error)
            }
            _ => Ok(()),
        }
    }

    pub fn has_folders(&self) -> bool {
        !self.routing.is_empty()
    }

    /// Sets the groups of removed folders, which no other folder may join.
    pub fn set_retired(&self, groups: BTreeSet<GroupId>) {
        self.routing.set_retired(groups);
    }

    /// Disconnects these members in all folders, and refuses their connections.
    pub fn set_paused(&self, peers: BTreeSet<PeerId>) {
        self.routing.set_paused(peers);
    }

    pub(super) fn state(&self) -> watch::Receiver<HostState> {
        let mut state = self.state.clone();
        state.mark_changed();
        state
    }
}

impl HostTask {
    /// Runs until `stop` completes, then removes the port mapping.
    pub async fn run(mut self, stop: impl Future<Output = ()>) {
        let (mut stop, mut changes) = (std::pin::pin!(stop), self.changes.clone());
        loop {
            let mut mapping = Mapping::new(&self.config);
            let is_changed = tokio::select! {
                biased;
                () = &mut stop => false,
                Ok(()) = changes.changed() => true,
                () = self.keep_serving(&mut mapping) => false,
            };
            mapping.close().await;
            if !is_changed {
                return;
            }
            self.config = changes.borrow_and_update().clone();
            self.state.send_replace(HostState::default());
        }
    }

    async fn keep_serving(&self, mapping: &mut Mapping) {
        loop {
            let _panicked = AssertUnwindSafe(self.serve(mapping)).catch_unwind().await;
            tracing::error!("The listener crashed; restarting it");
            self.state.send_modify(|state| {
                state.listening.clear();
                state.discovered.clear();
            });
            tokio::time::sleep(RESTART_DELAY).await;
        }
    }

    /// Never returns.
    async fn serve(&self, mapping: &mut Mapping) {
        let mut swarm = self.swarm();
        let mut discovery = match self.config.mdns {
            true => Discovery::start(*swarm.local_peer_id()).await,
            false => Discovery::default(),
        };
        let listen_on = |swarm: &mut Swarm<Behaviour>, address| {
            swarm
                .listen_on(address)
                .map(drop)
                .map_err(|error| error.to_string())
        };
        let mut ports = listen::Ports::open(&self.config, |address| listen_on(&mut swarm, address));
        self.state
            .send_modify(|state| state.failed.clone_from(&ports.failed));
        let mut retries = tokio::time::interval(BIND_INTERVAL);
        retries.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let (mut own, mut announcer) = (OwnAddresses::default(), Announcer::default());
        let mut ticks = tokio::time::interval(ANNOUNCE_INTERVAL);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = ticks.tick(), if self.config.mdns && announcer.is_waiting() => announcer.announce(),
                _ = retries.tick(), if ports.is_waiting() => {
                    ports.retry(|address| listen_on(&mut swarm, address));
                    if self.state.borrow().failed != ports.failed {
                        self.state.send_modify(|state| state.failed.clone_from(&ports.failed));
                    }
                }
                mapped = mapping.next() => self.state.send_modify(|state| state.mapped = mapped),
                event = poll_fn(|cx| discovery.poll(cx)) => self.handle_discovery(event),
                event = swarm.select_next_some() => {
                    discovery.observe(&event);
                    self.handle(event, &mut own, &mut announcer);
                    mapping.set_listening(&own);
                }
            }
        }
    }

    fn handle(&self, event: SwarmEvent<Infallible>, own: &mut OwnAddresses, announcer: &mut Announcer) {
        match event {
            SwarmEvent::NewListenAddr { address, .. } => {
                if let Some(ip) = own.appeared(address.clone(), own_ip).as_ref().and_then(ip_of) {
                    announcer.appeared(ip);
                }
                self.state
                    .send_if_modified(|state| state.listening.insert(address));
            }
            SwarmEvent::ExpiredListenAddr { address, .. } => {
                if let Some(ip) = own.vanished(&address).as_ref().and_then(ip_of) {
                    announcer.vanished(ip);
                }
                self.state
                    .send_if_modified(|state| state.listening.remove(&address));
            }
            SwarmEvent::ListenerClosed {
                addresses,
                reason: Err(error),
                ..
            } => self.state.send_modify(|state| {
                for address in addresses {
                    own.vanished(&address);
                    state.listening.remove(&address);
                    state.failed.insert((address, error.to_string()));
                }
            }),
            SwarmEvent::ListenerError { error, .. } => {
                tracing::debug!(%error, "Accepting a connection failed");
            }
            SwarmEvent::IncomingConnectionError { error, .. } => tracing::debug!(?error, "A handshake ended"),
            _ => {}
        }
    }

    fn handle_discovery(&self, event: mdns::Event) {
        self.state.send_modify(|state| match event {
            mdns::Event::Discovered(found) => {
                let room = MAX_DISCOVERED.saturating_sub(state.discovered.len());
                state.discovered.extend(found.into_iter().take(room));
            }
            mdns::Event::Expired(lost) => state.discovered.retain(|known| !lost.contains(known)),
        });
    }

    fn swarm(&self) -> Swarm<Behaviour> {
        let limits = ConnectionLimits::default().with_max_pending_incoming(Some(MAX_HANDSHAKES));
        let behaviour = Behaviour::new(limits);
        let local = self.keypair.public().to_peer_id();
        let transport = transport::listening(self.upgrader.clone());
        Swarm::new(transport, behaviour, local, swarm::Config::with_tokio_executor())
    }
}
