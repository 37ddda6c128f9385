//! Executes the dialer's decisions. Host names are resolved with the system resolver on every attempt.

use std::io;
use std::num::NonZeroU8;
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use libp2p::swarm::DialError;
use libp2p::swarm::dial_opts::{DialOpts, PeerCondition};
use libp2p::{Multiaddr, PeerId};
use p2p_sync_daemon_support::address::parse_address;
use tokio::task::JoinError;
use tokio::time::Instant;

use super::NetworkService;
use crate::address::is_relayed;
use crate::dialer::{Attempt, peer_in};

/// How long the system may take to resolve a name; after that the attempt has failed.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(10);
/// Addresses of one peer that are dialled at the same time; the others follow as these fail.
pub(super) const PARALLEL: NonZeroU8 = NonZeroU8::new(16).expect("16 is not 0");
/// Addresses of a name that are tried without a peer id: each is a dial of its own.
const MAX_NAMELESS: usize = 4;

/// An attempt, and the addresses behind its name.
pub(super) type Lookup = (Attempt, io::Result<Vec<Multiaddr>>);

impl NetworkService {
    pub(super) fn add_address(&mut self, address: &str) {
        let address = match parse_address(address) {
            Ok(address) => address,
            Err(error) => {
                tracing::warn!(%error, "Invalid peer address");
                return;
            }
        };
        if is_relayed(&address) {
            let relay = address.iter().take_while(|part| *part != Protocol::P2pCircuit);
            self.use_relay(&relay.collect());
        }
        if !self.dialer.add_given(address, Instant::now()) {
            tracing::warn!("Too many peer addresses; ignoring the rest");
        }
    }

    pub(super) fn dial_due(&mut self, now: Instant) {
        for attempt in self.dialer.due(now) {
            match &attempt {
                Attempt::Address(address) => match host_of(address) {
                    Some((host, port)) => self.start_lookup(attempt, host, port),
                    None => {
                        let dials = self.dials(peer_in(address), vec![address.clone()]);
                        self.dial(&attempt, dials);
                    }
                },
                Attempt::Peer(peer, addresses) => {
                    let dials = self.dials(Some(*peer), self.own.to_dial(*peer, addresses));
                    self.dial(&attempt, dials);
                }
            }
        }
    }

    pub(super) fn handle_lookup(&mut self, found: Result<Lookup, JoinError>) {
        let (attempt, found) = match found {
            Ok(lookup) => lookup,
            Err(error) => {
                tracing::error!(%error, "Looking up a host name panicked");
                return;
            }
        };
        let Attempt::Address(address) = &attempt else {
            return;
        };
        self.dialer.looked_up(address);
        let found = found.unwrap_or_else(|error| {
            tracing::debug!(%error, ?attempt, "Cannot resolve the host name");
            self.note_unreachable(peer_in(address), &[(address, error.to_string())]);
            Vec::new()
        });
        let dials = self.dials(peer_in(address), found);
        self.dial(&attempt, dials);
    }

    fn start_lookup(&mut self, attempt: Attempt, host: String, port: u16) {
        let Attempt::Address(address) = &attempt else {
            return;
        };
        self.dialer.looking_up(address);
        let address = address.clone();
        self.lookups.spawn(async move {
            let lookup = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host((host, port)));
            let found = match lookup.await {
                Ok(Ok(found)) => Ok(found
                    .filter_map(|socket| with_ip(&address, socket.ip()))
                    .collect()),
                Ok(Err(error)) => Err(error),
                Err(_) => Err(io::ErrorKind::TimedOut.into()),
            };
            (attempt, found)
        });
    }

    /// As [`dials`]. A peer that is connected through others only is dialled nevertheless.
    fn dials(&self, peer: Option<PeerId>, addresses: Vec<Multiaddr>) -> Vec<DialOpts> {
        let links = peer.and_then(|peer| self.links.get(&peer));
        let is_relayed = links.is_some_and(|entry| entry.direct().is_none());
        let condition = if is_relayed {
            PeerCondition::Always
        } else {
            PeerCondition::Disconnected
        };
        dials(peer, condition, addresses)
    }

    /// Makes the dials of an attempt; it has failed if there are none, or none can start.
    fn dial(&mut self, attempt: &Attempt, dials: Vec<DialOpts>) {
        let now = Instant::now();
        let (mut has_started, mut is_hopeless) = (false, true);
        for options in dials {
            let connection = options.connection_id();
            match self.swarm.dial(options) {
                Ok(()) => {
                    self.dialer.started(attempt, connection);
                    has_started = true;
                }
                Err(error) => {
                    tracing::debug!(%error, ?attempt, "Cannot dial");
                    let is_ours = matches!(
                        error,
                        DialError::DialPeerConditionFalse(_) | DialError::Denied { .. }
                    );
                    is_hopeless &= !is_ours;
                }
            }
        }
        match (has_started, is_hopeless) {
            (true, _) => {}
            (false, true) => self.dialer.refused(attempt, now),
            (false, false) => self.dialer.not_now(attempt, now),
        }
    }
}

/// Returns the dials that try all of these addresses. Those of a peer are one, which ends with the first that answers;
/// without a peer id libp2p takes one address only.
///
/// They start from a port of their own: reusing the listening port makes a redial fail while the old connection
/// lingers. And a peer may be dialled that is being dialled, since the dial under way may be to a dead address.
fn dials(peer: Option<PeerId>, condition: PeerCondition, addresses: Vec<Multiaddr>) -> Vec<DialOpts> {
    let Some(peer) = peer else {
        let addresses = addresses.into_iter().take(MAX_NAMELESS);
        let dial = |address| {
            DialOpts::unknown_peer_id()
                .address(address)
                .allocate_new_port()
                .build()
        };
        return addresses.map(dial).collect();
    };
    if addresses.is_empty() {
        return Vec::new();
    }
    let dial = DialOpts::peer_id(peer)
        .condition(condition)
        .override_dial_concurrency_factor(PARALLEL)
        .addresses(addresses)
        .allocate_new_port()
        .build();
    vec![dial]
}

/// Returns the name and port of an address with a host name.
fn host_of(address: &Multiaddr) -> Option<(String, u16)> {
    let mut parts = address.iter();
    let host = match parts.next()? {
        Protocol::Dns(host) | Protocol::Dns4(host) | Protocol::Dns6(host) => host.into_owned(),
        _ => return None,
    };
    match parts.next()? {
        Protocol::Tcp(port) => Some((host, port)),
        _ => None,
    }
}

/// Returns the address with an IP address in place of the name; `None` if the name asks for the other version.
fn with_ip(address: &Multiaddr, ip: std::net::IpAddr) -> Option<Multiaddr> {
    let is_wanted = match address.iter().next()? {
        Protocol::Dns4(_) => ip.is_ipv4(),
        Protocol::Dns6(_) => ip.is_ipv6(),
        _ => true,
    };
    is_wanted.then(|| {
        let rest = address.iter().skip(1);
        std::iter::once(Protocol::from(ip)).chain(rest).collect()
    })
}
