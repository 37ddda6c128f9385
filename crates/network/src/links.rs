//! The established connections, by peer.

use std::collections::BTreeMap;
use std::time::Duration;

use libp2p::swarm::ConnectionId;
use libp2p::{Multiaddr, PeerId};
use p2p_sync_core::ids::DeviceId;
use tokio::time::Instant;

use super::Ends;
use super::address::{ip_of, is_relayed};

/// A stranger's connection without a join under way is closed after this time.
pub(super) const STRANGER_IDLE: Duration = Duration::from_secs(30);
/// As [`STRANGER_IDLE`], of a stranger without any request: most often another libp2p program. A device that wants to
/// join sends its request at once.
const STRANGER_SILENT: Duration = Duration::from_secs(10);
/// A stranger's connection is closed after this time whatever it does, so that it cannot hold its place for ever.
const STRANGER_LIFE: Duration = Duration::from_secs(300);

/// The last state of a peer that was reported to the event loop.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Reported {
    pub(super) member: bool,
    pub(super) local: bool,
    pub(super) near: bool,
    /// Whether the address that was reported leads through another device.
    pub(super) relayed: bool,
}

/// One connection.
#[derive(Debug, Clone)]
pub(super) struct Link {
    pub(super) address: Multiaddr,
    /// Whether it carries members' protocols on this side.
    pub(super) is_open: bool,
    pub(super) since: Instant,
}

impl Link {
    pub(super) fn is_relayed(&self) -> bool {
        is_relayed(&self.address)
    }
}

/// A connected peer.
#[derive(Debug)]
pub(super) struct PeerLinks {
    pub(super) device: DeviceId,
    pub(super) links: BTreeMap<ConnectionId, Link>,
    pub(super) reported: Option<Reported>,
    /// When its connections of the wrong kind are closed at the latest.
    pub(super) regate_by: Option<Instant>,
    /// The time until which an answer may still be on its way to it.
    pub(super) linger_until: Option<Instant>,
    /// Whether any request was exchanged with it while it was a stranger.
    pub(super) has_spoken: bool,
    /// Whether it has replaced its connection since the last report.
    pub(super) has_reconnected: bool,
    /// Whether an answer was sent since its connections are of the wrong kind.
    answered: bool,
    since: Instant,
    last_busy: Instant,
}

impl PeerLinks {
    /// Has its connections of the wrong kind closed once they are not in use, and by `deadline` at the latest.
    pub(super) fn regate(&mut self, deadline: Instant) {
        if self.regate_by.is_none() {
            self.regate_by = Some(deadline);
            self.answered = false;
        }
    }

    /// Records an answer that may be on its way until then. Of a connection that is to be replaced only the first
    /// counts, which carries the reason: a device that cannot use the connection repeats its requests, and would keep
    /// it open.
    pub(super) fn answer_sent(&mut self, until: Instant) {
        let is_first = !std::mem::replace(&mut self.answered, true);
        if self.regate_by.is_none() || is_first {
            self.linger_until = Some(until);
        }
    }

    /// Returns the other end of a direct connection, if there is one.
    pub(super) fn direct(&self) -> Option<&Multiaddr> {
        let direct = self.links.values().find(|link| !link.is_relayed());
        direct.map(|link| &link.address)
    }

    fn regate_due(&self) -> Option<Instant> {
        let deadline = self.regate_by?;
        Some(self.linger_until.map_or(deadline, |linger| linger.min(deadline)))
    }
}

/// The table; no peer in it is without a connection.
#[derive(Debug, Default)]
pub(super) struct Links {
    peers: BTreeMap<PeerId, PeerLinks>,
}

impl Links {
    pub(super) fn get(&self, peer: &PeerId) -> Option<&PeerLinks> {
        self.peers.get(peer)
    }

    pub(super) fn get_mut(&mut self, peer: &PeerId) -> Option<&mut PeerLinks> {
        self.peers.get_mut(peer)
    }

    /// Returns where the other ends of all connections are.
    pub(super) fn ends(&self) -> Ends {
        let ends = |entry: &PeerLinks| {
            entry
                .links
                .values()
                .filter_map(|link| ip_of(&link.address))
                .collect()
        };
        self.peers
            .values()
            .map(|entry| (entry.device, ends(entry)))
            .collect()
    }

    pub(super) fn peers(&self) -> impl Iterator<Item = &PeerId> {
        self.peers.keys()
    }

    pub(super) fn add(
        &mut self,
        peer: PeerId,
        device: DeviceId,
        connection: ConnectionId,
        link: Link,
        now: Instant,
    ) {
        let entry = self.peers.entry(peer).or_insert_with(|| PeerLinks {
            device,
            links: BTreeMap::new(),
            reported: None,
            regate_by: None,
            linger_until: None,
            has_spoken: false,
            has_reconnected: false,
            answered: false,
            since: now,
            last_busy: now,
        });
        entry.links.insert(connection, link);
    }

