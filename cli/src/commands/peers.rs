//! `syncctl peers`.

mod health;

use p2p_sync_proto::v1;
use serde::Serialize;

use self::health::{HealthJson, RelayJson};
use crate::args::PeersCommand;
use crate::client::{CALL_TIMEOUT, Client, Daemon, queries};
use crate::exit::Stop;
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{counted, escape, or_null, short};
use crate::ui::Ui;
use crate::view::reach::{host_port, is_relayed, relay};
use crate::view::{peer_state, role};

#[derive(Debug, Serialize)]
struct PeersJson<'a> {
    schema: &'static str,
    peers: Vec<PeerJson<'a>>,
    relays: Vec<RelayJson<'a>>,
}

#[derive(Debug, Serialize)]
struct PeerJson<'a> {
    id: &'a str,
    #[serde(serialize_with = "or_null")]
    name: &'a str,
    #[serde(serialize_with = "or_null")]
    peer_id: &'a str,
    #[serde(serialize_with = "or_null")]
    person: &'a str,
    state: &'static str,
    role: Option<&'static str>,
    #[serde(serialize_with = "or_null")]
    address: &'a str,
    /// The id of the device that forwards the connection.
    #[serde(serialize_with = "or_null")]
    through: &'a str,
    /// Whether it is on the local network.
    near: bool,
    in_sync: bool,
    relayed: bool,
    #[serde(flatten)]
    health: HealthJson<'a>,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    all: bool,
    command: Option<PeersCommand>,
) -> Result<(), Stop> {
    match command {
        None => list(daemon, ui, all).await,
        Some(PeersCommand::List { all: list_all }) => list(daemon, ui, all || list_all).await,
        Some(PeersCommand::Connect { address }) => connect(daemon, ui, address).await,
    }
}

/// Lists the members, or `all` devices. JSON always lists all.
async fn list(daemon: &Daemon, ui: &mut Ui<'_>, all: bool) -> Result<(), Stop> {
    let v1::ListPeersResponse { mut peers, relays } = queries::peers_and_relays(daemon).await?;
    let mut pauses = String::new();
    if !all && !ui.json {
        // An incoming connection's port cannot be dialled.
        let details = queries::overview(daemon, None).await.unwrap_or_default().peers;
        for peer in &mut peers {
            let known = details
                .iter()
                .find(|it| peer.device.iter().any(|device| device.id == it.device_id));
            let name = peer
                .device
                .as_ref()
                .map(crate::view::device_text)
                .unwrap_or_default();
            match known {
                Some(it) if it.paused => {
                    pauses += &format!(
                        "{name}: paused; to continue: {SYNCCTL} resume --device {}\n",
                        short(&it.device_id)
                    );
                }
                Some(it) if it.folder_paused => pauses += &format!("{name}: has paused this folder\n"),
                _ => {}
            }
            if let Some(known) = known.filter(|it| !it.listen_address.is_empty() && !is_relayed(peer)) {
                peer.address.clone_from(&known.listen_address);
            }
        }
    }
    ui.answer(&json(&peers, &relays), || render(&peers, &relays, all) + &pauses)
}

async fn connect(daemon: &Daemon, ui: &mut Ui<'_>, address: String) -> Result<(), Stop> {
    #[derive(Serialize)]
    struct ConnectJson<'a> {
        schema: &'static str,
        address: &'a str,
    }
    let request = v1::ConnectPeerRequest {
        address: address.clone(),
    };
    daemon
        .call(CALL_TIMEOUT, async |mut client: Client| {
            client.connect_peer(request).await
        })
        .await?;
    ui.answer(
        &ConnectJson {
            schema: "p2psync.connect/1",
            address: &address,
        },
        || {
            format!(
                "Connecting to {}; see: {SYNCCTL} peers",
                escape(address.as_bytes())
            )
        },
    )
}

fn json<'a>(peers: &'a [v1::Peer], relays: &'a [v1::Relay]) -> PeersJson<'a> {
    let rows = peers.iter().map(|peer| {
        let device = peer.device.as_ref();
        PeerJson {
            id: device.map_or("", |d| &d.id),
            name: device.map_or("", |d| &d.name),
            peer_id: device.map_or("", |d| &d.peer_id),
            person: device.map_or("", |d| &d.person),
            state: peer_state(peer.state()),
            role: role(peer.role()),
            address: &peer.address,
            through: relay(peer, peers).map_or("", |device| &device.id),
            near: peer.near,
            in_sync: peer.in_sync,
            relayed: is_relayed(peer),
            health: HealthJson::of(peer.health.as_ref()),
        }
    });
    PeersJson {
        schema: "p2psync.peers/1",
        peers: rows.collect(),
        relays: relays.iter().map(RelayJson::of).collect(),
    }
}

