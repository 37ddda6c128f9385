//! Converts notifications for the `Watch` stream.

use p2p_sync_core::engine::Notification;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_proto::v1;

use super::device::{device, peer_device};
use super::role_to_proto;
use crate::sync::api::StatusSnapshot;

/// Returns a notification as a message; `names` are the devices' names.
pub(in crate::control) fn change(event: Notification, names: &StatusSnapshot) -> v1::watch_response::Change {
    use v1::watch_response::Change;
    let named = |id: DeviceId| {
        let known = names.engine.known_devices().find(|p| p.device == id);
        Some(known.map_or_else(|| device(id, ""), peer_device))
    };
    match event {
        Notification::PathSynced {
            path,
            removed,
            author,
        } => Change::PathSynced(v1::PathSynced {
            path: path.as_bytes().to_vec(),
            removed,
            author: author.map(|a| a.to_hex()).unwrap_or_default(),
        }),
        Notification::PathPublished { path, removed } => Change::PathPublished(v1::PathPublished {
            path: path.as_bytes().to_vec(),
            removed,
        }),
        Notification::ConflictCopy { path, origin } => Change::ConflictCopied(v1::ConflictCopied {
            path: path.as_bytes().to_vec(),
            origin: origin.as_bytes().to_vec(),
        }),
        Notification::MemberAdded {
            device: id,
            name,
            role,
        } => Change::MemberAdded(v1::MemberAdded {
            device: Some(device(id, &name)),
            role: role_to_proto(role).into(),
        }),
        Notification::JoinRequested(request) => Change::JoinRequested(super::join_request(&request)),
        Notification::MemberRemoved { device: id, name } => Change::MemberRemoved(v1::MemberRemoved {
            device: Some(device(id, &name)),
        }),
        Notification::PeerConnected { device } => Change::PeerConnected(v1::PeerConnected {
            device: named(device),
        }),
        Notification::PeerDisconnected { device } => Change::PeerDisconnected(v1::PeerDisconnected {
            device: named(device),
        }),
        Notification::Denied { device: id, path } => Change::Denied(v1::Denied {
            device: named(id),
            path: path.map(|path| path.as_bytes().to_vec()),
        }),
        Notification::ChangeRejected { path } => Change::ChangeRejected(v1::ChangeRejected {
            path: path.as_bytes().to_vec(),
        }),
        Notification::PathStuck { path, reason } => Change::PathStuck(v1::PathStuck {
            path: path.as_bytes().to_vec(),
            reason,
        }),
        Notification::UpgradeNeeded { device } => Change::PeerMisbehaved(v1::PeerMisbehaved {
            device: named(device),
            reason: "an event that needs a newer version of p2p-sync".to_owned(),
        }),
        Notification::PeerLimited { device } => Change::PeerMisbehaved(v1::PeerMisbehaved {
            device: named(device),
            reason: "events above the rate limit; they will be fetched later".to_owned(),
        }),
        Notification::PeerMisbehaved { device, reason } => Change::PeerMisbehaved(v1::PeerMisbehaved {
            device: named(device),
            reason: reason.to_owned(),
        }),
    }
}
