//! Binds the listen port without sharing it with another daemon.
//!
//! libp2p sets `SO_REUSEPORT` on its listeners. Two daemons of one user would both get the port, and the kernel would
//! deal incoming connections out between them at random. So a port counts as free only if a plain socket can bind it
//! *and* this process holds a claim on it, which closes the gap between the two binds.

use std::io;
use std::net::{IpAddr, SocketAddr};

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_platform::net;

use super::address::ip_of;

/// The claim on a port of this network namespace; given up when dropped.
#[derive(Debug)]
pub(super) struct PortClaim {
    _claim: Option<net::PortClaim>,
}

/// Claims the port of a listen address, if it names one.
///
/// # Errors
/// [`io::ErrorKind::AddrInUse`] if another process has it; any other error of binding.
pub(super) fn claim(address: &Multiaddr) -> io::Result<PortClaim> {
    let Some(socket) = socket_of(address).filter(|socket| socket.port() != 0) else {
        return Ok(PortClaim { _claim: None });
    };
    Ok(PortClaim {
        _claim: Some(net::PortClaim::new(socket)?),
    })
}

/// Returns the address with another port; 0 is any free one.
pub fn with_port(address: &Multiaddr, port: u16) -> Multiaddr {
    let parts = address.iter().map(|part| match part {
        Protocol::Tcp(_) => Protocol::Tcp(port),
        other => other,
    });
    parts.collect()
}

pub(super) fn socket_of(address: &Multiaddr) -> Option<SocketAddr> {
    let ip = ip_of(address)?;
    match address.iter().nth(1)? {
        Protocol::Tcp(port) => Some(SocketAddr::new(ip, port)),
        _ => None,
    }
}

/// Returns whether an address is one of a local network: private, link-local or loopback.
pub(super) fn is_local(address: &Multiaddr) -> bool {
    match ip_of(address) {
        Some(IpAddr::V4(ip)) => ip.is_private() || ip.is_link_local() || ip.is_loopback(),
        Some(IpAddr::V6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local() || ip.is_loopback(),
        None => false,
    }
}

/// Returns whether an address can be dialled as it is: an IP address and a TCP port.
pub(super) fn is_dialable(address: &Multiaddr) -> bool {
    socket_of(address).is_some_and(|socket| socket.port() != 0 && !socket.ip().is_unspecified())
}

#[cfg(test)]
mod tests {
    use std::net::TcpListener;

    use super::*;

    #[test]
    fn the_wildcards_of_both_families_can_have_one_port() {
        let port = TcpListener::bind("0.0.0.0:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let v4 = claim(&format!("/ip4/0.0.0.0/tcp/{port}").parse().unwrap()).unwrap();
        let _listener = TcpListener::bind(("0.0.0.0", port)).unwrap();
        claim(&format!("/ip6/::/tcp/{port}").parse().unwrap()).unwrap();
        drop(v4);
    }

    #[test]
    fn a_port_with_a_listener_cannot_be_claimed() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let taken = address(listener.local_addr().unwrap().port());
        assert_eq!(claim(&taken).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    }

    #[test]
    fn a_claimed_port_cannot_be_claimed_again_until_it_is_given_up() {
        let port = TcpListener::bind("127.0.0.1:0")
            .unwrap()
            .local_addr()
            .unwrap()
            .port();
        let first = claim(&address(port)).unwrap();
        assert!(claim(&address(port)).is_err());
        drop(first);
        assert!(claim(&address(port)).is_ok());
    }

    #[test]
    fn any_free_port_needs_no_claim() {
        assert!(claim(&with_port(&address(22010), 0)).is_ok());
        assert_eq!(with_port(&address(22010), 0), address(0));
    }

    #[test]
    fn local_addresses_are_distinguished_from_others() {
        for local in [
            "/ip4/192.168.1.2/tcp/1",
            "/ip4/127.0.0.1/tcp/1",
            "/ip6/fe80::1/tcp/1",
        ] {
            assert!(is_local(&local.parse().unwrap()), "{local}");
        }
        for far in [
            "/ip4/8.8.8.8/tcp/1",
            "/ip6/2001:db8::1/tcp/1",
            "/dns4/example.org/tcp/1",
        ] {
            assert!(!is_local(&far.parse().unwrap()), "{far}");
        }
    }

    fn address(port: u16) -> Multiaddr {
        format!("/ip4/127.0.0.1/tcp/{port}").parse().unwrap()
    }
}
