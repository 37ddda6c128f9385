//! Schedules dials. It does no IO: the service reports events and dials the targets that are due.
//!
//! There are two kinds of targets. *Peers* are devices of which an address is known: from a ticket or the
//! user, from mDNS, or, of members, from earlier connections and from members (`members`). All addresses of a
//! peer are tried together, since any of them may be dead. *Addresses* are those that the user gave without a
//! peer id, and host names; they are dialled until they are forgotten. Each target has a back-off of its own,
//! 1 s doubling to 60 s, with jitter, and up to 5 minutes while many peers are absent.
//! A member's is reset by a connection that lasted, and cut short by any
//! other; a stranger's stays at its longest once it was reached, since there was nothing to exchange, and
//! that of a peer that does not consider this device a member grows to half an hour.

mod addresses;
mod backoff;
mod members;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use libp2p::multiaddr::Protocol;
use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use tokio::time::Instant;

use self::addresses::{Addresses, Source};
use self::backoff::{BACKOFF_MAX, BACKOFF_MIN, Backoff, Jitter};
pub(super) use self::members::Provenance;
use self::members::{FORGET_AFTER, Learned};
use super::address::is_relayed;
use super::port;

/// A connection that lasted this long was good, and its loss is worth an immediate new attempt.
const STABLE: Duration = Duration::from_secs(10);
/// The longest wait after the loss of a member's connection that did not last: its daemon is restarted again and again, or
/// there is something wrong with one of the two.
const UNSTABLE_MAX: Duration = Duration::from_secs(4);
/// How long the side with the greater PeerId leaves the first attempt to the other, so that rarely both dial. So does a device
/// that was just started with those that it remembers: who runs already looks for it.
const SECOND_SIDE_DELAY: Duration = Duration::from_secs(2);
/// Failed attempts, about ten minutes' worth, after which a peer counts as absent.
const ABSENT_AFTER: u32 = 16;
/// The wait for an absent peer grows by a minute for every this many of them, and by [`MAX_ABSENT_DELAY`] at most. A device that
/// returns dials the others itself.
const ABSENT_PER_MINUTE: usize = 8;
const MAX_ABSENT_DELAY: Duration = Duration::from_secs(4 * 60);
/// Dials under way at a time; further attempts wait for their turn.
const MAX_DIALING: usize = 16;
/// Addresses given by hand or by tickets; further ones are refused.
const MAX_GIVEN: usize = 256;
/// Peers with known addresses; mDNS answers can be forged, so there must be an end.
const MAX_PEERS: usize = 1024;

/// One attempt to be made.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Attempt {
    /// An address as given: of an unknown device, or a host name, which may have a peer id.
    Address(Multiaddr),
    /// All of a peer's addresses.
    Peer(PeerId, Vec<Multiaddr>),
}

/// The state; see the module.
#[derive(Debug)]
pub(super) struct Dialer {
    local: PeerId,
    members: BTreeSet<PeerId>,
    /// Devices that are dialled anew like members, though they are none.
    kept: BTreeSet<PeerId>,
    /// Members that are not dialled.
    paused: BTreeSet<PeerId>,
    given: BTreeMap<Multiaddr, Given>,
    peers: BTreeMap<PeerId, Peer>,
    dialing: BTreeMap<ConnectionId, Target>,
    connected: BTreeMap<PeerId, Instant>,
    /// Devices with a connection that another one forwards.
    relayed: BTreeSet<PeerId>,
    learned: Learned,
    /// Whether devices that only mDNS lists are dialled. One folder does that for the device, and one that looks for a group.
    is_lobby: bool,
    is_seeking: bool,
    jitter: Jitter,
}

#[derive(Debug)]
struct Given {
    /// The device that answers there: from the address, or from an earlier connection.
    peer: Option<PeerId>,
    backoff: Backoff,
}

