//! `syncctl mount`: a read-only FUSE view of the group's files.

use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use p2p_sync_mount::{Mount, Tree as _};
use p2p_sync_platform::ext::OsStrExt as _;
use serde::Serialize;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, oneshot};

use crate::client::tree::DaemonTree;
use crate::client::{self, CALL_TIMEOUT, Daemon, MARKER};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, prose, shell};
use crate::ui::Ui;

/// Warnings that wait to be printed; more are dropped.
const MAX_WARNINGS: usize = 256;
/// How long a warning is not repeated.
const REPEAT_AFTER: Duration = Duration::from_secs(5);
const BAD_MOUNT_POINT: &str = "BAD_MOUNT_POINT";

#[derive(Debug, Serialize)]
struct MountJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, directory: &Path) -> Result<(), Stop> {
    let tree = DaemonTree::connect(daemon).await?;
    // A folder that is not running fails here, before anything is mounted.
    tree.entry(Vec::new(), None, false).await?;
    let folders = client::folder_paths(daemon.device_channel().await?, daemon.timeout(CALL_TIMEOUT)).await?;
    let dir = mount_point(&daemon.environment.current_dir.join(directory), &folders)?;
    let name = dir.as_os_str().as_bytes();
    let failed = |action: &str, error: io::Error| {
        let text = format!("Cannot {action} {}: {}", escape(name), error.to_string().trim());
        Failure::new(Exit::Unavailable, "MOUNT_FAILED", text)
    };
    let listen = |kind| signal(kind).map_err(|error| failed("mount on", error));
    let mut interrupt = listen(SignalKind::interrupt())?;
    let mut terminate = listen(SignalKind::terminate())?;
    // A handler would defeat `nohup`, which redirects the output.
    let hangup = ui.is_terminal.then(|| listen(SignalKind::hangup()));
    let mut hangup = hangup.transpose()?;

    let (warn, mut warnings) = mpsc::channel(MAX_WARNINGS);
    let mut mount = Mount::new(tree, &dir, warn).map_err(|error| {
        failed("mount on", error).hint(format!(
            "install fuse3 and check access to /dev/fuse, or use: {SYNCCTL} cat PATH"
        ))
    })?;
    let unmount = mount.unmounter();
    let (end, mut ended) = oneshot::channel();
    let serve = std::thread::Builder::new().spawn(move || end.send(mount.serve()));
    serve.map_err(|error| failed("mount on", error))?;

    let json = MountJson {
        schema: "p2psync.mount/1",
        path: JsonPath::new(name),
    };
    let text = || format!("Mounted on {}; press Ctrl-C to unmount", escape(name));
    // The mount does not depend on a reader of this line.
    let _ = ui.answer(&json, text);
    let mut last: Option<(String, Instant)> = None;
    loop {
        tokio::select! {
            result = &mut ended => {
                let result = result.unwrap_or_else(|error| Err(io::Error::other(error)));
                return Ok(result.map_err(|error| failed("serve", error))?);
            }
            Some(warning) = warnings.recv() => {
                if last.as_ref().is_none_or(|(text, at)| *text != warning || at.elapsed() > REPEAT_AFTER) {
                    ui.warn(&prose(&warning));
                    last = Some((warning, Instant::now()));
                }
            }
            _ = interrupt.recv() => break,
            _ = terminate.recv() => break,
            Some(()) = async { hangup.as_mut()?.recv().await } => break,
        }
    }
    Ok(unmount().map_err(|error| failed("unmount", error).hint(unmount_hint(&dir)))?)
}

fn unmount_hint(dir: &Path) -> String {
    format!(
        "unmount it: fusermount3 -uz {}",
        shell(dir.as_os_str().as_bytes())
    )
}

/// Returns the real path of an empty directory that is neither inside nor above a synced folder. Inside one, the view would be
/// synced. Above one, it would hide the folder's files.
fn mount_point(typed: &Path, folders: &[PathBuf]) -> Result<PathBuf, Failure> {
    let shown = |path: &Path| escape(path.as_os_str().as_bytes());
    let refuse = |exit, why: String| {
        Failure::new(
            exit,
            BAD_MOUNT_POINT,
            format!("Cannot mount on {}: {why}", shown(typed)),
        )
        .hint("create an empty directory outside all synced folders, and use that")
    };
    let unreadable = |error: io::Error| match error.kind() {
        io::ErrorKind::NotConnected => {
            refuse(Exit::Usage, "an earlier mount was left behind".to_owned()).hint(unmount_hint(typed))
        }
        _ => refuse(Exit::NoInput, error.to_string()),
    };
    let dir = typed.canonicalize().map_err(unreadable)?;
    // The marker also reveals the folders of other daemons.
    let is_folder = |path: &&Path| path.join(MARKER).is_dir() || folders.iter().any(|folder| folder == path);
    if let Some(folder) = dir.ancestors().find(is_folder) {
        return Err(refuse(
            Exit::Usage,
            format!("it is inside the synced folder {}", shown(folder)),
        ));
    }
    if let Some(folder) = folders.iter().find(|folder| folder.starts_with(&dir)) {
        return Err(refuse(
            Exit::Usage,
            format!("it contains the synced folder {}", shown(folder)),
        ));
    }
    if dir.read_dir().map_err(unreadable)?.next().is_some() {
        return Err(refuse(Exit::Usage, "it is not empty".to_owned()));
    }
    Ok(dir)
}
