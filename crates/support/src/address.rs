//! Parses and formats peer addresses for users.

use std::net::{IpAddr, Ipv6Addr};
use std::num::NonZeroU16;

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;

/// The port of a device that was given no other.
pub const DEFAULT_PORT: u16 = 22_010;
/// Bytes that a host name may have (RFC 1035).
const MAX_HOST_LEN: usize = 253;
/// Bytes that it has at least; a single letter is a slip (and no host name by RFC 952).
const MIN_HOST_LEN: usize = 2;

/// Why a text is no address. Each error names the part that was not understood.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum AddressError {
    /// There is nothing.
    #[error("an address is empty")]
    Empty,
    /// It begins as a multiaddress and is none.
    #[error("{text:?} is not a multiaddress like /ip4/192.0.2.7/tcp/22010 ({why})")]
    Multiaddr {
        /// What was typed.
        text: String,
        /// The parser's error.
        why: String,
    },
    /// What follows the colon is no port.
    #[error("{port:?} in {text:?} is not a port number (1 to 65535)")]
    Port {
        /// What was typed.
        text: String,
        /// What stands for the port.
        port: String,
    },
    /// It looks like an IP address and is none.
    #[error("{host:?} is not an IP address; with a port, IPv6 is written as [2001:db8::7]:22010")]
    Ip {
        /// The host name or IP address.
        host: String,
    },
    /// An address that means another device on each cable.
    #[error("{host:?} is a link-local address, which is not supported; use another address of that device")]
    LinkLocal {
        /// The address.
        host: String,
    },
    /// It is no name that a host can have.
    #[error(
        "{host:?} is neither an IP address nor a host name, such as 192.0.2.7, nas.local or [2001:db8::7]:22010"
    )]
    Host {
        /// What stands for the host.
        host: String,
    },
}

/// Reads an address as people type it: `192.0.2.7`, `192.0.2.7:22010`, `2001:db8::7`, `[2001:db8::7]:22010`, `nas.local`,
/// `nas.local:22010`, or a multiaddress. Without a port it is [`DEFAULT_PORT`].
///
/// # Errors
/// One of [`AddressError`].
pub fn parse_address(text: &str) -> Result<Multiaddr, AddressError> {
    let text = text.trim();
    if text.is_empty() {
        return Err(AddressError::Empty);
    }
    if text.starts_with('/') {
        return multiaddress(text);
    }
    let (host, port) = split(text)?;
    let port = match port {
        None => DEFAULT_PORT,
        Some(port) => port
            .parse()
            .map(NonZeroU16::get)
            .map_err(|_| AddressError::Port {
                text: text.to_owned(),
                port: port.to_owned(),
            })?,
    };
    Ok(Multiaddr::from(host).with(Protocol::Tcp(port)))
}

fn multiaddress(text: &str) -> Result<Multiaddr, AddressError> {
    let address: Multiaddr = text.parse().map_err(|error| AddressError::Multiaddr {
        text: text.to_owned(),
        why: format!("{error}"),
    })?;
    let mut parts: Vec<Protocol<'_>> = address.iter().collect();
    let is_host = |part: &Protocol<'_>| {
        matches!(
            part,
            Protocol::Ip4(_) | Protocol::Ip6(_) | Protocol::Dns(_) | Protocol::Dns4(_) | Protocol::Dns6(_)
        )
    };
    match parts.as_slice() {
        [] => return Err(AddressError::Empty),
        [host] | [host, Protocol::P2p(_)] if is_host(host) => parts.insert(1, Protocol::Tcp(DEFAULT_PORT)),
        _ => {}
    }
    Ok(parts.into_iter().collect())
}

/// Splits a text into the host and what stands for the port.
fn split(text: &str) -> Result<(Protocol<'_>, Option<&str>), AddressError> {
    if let Some((host, rest)) = text.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
        let port = match rest.strip_prefix(':') {
            Some(port) => Some(port),
            None if rest.is_empty() => None,
            None => return Err(no_ip(text)),
        };
        return Ok((ip6(host)?, port));
    }
    match text.split_once(':') {
        None => Ok((named(text)?, None)),
        Some((_, rest)) if rest.contains(':') => Ok((ip6(text)?, None)),
        Some((host, port)) => Ok((named(host)?, Some(port))),
    }
}

fn ip6(text: &str) -> Result<Protocol<'_>, AddressError> {
    let (plain, _zone) = text.split_once('%').unwrap_or((text, ""));
    let ip: Ipv6Addr = plain.parse().map_err(|_| no_ip(text))?;
    if ip.is_unicast_link_local() {
        return Err(AddressError::LinkLocal {
            host: text.to_owned(),
        });
    }
    if plain.len() != text.len() {
        return Err(no_ip(text));
    }
    Ok(Protocol::Ip6(ip))
}

fn no_ip(text: &str) -> AddressError {
    AddressError::Ip {
        host: text.to_owned(),
    }
}