    /// Records that a peer takes part in a join, so that it is not idle.
    pub(super) fn busy(&mut self, peer: &PeerId, now: Instant) {
        if let Some(entry) = self.peers.get_mut(peer) {
            entry.last_busy = now;
            entry.has_spoken = true;
        }
    }

    pub(super) fn has_relayed(&self, peer: &PeerId) -> bool {
        let entry = self.peers.get(peer);
        entry.is_some_and(|entry| entry.links.values().any(Link::is_relayed))
    }

    /// Returns whether this connection is the only direct one with its peer.
    pub(super) fn is_last_direct(&self, peer: &PeerId, connection: ConnectionId) -> bool {
        self.peers.get(peer).is_some_and(|entry| {
            let direct = entry.links.iter().filter(|(_, link)| !link.is_relayed());
            direct.map(|(id, _)| *id).eq([connection])
        })
    }

    /// Returns the relayed connections of a peer that has had a direct one of the right kind for at least `overlap`.
    pub(super) fn superfluous(
        &self,
        peer: &PeerId,
        is_member: bool,
        now: Instant,
        overlap: Duration,
    ) -> Vec<ConnectionId> {
        let links = || self.peers.get(peer).into_iter().flat_map(|entry| &entry.links);
        let is_settled = links().any(|(_, link)| {
            !link.is_relayed() && link.is_open == is_member && now.duration_since(link.since) >= overlap
        });
        let relayed = links().filter(|(_, link)| is_settled && link.is_relayed());
        relayed.map(|(connection, _)| *connection).collect()
    }

    /// Forgets a connection; returns the peer's entry if it was the last one.
    pub(super) fn remove(&mut self, peer: &PeerId, connection: ConnectionId) -> Option<PeerLinks> {
        let entry = self.peers.get_mut(peer)?;
        entry.links.remove(&connection);
        if entry.links.is_empty() {
            return self.peers.remove(peer);
        }
        None
    }

    /// Returns the other ends of a peer's connections that are older than `age` says for each.
    pub(super) fn older_than(
        &self,
        peer: &PeerId,
        age: impl Fn(&Multiaddr) -> Duration,
        now: Instant,
    ) -> Vec<Multiaddr> {
        let links = self
            .peers
            .get(peer)
            .into_iter()
            .flat_map(|entry| entry.links.values());
        links
            .filter(|link| now.duration_since(link.since) > age(&link.address))
            .map(|link| link.address.clone())
            .collect()
    }

    /// Returns the connections whose kind is not what membership asks for.
    pub(super) fn wrong(&self, peer: &PeerId, should_be_open: bool) -> Vec<ConnectionId> {
        let links = self.peers.get(peer).into_iter().flat_map(|entry| &entry.links);
        links
            .filter(|(_, link)| link.is_open != should_be_open)
            .map(|(connection, _)| *connection)
            .collect()
    }

    /// Returns the strangers whose time is over.
    pub(super) fn expired_strangers(
        &mut self,
        is_member: impl Fn(&PeerId) -> bool,
        is_busy: impl Fn(&PeerId) -> bool,
        now: Instant,
    ) -> Vec<PeerId> {
        let mut expired = Vec::new();
        for (peer, entry) in &mut self.peers {
            if is_member(peer) {
                entry.since = now;
                entry.last_busy = now;
                continue;
            }
            if is_busy(peer) {
                entry.last_busy = now;
                entry.has_spoken = true;
            }
            let patience = if entry.has_spoken {
                STRANGER_IDLE
            } else {
                STRANGER_SILENT
            };
            let is_idle = now.duration_since(entry.last_busy) >= patience;
            if is_idle || now.duration_since(entry.since) >= STRANGER_LIFE {
                expired.push(*peer);
            }
        }
        expired
    }

    /// Returns the peers whose connections may have to be made anew by now.
    pub(super) fn regating(&self, now: Instant) -> Vec<PeerId> {
        let waiting = self
            .peers
            .iter()
            .filter(|(_, entry)| entry.regate_due().is_some_and(|due| due <= now));
        waiting.map(|(peer, _)| *peer).collect()
    }