#[derive(Debug)]
struct Peer {
    addresses: Addresses,
    backoff: Backoff,
    /// Failed attempts since it was last reached.
    failures: u32,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Target {
    Address(Multiaddr),
    Peer(PeerId),
}

impl Dialer {
    pub(super) fn new(local: PeerId, seed: u64) -> Self {
        Self {
            local,
            members: BTreeSet::new(),
            kept: BTreeSet::new(),
            paused: BTreeSet::new(),
            given: BTreeMap::new(),
            peers: BTreeMap::new(),
            dialing: BTreeMap::new(),
            connected: BTreeMap::new(),
            relayed: BTreeSet::new(),
            learned: Learned::default(),
            is_lobby: true,
            is_seeking: false,
            jitter: Jitter(seed),
        }
    }

    /// Returns the attempts to make now; each is to be followed by [`Self::started`], [`Self::looking_up`],
    /// [`Self::refused`] or [`Self::not_now`].
    pub(super) fn due(&self, now: Instant) -> Vec<Attempt> {
        let free = MAX_DIALING.saturating_sub(self.dialing.len());
        let given = self.waiting_given().filter(|(_, given)| given.backoff.due <= now);
        let peers = self.waiting_peers().filter(|(_, peer)| peer.backoff.due <= now);
        given
            .map(|(address, _)| Attempt::Address(address.clone()))
            .chain(peers.map(|(id, peer)| Attempt::Peer(*id, peer.addresses.all())))
            .take(free)
            .collect()
    }

    /// Returns when [`Self::due`] will have something, if nothing else happens.
    pub(super) fn next_due(&self) -> Option<Instant> {
        if self.dialing.len() >= MAX_DIALING {
            return None;
        }
        let given = self.waiting_given().map(|(_, given)| given.backoff.due);
        let peers = self.waiting_peers().map(|(_, peer)| peer.backoff.due);
        given.chain(peers).min()
    }

    /// Returns whether mDNS lists this peer.
    pub(super) fn is_discovered(&self, peer: &PeerId) -> bool {
        self.peers
            .get(peer)
            .is_some_and(|peer| peer.addresses.count(Source::Discovered) > 0)
    }

    /// Keeps dialling an address, from now on; returns whether there was room for it.
    pub(super) fn add_given(&mut self, address: Multiaddr, now: Instant) -> bool {
        let of_peers = self.peers.values();
        let count: usize = of_peers.map(|peer| peer.addresses.count(Source::Given)).sum();
        let is_room = self.given.len() + count < MAX_GIVEN;
        let peer = peer_in(&address);
        if let Some(peer) = peer.filter(|_| port::is_dialable(&address)) {
            let known = self.peers.get(&peer);
            let is_given = known.is_some_and(|known| known.addresses.has(Source::Given, &address));
            if (is_room || is_given) && peer != self.local {
                let entry = self.peers.entry(peer).or_insert_with(|| Peer::new(now));
                entry.addresses.add(Source::Given, &address);
                entry.backoff.reset(now);
            }
            return is_room || is_given;
        }
        if let Some(given) = self.given.get_mut(&address) {
            given.backoff.reset(now);
            return true;
        }
        if is_room {
            let backoff = Backoff::new(now);
            self.given.insert(address, Given { peer, backoff });
        }
        is_room
    }

    /// Stops dialling an address. A connection stays.
    pub(super) fn remove_given(&mut self, address: &Multiaddr) {
        self.given.remove(address);
        let target = Target::Address(address.clone());
        self.dialing.retain(|_, dialled| *dialled != target);
        if let Some(peer) = peer_in(address) {
            self.forget(peer, Source::Given, address);
        }
    }

    /// Records that mDNS lists an address of a peer: it is there, so it is dialled at once, whatever came of earlier
    /// attempts.
    pub(super) fn discovered(&mut self, peer: PeerId, address: &Multiaddr, now: Instant) {
        let due = self.first_turn(&peer, now);
        let entry = self.peers.get(&peer);
        let was_listed = entry.is_some_and(|entry| entry.addresses.has(Source::Discovered, address));
        self.add(peer, Source::Discovered, address, due);
        if let Some(entry) = self.peers.get_mut(&peer).filter(|_| !was_listed) {
            entry.backoff.reset(due);
        }
    }

