//! The addresses in tickets: adding a user's, judging their reach, and naming them in errors.

use libp2p::Multiaddr;
use libp2p::identity::{PublicKey, ed25519};
use libp2p::multiaddr::Protocol;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::reason;
use tonic::Status;
use tonic_types::StatusExt as _;

use super::status::{bad_argument, from_error, invalid};
use crate::sync::api::ControlError;
use p2p_sync_daemon_support::address::parse_address;

/// Half of a ticket's addresses; the rest is for those that the daemon finds itself.
const MAX_EXTRA: usize = p2p_sync_core::ticket::MAX_ADDRESSES / 2;
/// Addresses that an error lists.
const MAX_LISTED: usize = 2;

/// Parses a user's addresses for this device, and returns them as a ticket holds them.
pub(super) fn parse_extra(texts: &[String], device: Option<DeviceId>) -> Result<Vec<String>, Status> {
    let bad = |why: String| invalid(reason::BAD_ADDRESS, format!("Invalid address: {why}"));
    if texts.len() > MAX_EXTRA {
        return Err(bad_argument(format!(
            "A ticket takes at most {MAX_EXTRA} extra addresses"
        )));
    }
    let key = device.and_then(|device| ed25519::PublicKey::try_from_bytes(device.as_bytes()).ok());
    let own = key.map(|key| PublicKey::from(key).to_peer_id());
    let parse = |text: &String| {
        let address = parse_address(text).map_err(|error| bad(error.to_string()))?;
        let own = own.ok_or_else(|| from_error(&ControlError::NotReady))?;
        let address = address
            .with_p2p(own)
            .map_err(|_| bad(format!("{text:.100} names another device")))?;
        let is_plain = matches!(
            address.iter().collect::<Vec<_>>()[..],
            [_, Protocol::Tcp(1..), Protocol::P2p(_)]
        );
        let is_wildcard = match address.iter().next() {
            Some(Protocol::Ip4(ip)) => ip.is_unspecified(),
            Some(Protocol::Ip6(ip)) => ip.is_unspecified(),
            _ => false,
        };
        if !is_plain || is_wildcard || host_and_port(&address).is_none() {
            return Err(bad(format!(
                "{text:.100} is not a host and TCP port that others can dial"
            )));
        }
        Some(address.to_string())
            .filter(|address| address.len() <= p2p_sync_core::ticket::MAX_ADDRESS_LEN)
            .ok_or_else(|| bad(format!("{text:.100}… is too long for a ticket")))
    };
    texts.iter().map(parse).collect()
}

/// Returns whether there are addresses, and none can work from another network.
pub(super) fn are_private(addresses: &[String]) -> bool {
    let is_private = |address: Multiaddr| match address.iter().next() {
        // The second test is for 100.64.0.0/10, which carrier-grade NAT and VPNs use.
        Some(Protocol::Ip4(ip)) => {
            ip.is_private() || ip.to_bits() >> 22 == 0x191 || ip.is_link_local() || ip.is_loopback()
        }
        Some(Protocol::Ip6(ip)) => ip.is_unique_local() || ip.is_unicast_link_local() || ip.is_loopback(),
        Some(Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name)) => name.ends_with(".local"),
        _ => false,
    };
    !addresses.is_empty() && addresses.iter().all(|text| text.parse().is_ok_and(is_private))
}

/// Adds the ticket's addresses to the error of a join that reached none of them.
pub(super) fn explain_unreachable(status: Status, addresses: &[String]) -> Status {
    let info = status.get_details_error_info();
    let parsed = addresses.iter().filter_map(|text| text.parse().ok());
    let mut places: Vec<String> = parsed.filter_map(|address| host_and_port(&address)).collect();
    if places.is_empty() || info.is_none_or(|info| info.reason != reason::INVITER_UNREACHABLE) {
        return status;
    }
    if places.len() > MAX_LISTED + 1 {
        let others = format!("{} other addresses", places.len() - MAX_LISTED);
        places.truncate(MAX_LISTED);
        places.push(others);
    }
    let note = if are_private(addresses) {
        " (private network only)"
    } else {
        ""
    };
    let message = format!(
        "Cannot reach the inviting device at {}{note}",
        places.join(" or ")
    );
    Status::with_details(status.code(), message, status.details().to_vec().into())
}

fn host_and_port(address: &Multiaddr) -> Option<String> {
    let mut parts = address.iter();
    let host = match parts.next()? {
        Protocol::Ip4(ip) => ip.to_string(),
        Protocol::Ip6(ip) => format!("[{ip}]"),
        Protocol::Dns(name) | Protocol::Dns4(name) | Protocol::Dns6(name) => name.into_owned(),
        _ => return None,
    };
    let Protocol::Tcp(port) = parts.next()? else {
        return None;
    };
    let is_relayed = parts.any(|part| part == Protocol::P2pCircuit);
    Some(format!("{}{host}:{port}", if is_relayed { "relay " } else { "" }))
}

#[cfg(test)]
mod tests {
    use p2p_sync_core::engine::CommandError;

    use super::*;

    fn extra(texts: &[&str]) -> Result<Vec<String>, Status> {
        let texts: Vec<String> = texts.iter().map(ToString::to_string).collect();
        let key = ed25519::Keypair::generate().public();
        parse_extra(&texts, Some(DeviceId::new(key.to_bytes())))
    }

    #[test]
    fn an_extra_address_must_lead_to_this_device() {
        let other = format!("/ip4/192.0.2.7/tcp/1/p2p/{}", libp2p::PeerId::random());
        let long = ["a".repeat(60).as_str(); 4].join(".");
        for bad in [
            "",
            "0.0.0.0",
            "/ip4/192.0.2.7/udp/1",
            "/ip4/192.0.2.7/tcp/0",
            &other,
            &long,
        ] {
            assert!(extra(&[bad]).is_err(), "{bad}");
        }
        assert!(extra(&["192.0.2.7"; MAX_EXTRA + 1]).is_err());
        assert!(extra(&["192.0.2.7"]).unwrap()[0].starts_with("/ip4/192.0.2.7/tcp/22010/p2p/"));
    }

    #[test]
    fn one_public_address_or_name_makes_a_ticket_usable_elsewhere() {
        let private = ["192.168.1.20", "100.101.2.3", "fd77::5", "nas.local"];
        assert!(are_private(&extra(&private).unwrap()));
        for public in ["203.0.113.5", "100.0.0.4", "2001:db8::7", "home.example.org"] {
            assert!(!are_private(&extra(&[private[0], public]).unwrap()), "{public}");
        }
    }

    #[test]
    fn an_unreachable_inviter_is_reported_with_its_addresses() {
        let addresses = extra(&["192.168.1.20", "[fd77::5]:7"]).unwrap();
        let explain = |error: CommandError| explain_unreachable(from_error(&error.into()), &addresses);
        let status = explain(CommandError::Unreachable);
        assert_eq!(
            status.message(),
            "Cannot reach the inviting device at 192.168.1.20:22010 or [fd77::5]:7 (private network only)"
        );
        assert_eq!(
            status.get_details_error_info().unwrap().reason,
            reason::INVITER_UNREACHABLE
        );
        assert_eq!(
            explain(CommandError::Busy).message(),
            "Another join is in progress"
        );
    }
}