    /// Returns when [`Self::regating`] will name a peer, if nothing else happens.
    pub(super) fn next_regate(&self) -> Option<Instant> {
        self.peers.values().filter_map(PeerLinks::regate_due).min()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_silent_stranger_expires_first_and_then_an_idle_and_a_busy_one() {
        let mut links = Links::default();
        let start = Instant::now();
        let [silent, idle, busy, member] = [(); 4].map(|()| PeerId::random());
        for (number, peer) in [silent, idle, busy, member].into_iter().enumerate() {
            let connection = ConnectionId::new_unchecked(number);
            links.add(peer, DeviceId::new([0; 32]), connection, link(), start);
        }
        links.busy(&idle, start);
        let mut expired =
            |after| links.expired_strangers(|peer| *peer == member, |peer| *peer == busy, start + after);
        assert_eq!(expired(STRANGER_SILENT - Duration::from_secs(1)), vec![]);
        assert_eq!(expired(STRANGER_IDLE - Duration::from_secs(1)), vec![silent]);
        assert!(expired(STRANGER_IDLE).contains(&idle));
        assert!(!expired(STRANGER_IDLE).contains(&busy));
        assert!(expired(STRANGER_LIFE).contains(&busy));
    }

    #[test]
    fn a_stranger_that_asks_now_and_then_is_not_idle_but_has_an_end() {
        let mut links = Links::default();
        let (start, peer) = (Instant::now(), PeerId::random());
        let connection = ConnectionId::new_unchecked(1);
        links.add(peer, DeviceId::new([0; 32]), connection, link(), start);
        links.busy(&peer, start);
        let step = STRANGER_IDLE - Duration::from_secs(1);
        let mut time = Duration::ZERO;
        while time + step < STRANGER_LIFE {
            time += step;
            assert!(
                links
                    .expired_strangers(|_| false, |_| false, start + time)
                    .is_empty()
            );
            links.busy(&peer, start + time);
        }
        let end = start + STRANGER_LIFE;
        assert_eq!(links.expired_strangers(|_| false, |_| false, end), vec![peer]);
    }

    #[test]
    fn a_peer_is_gone_with_its_last_connection() {
        let mut links = Links::default();
        let peer = PeerId::random();
        let ids = [1, 2].map(ConnectionId::new_unchecked);
        for id in ids {
            links.add(peer, DeviceId::new([0; 32]), id, link(), Instant::now());
        }
        assert_eq!(links.wrong(&peer, true), ids.to_vec());
        assert!(links.remove(&peer, ids[0]).is_none());
        assert!(links.remove(&peer, ids[1]).is_some());
        assert!(links.get(&peer).is_none());
    }

    #[test]
    fn a_relayed_connection_is_superfluous_once_a_direct_one_has_settled() {
        let mut links = Links::default();
        let (peer, start) = (PeerId::random(), Instant::now());
        let [relayed, direct] = [1, 2].map(ConnectionId::new_unchecked);
        let circuit = format!("/ip4/192.0.2.7/tcp/1/p2p/{peer}/p2p-circuit");
        let through_another = Link {
            address: circuit.parse().unwrap(),
            ..link()
        };
        let device = DeviceId::new([0; 32]);
        links.add(peer, device, relayed, through_another, start);
        let overlap = Duration::from_secs(2);
        let superfluous = |links: &Links, after| {
            links.superfluous(&peer, false, start + Duration::from_secs(after), overlap)
        };
        assert!(superfluous(&links, 100).is_empty());
        assert_eq!(links.get(&peer).unwrap().direct(), None);
        links.add(
            peer,
            device,
            direct,
            Link {
                since: start,
                ..link()
            },
            start,
        );
        assert!(superfluous(&links, 1).is_empty());
        assert_eq!(superfluous(&links, 2), [relayed]);
        assert!(links.is_last_direct(&peer, direct) && !links.is_last_direct(&peer, relayed));
    }

    #[test]
    fn older_connections_are_distinguished_from_those_of_the_same_dial() {
        let mut links = Links::default();
        let (peer, start) = (PeerId::random(), Instant::now());
        for (number, port) in [(0, 1), (20, 2)] {
            let link = Link {
                address: format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap(),
                since: start + Duration::from_secs(number),
                is_open: true,
            };
            let connection = ConnectionId::new_unchecked(port);
            links.add(peer, DeviceId::new([0; 32]), connection, link, start);
        }
        let now = start + Duration::from_secs(25);
        let older = links.older_than(&peer, |_| Duration::from_secs(10), now);
        assert_eq!(older, vec!["/ip4/127.0.0.1/tcp/1".parse().unwrap()]);
    }

    #[test]
    fn who_asks_again_and_again_does_not_keep_a_connection_that_is_to_be_made_anew() {
        let mut links = Links::default();
        let (start, peer) = (Instant::now(), PeerId::random());
        let connection = ConnectionId::new_unchecked(1);
        links.add(peer, DeviceId::new([0; 32]), connection, link(), start);
        let entry = links.get_mut(&peer).unwrap();
        let after = |ms| start + Duration::from_millis(ms);
        entry.answer_sent(after(500));
        entry.regate(after(5_000));
        for asked in [100, 400, 700] {
            entry.answer_sent(after(asked + 500));
        }
        assert_eq!(links.next_regate(), Some(after(600)));
        assert_eq!(links.regating(after(600)), vec![peer]);
    }

    fn link() -> Link {
        Link {
            address: "/ip4/127.0.0.1/tcp/1".parse().unwrap(),
            is_open: false,
            since: Instant::now(),
        }
    }
}
