//! Checks of this machine: the daemon, its disks, its inotify watches and its port.

use libp2p::Multiaddr;
use libp2p::multiaddr::Protocol;
use p2p_sync_proto::findings::{Code, of_warning};
use p2p_sync_proto::v1::{self, Finding, FolderState};
use p2p_sync_proto::words::{escape, size};

use super::Check;
use crate::sync::health::Disk;
use p2p_sync_daemon_support::address::port_of;

/// A disk is nearly full when less than a twentieth of it, and less than this, is usable.
const AMPLE_SPACE: u64 = 10 << 30;

pub(super) fn daemon(status: &v1::Status) -> Finding {
    let check = Check("daemon");
    let folder = status.folder.clone().unwrap_or_default();
    let path = escape(&folder.path);
    match folder.state() {
        FolderState::Failed => failed(&path, folder.failure),
        FolderState::Removed => check.error(
            Code::DEVICE_REMOVED,
            "This device was removed from the group",
            "ask for a new ticket, then run: syncctl join TICKET",
        ),
        FolderState::Paused => check.warning(
            Code::FOLDER_PAUSED,
            format!("Syncing {path} is paused"),
            "to continue: syncctl resume",
        ),
        FolderState::Starting => check.warning(
            Code::FOLDER_STARTING,
            format!("{path} is waiting for a group or for its ledger"),
            "connect a member, or join a group: syncctl join TICKET",
        ),
        _ => check.ok(format!("Version {} is syncing {path}", status.version)),
    }
}

fn failed(path: &str, mut message: String) -> Finding {
    let code = Code::FOLDER_FAILED;
    let mut fix = "check that the disk is mounted, writable and not full; the log has details".to_owned();
    if message.contains(": syncctl ") {
        Finding { message, fix, .. } = of_warning(&v1::Warning {
            code: code.name().to_owned(),
            message,
        });
    }
    if !message.starts_with(path) {
        message = format!("Cannot sync {path}: {message}");
    }
    Check("daemon").error(code, message, fix)
}

/// `needed` is the size of the pending downloads.
pub(super) fn disk(disk: &Disk, needed: u64) -> Finding {
    let check = Check("disk");
    let path = disk.path.display();
    let space = match &disk.space {
        Ok(space) => space,
        Err(error) => {
            let message = format!("Cannot access {path}: {error}");
            return check.error(
                Code::DISK_UNAVAILABLE,
                message,
                "mount the disk, or put the directory back",
            );
        }
    };
    let usable = space.free.saturating_sub(space.reserved);
    let free = format!("{} free for {path}", size(space.free));
    let fix = match disk.name {
        "folder" => "free disk space, lower [folder] min_free, or prune old versions: syncctl versions",
        _ => "free disk space; the database is stored there",
    };
    if space.is_read_only {
        let fix =
            "check the kernel log for disk errors, then remount it; a service needs it in ReadWritePaths=";
        check.error(
            Code::DISK_READ_ONLY,
            format!("{path} is on a read-only file system"),
            fix,
        )
    } else if space.is_out_of_inodes {
        check.error(
            Code::DISK_FULL,
            format!("No inodes are free for {path}"),
            "delete files on that file system",
        )
    } else if space.total == 0 {
        check.skipped(format!(
            "The file system of {path} does not report its free space"
        ))
    } else if usable == 0 {
        check.error(
            Code::DISK_FULL,
            format!("Only {free}; {} must stay free", size(space.reserved)),
            fix,
        )
    } else if usable < needed {
        check.warning(
            Code::DISK_LOW,
            format!("Only {free}, and {} to download", size(needed)),
            fix,
        )
    } else if usable < (space.total / 20).min(AMPLE_SPACE) {
        check.warning(Code::DISK_LOW, format!("Only {free}"), fix)
    } else {
        check.ok(free)
    }
}

pub(super) fn watches(degraded: Option<&str>) -> Finding {
    let check = Check("watches");
    let Some(why) = degraded else {
        return check.ok("Changes are detected automatically");
    };
    let (problem, fix) = why.rsplit_once("; ").unwrap_or((why, "raise the inotify limits"));
    check.warning(
        Code::WATCHER_DEGRADED,
        problem,
        format!("{fix} (with sysctl, and in /etc/sysctl.d)"),
    )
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
    let fix =
        "stop the program that uses the port, or set another in [network] listen; then restart the daemon";
    let retried =
        "the daemon keeps trying; make the address available, or set another in [network] listen and restart";
    match (error, wanted.iter().find(|port| !ports.contains(port))) {
        (Some(error), _) if ports.is_empty() => check.error(Code::NOT_LISTENING, format!("Cannot listen on {error}"), retried),
        (None, _) if ports.is_empty() => check.skipped("Not listening yet"),
        (_, Some(port)) => check.warning(
            Code::PORT_UNAVAILABLE,
            format!("Listening on TCP port {listed} but not on {port}, so firewall and router rules for {port} do not apply"),
            fix,
        ),
        _ => check.ok(format!("Listening on TCP port {listed}")),
    }
}
