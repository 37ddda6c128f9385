//! Failed dials, the relays in use and the peers' versions. The network writes them and the event loop reads them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant, SystemTime};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId, identify};

/// How long a relay may take to grant a reservation before it counts as down.
const RESERVATION_TIME: Duration = Duration::from_secs(30);
/// The characters of a reported version that are kept.
const MAX_VERSION: usize = 32;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DialFailure {
    pub message: String,
    pub at: SystemTime,
}

/// The state of this device's reservation at a relay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RelayState {
    Connecting,
    Up,
    Down,
}

#[derive(Debug, Clone)]
pub struct RelayHealth {
    pub address: Multiaddr,
    pub state: RelayState,
    pub last_error: Option<DialFailure>,
}

/// What a connected peer reports about itself.
#[derive(Debug, Clone, Default)]
pub struct Identity {
    pub version: String,
    /// Whether its user has paused this folder.
    pub is_paused: bool,
    pub is_blocked: bool,
    pub omitted: Option<crate::Omitted>,
    /// The number of paths that it cannot read and send.
    pub unread: u64,
    /// Where it listens at the connection's IP address.
    pub address: Option<Multiaddr>,
}

/// A cloneable handle. Only members, relays and connected peers are recorded, which bounds its size.
#[derive(Debug, Clone, Default)]
pub struct DialLog(Arc<Mutex<Log>>);

#[derive(Debug, Default)]
struct Log {
    /// By peer and by whether the dial was relayed: the two kinds alternate, and each has its own cause.
    failures: BTreeMap<(PeerId, bool), DialFailure>,
    /// Each relay's address, and when it was added or last up.
    relays: BTreeMap<PeerId, (Multiaddr, Instant)>,
    identities: BTreeMap<PeerId, Identity>,
}

impl DialLog {
    pub(crate) fn failed(&self, peer: PeerId, is_relayed: bool, message: String) {
        let at = SystemTime::now();
        self.lock()
            .failures
            .insert((peer, is_relayed), DialFailure { message, at });
    }

    pub(crate) fn add_relay(&self, peer: PeerId, address: Multiaddr) {
        self.lock().relays.insert(peer, (address, Instant::now()));
    }

    /// Records what a peer reported on its connection from `remote`, and forgets the peers that have gone.
    pub(crate) fn identified(
        &self,
        peer: PeerId,
        info: &identify::Info,
        remote: &Multiaddr,
        is_connected: impl Fn(&PeerId) -> bool,
    ) {
        let version = info.agent_version.strip_prefix("p2p-sync/").unwrap_or_default();
        let is_direct = |address: &Multiaddr| address.iter().all(|part| part != Protocol::P2pCircuit);
        let mut direct = info.listen_addrs.iter().filter(|address| is_direct(address));
        let identity = Identity {
            omitted: info.protocols.iter().find_map(crate::Omitted::of),
            unread: info
                .protocols
                .iter()
                .find_map(crate::omitted::unread_of)
                .unwrap_or(0),
            is_blocked: info.protocols.contains(&crate::behaviour::BLOCKED_PROTOCOL),
            is_paused: info.protocols.contains(&crate::behaviour::PAUSED_PROTOCOL),
            version: version
                .chars()
                .take_while(char::is_ascii_graphic)
                .take(MAX_VERSION)
                .collect(),
            address: direct
                .find(|address| address.iter().next() == remote.iter().next())
                .cloned(),
        };
        let mut log = self.lock();
        log.identities.retain(|peer, _| is_connected(peer));
        log.identities.insert(peer, identity);
    }

    pub fn identity(&self, peer: PeerId) -> Option<Identity> {
        self.lock().identities.get(&peer).cloned()
    }

    /// Returns why a peer cannot be reached. A connection clears the record.
    pub fn failure(&self, peer: PeerId, is_connected: bool) -> Option<DialFailure> {
        self.lock().failure(peer, is_connected)
    }

    /// Returns the relays. A reservation shows as a relayed address among those that this device is `listening` on.
    pub fn relays(&self, listening: &[Multiaddr], now: Instant) -> Vec<RelayHealth> {
        let mut log = self.lock();
        let mut relays = std::mem::take(&mut log.relays);
        let health = relays.iter_mut().map(|(peer, (address, last_up))| {
            let circuit = Multiaddr::from(Protocol::P2p(*peer)).with(Protocol::P2pCircuit);
            let is_up = listening.iter().any(|address| address.ends_with(&circuit));
            let last_error = log.failure(*peer, is_up);
            let state = if is_up {
                *last_up = now;
                RelayState::Up
            } else if last_error.is_some() || now.duration_since(*last_up) > RESERVATION_TIME {
                RelayState::Down
            } else {
                RelayState::Connecting
            };
            RelayHealth {
                address: address.clone(),
                state,
                last_error,
            }
        });
        let health = health.collect();
        log.relays = relays;
        health
    }

    fn lock(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Log {
    fn failure(&mut self, peer: PeerId, is_connected: bool) -> Option<DialFailure> {
        let keys = [(peer, false), (peer, true)];
        if is_connected {
            for key in &keys {
                self.failures.remove(key);
            }
        }
        let failures = keys.iter().filter_map(|key| self.failures.get(key).cloned());
        failures.reduce(|direct, relayed| DialFailure {
            message: format!("{}; {}", direct.message, relayed.message),
            at: direct.at.max(relayed.at),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_relayed_failure_does_not_hide_the_direct_one_and_a_connection_clears_both() {
        let (log, peer) = (DialLog::default(), PeerId::random());
        log.failed(peer, false, "refused".to_owned());
        log.failed(peer, true, "no reservation".to_owned());
        assert_eq!(
            log.failure(peer, false).unwrap().message,
            "refused; no reservation"
        );
        assert_eq!(log.failure(peer, true), None);
        assert_eq!(log.failure(peer, false), None);
    }

    #[test]
    fn a_relay_that_answers_but_grants_no_reservation_is_down() {
        let (log, peer) = (DialLog::default(), PeerId::random());
        let address: Multiaddr = format!("/ip4/192.0.2.7/tcp/1/p2p/{peer}").parse().unwrap();
        log.add_relay(peer, address.clone());
        let (now, later) = (Instant::now(), Instant::now() + 2 * RESERVATION_TIME);
        let state = |listening: &[Multiaddr], at| log.relays(listening, at)[0].state;
        assert_eq!(state(&[], now), RelayState::Connecting);
        assert_eq!(state(&[], later), RelayState::Down);
        assert_eq!(
            state(&[address.with(Protocol::P2pCircuit)], later),
            RelayState::Up
        );
        assert_eq!(state(&[], later), RelayState::Connecting);
    }
}
