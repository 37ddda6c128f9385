//! Devices, their persons and their rights.

use libp2p::PeerId;
use libp2p::identity::{PublicKey, ed25519};
use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{FolderState, JoinRequest, PeerStatus};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::Person;
use p2p_sync_proto::v1;

use super::{person_to_proto, role_to_proto};
use crate::sync::api::StatusSnapshot;

/// Returns the devices of a snapshot, this device first.
pub(in crate::control) fn peers(snapshot: &StatusSnapshot) -> Vec<v1::Peer> {
    let own = snapshot.engine.device;
    let listed = snapshot
        .engine
        .peers
        .iter()
        .filter(|p| Some(p.device) != own)
        .map(|status| peer(status, snapshot.differing_paths() > 0));
    let this = own.map(|id| v1::Peer {
        device: Some(own_device(id, snapshot)),
        role: optional_role(snapshot.engine.role).into(),
        state: v1::PeerState::ThisDevice.into(),
        address: snapshot.listen.first().cloned().unwrap_or_default(),
        in_sync: snapshot.engine.state == FolderState::InSync,
        near: false,
        health: None,
    });
    this.into_iter().chain(listed).collect()
}

fn peer(peer: &PeerStatus, differs: bool) -> v1::Peer {
    let state = match (peer.role, peer.connected) {
        (None, _) => v1::PeerState::Stranger,
        (Some(_), true) => v1::PeerState::Connected,
        (Some(_), false) => v1::PeerState::Disconnected,
    };
    v1::Peer {
        device: Some(peer_device(peer)),
        role: optional_role(peer.role).into(),
        state: state.into(),
        address: peer.address.clone().unwrap_or_default(),
        in_sync: peer.in_sync && !differs,
        near: peer.near,
        health: None,
    }
}

/// Returns a device as a message.
pub(in crate::control) fn device(id: DeviceId, name: &str) -> v1::Device {
    v1::Device {
        id: id.to_hex(),
        name: name.to_owned(),
        peer_id: peer_id(id).unwrap_or_default(),
        person: String::new(),
    }
}

/// As [`device()`], with whose it is.
pub(in crate::control) fn persons_device(id: DeviceId, name: &str, person: Option<&Person>) -> v1::Device {
    v1::Device {
        person: person_to_proto(person),
        ..device(id, name)
    }
}

/// Returns a device that the engine knows as a message.
pub(in crate::control) fn peer_device(peer: &PeerStatus) -> v1::Device {
    persons_device(peer.device, &peer.name, peer.person.as_ref())
}

/// Returns this device as a message.
pub(in crate::control) fn own_device(id: DeviceId, snapshot: &StatusSnapshot) -> v1::Device {
    let own = snapshot.engine.peers.iter().find(|peer| peer.device == id);
    persons_device(id, &snapshot.name, own.and_then(|own| own.person.as_ref()))
}

/// Returns libp2p's name of a device; `None` if the id is no point of the curve, which no member's can be.
fn peer_id(id: DeviceId) -> Option<String> {
    let key = ed25519::PublicKey::try_from_bytes(id.as_bytes()).ok()?;
    Some(PeerId::from_public_key(&PublicKey::from(key)).to_string())
}

pub(super) fn optional_role(role: Option<Role>) -> v1::Role {
    role.map_or(v1::Role::Unspecified, role_to_proto)
}

/// Returns a device as a message, with the name that members know it by.
pub(in crate::control) fn named(id: DeviceId, names: &StatusSnapshot) -> v1::Device {
    let known = names.engine.known_devices().find(|peer| peer.device == id);
    device(id, known.map_or("", |peer| peer.name.as_str()))
}

/// Returns a request to be let in as a message.
pub(in crate::control) fn join_request(request: &JoinRequest) -> v1::JoinRequested {
    v1::JoinRequested {
        device: Some(device(request.device, &request.name)),
        code: request.code.to_string(),
    }
}
