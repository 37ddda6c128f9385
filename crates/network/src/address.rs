//! Classifies network addresses.

use std::net::IpAddr;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

/// The reach of an address, the widest first; where one address must be chosen, it is the first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// The Internet.
    Public,
    /// A network at home or at work.
    Private,
    /// The Internet, by IPv6: often behind a firewall.
    Public6,
    /// A network between the devices of one provider or one VPN.
    Shared,
    /// A network at home or at work, by IPv6.
    Private6,
    /// Most often a network of containers on one machine; sometimes one at work.
    Containers,
    /// One cable, without anybody who gives addresses.
    Cable,
}

impl Reach {
    /// Returns how far an address reaches; `None` if no other device can dial it: a loopback address, or one whose zone
    /// is unknown.
    pub fn of(address: &Multiaddr) -> Option<Self> {
        match ip_of(address)? {
            IpAddr::V4(ip) if ip.is_loopback() || ip.is_unspecified() => None,
            IpAddr::V4(ip) if ip.is_private() && ip.octets()[0] == 172 => Some(Self::Containers),
            IpAddr::V4(ip) if ip.is_private() => Some(Self::Private),
            IpAddr::V4(ip) if ip.is_link_local() => Some(Self::Cable),
            IpAddr::V4(ip) if ip.octets()[0] == 100 && ip.octets()[1] & 0xc0 == 64 => Some(Self::Shared),
            IpAddr::V4(_) => Some(Self::Public),
            IpAddr::V6(ip) if ip.is_loopback() || ip.is_unspecified() || ip.is_unicast_link_local() => None,
            IpAddr::V6(ip) if ip.is_unique_local() => Some(Self::Private6),
            IpAddr::V6(_) => Some(Self::Public6),
        }
    }
}

/// Returns whether an address that a device named can be dialled from here: an IP address and a TCP port, and one of this machine
/// alone only if that device is on it. `seen_at` is the other end of a connection with that device.
pub(super) fn can_be_dialled(address: &Multiaddr, seen_at: &Multiaddr) -> bool {
    let parts: Vec<_> = address.iter().collect();
    let is_plain = matches!(
        parts.as_slice(),
        [Protocol::Ip4(_) | Protocol::Ip6(_), Protocol::Tcp(1..)]
    );
    let is_here = is_loopback(address) && is_loopback(seen_at);
    is_plain && (is_here || Reach::of(address).is_some())
}

/// Returns those of a device's addresses that can be dialled from here: first those in the network where it was seen,
/// then as far as they reach. libp2p reports them in no order.
pub(super) fn best_first(addresses: Vec<Multiaddr>, seen_at: &Multiaddr) -> Vec<Multiaddr> {
    let mut good = addresses;
    good.retain(|address| can_be_dialled(address, seen_at));
    good.sort_by_cached_key(|address| {
        let is_near = network_of(address) == network_of(seen_at);
        (!is_near, Reach::of(address), address.to_string())
    });
    good
}

/// Returns where a device may answer that was seen at an address on the Internet which it does not name itself: it is behind a
/// router, and that lets connections in if its port is forwarded, or, with some routers, once the device has used it.
pub(super) fn at_router(listening: &[Multiaddr], seen_at: &Multiaddr) -> Option<Multiaddr> {
    let router = ip_of(seen_at).filter(|_| Reach::of(seen_at) == Some(Reach::Public))?;
    if listening.iter().any(|address| ip_of(address) == Some(router)) {
        return None;
    }
    let port_of = |address: &Multiaddr| match address.iter().collect::<Vec<_>>().as_slice() {
        [Protocol::Ip4(_), Protocol::Tcp(port)] => Some(*port),
        _ => None,
    };
    let port = listening.iter().find_map(port_of)?;
    Some(Multiaddr::from(router).with(Protocol::Tcp(port)))
}

/// Returns the beginning of an IP address that the devices of one network most often share.
fn network_of(address: &Multiaddr) -> Option<Vec<u8>> {
    Some(match ip_of(address)? {
        IpAddr::V4(ip) => ip.octets()[..3].to_vec(),
        IpAddr::V6(ip) => ip.octets()[..8].to_vec(),
    })
}

/// Returns whether an address leads through another device, whose address it begins with.
pub fn is_relayed(address: &Multiaddr) -> bool {
    address.iter().any(|part| part == Protocol::P2pCircuit)
}

