//! The addresses of a short ticket, in binary, with each device's id only once. The records are
//!
//! ```text
//! 0 | length u8, text      an address as text
//! 1 | device id 32         the device of the following addresses of kinds 2 and up
//! 2 | IPv4 4, port u16     /ip4/…/tcp/…
//! 3 | IPv6 16, port u16    /ip6/…/tcp/…
//! 4 | length u8, name, port u16    /dns/…/tcp/…; 5 the same for /dns4/, 6 for /dns6/
//! ```
//!
//! Numbers are big-endian. An address that would change by conversion to the binary form is written as text.

use core::net::{Ipv4Addr, Ipv6Addr};

use super::{MAX_ADDRESS_LEN, MAX_ADDRESSES, TicketError, text};

const TEXT: u8 = 0;
const DEVICE: u8 = 1;
const IP4: u8 = 2;
const IP6: u8 = 3;
/// The first of the record types for names.
const NAME: u8 = 4;
const NAMES: [&str; 3] = ["dns", "dns4", "dns6"];

/// The prefix of a libp2p `PeerId` before the 32 bytes of an Ed25519 key, which is the device's id: an identity multihash of 36
/// bytes that contains a protobuf message with key type and key.
const PEER_ID_HEAD: [u8; 6] = [0x00, 0x24, 0x08, 0x01, 0x12, 0x20];

/// The parts of an address.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Parts {
    host: Host,
    port: u16,
    device: [u8; 32],
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Host {
    Ip4(Ipv4Addr),
    Ip6(Ipv6Addr),
    /// The index in [`NAMES`], and the name.
    Name(u8, String),
}

/// Encodes addresses, all of which must satisfy the limits of a ticket.
pub(super) fn write(addresses: &[String], to: &mut Vec<u8>) {
    let mut named = None;
    for address in addresses {
        let Some(parts) = Parts::of(address).filter(|parts| parts.to_text() == *address) else {
            to.push(TEXT);
            write_text(address, to);
            continue;
        };
        if named != Some(parts.device) {
            to.push(DEVICE);
            to.extend_from_slice(&parts.device);
            named = Some(parts.device);
        }
        match &parts.host {
            Host::Ip4(ip) => {
                to.push(IP4);
                to.extend_from_slice(&ip.octets());
            }
            Host::Ip6(ip) => {
                to.push(IP6);
                to.extend_from_slice(&ip.octets());
            }
            Host::Name(kind, name) => {
                to.push(NAME + kind);
                write_text(name, to);
            }
        }
        to.extend_from_slice(&parts.port.to_be_bytes());
    }
}

fn write_text(text: &str, to: &mut Vec<u8>) {
    to.push(u8::try_from(text.len()).unwrap_or(u8::MAX));
    to.extend_from_slice(text.as_bytes());
}

/// Decodes the result of [`write()`].
pub(super) fn read(mut rest: &[u8]) -> Result<Vec<String>, TicketError> {
    let mut device = None;
    let mut addresses = Vec::new();
    while let Some((kind, after)) = rest.split_first() {
        let host = match *kind {
            TEXT => {
                let (address, after) = text(after)?;
                addresses.push(address);
                rest = after;
                None
            }
            DEVICE => {
                let (id, after) = take(after)?;
                device = Some(id);
                rest = after;
                None
            }
            IP4 => {
                let (ip, after) = take::<4>(after)?;
                Some((Host::Ip4(ip.into()), after))
            }
            IP6 => {
                let (ip, after) = take::<16>(after)?;
                Some((Host::Ip6(ip.into()), after))
            }
            kind if usize::from(kind - NAME) < NAMES.len() => {
                let (name, after) = text(after)?;
                Some((Host::Name(kind - NAME, name), after))
            }
            _ => return Err(TicketError::Addresses),
        };
        if let Some((host, after)) = host {
            let (port, after) = take(after)?;
            let parts = Parts {
                host,
                port: u16::from_be_bytes(port),
                device: device.ok_or(TicketError::Addresses)?,
            };
            addresses.push(parts.to_text());
            rest = after;
        }
        let is_too_long = |address: &String| address.len() > MAX_ADDRESS_LEN;
        if addresses.len() > MAX_ADDRESSES || addresses.last().is_some_and(is_too_long) {
            return Err(TicketError::Addresses);
        }
    }
    Ok(addresses)
}

fn take<const N: usize>(bytes: &[u8]) -> Result<([u8; N], &[u8]), TicketError> {
    let (taken, rest) = bytes.split_first_chunk::<N>().ok_or(TicketError::Damaged)?;
    Ok((*taken, rest))
}

/// Returns the device whose `/p2p/` id ends an address.
pub(super) fn device_of(address: &str) -> Option<[u8; 32]> {
    key_of(address.rsplit_once("/p2p/")?.1)
}