    /// Records that mDNS does not list an address any more.
    pub(super) fn expired(&mut self, peer: PeerId, address: &Multiaddr) {
        self.forget(peer, Source::Discovered, address);
    }

    pub(super) const fn set_lobby(&mut self, is_lobby: bool) {
        self.is_lobby = is_lobby;
    }

    pub(super) fn set_paused(&mut self, paused: BTreeSet<PeerId>, now: Instant) {
        if !self.paused.is_subset(&paused) {
            self.wake(now);
        }
        self.paused = paused;
    }

    /// Replaces the members.
    pub(super) fn set_members(&mut self, members: BTreeSet<PeerId>, now: Instant) {
        let before = std::mem::replace(&mut self.members, members);
        self.is_seeking &= self.members.is_empty();
        let added: Vec<_> = self.members.difference(&before).copied().collect();
        for peer in added {
            if !self.confirm(peer, now) {
                self.hurry(peer, now);
            }
        }
        self.forget_members();
    }

    /// Makes a peer due at once, if any of its addresses is known.
    pub(super) fn hurry(&mut self, peer: PeerId, now: Instant) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.backoff.reset(now);
        }
        let given = self.given.values_mut().filter(|given| given.peer == Some(peer));
        given.for_each(|given| given.backoff.reset(now));
    }

    /// Records whether a connection with a peer is of use. It is not if the peer does not count this device as a
    /// member, though the local ledger has no removal of this device; nor if a stranger sends nothing.
    pub(super) fn set_welcome(&mut self, peer: PeerId, is_welcome: bool) {
        let of_peer = self.peers.get_mut(&peer).map(|entry| &mut entry.backoff);
        let given = self.given.values_mut().filter(|given| given.peer == Some(peer));
        let backoffs = of_peer.into_iter().chain(given.map(|given| &mut given.backoff));
        backoffs.for_each(if is_welcome {
            Backoff::welcome
        } else {
            Backoff::unwelcome
        });
    }

    /// Makes all that are not connected due at once, as this device may reach others now; but for those that do not want it.
    pub(super) fn wake(&mut self, now: Instant) {
        let peers = self.peers.values_mut().map(|entry| &mut entry.backoff);
        let given = self.given.values_mut().map(|given| &mut given.backoff);
        let all = peers.chain(given).filter(|backoff| backoff.is_welcome());
        all.for_each(|backoff| backoff.reset(now));
    }

    /// Makes all peers that mDNS lists, and all addresses that were given, due at once.
    pub(super) fn seek(&mut self, now: Instant) {
        self.is_seeking = self.members.is_empty();
        let is_sought = |peer: &&mut Peer| {
            peer.addresses.count(Source::Discovered) > 0 || peer.addresses.count(Source::Given) > 0
        };
        let peers = self.peers.values_mut().filter(is_sought);
        peers.for_each(|peer| peer.backoff.reset(now));
        self.given.values_mut().for_each(|given| given.backoff.reset(now));
    }

    /// Records that an address's name is being looked up; [`Self::looked_up`] follows.
    pub(super) fn looking_up(&mut self, address: &Multiaddr) {
        if let Some(given) = self.given.get_mut(address) {
            given.backoff.started();
        }
    }

    /// Records that the lookup has ended; [`Self::started`], [`Self::refused`] or [`Self::not_now`] follows.
    pub(super) fn looked_up(&mut self, address: &Multiaddr) {
        if let Some(given) = self.given.get_mut(address) {
            given.backoff.ended();
        }
    }

    /// Records a dial; an attempt may make several.
    pub(super) fn started(&mut self, attempt: &Attempt, connection: ConnectionId) {
        let target = attempt.target();
        if let Some(backoff) = self.backoff_mut(&target) {
            backoff.started();
        }
        self.dialing.insert(connection, target);
    }

    /// Records that an attempt could not even start.
    pub(super) fn refused(&mut self, attempt: &Attempt, now: Instant) {
        self.postpone(&attempt.target(), now);
    }

    /// Records that this device had no room for an attempt, or was just being connected: this is no evidence against
    /// its addresses.
    pub(super) fn not_now(&mut self, attempt: &Attempt, now: Instant) {
        if let Some(backoff) = self.backoff_mut(&attempt.target()) {
            backoff.due = now + BACKOFF_MIN;
        }
    }

    /// Records that a dial failed; returns whether it was one of [`Self::due`].
    pub(super) fn failed(&mut self, connection: ConnectionId, now: Instant) -> bool {
        let Some(target) = self.dialing.remove(&connection) else {
            return false;
        };
        let is_over = self.backoff_mut(&target).is_some_and(Backoff::ended);
        if is_over {
            self.postpone(&target, now);
        }
        if let Target::Peer(peer) = target {
            self.failed_again(peer);
            if is_over {
                self.delay_if_absent(&peer);
            }
        }
        true
    }

    /// Records a connection; returns whether it is one too many, as the same attempt has made another to this peer.
    pub(super) fn connected(&mut self, connection: ConnectionId, peer: PeerId, now: Instant) -> bool {
        let was_connected = self.connected.contains_key(&peer);
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.failures = 0;
        }
        self.connected.entry(peer).or_insert(now);
        let Some(target) = self.dialing.remove(&connection) else {
            return false;
        };
        if let Target::Address(address) = &target
            && let Some(given) = self.given.get_mut(address)
        {
            given.peer = Some(peer);
        }
        let backoff = self.backoff_mut(&target);
        backoff.is_some_and(|backoff| backoff.answered(peer, now)) && was_connected
    }

    /// Dials a device anew after a lost connection as a member, though it is none.
    pub(super) fn keep(&mut self, peer: PeerId) {
        self.kept.insert(peer);
    }

    /// Records a connection that another device forwards. Direct addresses are tried further on.
    pub(super) fn connected_through_other(&mut self, connection: ConnectionId, peer: PeerId, now: Instant) {
        self.relayed.insert(peer);
        if let Some(target) = self.dialing.remove(&connection)
            && let Some(backoff) = self.backoff_mut(&target)
        {
            backoff.answered(peer, now);
        }
    }

    /// Records that no connection to a peer is forwarded any more.
    pub(super) fn disconnected_through_other(&mut self, peer: &PeerId, now: Instant) {
        self.relayed.remove(peer);
        let jitter = &mut self.jitter;
        let given = self.given.iter_mut().filter(|(address, _)| is_relayed(address));
        let given = given.filter(|(_, given)| given.peer == Some(*peer));
        given.for_each(|(_, given)| given.backoff.postpone(now, jitter));
    }

    /// Records that the last direct connection to a peer is gone.
    pub(super) fn disconnected(&mut self, peer: PeerId, now: Instant) {
        let since = self.connected.remove(&peer).unwrap_or(now);
        let is_member = self.members.contains(&peer) || self.kept.contains(&peer);
        let jitter = &mut self.jitter;
        let mut after_loss = |backoff: &mut Backoff| {
            if !is_member {
                backoff.delay = backoff.delay.max(BACKOFF_MAX);
            } else if !backoff.is_welcome() {
                // It grows.
            } else if now.duration_since(since) >= STABLE {
                backoff.delay = BACKOFF_MIN;
            } else {
                backoff.delay = backoff.delay.min(UNSTABLE_MAX);
            }
            backoff.postpone(now, jitter);
        };
        if let Some(entry) = self.peers.get_mut(&peer) {
            after_loss(&mut entry.backoff);
        }
        let given = self.given.values_mut().filter(|given| given.peer == Some(peer));
        given.for_each(|given| after_loss(&mut given.backoff));
    }

    fn waiting_given(&self) -> impl Iterator<Item = (&Multiaddr, &Given)> {
        self.given.iter().filter(|(address, given)| {
            let is_connected = given.peer.is_some_and(|peer| {
                let is_relayed = is_relayed(address) && self.relayed.contains(&peer);
                is_relayed || self.connected.contains_key(&peer)
            });
            !is_connected
                && given.peer.is_none_or(|peer| !self.paused.contains(&peer))
                && given.backoff.is_waiting()
        })
    }

    fn waiting_peers(&self) -> impl Iterator<Item = (&PeerId, &Peer)> {
        self.peers.iter().filter(|(id, peer)| {
            let is_known = || self.members.contains(id) || peer.addresses.count(Source::Given) > 0;
            let is_wanted = (self.is_lobby || self.is_seeking || is_known()) && !self.paused.contains(id);
            is_wanted && !self.connected.contains_key(id) && peer.backoff.is_waiting()
        })
    }

    /// Adds an address of a peer; one that is new makes the peer due.
    fn add(&mut self, peer: PeerId, source: Source, address: &Multiaddr, due: Instant) {
        let is_room = self.peers.len() < MAX_PEERS || self.members.contains(&peer);
        if peer == self.local || (!is_room && !self.peers.contains_key(&peer)) {
            return;
        }
        let entry = self.peers.entry(peer).or_insert_with(|| Peer::new(due));
        if entry.addresses.add(source, address) {
            entry.backoff.reset(due);
        }
    }

    /// Returns when a newly known peer is dialled: of the two devices one gives the other the first turn.
    fn first_turn(&self, peer: &PeerId, now: Instant) -> Instant {
        if self.local < *peer {
            now
        } else {
            now + SECOND_SIDE_DELAY
        }
    }

    /// Forgets the announced addresses of a peer that has not answered for a very long time.
    fn failed_again(&mut self, peer: PeerId) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.failures += 1;
            if entry.failures >= FORGET_AFTER {
                entry.failures = 0;
                entry.addresses.forget_announced();
            }
        }
        self.forget_if_useless(peer);
    }

    fn delay_if_absent(&mut self, peer: &PeerId) {
        let is_absent = |entry: &Peer| entry.failures >= ABSENT_AFTER && entry.backoff.delay == BACKOFF_MAX;
        let absent = self.peers.values().filter(|entry| is_absent(entry)).count();
        if let Some(entry) = self.peers.get_mut(peer).filter(|entry| is_absent(entry)) {
            let minutes = Duration::from_secs(60 * (absent / ABSENT_PER_MINUTE) as u64);
            entry.backoff.due += minutes.min(MAX_ABSENT_DELAY);
        }
    }

    fn forget(&mut self, peer: PeerId, source: Source, address: &Multiaddr) {
        if let Some(entry) = self.peers.get_mut(&peer) {
            entry.addresses.remove(source, address);
        }
        self.forget_if_useless(peer);
    }

    fn forget_if_useless(&mut self, peer: PeerId) {
        if self
            .peers
            .get(&peer)
            .is_some_and(|entry| entry.addresses.is_empty())
        {
            self.peers.remove(&peer);
        }
    }

    fn backoff_mut(&mut self, target: &Target) -> Option<&mut Backoff> {
        match target {
            Target::Address(address) => self.given.get_mut(address).map(|given| &mut given.backoff),
            Target::Peer(peer) => self.peers.get_mut(peer).map(|entry| &mut entry.backoff),
        }
    }

    fn postpone(&mut self, target: &Target, now: Instant) {
        let mut jitter = self.jitter;
        if let Some(backoff) = self.backoff_mut(target) {
            backoff.postpone(now, &mut jitter);
        }
        self.jitter = jitter;
    }
}

impl Attempt {
    fn target(&self) -> Target {
        match self {
            Self::Address(address) => Target::Address(address.clone()),
            Self::Peer(peer, _) => Target::Peer(*peer),
        }
    }
}

impl Peer {
    fn new(due: Instant) -> Self {
        Self {
            addresses: Addresses::default(),
            backoff: Backoff::new(due),
            failures: 0,
        }
    }
}

/// Returns the peer that an address names at its end; before it, there may be the one that forwards.
pub(super) fn peer_in(address: &Multiaddr) -> Option<PeerId> {
    match address.iter().last()? {
        Protocol::P2p(peer) => Some(peer),
        _ => None,
    }
}
