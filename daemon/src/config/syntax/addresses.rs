//! The syntax of network addresses.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::num::NonZeroU16;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_daemon_network::with_port;
use p2p_sync_daemon_support::address::{DEFAULT_PORT, parse_address, port_of, shortened};
use p2p_sync_daemon_web::{Network, Origin};

use super::{Parsed, Syntax};

/// The addresses that the device listens on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Listen {
    pub(crate) addresses: Vec<Multiaddr>,
    /// Whether the user named none, so that any free port will do if the default one is taken.
    pub(crate) is_default: bool,
}

impl Default for Listen {
    fn default() -> Self {
        Self {
            addresses: listen_on(DEFAULT_PORT),
            is_default: true,
        }
    }
}

impl Listen {
    fn parse(list: &[String]) -> Parsed<Self> {
        let each = list.iter().map(|text| multiaddresses(text));
        let addresses = each.collect::<Parsed<Vec<_>>>()?.concat();
        Ok(if addresses.is_empty() {
            Self::default()
        } else {
            Self {
                addresses,
                is_default: false,
            }
        })
    }

    fn port_text(&self) -> String {
        let port = self.addresses.iter().find_map(port_of);
        optional_text(&port.filter(|port| *port != 0 && !self.is_default))
    }

    /// Keeps the interfaces, so that a device that listens only on a VPN is not exposed.
    fn with_port(&self, text: &str) -> Parsed<Self> {
        if text.is_empty() {
            return Ok(self.clone());
        }
        let port: NonZeroU16 = text
            .parse()
            .map_err(|_| format!("{text:?} is not a port from 1 to 65535"))?;
        let moved = self
            .addresses
            .iter()
            .map(|it| with_port(it, port.get()).to_string());
        Self::parse(&Vec::from_iter(BTreeSet::from_iter(moved)))
    }
}

pub(crate) const LISTEN_ADDRESSES: Syntax<Listen> = Syntax::list(Listen::parse, |it| texts(&it.addresses));

pub(crate) const LISTEN_PORT: Syntax<Listen> = LISTEN_ADDRESSES
    .shown(Listen::port_text)
    .entered(|text, listen| listen.with_port(text));

pub(crate) const PEERS: Syntax<Vec<String>> = Syntax::list(
    |list| list.iter().map(|text| Ok(peer(text)?.to_string())).collect(),
    Vec::clone,
)
.shown(|peers| Vec::from_iter(peers.iter().map(|it| shortened(it))).join("\n"));

pub(crate) const RELAYS: Syntax<Vec<Multiaddr>> = Syntax::list(
    |list| list.iter().map(|text| relay(text)).collect(),
    |it| texts(it),
);

pub(crate) const METRICS_ADDRESS: Syntax<Option<SocketAddr>> =
    Syntax::text(|text| server(text, "\"127.0.0.1:9464\""), optional_text);

pub(crate) const WEB_ADDRESS: Syntax<Option<SocketAddr>> = Syntax::text(
    |text| server(text.trim(), "\"0.0.0.0:22080\" or \"127.0.0.1:22080\""),
    optional_text,
);

pub(crate) const URLS: Syntax<Vec<Origin>> = Syntax::<Vec<_>>::list(
    |list| list.iter().map(|text| Origin::parse(text.trim())).collect(),
    |it| texts(it),
)
.shown(|it| texts(it).join(", "));

pub(crate) const NETWORKS: Syntax<Vec<Network>> = Syntax::<Vec<_>>::list(
    |list| list.iter().map(|text| Network::parse(text.trim())).collect(),
    |it| texts(it),
)
.shown(|it| texts(it).join(", "));

fn texts<T: ToString>(values: &[T]) -> Vec<String> {
    values.iter().map(T::to_string).collect()
}

fn optional_text<T: ToString>(value: &Option<T>) -> String {
    value.as_ref().map(T::to_string).unwrap_or_default()
}

fn peer(text: &str) -> Parsed<Multiaddr> {
    parse_address(text).map_err(|error| error.to_string())
}

fn relay(text: &str) -> Parsed<Multiaddr> {
    let address = peer(text)?;
    if address.iter().any(|part| matches!(part, Protocol::P2p(_))) {
        return Ok(address);
    }
    Err(format!(
        "{text:?} does not end with /p2p/ and the relay's id; copy the full address that the relay prints"
    ))
}

/// Parses the address of an HTTP server, which is off if the text is empty.
fn server(text: &str, example: &str) -> Parsed<Option<SocketAddr>> {
    match socket_address(text) {
        None if text.is_empty() => Ok(None),
        Some(address) if address.port() != 0 => Ok(Some(address)),
        _ => Err(format!("{text:?} is not an IP address and port like {example}")),
    }
}

/// Parses `IP:PORT` or `localhost:PORT`. Other names would need a resolver, and may mean several interfaces.
fn socket_address(text: &str) -> Option<SocketAddr> {
    match text.trim().strip_prefix("localhost:") {
        Some(port) => Some((Ipv4Addr::LOCALHOST, port.parse().ok()?).into()),
        None => text.trim().parse().ok(),
    }
}

/// Parses a [`socket_address`] or a multiaddress.
pub(crate) fn multiaddress(text: &str) -> Parsed<Multiaddr> {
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
fn multiaddresses(text: &str) -> Parsed<Vec<Multiaddr>> {
    if let Ok(port) = text.strip_prefix(':').unwrap_or(text).parse() {
        return Ok(listen_on(port));
    }
    let address = text.parse().map(|ip| tcp(ip, DEFAULT_PORT));
    Ok(vec![address.or_else(|_| multiaddress(text))?])
}

/// Returns the addresses that mean a port on all interfaces.
pub(crate) fn listen_on(port: u16) -> Vec<Multiaddr> {
    vec![
        tcp(Ipv4Addr::UNSPECIFIED.into(), port),
        tcp(Ipv6Addr::UNSPECIFIED.into(), port),
    ]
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
            assert_eq!(texts(&multiaddresses(text).unwrap()).join(" "), expected);
        }
        for bad in ["", "nas:22010", "0.0.0.0:70000", "70000", "192.0.2", "/ip4/x"] {
            assert!(multiaddresses(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn a_server_is_off_unless_it_has_an_ip_address_and_a_port() {
        for syntax in [METRICS_ADDRESS, WEB_ADDRESS] {
            assert_eq!(syntax.enter("", &None), Ok(None));
            assert!(syntax.enter("[::1]:9464", &None).unwrap().is_some());
            for bad in ["9464", ":9464", "nas:9464", "127.0.0.1", "127.0.0.1:0"] {
                assert!(syntax.enter(bad, &None).is_err(), "{bad}");
            }
        }
    }
}
