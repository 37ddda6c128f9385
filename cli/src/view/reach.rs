//! Describes connections: their addresses, and whether they are local, direct or relayed.

use p2p_sync_proto::v1;
use p2p_sync_proto::words::{escape, way};
pub(crate) use p2p_sync_proto::words::{is_relayed, relay};

use crate::text::program::SYNCCTL;
use crate::view::{device_text, listed};

/// Returns a line for each way in which connected members are reached, with their names.
pub(crate) fn ways(peers: &[v1::Peer]) -> Vec<String> {
    let mut ways: Vec<(String, Vec<String>)> = Vec::new();
    for peer in peers {
        if peer.state() != v1::PeerState::Connected {
            continue;
        }
        let way = way(peer, peers);
        let name = device_text(&peer.device.clone().unwrap_or_default());
        match ways.iter_mut().find(|(other, _)| *other == way) {
            Some((_, names)) => names.push(name),
            None => ways.push((way, vec![name])),
        }
    }
    let mut lines: Vec<String> = ways
        .into_iter()
        .filter_map(|(way, names)| Some(format!("{} {way}", listed(names)?)))
        .collect();
    if peers.iter().any(is_relayed) {
        lines.push(format!("relayed connections can be slow; see: {SYNCCTL} peers"));
    }
    lines
}

/// Formats a TCP multiaddress as `host:port`. For a relayed address, these are the relay's.
pub(crate) fn host_port(address: &str) -> String {
    let note = if address.contains("/p2p-circuit") {
        " (relay)"
    } else {
        ""
    };
    let address = address.split("/p2p/").next().unwrap_or(address);
    let parts: Vec<&str> = address.split('/').collect();
    let text = match parts[..] {
        ["", "ip4" | "dns" | "dns4" | "dns6", host, "tcp", port] => format!("{host}:{port}"),
        ["", "ip6", host, "tcp", port] => format!("[{host}]:{port}"),
        _ => address.to_owned(),
    };
    format!("{}{note}", escape(text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn devices_that_are_reached_in_one_way_share_a_line() {
        let peer = |name: &str, address: &str, near| v1::Peer {
            device: Some(v1::Device {
                name: name.to_owned(),
                peer_id: format!("id-of-{name}"),
                ..Default::default()
            }),
            state: v1::PeerState::Connected.into(),
            address: address.to_owned(),
            near,
            ..Default::default()
        };
        let mut peers = vec![
            peer("nas", "/ip4/192.0.2.7/tcp/1", true),
            peer("server", "/ip4/203.0.113.3/tcp/1", false),
            peer("laptop", "/ip4/192.0.2.8/tcp/1", true),
        ];
        assert_eq!(
            ways(&peers),
            ["nas and laptop on the local network", "server directly"]
        );
        peers.push(peer(
            "cabin",
            "/ip4/203.0.113.3/tcp/1/p2p/id-of-server/p2p-circuit",
            false,
        ));
        peers.push(peer(
            "tent",
            "/ip4/203.0.113.9/tcp/1/p2p/id-of-none/p2p-circuit",
            false,
        ));
        assert_eq!(
            ways(&peers)[2..],
            [
                "cabin through server",
                "tent through a relay",
                "relayed connections can be slow; see: syncctl peers"
            ]
        );
        peers[1].set_state(v1::PeerState::Disconnected);
        assert!(!ways(&peers).concat().contains("server directly"));
        assert_eq!(ways(&[]), [""; 0]);
    }
}