/// Returns the IP address that a multiaddress begins with; `None` if it is that of a device in between.
pub(crate) fn ip_of(address: &Multiaddr) -> Option<IpAddr> {
    if is_relayed(address) {
        return None;
    }
    match address.iter().next()? {
        Protocol::Ip4(ip) => Some(ip.into()),
        Protocol::Ip6(ip) => Some(ip.into()),
        _ => None,
    }
}

/// Returns whether an address is of this machine alone.
pub(super) fn is_loopback(address: &Multiaddr) -> bool {
    ip_of(address).is_some_and(|ip| ip.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::port;

    #[test]
    fn an_address_that_reaches_farther_comes_first() {
        let best_first = [
            "/ip4/203.0.113.5/tcp/1",
            "/ip4/192.168.1.5/tcp/1",
            "/ip6/2001:db8::5/tcp/1",
            "/ip4/100.101.2.3/tcp/1",
            "/ip6/fd77::5/tcp/1",
            "/ip4/172.17.0.1/tcp/1",
            "/ip4/169.254.3.4/tcp/1",
        ];
        let reach = best_first.map(|text| Reach::of(&text.parse().unwrap()).unwrap());
        assert!(reach.is_sorted(), "{reach:?}");
    }

    #[test]
    fn of_what_a_device_listens_at_the_network_where_it_was_seen_comes_first() {
        let parse = |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<_>>();
        let listening = parse(&[
            "/ip4/172.17.0.1/tcp/1",
            "/ip6/fe80::1/tcp/1",
            "/ip4/203.0.113.5/tcp/1",
            "/ip4/127.0.0.1/tcp/1",
            "/ip4/10.0.0.7/tcp/1",
            "/ip4/192.168.1.5/tcp/1",
        ]);
        let seen_at = "/ip4/192.168.1.5/tcp/40000".parse().unwrap();
        let expected = parse(&[
            "/ip4/192.168.1.5/tcp/1",
            "/ip4/203.0.113.5/tcp/1",
            "/ip4/10.0.0.7/tcp/1",
            "/ip4/172.17.0.1/tcp/1",
        ]);
        assert_eq!(best_first(listening.clone(), &seen_at), expected);
        let here = "/ip4/127.0.0.1/tcp/40000".parse().unwrap();
        assert_eq!(
            best_first(listening, &here)[0].to_string(),
            "/ip4/127.0.0.1/tcp/1"
        );
    }

    #[test]
    fn a_device_behind_a_router_may_be_reached_there_at_the_port_where_it_listens() {
        let parse = |text: &str| text.parse::<Multiaddr>().unwrap();
        let home = [parse("/ip6/fd77::5/tcp/2"), parse("/ip4/192.168.1.5/tcp/22010")];
        let seen_at = parse("/ip4/203.0.113.5/tcp/40000");
        let router = parse("/ip4/203.0.113.5/tcp/22010");
        assert_eq!(at_router(&home, &seen_at), Some(router.clone()));
        assert_eq!(at_router(&[router], &seen_at), None, "it says so itself");
        assert_eq!(at_router(&home[..1], &seen_at), None, "no IPv4");
        assert_eq!(at_router(&home, &parse("/ip4/192.168.1.1/tcp/40000")), None);
    }

    #[test]
    fn an_address_through_another_device_has_neither_ip_nor_reach() {
        let relay = libp2p::PeerId::random();
        let relayed = format!("/ip4/192.168.1.5/tcp/1/p2p/{relay}/p2p-circuit");
        let relayed = relayed.parse().unwrap();
        assert!(is_relayed(&relayed));
        assert_eq!((ip_of(&relayed), Reach::of(&relayed)), (None, None));
        assert!(!port::is_local(&relayed) && !port::is_dialable(&relayed));
    }

    #[test]
    fn an_address_that_no_other_device_can_dial_has_no_reach() {
        for text in [
            "/ip4/127.0.0.1/tcp/1",
            "/ip6/::1/tcp/1",
            "/ip6/fe80::1/tcp/1",
            "/ip4/0.0.0.0/tcp/1",
        ] {
            assert_eq!(Reach::of(&text.parse().unwrap()), None, "{text}");
        }
    }
}
