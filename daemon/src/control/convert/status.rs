//! Converts the folder's status and warnings.

use std::time::Duration;

use p2p_sync_core::engine::FolderState;
use p2p_sync_proto::v1;
use p2p_sync_proto::words::counted;

use super::device::{optional_role, own_device};
use super::path_bytes;
use crate::control::{StatusSnapshot, Warning, elsewhere, guards, limits, mass_changes, members, pairing};

/// How long after the start there is a warning that the folder was restored or reset.
const RESET_WARNING: Duration = Duration::from_secs(24 * 3600);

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
        limits: limits::now(snapshot.limits),
    }
}

fn peer_counts(snapshot: &StatusSnapshot) -> v1::PeerCounts {
    let engine = &snapshot.engine;
    let others = || {
        engine
            .peers
            .iter()
            .filter(|p| p.role.is_some() && Some(p.device) != engine.device)
    };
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

impl StatusSnapshot {
    /// Returns the state that `syncctl status` shows, as one line for the service manager.
    pub(crate) fn summary(&self) -> String {
        p2p_sync_proto::words::state(&v1::Status {
            folder: Some(v1::FolderStatus {
                state: folder_state(self).into(),
                failure: self.failure.clone().unwrap_or_default(),
                ..v1::FolderStatus::default()
            }),
            peers: Some(peer_counts(self)),
            ..v1::Status::default()
        })
    }
}

pub(super) fn folder(snapshot: &StatusSnapshot) -> v1::FolderStatus {
    let engine = &snapshot.engine;
    let (stuck, stuck_total) = guards::stuck(snapshot);
    v1::FolderStatus {
        path: path_bytes(&snapshot.folder),
        state: folder_state(snapshot).into(),
        files_total: engine.files_total,
        files_needed: engine.files_needed,
        bytes_needed: engine.bytes_needed,
        conflicts: engine.conflicts,
        join_held: engine.join_held,
        failure: snapshot.failure.clone().unwrap_or_default(),
        deletions_held: engine.deletions_held,
        stuck,
        stuck_total,
        paused_until: None,
        join: engine.join.map(guards::join_counts),
        rejected: engine.rejected,
        mass_changes: mass_changes::to_proto(snapshot),
        left_out: snapshot
            .left_out
            .iter()
            .map(|dir| dir.as_bytes().to_vec())
            .collect(),
    }
}

pub(super) fn warnings(snapshot: &StatusSnapshot) -> Vec<v1::Warning> {
    let warnings = snapshot.all_warnings().into_iter();
    warnings
        .map(|warning| v1::Warning {
            code: warning.code.to_owned(),
            message: warning.message,
        })
        .collect()
}

pub(in crate::control) fn all_warnings(snapshot: &StatusSnapshot) -> Vec<Warning> {
    let engine = &snapshot.engine;
    let mut list = Vec::new();
    let mut warn = |code, message| list.push(Warning { code, message });
    let is_rebuilding = snapshot
        .warnings
        .iter()
        .any(|warning| warning.code == "DATABASE_REBUILDING");
    if engine.own_events_missing > 0 && !is_rebuilding && !elsewhere::is_lost(engine) {
        let missing = counted(engine.own_events_missing, "event", "events");
        warn(
            "STATE_OLD",
            format!(
                "This device's database is an old copy and is missing {missing}. Local changes will not \
                 sync until an up-to-date member connects. If there is none, start the daemon once with \
                 --rebind"
            ),
        );
    }
    let age = snapshot.started_at.elapsed().unwrap_or_default();
    if snapshot.was_put_back && age < RESET_WARNING {
        warn(
            "FOLDER_PUT_BACK",
            "The folder was restored from a backup or snapshot. Newer versions will be downloaded again; \
             missing files will not be deleted on other devices"
                .to_owned(),
        );
    }
    if snapshot.was_bare && age < RESET_WARNING {
        warn(
            "FOLDER_RESET",
            "The directory .p2p-sync was deleted, along with the old versions in it. All files were checked \
             against the group's versions"
                .to_owned(),
        );
    }
    list.extend(elsewhere::warnings(engine).filter(|warning| !is_rebuilding || warning.code != "STATE_LOST"));
    list.extend(pairing::warnings(&engine.join_requests));
    let mut warn = |code, message| list.push(Warning { code, message });
    if engine.join_held > 0 {
        let held = counted(engine.join_held, "local file differs", "local files differ");
        warn(
            "JOIN_HELD",
            format!(
                "{held} from the group's version; choose with: syncctl join --keep-both or --prefer-group"
            ),
        );
    }
    if engine.deletions_held > 0 {
        let held = counted(engine.deletions_held, "entry is", "entries are");
        warn(
            "DELETIONS_HELD",
            format!(
                "Deletions are paused: {held} unexpectedly missing. To restore the files: syncctl \
                 confirm-deletes --restore. To delete them on all devices: syncctl confirm-deletes"
            ),
        );
    }
    if engine.conflicts > 0 {
        warn(
            "CONFLICTS",
            format!(
                "{}; to resolve, run: syncctl conflict",
                counted(engine.conflicts, "conflict", "conflicts")
            ),
        );
    }
    let stuck = engine.stuck_count + snapshot.unreadable_count;
    if stuck > 0 {
        let stuck = counted(stuck, "path", "paths");
        warn("PATH_STUCK", format!("{stuck} cannot be synced"));
    }
    if let Some(why) = &snapshot.watcher_degraded {
        warn("WATCHER_DEGRADED", format!("Changes may be detected late: {why}"));
    }
    // The event loop words a warning itself if the folder's mode is the cause.
    let is_new = |warning: &Warning| snapshot.warnings.iter().all(|known| known.code != warning.code);
    list.extend(members::warnings(engine).into_iter().filter(is_new));
    list.extend(members::over_quota(snapshot));
    list.extend(snapshot.warnings.iter().cloned());
    list
}

fn count(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}
