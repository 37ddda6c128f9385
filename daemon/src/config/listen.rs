//! Parses addresses to listen on.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

use super::listen_on;
use p2p_sync_daemon_support::address::DEFAULT_PORT;

/// Parses `IP:PORT` or `localhost:PORT`. Other names would need a resolver, and may mean several interfaces.
pub(super) fn socket_address(text: &str) -> Option<SocketAddr> {
    match text.trim().strip_prefix("localhost:") {
        Some(port) => Some((Ipv4Addr::LOCALHOST, port.parse().ok()?).into()),
        None => text.trim().parse().ok(),
    }
}

/// Parses a [`socket_address`] or a multiaddress.
pub(super) fn multiaddress(text: &str) -> Result<Multiaddr, String> {
    match (socket_address(text), text.parse::<Multiaddr>()) {
        (Some(address), _) => Ok(tcp(address.ip(), address.port())),
        (_, Ok(address)) if address.is_empty() => Err("an address is empty".to_owned()),
        (_, Ok(address)) => Ok(address),
        _ => Err(format!(
            "{text:?} is not an address like 0.0.0.0:22010, [::]:22010 or /ip4/0.0.0.0/tcp/22010"
        )),
    }
}

/// Like [`multiaddress`], but an IP address has the default port, and a port alone means all interfaces.
pub(super) fn multiaddresses(text: &str) -> Result<Vec<String>, String> {
    if let Ok(port) = text.strip_prefix(':').unwrap_or(text).parse() {
        return Ok(listen_on(port));
    }
    let address = text.parse().map(|ip| tcp(ip, DEFAULT_PORT));
    Ok(vec![address.or_else(|_| multiaddress(text))?.to_string()])
}

fn tcp(ip: IpAddr, port: u16) -> Multiaddr {
    Multiaddr::from(ip).with(Protocol::Tcp(port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listen_address_needs_no_multiaddress_syntax() {
        for (text, expected) in [
            ("0.0.0.0:22012", "/ip4/0.0.0.0/tcp/22012"),
            ("[::]:22012", "/ip6/::/tcp/22012"),
            ("localhost:0", "/ip4/127.0.0.1/tcp/0"),
            ("192.0.2.7", "/ip4/192.0.2.7/tcp/22010"),
            ("::1", "/ip6/::1/tcp/22010"),
            (":22012", "/ip4/0.0.0.0/tcp/22012 /ip6/::/tcp/22012"),
            ("22012", "/ip4/0.0.0.0/tcp/22012 /ip6/::/tcp/22012"),
            ("/ip4/127.0.0.1/tcp/1", "/ip4/127.0.0.1/tcp/1"),
        ] {
            assert_eq!(multiaddresses(text).unwrap().join(" "), expected);
        }
        for bad in ["", "nas:22010", "0.0.0.0:70000", "70000", "192.0.2", "/ip4/x"] {
            assert!(multiaddresses(bad).is_err(), "{bad}");
        }
    }
}
