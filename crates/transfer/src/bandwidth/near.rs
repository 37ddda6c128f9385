//! Tracks which devices are on the local network.

use std::net::IpAddr;

use if_addrs::{IfAddr, Interface};

/// Returns whether this machine reaches all of these addresses without a router in between, and through no tunnel: private
/// addresses may be at the other end of a VPN, and at home IPv6 addresses are public ones.
pub fn is_near(ends: impl IntoIterator<Item = IpAddr>) -> bool {
    let mut ends = ends.into_iter().peekable();
    if ends.peek().is_none() {
        return false;
    }
    match if_addrs::get_if_addrs() {
        Ok(interfaces) => ends.all(|end| is_beside(end.to_canonical(), &interfaces)),
        Err(error) => {
            tracing::debug!(%error, "Cannot list the network interfaces; treating all devices as remote");
            false
        }
    }
}

fn is_beside(end: IpAddr, interfaces: &[Interface]) -> bool {
    if end.is_loopback() {
        return true;
    }
    // A link-local address says itself that no router is in between.
    if matches!(end, IpAddr::V6(ip) if ip.is_unicast_link_local()) {
        return true;
    }
    interfaces
        .iter()
        .filter(|interface| !interface.is_p2p)
        .any(|interface| match (&interface.addr, end) {
            (IfAddr::V4(own), IpAddr::V4(end)) => begin_alike(own.ip.octets(), end.octets(), own.prefixlen),
            (IfAddr::V6(own), IpAddr::V6(end)) => begin_alike(own.ip.octets(), end.octets(), own.prefixlen),
            _ => false,
        })
}

fn begin_alike<const N: usize>(a: [u8; N], b: [u8; N], bits: u8) -> bool {
    let different = a.iter().zip(b).position(|(a, b)| *a != b);
    let equal = different.map_or(8 * N, |at| 8 * at + (a[at] ^ b[at]).leading_zeros() as usize);
    equal >= usize::from(bits)
}

#[cfg(test)]
mod tests {
    use if_addrs::{IfOperStatus, Ifv4Addr, Ifv6Addr};

    use super::*;

    fn interface(ip: &str, prefixlen: u8, is_p2p: bool) -> Interface {
        let addr = match ip.parse().unwrap() {
            IpAddr::V4(ip) => IfAddr::V4(Ifv4Addr {
                ip,
                netmask: ip,
                prefixlen,
                broadcast: None,
            }),
            IpAddr::V6(ip) => IfAddr::V6(Ifv6Addr {
                ip,
                netmask: ip,
                prefixlen,
                broadcast: None,
            }),
        };
        Interface {
            name: "any".into(),
            addr,
            index: None,
            oper_status: IfOperStatus::Up,
            is_p2p,
            mac_addr: None,
        }
    }

    #[test]
    fn near_is_what_no_router_and_no_tunnel_lies_before() {
        let interfaces = [
            interface("192.168.1.5", 22, false),
            interface("2001:db8:1:2::5", 64, false),
            interface("10.8.0.5", 24, true),
        ];
        for (end, expected) in [
            ("192.168.3.9", true),
            ("192.168.4.9", false),
            ("2001:db8:1:2:ffff::9", true),
            ("2001:db8:1:3::9", false),
            ("10.8.0.9", false),
            ("127.0.0.1", true),
            ("::1", true),
            ("fe80::9", true),
            ("203.0.113.9", false),
        ] {
            assert_eq!(is_beside(end.parse().unwrap(), &interfaces), expected, "{end}");
        }
    }

    #[test]
    fn a_device_is_near_only_if_all_its_connections_are() {
        let [here, far] = ["127.0.0.1", "203.0.113.9"].map(|ip| ip.parse().unwrap());
        assert!(is_near([here]));
        assert!(!is_near([here, far]) && !is_near([]));
    }
}