fn render(peers: &[v1::Peer], relays: &[v1::Relay], all: bool) -> String {
    let is_removed = peers
        .iter()
        .any(|peer| peer.state() == v1::PeerState::ThisDevice && peer.role() == v1::Role::Unspecified);
    let (shown, hidden): (Vec<&v1::Peer>, Vec<&v1::Peer>) =
        peers.iter().partition(|peer| match peer.state() {
            v1::PeerState::ThisDevice => true,
            v1::PeerState::Stranger => all,
            _ => all || !is_removed,
        });
    let heading = ["DEVICE", "NAME", "PERSON", "ROLE", "STATE", "IN SYNC", "ADDRESS"]
        .map(str::to_owned)
        .to_vec();
    let dash = |text: &str| {
        if text.is_empty() {
            "-".to_owned()
        } else {
            escape(text.as_bytes())
        }
    };
    let rows = shown.iter().map(|peer| {
        let device = peer.device.clone().unwrap_or_default();
        vec![
            dash(short(&device.id)),
            dash(&device.name),
            dash(&device.person),
            dash(role(peer.role()).unwrap_or_default()),
            match peer.state() {
                v1::PeerState::Disconnected => "offline".to_owned(),
                v1::PeerState::Stranger => "not a member".to_owned(),
                state => peer_state(state).replace('_', " "),
            },
            match (peer.role(), peer.in_sync) {
                (v1::Role::Unspecified, _) => "-",
                (_, true) => "yes",
                (_, false) => "no",
            }
            .to_owned(),
            match relay(peer, peers) {
                _ if all || peer.address.is_empty() => dash(&peer.address),
                _ if peer.state() == v1::PeerState::ThisDevice => dash(""),
                Some(device) => format!("through {}", escape(device.name.as_bytes())),
                None => host_port(&peer.address),
            },
        ]
    });
    let mut text = table(&std::iter::once(heading).chain(rows).collect::<Vec<_>>());
    if is_removed {
        text.push_str(&format!(
            "This device is not a member; to join: {SYNCCTL} join TICKET\n"
        ));
    } else if !hidden.is_empty() {
        let count = counted(hidden.len() as u64, "non-member", "non-members");
        text.push_str(&format!("{count} not shown; see: {SYNCCTL} peers --all\n"));
    }
    text.push_str(&health::render(&shown, relays));
    if shown.into_iter().any(is_relayed) {
        text.push_str(RELAYED);
    }
    text
}

const RELAYED: &str = "
Relayed connections can be slow. For a direct connection, forward TCP port
22010 on the router of either device.
";

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::sample_peers;

    #[test]
    fn a_removed_device_shows_no_connections() {
        let mut peers = sample_peers();
        assert!(render(&peers, &[], false).contains("connected"));
        peers[0].set_role(v1::Role::Unspecified);
        let text = render(&peers, &[], false);
        assert!(
            !text.contains("connected") && text.contains("not a member"),
            "{text}"
        );
    }

    #[test]
    fn a_peer_that_is_reached_through_another() {
        let mut peers = sample_peers();
        let relay = peers[0].device.as_mut().unwrap();
        relay.peer_id = "12D3KooWRelay".to_owned();
        peers[1].address = "/ip4/192.0.2.7/tcp/1/p2p/12D3KooWRelay/p2p-circuit/p2p/12D3KooWOther".to_owned();
        assert!(render(&peers, &[], false).contains("  through atlas\n"));
        assert!(render(&peers, &[], false).ends_with(RELAYED));
        assert_eq!(
            json(&peers, &[]).peers[1].through,
            peers[0].device.as_ref().unwrap().id
        );
        peers[0].device.as_mut().unwrap().peer_id.clear();
        assert!(render(&peers, &[], false).contains("  192.0.2.7:1 (relay)\n"));
    }

    #[test]
    fn the_peers_as_json() {
        let peers = sample_peers();
        assert_eq!(
            serde_json::to_string(&json(&peers[1..], &[])).unwrap(),
            r#"{"schema":"p2psync.peers/1","peers":[{"id":"0b0b0b0b0b0b","name":"lap\u001b[0mtop","peer_id":null,"person":null,"state":"connected","role":"editor","address":"/ip4/192.0.2.8/tcp/1","through":null,"near":false,"in_sync":false,"relayed":false,"last_seen":null,"last_error":null,"backlog":null},{"id":"0c0c0c0c0c0c","name":null,"peer_id":null,"person":null,"state":"stranger","role":null,"address":null,"through":null,"near":false,"in_sync":false,"relayed":false,"last_seen":null,"last_error":null,"backlog":null}],"relays":[]}"#
        );
    }
}
