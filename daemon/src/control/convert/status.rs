//! Converts the folder's status and warnings.

use p2p_sync_core::engine::FolderState;
use p2p_sync_proto::v1;

use super::device::{named, optional_role, own_device};
use super::{path_bytes, why};
use crate::sync::api::StatusSnapshot;
use crate::sync::api::Warning;
use p2p_sync_daemon_transfer::bandwidth::{LimitsNow, Speed};

/// Returns a snapshot as a message.
pub(in crate::control) fn status(snapshot: &StatusSnapshot) -> v1::Status {
    let engine = &snapshot.engine;
    v1::Status {
        merges: Vec::new(),
        version: snapshot.version.to_owned(),
        device: Some(match engine.device {
            Some(id) => own_device(id, snapshot),
            None => v1::Device {
                name: snapshot.name.clone(),
                ..v1::Device::default()
            },
        }),
        group_id: engine.group.map(|g| g.to_hex()).unwrap_or_default(),
        role: optional_role(engine.role).into(),
        started_at: Some(snapshot.started_at.into()),
        folder: Some(folder(snapshot)),
        peers: Some(peer_counts(snapshot)),
        warnings: warnings(snapshot),
        listen_addresses: snapshot.listen.clone(),
        events: engine.events,
        bytes_in: snapshot.bytes_in,
        bytes_out: snapshot.bytes_out,
        limits: limits(snapshot.limits),
    }
}

fn peer_counts(snapshot: &StatusSnapshot) -> v1::PeerCounts {
    let others = || crate::sync::api::other_members(&snapshot.engine);
    v1::PeerCounts {
        total: count(others().count()),
        connected: count(others().filter(|p| p.connected).count()),
    }
}

/// Returns what the daemon does with its folder.
pub(in crate::control) fn folder_state(snapshot: &StatusSnapshot) -> v1::FolderState {
    match (&snapshot.failure, snapshot.engine.state) {
        (Some(_), _) => v1::FolderState::Failed,
        (None, FolderState::Starting) => v1::FolderState::Starting,
        (None, FolderState::Scanning) => v1::FolderState::Scanning,
        (None, FolderState::Syncing) => v1::FolderState::Syncing,
        (None, FolderState::InSync) => v1::FolderState::InSync,
        (None, FolderState::Paused) => v1::FolderState::Paused,
        (None, FolderState::Removed) => v1::FolderState::Removed,
    }
}

pub(super) fn folder(snapshot: &StatusSnapshot) -> v1::FolderStatus {
    let engine = &snapshot.engine;
    let (stuck, stuck_total) = why::stuck(snapshot);
    v1::FolderStatus {
        path: path_bytes(&snapshot.folder),
        state: folder_state(snapshot).into(),
        files_total: engine.files_total,
        files_needed: engine.files_needed,
        bytes_needed: engine.bytes_needed,
        conflicts: engine.conflicts,
        join_held: engine.join_held,
        failure: snapshot.failure_text(),
        deletions_held: engine.deletions_held,
        stuck,
        stuck_total,
        unread: snapshot.unread,
        paused_until: None,
        join: engine.join.map(why::join_counts),
        rejected: engine.rejected,
        mass_changes: mass_changes(snapshot),
        applied_mass_changes: Vec::new(),
        left_out: snapshot
            .left_out
            .iter()
            .map(|dir| dir.as_bytes().to_vec())
            .collect(),
    }
}

impl Warning {
    pub(in crate::control) fn to_proto(&self) -> v1::Warning {
        v1::Warning {
            code: self.code.to_owned(),
            message: self.text(),
            explanation: Some(v1::Explanation {
                sentence: self.message.clone(),
                actions: self.actions.clone(),
            }),
        }
    }
}

pub(super) fn warnings(snapshot: &StatusSnapshot) -> Vec<v1::Warning> {
    snapshot.all_warnings().iter().map(Warning::to_proto).collect()
}

fn count(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}

/// Returns the state that `syncctl status` shows, as one line for the service manager.
pub(crate) fn summary(snapshot: &StatusSnapshot) -> String {
    p2p_sync_proto::words::state(
        &v1::Status {
            folder: Some(v1::FolderStatus {
                state: folder_state(snapshot).into(),
                failure: snapshot.failure_text(),
                unread: snapshot.unread,
                ..v1::FolderStatus::default()
            }),
            peers: Some(peer_counts(snapshot)),
            ..v1::Status::default()
        },
        None,
    )
}

/// Returns the speeds in force as a message; `None` if there are none.
fn limits(limits: LimitsNow) -> Option<v1::LimitsNow> {
    (limits != LimitsNow::default()).then(|| v1::LimitsNow {
        upload: limits.all.upload.map(Speed::bytes),
        download: limits.all.download.map(Speed::bytes),
        of_devices: limits.of_devices,
    })
}

/// Returns the devices that made mass changes.
fn mass_changes(snapshot: &StatusSnapshot) -> Vec<v1::MassChange> {
    let changes = snapshot.engine.mass_changes.iter();
    let message = changes.map(|change| v1::MassChange {
        device: Some(named(change.device, snapshot)),
        count: change.count,
        examples: change
            .examples
            .iter()
            .map(|path| path.as_bytes().to_vec())
            .collect(),
        ..v1::MassChange::default()
    });
    message.collect()
}