fn named(host: &str) -> Result<Protocol<'_>, AddressError> {
    if let Ok(IpAddr::V4(ip)) = host.parse() {
        return Ok(Protocol::Ip4(ip));
    }
    let labels = host.strip_suffix('.').unwrap_or(host).split('.');
    // The system's resolver takes 192.0.2 for 192.0.0.2.
    if labels
        .clone()
        .next_back()
        .is_some_and(|last| last.parse::<u64>().is_ok())
    {
        return Err(no_ip(host));
    }
    let is_label = |label: &str| {
        !label.is_empty()
            && !label.starts_with('-')
            && label.chars().all(|c| c.is_alphanumeric() || c == '-' || c == '_')
    };
    if !(MIN_HOST_LEN..=MAX_HOST_LEN).contains(&host.len()) || !labels.into_iter().all(is_label) {
        return Err(AddressError::Host {
            host: host.to_owned(),
        });
    }
    Ok(Protocol::Dns(host.into()))
}

pub fn port_of(address: &Multiaddr) -> Option<u16> {
    address.iter().find_map(|part| match part {
        Protocol::Tcp(port) => Some(port),
        _ => None,
    })
}

/// Returns a multiaddress as `host:port` if that means the same, and otherwise unchanged.
#[must_use]
pub fn shortened(address: &str) -> String {
    let parsed = address.parse().ok();
    parsed
        .as_ref()
        .map(host_port)
        .filter(|short| parse_address(short).ok() == parsed)
        .unwrap_or_else(|| address.to_owned())
}

/// Formats a TCP multiaddress as `host:port`. For a relayed address, these are the relay's.
pub fn host_port(address: &Multiaddr) -> String {
    match (address.iter().next(), port_of(address)) {
        (Some(Protocol::Ip4(ip)), Some(port)) => format!("{ip}:{port}"),
        (Some(Protocol::Ip6(ip)), Some(port)) => format!("[{ip}]:{port}"),
        (Some(Protocol::Dns(host) | Protocol::Dns4(host) | Protocol::Dns6(host)), Some(port)) => {
            format!("{host}:{port}")
        }
        _ => address.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_people_type_is_an_address() {
        let typed = [
            ("192.0.2.7", "/ip4/192.0.2.7/tcp/22010"),
            (" 192.0.2.7:4001\n", "/ip4/192.0.2.7/tcp/4001"),
            ("2001:db8::7", "/ip6/2001:db8::7/tcp/22010"),
            ("[2001:db8::7]", "/ip6/2001:db8::7/tcp/22010"),
            ("[2001:db8::7]:4001", "/ip6/2001:db8::7/tcp/4001"),
            ("nas", "/dns/nas/tcp/22010"),
            ("nas.local", "/dns/nas.local/tcp/22010"),
            ("nas-2.example.org.:4001", "/dns/nas-2.example.org./tcp/4001"),
        ];
        for (text, expected) in typed {
            assert_eq!(
                parse_address(text).map(|a| a.to_string()),
                Ok(expected.to_owned()),
                "{text}"
            );
        }
    }

    #[test]
    fn multiaddresses_stay_as_they_are_but_for_a_missing_port() {
        let peer = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN";
        let whole = [
            format!("/ip4/192.0.2.7/tcp/4001/p2p/{peer}"),
            "/dns4/nas.example.org/tcp/22010".to_owned(),
            "/ip4/192.0.2.7/udp/4001/quic-v1".to_owned(),
        ];
        for text in whole {
            assert_eq!(parse_address(&text).unwrap().to_string(), text);
        }
        let without = parse_address(&format!("/ip4/192.0.2.7/p2p/{peer}")).unwrap();
        assert_eq!(
            without.to_string(),
            format!("/ip4/192.0.2.7/tcp/22010/p2p/{peer}")
        );
    }

    #[test]
    fn a_refusal_names_the_part_that_is_not_understood() {
        let refused = [
            ("", "empty"),
            ("/", "multiaddress"),
            ("/ip4/x/tcp/1", "\"/ip4/x/tcp/1\""),
            ("192.0.2.7:0", "\"0\""),
            ("192.0.2.7:ssh", "\"ssh\""),
            ("nas.local:", "\"\""),
            ("192.0.2", "\"192.0.2\""),
            ("192.0.2.777:1", "\"192.0.2.777\""),
            ("2001:db8::7:x", "\"2001:db8::7:x\""),
            ("[2001:db8::7]22010", "IPv6 is written"),
            ("fe80::1%eth0", "link-local"),
            ("http://nas.local", "\"//nas.local\""),
            ("nas local", "\"nas local\""),
            ("x", "\"x\""),
        ];
        for (text, part) in refused {
            let error = parse_address(text).unwrap_err().to_string();
            assert!(error.contains(part), "{text}: {error}");
        }
    }
}
