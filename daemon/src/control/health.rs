//! Combines the published status with the folder's health report.

use std::sync::Arc;

use p2p_sync_core::engine::FolderMode;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_daemon_api::folder::Failure;
use p2p_sync_proto::v1;

use super::convert;
use super::service::Rpcs;
use crate::sync::api::StatusSnapshot;
use crate::sync::health::{DeviceHealth, Report};
use crate::sync::progress::Holds;
use p2p_sync_daemon_network::{DialFailure, RelayState};

impl Rpcs {
    pub(super) fn health_report(&self) -> Arc<Report> {
        self.health.report()
    }

    /// Waits, without a time limit, until the event loop has published a new status, or has stopped or failed.
    pub(super) async fn wait_for_status(&self) {
        if self.client.status().failure.is_none() {
            let _stopped = self.client.handle.refresh().await;
        }
    }

    /// Reads only what the event loop has published, so it answers while that hangs.
    pub(super) fn snapshot(&self) -> v1::GetSnapshotResponse {
        let status = self.client.status().clone();
        let report = self.health_report();
        let v1::ListPeersResponse { peers, relays } = peer_list(&status, &report);
        let mode = match report.mode {
            FolderMode::SendReceive => v1::FolderMode::SendReceive,
            FolderMode::SendOnly => v1::FolderMode::SendOnly,
            FolderMode::ReceiveOnly => v1::FolderMode::ReceiveOnly,
        };
        let failure = match self.health.lock().failure {
            None => v1::FailureKind::Unspecified,
            Some(Failure::Gone) => v1::FailureKind::Gone,
            Some(Failure::Replaced) => v1::FailureKind::Replaced,
            Some(Failure::Restored) => v1::FailureKind::Restored,
            Some(Failure::Temporary) => v1::FailureKind::Temporary,
        };
        v1::GetSnapshotResponse {
            status: Some(status.to_proto()),
            peers,
            relays,
            mode: mode.into(),
            failure: failure.into(),
            held_deletions: report
                .held_deletions
                .iter()
                .map(|path| path.as_bytes().to_vec())
                .collect(),
        }
    }
}

pub(super) fn peer_list(snapshot: &StatusSnapshot, report: &Report) -> v1::ListPeersResponse {
    let mut peers = convert::peers(snapshot);
    for peer in &mut peers {
        let id = peer
            .device
            .as_ref()
            .and_then(|device| DeviceId::from_hex(&device.id).ok());
        peer.health = id.and_then(|id| Some(peer_health(id, report.devices.get(&id)?, snapshot)));
    }
    let relays = report.relays.iter().filter(|_| report.is_live);
    let relays = relays.map(|relay| v1::Relay {
        address: relay.address.to_string(),
        state: match relay.state {
            RelayState::Connecting => v1::RelayState::Connecting,
            RelayState::Up => v1::RelayState::Up,
            RelayState::Down => v1::RelayState::Down,
        }
        .into(),
        last_error: relay.last_error.as_ref().map(connection_error),
    });
    v1::ListPeersResponse {
        peers,
        relays: relays.collect(),
    }
}

fn peer_health(id: DeviceId, health: &DeviceHealth, snapshot: &StatusSnapshot) -> v1::PeerHealth {
    let progress = snapshot
        .progress
        .devices
        .iter()
        .find(|progress| progress.device == id);
    let backlog = progress.and_then(|progress| match progress.holds {
        Holds::All | Holds::Chosen => Some((0, 0)),
        Holds::Lacks(amount) => Some((amount.paths_to_go, amount.bytes_to_go)),
        Holds::Away | Holds::Unknown => None,
    });
    v1::PeerHealth {
        last_seen: health.last_seen.map(Into::into),
        last_error: health.last_error.as_ref().map(connection_error),
        backlog_files: backlog.map(|(files, _)| files),
        backlog_bytes: backlog.map(|(_, bytes)| bytes),
        backlog_events: health.events_behind,
    }
}

fn connection_error(failure: &DialFailure) -> v1::ConnectionError {
    v1::ConnectionError {
        message: failure.message.clone(),
        time: Some(failure.at.into()),
    }
}

impl StatusSnapshot {
    pub(crate) fn to_proto(&self) -> v1::Status {
        convert::status(self)
    }
}
