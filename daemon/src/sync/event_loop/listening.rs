//! Tracks this device's listen addresses.

use std::collections::{BTreeMap, BTreeSet};

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_proto::findings::Code;

use crate::sync::api::Warning;
use p2p_sync_daemon_network::{Reach, is_relayed};
use p2p_sync_daemon_support::address::{host_port, port_of};

/// The addresses at which connections are accepted, without those that the machine has lost.
#[derive(Debug)]
pub(super) struct Listening {
    peer_id: String,
    addresses: Vec<Multiaddr>,
    /// The last error of each address that has failed, whether or not it was bound later.
    errors: BTreeMap<Multiaddr, String>,
}

impl Listening {
    pub(super) const fn new(peer_id: String) -> Self {
        Self {
            peer_id,
            addresses: Vec::new(),
            errors: BTreeMap::new(),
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

    pub(super) fn fail(&mut self, address: Multiaddr, reason: String) {
        self.remove(&address);
        if !is_relayed(&address) {
            self.errors.insert(address, reason);
        }
    }

    pub(super) fn keep_errors_of(&mut self, configured: &[Multiaddr]) {
        self.errors.retain(|address, _| configured.contains(address));
    }

    fn direct(&self) -> impl Iterator<Item = &Multiaddr> {
        self.addresses.iter().filter(|address| !is_relayed(address))
    }

    /// Describes a configured address that is not listened on. One address family is enough for a wildcard.
    pub(super) fn error(&self) -> Option<String> {
        let covers = |wanted: &Multiaddr, bound: &Multiaddr| {
            let has_host = match wanted.iter().next() {
                Some(Protocol::Ip4(ip)) if ip.is_unspecified() => true,
                Some(Protocol::Ip6(ip)) if ip.is_unspecified() => true,
                host => host == bound.iter().next(),
            };
            has_host && [Some(0), port_of(bound)].contains(&port_of(wanted))
        };
        let mut errors = self.errors.iter();
        let (address, reason) =
            errors.find(|(wanted, _)| !self.direct().any(|bound| covers(wanted, bound)))?;
        Some(format!("{}: {reason}", host_port(address)))
    }

    pub(super) fn warning(&self) -> Option<Warning> {
        let error = self.error()?;
        let ports: BTreeSet<String> = self
            .direct()
            .filter_map(port_of)
            .map(|port| port.to_string())
            .collect();
        let (code, effect) = if ports.is_empty() {
            (
                Code::NOT_LISTENING,
                "Other devices cannot connect directly until it is available".to_owned(),
            )
        } else {
            let ports = Vec::from_iter(ports).join(", ");
            (
                Code::PORT_UNAVAILABLE,
                format!("The addresses in use have port {ports}"),
            )
        };
        let message = format!("Cannot listen on {error}. {effect}");
        Some(Warning::new(code, message))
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
    fn an_address_is_reported_until_it_is_bound() {
        let mut listening = listening(&[]);
        for address in ["/ip4/10.8.0.2/tcp/1", "/ip6/::/tcp/1"] {
            listening.fail(address.parse().unwrap(), "absent".to_owned());
        }
        assert_eq!(listening.warning().unwrap().code, "NOT_LISTENING");
        listening.add("/ip4/127.0.0.1/tcp/1".parse().unwrap());
        assert_eq!(listening.warning().unwrap().code, "PORT_UNAVAILABLE");
        listening.add("/ip4/10.8.0.2/tcp/1".parse().unwrap());
        assert_eq!(listening.warning(), None);
    }

    #[test]
    fn the_warning_about_a_fallback_names_both_ports() {
        let mut listening = listening(&["/ip4/192.168.1.5/tcp/40000"]);
        listening.fail("/ip4/0.0.0.0/tcp/22010".parse().unwrap(), "in use".to_owned());
        let message = listening.warning().unwrap().message;
        assert!(
            message.contains("22010") && message.contains("40000"),
            "{message}"
        );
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
