//! Tracks this device's listen addresses.

use libp2p::Multiaddr;

use crate::network::{Reach, is_relayed};

/// The addresses at which connections are accepted, without those that the machine has lost.
#[derive(Debug)]
pub(super) struct Listening {
    peer_id: String,
    addresses: Vec<Multiaddr>,
}

impl Listening {
    pub(super) const fn new(peer_id: String) -> Self {
        Self {
            peer_id,
            addresses: Vec::new(),
        }
    }

    pub(super) fn add(&mut self, address: Multiaddr) {
        if !self.addresses.contains(&address) {
            self.addresses.push(address);
        }
    }

    pub(super) fn remove(&mut self, address: &Multiaddr) {
        self.addresses.retain(|known| known != address);
    }

    pub(super) fn addresses(&self) -> &[Multiaddr] {
        &self.addresses
    }

    /// Returns whether this device has an address on the Internet.
    pub(super) fn is_public(&self) -> bool {
        let mut addresses = self.addresses.iter();
        addresses.any(|address| Reach::of(address) == Some(Reach::Public))
    }

    /// Returns all of them, each with this device's id.
    pub(super) fn all(&self) -> Vec<String> {
        self.named(self.addresses.iter())
    }

    /// Returns those at which others can reach this device, the best first and those through a relay last. A device that listens on loopback only is being
    /// tried out on one machine, so there those are returned.
    pub(super) fn for_others(&self) -> Vec<String> {
        let reaching = |address| match Reach::of(address) {
            None if !is_relayed(address) => None,
            reach => Some(((reach.is_none(), reach), address)),
        };
        let mut reached: Vec<_> = self.addresses.iter().filter_map(reaching).collect();
        if reached.is_empty() {
            return self.all();
        }
        reached.sort_by_key(|(reach, _)| *reach);
        self.named(reached.into_iter().map(|(_, address)| address))
    }

    fn named<'a>(&self, addresses: impl Iterator<Item = &'a Multiaddr>) -> Vec<String> {
        let peer = &self.peer_id;
        addresses.map(|address| format!("{address}/p2p/{peer}")).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listening(addresses: &[&str]) -> Listening {
        let mut listening = Listening::new("P".to_owned());
        for address in addresses {
            listening.add(address.parse().unwrap());
        }
        listening
    }

    #[test]
    fn an_address_that_is_lost_is_named_no_more() {
        let mut listening = listening(&["/ip4/192.168.1.5/tcp/1", "/ip4/10.0.0.7/tcp/1"]);
        listening.remove(&"/ip4/192.168.1.5/tcp/1".parse().unwrap());
        assert_eq!(listening.all(), ["/ip4/10.0.0.7/tcp/1/p2p/P"]);
        assert_eq!(listening.for_others(), listening.all());
    }

    #[test]
    fn shared_addresses_can_be_dialled_and_begin_with_the_best() {
        let listening = listening(&[
            "/ip4/127.0.0.1/tcp/1",
            "/ip4/172.17.0.1/tcp/1",
            "/ip6/fe80::1/tcp/1",
            "/ip4/192.168.1.5/tcp/1",
            "/ip4/203.0.113.5/tcp/1",
        ]);
        let expected = [
            "/ip4/203.0.113.5/tcp/1/p2p/P",
            "/ip4/192.168.1.5/tcp/1/p2p/P",
            "/ip4/172.17.0.1/tcp/1/p2p/P",
        ];
        assert_eq!(listening.for_others(), expected);
        assert_eq!(listening.all().len(), 5);
    }

    #[test]
    fn an_address_through_a_relay_comes_last() {
        let relay = libp2p::PeerId::random();
        let relayed = format!("/dns4/relay.example.org/tcp/1/p2p/{relay}/p2p-circuit");
        let listening = listening(&[&relayed, "/ip4/127.0.0.1/tcp/1", "/ip4/192.168.1.5/tcp/1"]);
        let expected = [
            "/ip4/192.168.1.5/tcp/1/p2p/P".to_owned(),
            format!("{relayed}/p2p/P"),
        ];
        assert_eq!(listening.for_others(), expected);
    }

    #[test]
    fn a_device_on_loopback_names_that() {
        let listening = listening(&["/ip4/127.0.0.1/tcp/1"]);
        assert_eq!(listening.for_others(), ["/ip4/127.0.0.1/tcp/1/p2p/P"]);
    }
}
