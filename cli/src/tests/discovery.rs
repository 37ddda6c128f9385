//! Which daemon a command reaches, and how its folder is named. The fake daemon reports `/srv/sync`.

use std::fs;
use std::time::Duration;

use p2p_sync_proto::socket_path::folder_socket_name;

use super::*;
use crate::args::Global;
use crate::client::{Ambiguity, Daemon, Purpose};

/// Returns whether a command typed in `here` reaches a daemon whose only socket is `socket`. `Work` is a synced folder.
async fn reaches(here: &str, sync_dir: Option<&str>, socket: impl Fn(&Path) -> String) -> bool {
    let (daemon, temp) = (start(), tempfile::tempdir().unwrap());
    let top = temp.path().canonicalize().unwrap();
    let socket = top.join(socket(&top));
    for dir in ["Work/.p2p-sync", "Work/docs", "Work/sync_folder", "sync_folder"] {
        fs::create_dir_all(top.join(dir)).unwrap();
    }
    fs::create_dir_all(socket.parent().unwrap()).unwrap();
    fs::hard_link(&daemon.socket, socket).unwrap();
    let environment = Environment {
        runtime: RuntimeEnv {
            xdg_runtime_dir: Some(top.join("own")),
            temp_dir: top.join("tmp"),
            uid: p2p_sync_platform::users::user_id(),
            ..RuntimeEnv::default()
        },
        current_dir: top.join(here),
        user: Some("anna".to_owned()),
        run_dir: top.join("run"),
    };
    let global = Global {
        socket: None,
        folder: None,
        sync_dir: sync_dir.map(Into::into),
        json: false,
        timeout: None,
    };
    let client = Daemon {
        global,
        environment,
        path: None,
        ambiguity: Ambiguity::Fail,
    };
    let reached = client.reach(&Purpose::ONE_FOLDER, Duration::ZERO).await;
    reached
        .inspect_err(|failure| assert_eq!(failure.reason, "NOT_RUNNING"))
        .is_ok()
}

#[tokio::test]
async fn a_default_daemon_is_used_only_outside_folders_or_for_its_own() {
    let of_cron = format!("tmp/p2p-sync-{}", p2p_sync_platform::users::user_id());
    for dir in ["own/p2p-sync", "run/p2p-sync-anna", "run/p2p-sync", &of_cron] {
        let socket = |_: &Path| format!("{dir}/control.sock");
        assert!(reaches("", None, socket).await, "{dir}");
        assert!(reaches("Work", Some("/srv/sync"), socket).await, "{dir}");
        assert!(!reaches("", Some("Work"), socket).await, "{dir}");
        for here in ["Work", "Work/docs", "Work/deleted"] {
            assert!(!reaches(here, None, socket).await, "{dir} in {here}");
        }
    }
}

#[tokio::test]
async fn a_folders_socket_is_found_in_every_runtime_directory() {
    for dir in ["own/p2p-sync", "run/p2p-sync-anna"] {
        let of = |folder: &'static str| {
            move |top: &Path| format!("{dir}/{}", folder_socket_name(&top.join(folder)))
        };
        assert!(reaches("Work/docs", None, of("Work")).await);
        assert!(reaches("", Some("Work"), of("Work")).await);
        assert!(reaches("", None, of("sync_folder")).await);
        assert!(!reaches("Work", None, of("Work/sync_folder")).await);
    }
}

#[tokio::test]
async fn commands_that_change_something_name_the_folder_on_stderr() {
    let daemon = start();
    let changing = [
        "invite create",
        "join x",
        "join x --dry-run",
        "pause",
        "leave",
        "limit --reset",
        "restore a",
    ];
    let silent = [
        "status",
        "invite list",
        "limit",
        "approve",
        "log",
        "invite create --json",
        "leave --json",
    ];
    for line in changing.iter().chain(&silent) {
        let mut out = Vec::new();
        let (_, err) = run_at(&daemon.socket, line, &mut out).await;
        assert_eq!(
            err.starts_with("Folder: /srv/sync\n"),
            changing.contains(line),
            "{line}: {err}"
        );
        assert!(!out.starts_with(b"Folder:"), "{line}");
    }
}
