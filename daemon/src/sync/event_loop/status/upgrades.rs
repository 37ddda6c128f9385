//! Status messages about members that run another release.

use p2p_sync_core::engine::{Status, UpgradeStatus};
use p2p_sync_core::ids::DeviceId;

use crate::sync::api::{Warning, warning};

/// Returns why synchronisation has stopped, if this device must be upgraded.
pub(super) fn failure(upgrades: &UpgradeStatus, status: &Status) -> Option<String> {
    let owner = names(&[upgrades.required_by?], status);
    Some(format!(
        "Sync stopped: the owner {owner} uses a feature that this release does not support. Local changes are kept; upgrade \
         p2p-sync on this device and restart the daemon"
    ))
}

/// Returns the warnings that name the devices to upgrade.
pub(super) fn warnings(upgrades: &UpgradeStatus, status: &Status) -> impl Iterator<Item = Warning> {
    let older = (!upgrades.older.is_empty()).then(|| warning!(
        MEMBER_OUTDATED,
        "Upgrade p2p-sync on {}: files still sync with an older release, but newer features do not work there",
        names(&upgrades.older, status)
    ));
    let newer = (!upgrades.newer.is_empty()).then(|| {
        warning!(
            DEVICE_OUTDATED,
            "Upgrade p2p-sync on this device: a newer release runs on {}",
            names(&upgrades.newer, status)
        )
    });
    let served = (!upgrades.still_served.is_empty()).then(|| warning!(
FORMER_MEMBER_SERVED,
"{} can still read new files through an older release that does not know of departures. Upgrade or remove {}", upgrades.still_served.join(", "), names(&upgrades.older, status)
));
    served.into_iter().chain(older).chain(newer)
}

fn names(devices: &[DeviceId], status: &Status) -> String {
    let name = |device: &DeviceId| {
        let mut peers = status.peers.iter();
        let peer = peers.find(|peer| peer.device == *device && !peer.name.is_empty());
        peer.map_or_else(|| device.short().to_string(), |peer| peer.name.clone())
    };
    devices.iter().map(name).collect::<Vec<_>>().join(", ")
}
