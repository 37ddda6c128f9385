//! Announces this device over mDNS as soon as it has a local address.
//!
//! mDNS responses are multicast and a device answers its own queries, so a query announces the sender's
//! addresses. libp2p queries half a second after startup, unless it has already seen a response, and then
//! only once a minute. This module therefore sends a few queries from each new address.

use std::collections::BTreeMap;
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

/// Queries for each new address, one at each tick: one may get lost, and the first may come before libp2p listens.
const QUERIES: u8 = 3;
const PORT: u16 = 5353;
const GROUP_V4: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 251);
const GROUP_V6: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 0xfb);
/// A query (RFC 1035, 4.1) for who offers the service of libp2p devices: one question, type PTR, class IN.
const QUERY: &[u8] = b"\0\0\0\0\0\x01\0\0\0\0\0\0\x04_p2p\x04_udp\x05local\0\0\x0c\0\x01";

/// The addresses that are still to be made known, each with the number of its queries.
#[derive(Debug, Default)]
pub(super) struct Announcer {
    waiting: BTreeMap<IpAddr, u8>,
}

impl Announcer {
    pub(super) fn appeared(&mut self, ip: IpAddr) {
        if !ip.is_loopback() {
            self.waiting.insert(ip, QUERIES);
        }
    }

    pub(super) fn vanished(&mut self, ip: IpAddr) {
        self.waiting.remove(&ip);
    }

    pub(super) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// Sends the queries of a tick.
    pub(super) fn announce(&mut self) {
        for from in self.due() {
            if let Err(error) = query(from) {
                tracing::debug!(%from, %error, "Cannot send an mDNS query");
            }
        }
    }

    /// Returns from where to ask now. IPv6 is asked once for all addresses: the system chooses the interface.
    fn due(&mut self) -> Vec<IpAddr> {
        let from = |ip: &IpAddr| match ip {
            IpAddr::V4(_) => *ip,
            IpAddr::V6(_) => Ipv6Addr::UNSPECIFIED.into(),
        };
        let mut due: Vec<IpAddr> = self.waiting.keys().map(from).collect();
        due.dedup();
        self.waiting.retain(|_, left| {
            *left -= 1;
            *left > 0
        });
        due
    }
}

fn query(from: IpAddr) -> io::Result<()> {
    let group = match from {
        IpAddr::V4(_) => GROUP_V4.into(),
        IpAddr::V6(_) => GROUP_V6.into(),
    };
    let socket = UdpSocket::bind((from, 0))?;
    socket.set_nonblocking(true)?;
    socket.send_to(QUERY, SocketAddr::new(group, PORT)).map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_new_address_asks_a_few_times_and_loopback_never() {
        let mut announcer = Announcer::default();
        let [first, second, third] = ["10.0.0.1", "10.0.0.2", "10.0.0.3"].map(|ip| ip.parse().unwrap());
        announcer.appeared(IpAddr::V4(Ipv4Addr::LOCALHOST));
        announcer.appeared(first);
        announcer.appeared(third);
        assert_eq!(announcer.due(), [first, third]);
        announcer.appeared(second);
        announcer.vanished(third);
        assert_eq!(announcer.due(), [first, second]);
        assert_eq!(announcer.due(), [first, second]);
        assert_eq!(announcer.due(), [second]);
        assert!(announcer.due().is_empty());
    }

    #[test]
    fn all_addresses_of_ipv6_ask_once() {
        let mut announcer = Announcer::default();
        for ip in ["fe80::1", "fd77::1", "2001:db8::1"] {
            announcer.appeared(ip.parse().unwrap());
        }
        assert_eq!(announcer.due(), [IpAddr::V6(Ipv6Addr::UNSPECIFIED)]);
    }
}
