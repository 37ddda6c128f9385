//! Status messages about members that run another release.

use p2p_sync_core::engine::{Status, UpgradeStatus};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_daemon_network::unchecked_peer_of;

use crate::sync::api::{Warning, warning};
use crate::sync::event_loop::services::Services;

/// Returns why synchronisation has stopped, if this device must be upgraded.
pub(super) fn failure(upgrades: &UpgradeStatus, status: &Status) -> Option<String> {
    let owner = names(&[upgrades.required_by?], status);
    Some(format!(
        "Sync stopped: the owner {owner} uses a feature that this release does not support. Local changes are kept; upgrade \
         p2p-sync on this device and restart the daemon"
    ))
}

/// Returns the warnings that name the devices to upgrade.
pub(super) fn warnings(
    upgrades: &UpgradeStatus,
    status: &Status,
    services: &Services,
) -> impl Iterator<Item = Warning> {
    let mut older = upgrades.older.clone();
    // The ledger does not tell the releases from 0.2.0 to 0.4.0 apart: they advertise the same capabilities.
    let connected = status
        .peers
        .iter()
        .filter(|peer| peer.connected && !upgrades.older.contains(&peer.device));
    older.extend(connected.map(|peer| peer.device).filter(|device| {
        let identity = unchecked_peer_of(device).and_then(|peer| services.monitor.dials.identity(peer));
        identity.is_some_and(|it| is_unsupported(&it.version))
    }));
    let older = (!older.is_empty()).then(|| {
        warning!(
            MEMBER_OUTDATED,
            "Upgrade p2p-sync on {}: an older release lacks features, and one before 0.4.0 may not sync or confirm its copies",
            names(&older, status)
        )
    });
    let newer = (!upgrades.newer.is_empty()).then(|| {
        warning!(
            DEVICE_OUTDATED,
            "Upgrade p2p-sync on this device: a newer release runs on {}",
            names(&upgrades.newer, status)
        )
    });
    older.into_iter().chain(newer)
}

/// Returns whether a reported version is one of those before 0.4.0.
fn is_unsupported(version: &str) -> bool {
    ["0.1.", "0.2.", "0.3."]
        .iter()
        .any(|old| version.starts_with(old))
}

fn names(devices: &[DeviceId], status: &Status) -> String {
    let name = |device: &DeviceId| {
        let mut peers = status.peers.iter();
        let peer = peers.find(|peer| peer.device == *device && !peer.name.is_empty());
        peer.map_or_else(|| device.short().to_string(), |peer| peer.name.clone())
    };
    devices.iter().map(name).collect::<Vec<_>>().join(", ")
}
