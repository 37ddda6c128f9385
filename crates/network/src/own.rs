//! Corrects the local addresses that libp2p reports for point-to-point links.
//!
//! A point-to-point link (PPP, some VPNs) has two addresses, and libp2p reports that of the other end. A ticket with
//! that one would be useless, and the peer would not be dialled.

use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};

use libp2p::multiaddr::Protocol;
use libp2p::{Multiaddr, PeerId};

use super::address::ip_of;
use super::port::socket_of;

/// The reported addresses at which connections are accepted, each with the own one that is meant.
#[derive(Debug, Default)]
pub(super) struct OwnAddresses {
    reported: BTreeMap<Multiaddr, Multiaddr>,
}

impl OwnAddresses {
    /// Takes a reported address; returns the own one if it is news.
    pub(super) fn appeared(
        &mut self,
        address: Multiaddr,
        own: impl Fn(IpAddr) -> Option<IpAddr>,
    ) -> Option<Multiaddr> {
        let own = match ip_of(&address) {
            Some(ip) => with_ip(&address, own(ip)?),
            None => address.clone(),
        };
        let is_news = !self.reported.values().any(|known| *known == own);
        self.reported.insert(address, own.clone());
        is_news.then_some(own)
    }

    /// Returns a peer's addresses as they are to be dialled. At the other end of a link libp2p takes the peer's address
    /// for this device's and does not dial it, unless it ends with the peer id.
    pub(super) fn to_dial(&self, peer: PeerId, addresses: &[Multiaddr]) -> Vec<Multiaddr> {
        let is_others = |address| self.reported.get(address).is_some_and(|own| own != address);
        let addresses = addresses.iter().map(|address| match address.clone() {
            other if is_others(address) => other.with(Protocol::P2p(peer)),
            other => other,
        });
        addresses.collect()
    }

    /// Returns the IPv4 addresses and TCP ports among the own ones.
    pub(super) fn sockets(&self) -> BTreeSet<SocketAddrV4> {
        let sockets = self.reported.values().filter_map(socket_of);
        let v4 = sockets.filter_map(|socket| match socket {
            SocketAddr::V4(socket) => Some(socket),
            SocketAddr::V6(_) => None,
        });
        v4.collect()
    }

    /// Forgets a reported address; returns the own one if no other stands for it.
    pub(super) fn vanished(&mut self, address: &Multiaddr) -> Option<Multiaddr> {
        let own = self.reported.remove(address)?;
        let is_gone = !self.reported.values().any(|known| *known == own);
        is_gone.then_some(own)
    }
}

/// Returns the address if it is this machine's, or the one that this machine has towards it. Sends nothing. IPv6 is left as it
/// is: its addresses cannot be bound in their first moments, and both ends of its links have their own.
pub(super) fn own_ip(ip: IpAddr) -> Option<IpAddr> {
    let is_foreign = |error: std::io::Error| error.kind() == ErrorKind::AddrNotAvailable;
    if ip.is_ipv6() || !UdpSocket::bind((ip, 0)).is_err_and(is_foreign) {
        return Some(ip);
    }
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    // The port does not matter: this only has the system choose an address to send from.
    socket.connect((ip, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

fn with_ip(address: &Multiaddr, ip: IpAddr) -> Multiaddr {
    let rest = address.iter().skip(1);
    std::iter::once(Protocol::from(ip)).chain(rest).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_own_end_of_a_link_is_named_until_no_link_has_it() {
        let mut addresses = OwnAddresses::default();
        let own = |ip: IpAddr| match ip {
            IpAddr::V4(ip) if ip.octets()[0] == 10 => Some(IpAddr::from([10, 0, 0, 1])),
            other => Some(other),
        };
        let mine = Some(address("10.0.0.1"));
        assert_eq!(addresses.appeared(address("10.0.0.2"), own), mine);
        assert_eq!(addresses.appeared(address("10.0.0.3"), own), None);
        assert_eq!(
            addresses.appeared(address("192.0.2.1"), own),
            Some(address("192.0.2.1"))
        );
        let sockets = ["10.0.0.1:1", "192.0.2.1:1"].map(|socket| socket.parse().unwrap());
        assert_eq!(addresses.sockets(), sockets.into());
        let peer = PeerId::random();
        let dialled = addresses.to_dial(peer, &[address("10.0.0.2"), address("192.0.2.1")]);
        let named = address("10.0.0.2").with(Protocol::P2p(peer));
        assert_eq!(dialled, [named, address("192.0.2.1")]);
        assert_eq!(addresses.vanished(&address("10.0.0.2")), None);
        assert_eq!(addresses.vanished(&address("10.0.0.3")), mine);
        assert_eq!(addresses.vanished(&address("10.0.0.3")), None);
    }

    #[test]
    fn an_address_of_this_machine_is_its_own() {
        for ip in ["127.0.0.1", "127.3.2.1"] {
            let ip = ip.parse().unwrap();
            assert_eq!(own_ip(ip), Some(ip));
        }
    }

    fn address(ip: &str) -> Multiaddr {
        format!("/ip4/{ip}/tcp/1").parse().unwrap()
    }
}
