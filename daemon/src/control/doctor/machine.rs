//! Checks of this machine: the daemon, its disks, its inotify watches and its port.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_proto::action::advice;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1::Severity;
use p2p_sync_proto::v1::{self, Finding, FolderState};
use p2p_sync_proto::words::{escape, size};

use super::Check;
use crate::sync::api::{StatusSnapshot, Warning, warning};
use crate::sync::health::Disk;
use p2p_sync_daemon_support::address::port_of;

/// A disk is nearly full when less than a twentieth of it, and less than this, is usable.
const AMPLE_SPACE: u64 = 10 << 30;

pub(super) fn daemon(status: &v1::Status, snapshot: &StatusSnapshot) -> Finding {
    let check = Check("daemon");
    let folder = status.folder.clone().unwrap_or_default();
    let path = escape(&folder.path);
    match folder.state() {
        FolderState::Failed => failed(&path, snapshot),
        FolderState::Removed => check.error(Code::DEVICE_REMOVED, "This device was removed from this folder"),
        FolderState::Paused => check.warning(Code::FOLDER_PAUSED, format!("Syncing {path} is paused")),
        FolderState::Starting => check.warning(
            Code::FOLDER_STARTING,
            format!("{path} is waiting for its history from another device"),
        ),
        _ => check.ok(format!("Version {} is syncing {path}", status.version)),
    }
}

fn failed(path: &str, snapshot: &StatusSnapshot) -> Finding {
    let mut message = snapshot.failure.clone().unwrap_or_default();
    if !message.starts_with(path) {
        message = format!("Cannot sync {path}: {message}");
    }
    let actions = match &snapshot.failure_actions[..] {
        [] => vec![advice(
            "check that the disk is mounted, writable and not full; the log has details",
        )],
        actions => actions.to_vec(),
    };
    Check("daemon").report(
        Severity::Error,
        &Warning::new(Code::FOLDER_FAILED, message).instead(actions),
    )
}

/// `needed` is the size of the pending downloads.
pub(super) fn disk(disk: &Disk, needed: u64) -> Finding {
    let check = Check("disk");
    let path = disk.path.display();
    let space = match &disk.space {
        Ok(space) => space,
        Err(error) => {
            let message = format!("Cannot access {path}: {error}");
            return check.error(Code::DISK_UNAVAILABLE, message);
        }
    };
    let usable = space.free.saturating_sub(space.reserved);
    let free = format!("{} free for {path}", size(space.free));
    let lack = |severity, warning: Warning| match disk.name {
        "folder" => check.report(severity, &warning),
        _ => check.report(
            severity,
            &warning.instead([advice("free disk space; the database is stored there")]),
        ),
    };
    if space.is_read_only {
        check.error(
            Code::DISK_READ_ONLY,
            format!("{path} is on a read-only file system"),
        )
    } else if space.is_out_of_inodes {
        let warning = warning!(DISK_FULL, "No inodes are free for {path}");
        check.report(
            Severity::Error,
            &warning.instead([advice("delete files on that file system")]),
        )
    } else if space.total == 0 {
        check.skipped(format!(
            "The file system of {path} does not report its free space"
        ))
    } else if usable == 0 {
        lack(
            Severity::Error,
            warning!(DISK_FULL, "Only {free}; {} must stay free", size(space.reserved)),
        )
    } else if usable < needed {
        lack(
            Severity::Warning,
            warning!(DISK_LOW, "Only {free}, and {} to download", size(needed)),
        )
    } else if usable < (space.total / 20).min(AMPLE_SPACE) {
        lack(Severity::Warning, warning!(DISK_LOW, "Only {free}"))
    } else {
        check.ok(free)
    }
}

pub(super) fn watches(degraded: Option<&str>) -> Finding {
    let check = Check("watches");
    let Some(why) = degraded else {
        return check.ok("Changes are detected automatically");
    };
    check.warning(Code::WATCHER_DEGRADED, why)
}

/// Compares the configured ports with the addresses that the daemon listens on.
pub(super) fn port(wanted: &[u16], listening: &[String], error: Option<&str>) -> Finding {
    let check = Check("port");
    let direct = listening
        .iter()
        .filter_map(|address| address.parse::<Multiaddr>().ok());
    let direct = direct.filter(|address| address.iter().all(|part| part != Protocol::P2pCircuit));
    let mut ports: Vec<u16> = direct.filter_map(|address| port_of(&address)).collect();
    ports.sort_unstable();
    ports.dedup();
    let listed = ports.iter().map(u16::to_string).collect::<Vec<_>>().join(", ");

    match (error, wanted.iter().find(|port| !ports.contains(port))) {
        (Some(error), _) if ports.is_empty() => check.error(Code::NOT_LISTENING, format!("Cannot listen on {error}")),
        (None, _) if ports.is_empty() => check.skipped("Not listening yet"),
        (_, Some(port)) => check.warning(
            Code::PORT_UNAVAILABLE,
            format!("Listening on TCP port {listed} but not on {port}, so firewall and router rules for {port} do not apply"),
        ),
        _ => check.ok(format!("Listening on TCP port {listed}")),
    }
}