fn key_of(peer_id: &str) -> Option<[u8; 32]> {
    let bytes = bs58::decode(peer_id).into_vec().ok()?;
    bytes.strip_prefix(&PEER_ID_HEAD)?.try_into().ok()
}

impl Parts {
    /// Parses `/HOST/…/tcp/PORT/p2p/PEER`; `None` for all other addresses, which stay text.
    fn of(address: &str) -> Option<Self> {
        let parts: Vec<&str> = address.strip_prefix('/')?.split('/').collect();
        let [kind, host, "tcp", port, "p2p", peer] = parts[..] else {
            return None;
        };
        let host = match kind {
            "ip4" => Host::Ip4(host.parse().ok()?),
            "ip6" => Host::Ip6(host.parse().ok()?),
            _ => {
                let kind = NAMES.iter().position(|name| *name == kind)?;
                Host::Name(u8::try_from(kind).ok()?, host.to_owned())
            }
        };
        Some(Self {
            host,
            port: port.parse().ok()?,
            device: key_of(peer)?,
        })
    }

    fn to_text(&self) -> String {
        let (kind, host) = match &self.host {
            Host::Ip4(ip) => ("ip4", ip.to_string()),
            Host::Ip6(ip) => ("ip6", ip.to_string()),
            Host::Name(kind, name) => (
                NAMES.get(usize::from(*kind)).copied().unwrap_or_default(),
                name.clone(),
            ),
        };
        let peer = bs58::encode([&PEER_ID_HEAD[..], &self.device].concat()).into_string();
        format!("/{kind}/{host}/tcp/{}/p2p/{peer}", self.port)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PEER: &str = "12D3KooWAHoEkEqnKzM5PXFygh2movVBCSX3k8tDsT2cneU68Gyt";
    const OTHER: &str = "12D3KooWAMiXtYJnvHeJXcWV7zMh6oFwSbjFRCa3RrhGr2WgscJb";

    fn written(addresses: &[&str]) -> (Vec<String>, Vec<u8>) {
        let addresses: Vec<String> = addresses.iter().map(|address| (*address).to_owned()).collect();
        let mut bytes = Vec::new();
        write(&addresses, &mut bytes);
        (addresses, bytes)
    }

    #[test]
    fn every_address_comes_back_as_it_was() {
        let of = |address: &str| format!("{address}/p2p/{PEER}");
        let all = [
            of("/ip4/192.0.2.7/tcp/22010"),
            of("/ip6/2001:db8::7/tcp/22010"),
            of("/dns/nas.example.org/tcp/1"),
            of("/dns4/nas/tcp/65535"),
            of("/dns6/nas/tcp/0"),
            format!("/ip4/192.0.2.8/tcp/22010/p2p/{OTHER}"),
            // These addresses would change by conversion to their parts.
            of("/ip4/192.0.2.7/udp/22010/quic-v1"),
            of("/ip4/192.0.2.7/tcp/022010"),
            of("/ip6/2001:DB8::7/tcp/22010"),
            "/ip4/192.0.2.7/tcp/22010".to_owned(),
            "/ip4/192.0.2.7/tcp/22010/p2p/12D3KooWA".to_owned(),
            "nonsense".to_owned(),
        ];
        let (addresses, bytes) = written(&all.each_ref().map(String::as_str));
        assert_eq!(read(&bytes), Ok(addresses));
    }

    #[test]
    fn a_device_is_named_once() {
        let near = format!("/ip4/192.0.2.7/tcp/22010/p2p/{PEER}");
        let far = format!("/ip4/198.51.100.7/tcp/22010/p2p/{PEER}");
        let (_, bytes) = written(&[&near, &far]);
        assert_eq!(bytes.len(), 33 + 2 * 7);
    }

    #[test]
    fn what_is_cut_or_unknown_is_no_address() {
        let (_, bytes) = written(&[&format!("/dns/nas/tcp/7/p2p/{PEER}")]);
        for cut in 1..bytes.len() {
            // A device's id alone is a valid record without an address.
            assert_eq!(read(&bytes[..cut]).is_ok(), cut == 33, "{cut}");
        }
        assert_eq!(
            read(&[IP4, 192, 0, 2, 7, 0, 7]),
            Err(TicketError::Addresses),
            "whose?"
        );
        assert_eq!(read(&[7]), Err(TicketError::Addresses));
        assert_eq!(read(&[TEXT, 0]), Err(TicketError::Addresses));
        let many = [TEXT, 1, b'a'].repeat(MAX_ADDRESSES + 1);
        assert_eq!(read(&many), Err(TicketError::Addresses));
        assert_eq!(read(&many[3..]).map(|all| all.len()), Ok(MAX_ADDRESSES));
    }
}
