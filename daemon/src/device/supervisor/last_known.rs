//! Reads what the database says about a folder whose directory is missing.

use p2p_sync_core::engine::{EngineConfig, PeerStatus, Recovered, SyncEngine};
use p2p_sync_daemon_web::LastKnown;
use p2p_sync_proto::v1;

use crate::config::Settings;
use crate::daemon::STORE;
use crate::sync::api::other_members;
use crate::sync::history::installed_size;
use p2p_sync_daemon_store::Store;
use p2p_sync_daemon_support::identity;

/// Blocks. The folder must not be running.
pub(super) fn read(settings: &Settings) -> Option<LastKnown> {
    let path = Some(settings.state_dir.join(STORE)).filter(|path| path.exists())?;
    let store = Store::open(&path).ok()?;
    // This engine gets no input, so only its key matters.
    let config = EngineConfig::passive(
        identity::load(&settings.state_dir).ok()??,
        [0; 32],
        settings.name.clone(),
    );
    let status = SyncEngine::new(config, store.load().ok().filter(Recovered::is_readable)?).status();
    let member = |peer: &PeerStatus| {
        let device = v1::Device {
            id: peer.device.to_hex(),
            name: peer.name.clone(),
            ..v1::Device::default()
        };
        Some((device, peer.role?))
    };
    Some(LastKnown {
        size: installed_size(&store.view().ok()?),
        role: status.role,
        members: other_members(&status).filter_map(member).collect(),
    })
}
