//! `syncctl samba`.

use p2p_sync_platform::users::{user_id, user_name};
use p2p_sync_proto::v1;
use p2p_sync_samba::{Bridge, shares};
use serde::Serialize;
use tokio::time::{Instant, sleep_until};

use crate::args::SambaCommand;
use crate::client::{CALL_TIMEOUT, Channel, Daemon, Folders, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::prose;
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct ShareJson<'a> {
    schema: &'static str,
    name: &'a str,
    definition: &'a str,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, command: SambaCommand) -> Result<(), Stop> {
    match command {
        SambaCommand::Config { name } => config(daemon, ui, name).await,
        SambaCommand::Run if user_id() == 0 => run_bridge(daemon, ui).await,
        SambaCommand::Run => {
            let failure = Failure::new(
                Exit::NoPerm,
                "NEEDS_ROOT",
                "Only root can list Samba's open files",
            );
            Err(failure
                .hint("start the service: sudo systemctl enable --now p2p-sync-samba")
                .into())
        }
    }
}

/// Runs until the process is ended, and logs each change of the bridge's state.
async fn run_bridge(daemon: &Daemon, ui: &mut Ui<'_>) -> ! {
    let (mut bridge, mut channel, mut logged) = (Bridge::default(), None, String::new());
    loop {
        let next = Instant::now() + bridge.interval();
        let state = match round(daemon, &mut bridge, &mut channel).await {
            Ok(state) => state,
            Err(failure) => {
                sleep_until(next).await;
                format!("warning: {}", failure.message)
            }
        };
        if state != logged {
            ui.note(&prose(&state));
            logged = state;
        }
        bridge.wait(next).await;
    }
}

/// Reports to all folders. The connection in `kept` is reused until the daemon fails to answer.
async fn round(daemon: &Daemon, bridge: &mut Bridge, kept: &mut Option<Channel>) -> Result<String, Failure> {
    let channel = match kept.take() {
        Some(channel) => channel,
        None => daemon.device_channel().await?,
    };
    let request = v1::ListFoldersRequest { without_status: true };
    let call = async { Ok(Folders::new(channel.clone()).list_folders(request).await?) };
    let folders = daemon.in_time(CALL_TIMEOUT, call).await?.into_inner().folders;
    let describe = |status: tonic::Status| Failure::from(status).message;
    let state = bridge.round(kept.insert(channel), folders, describe).await;
    state.map_err(|error| Failure::new(Exit::Unavailable, "SAMBA_FAILED", error.to_string()))
}

async fn config(daemon: &Daemon, ui: &mut Ui<'_>, name: Option<String>) -> Result<(), Stop> {
    let status = queries::samba_status(daemon).await?;
    let user = user_name(status.uid).filter(|_| status.uid != 0).ok_or_else(|| {
        let message = "SMB clients act as the daemon's user, which must have a name and must not be root";
        Failure::new(Exit::No, "SAMBA_OWNER", message)
            .hint("use the system service: sudo systemctl enable --now p2p-sync")
    })?;
    let path = str::from_utf8(&status.path)
        .ok()
        .filter(|path| is_literal(path))
        .ok_or_else(|| {
            let message =
                "smb.conf cannot express the folder's path; avoid %, \\, quotes and repeated spaces";
            Failure::new(Exit::Data, "SAMBA_SHARE", message)
        })?;
    let name = name
        .as_deref()
        .or_else(|| path.rsplit('/').next())
        .unwrap_or_default();
    let is_reserved =
        ["global", "globals", "homes", "printers", "ipc$"].contains(&name.to_lowercase().as_str());
    if is_reserved || !is_literal(name) || name.contains(|c| "[]/:|<>+=;,*?".contains(c)) {
        let failure = Failure::new(
            Exit::Usage,
            "SAMBA_SHARE",
            format!("{name:?} is not a valid share name"),
        );
        return Err(failure
            .hint(format!("choose another: {SYNCCTL} samba config --name projects"))
            .into());
    }
    let definition = &shares::definition(name, path, &user);
    let json = ShareJson {
        schema: "p2psync.samba-config/1",
        name,
        definition,
    };
    ui.answer(&json, || definition.clone())
}

/// Returns whether Samba reads a value as it is written.
fn is_literal(value: &str) -> bool {
    !value.split(' ').any(str::is_empty) && !value.contains(|c: char| c.is_control() || "%\\\"".contains(c))
}
