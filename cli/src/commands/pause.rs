//! `syncctl pause` and `resume`.

use std::ffi::OsStr;
use std::path::Path;
use std::time::Duration;

use p2p_sync_platform::ext::OsStrExt as _;
use p2p_sync_platform::fs::stat_path;
use p2p_sync_proto::findings::Code;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::device_pause_service_client::DevicePauseServiceClient;
use p2p_sync_proto::v1::transfer_service_client::TransferServiceClient;
use serde::Serialize;

use crate::args::{PauseArgs, ResumeArgs};
use crate::client::{Ambiguity, CALL_TIMEOUT, Channel, Client, Daemon};
use crate::exit::Stop;
use crate::text::program::{self, SYNCCTL};
use crate::text::{escape, short, when};
use crate::ui::Ui;
use crate::view::is_ejected;
use crate::workflows::{all_folders, folders};

#[derive(Debug, Serialize)]
struct PausedJson {
    schema: &'static str,
    paused: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
}

pub(crate) async fn pause(daemon: &Daemon, ui: &mut Ui<'_>, args: PauseArgs) -> Result<(), Stop> {
    if let Some(device) = args.device {
        return pause_device(daemon, ui, device, true, args.duration).await;
    }
    let pause = async |daemon: &Daemon, ui: &mut Ui<'_>| pause_folder(daemon, ui, args.duration).await;
    all_folders::run(daemon, ui, args.scope, pause).await
}

pub(crate) async fn resume(daemon: &Daemon, ui: &mut Ui<'_>, args: ResumeArgs) -> Result<(), Stop> {
    match args.device {
        Some(device) => pause_device(daemon, ui, device, false, None).await,
        None => all_folders::run(daemon, ui, args.scope, resume_folder).await,
    }
}

async fn pause_folder(daemon: &Daemon, ui: &mut Ui<'_>, duration: Option<Duration>) -> Result<(), Stop> {
    let is_all = daemon.ambiguity == Ambiguity::All;
    // The end of a device's pause must not resume a folder that its user has paused for good.
    let mut stays_paused = false;
    if is_all && duration.is_some() {
        let status = status(daemon).await?;
        if is_ejected(&status) {
            let json = PausedJson {
                schema: "p2psync.pause/1",
                paused: true,
                until: None,
            };
            return ui.answer(&json, || "Left out, because it is ejected".to_owned());
        }
        stays_paused = is_paused_indefinitely(&status);
    }
    let until = if let Some(duration) = duration.filter(|_| !stays_paused) {
        let request = v1::PauseForRequest {
            duration: duration.try_into().ok(),
        };
        let call = async |channel: Channel| TransferServiceClient::new(channel).pause_for(request).await;
        Some(
            daemon
                .call_on(CALL_TIMEOUT, call)
                .await?
                .until
                .unwrap_or_default(),
        )
    } else {
        let call = async |mut client: Client| client.pause(v1::PauseRequest {}).await;
        daemon.call(CALL_TIMEOUT, call).await?;
        None
    };
    let json = PausedJson {
        schema: "p2psync.pause/1",
        paused: true,
        until: until.map(|until| until.to_string()),
    };

    let resume = if is_all {
        "syncctl resume --all".to_owned()
    } else {
        format!("{SYNCCTL} resume")
    };
    ui.answer(&json, || match until {
        Some(until) => format!(
            "Sync paused until {}; to continue earlier: {resume}",
            when::local(until)
        ),
        None => format!("Sync paused; to continue: {resume}"),
    })?;
    if !is_all && !ui.json {
        add_hints(daemon, ui).await;
    }
    Ok(())
}

/// Pauses or resumes the connection to a member.
async fn pause_device(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    device: String,
    paused: bool,
    duration: Option<Duration>,
) -> Result<(), Stop> {
    let duration = duration.map(|it| it.try_into().unwrap_or_default());
    let call = async {
        let mut client = DevicePauseServiceClient::new(daemon.device_channel().await?);
        Ok(client
            .set_device_pause(v1::SetDevicePauseRequest {
                device,
                paused,
                duration,
            })
            .await?
            .into_inner())
    };
    let set = daemon.in_time(CALL_TIMEOUT, call).await?;
    let json = PausedJson {
        schema: if paused {
            "p2psync.pause/1"
        } else {
            "p2psync.resume/1"
        },
        paused,
        until: set.until.map(|until| until.to_string()),
    };
    let (name, id) = (escape(set.name.as_bytes()), short(&set.device_id));
    let until = set
        .until
        .map(|until| format!(" until {}", when::local(until)))
        .unwrap_or_default();
    ui.answer(&json, || match paused {
        true => format!("Paused {name} in all folders{until}; to continue: {SYNCCTL} resume --device {id}"),
        false => format!("Resumed {name}"),
    })
}

/// Says what a pause of one folder does not do.
async fn add_hints(daemon: &Daemon, ui: &mut Ui<'_>) {
    let Ok(list) = folders::fetch(daemon, true).await else {
        return;
    };
    let status = status(daemon).await.ok().filter(|status| !is_ejected(status));
    let path = status.and_then(|status| status.folder).unwrap_or_default().path;

    if list.folders.len() > 1 {
        ui.note("Other folders are not affected; to pause them too: syncctl pause --all");
    }
    let disk = |path: &Path| stat_path(path).ok().map(|stat| stat.dev);
    let fixed = ["/", "/home"].map(|path| disk(Path::new(path)));
    if let Some(folder) = list.folders.iter().find(|folder| folder.path == path)
        && !fixed.contains(&disk(Path::new(OsStr::from_bytes(&path))))
    {
        ui.note(&format!(
            "Before unmounting its disk, run: syncctl folder eject {}",
            folder.name
        ));
    }
}

async fn status(daemon: &Daemon) -> Result<v1::Status, Stop> {
    let call = async |mut client: Client| client.get_status(v1::GetStatusRequest {}).await;
    Ok(daemon.call(CALL_TIMEOUT, call).await?.status.unwrap_or_default())
}

fn is_paused_indefinitely(status: &v1::Status) -> bool {
    let is_paused = |folder: &v1::FolderStatus| {
        folder.state() == v1::FolderState::Paused && folder.paused_until.is_none()
    };
    status.folder.as_ref().is_some_and(is_paused)
}

async fn resume_folder(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.resume(v1::ResumeRequest {}).await;
    daemon.call(CALL_TIMEOUT, call).await?;
    let json = PausedJson {
        schema: "p2psync.resume/1",
        paused: false,
        until: None,
    };
    let status = match ui.json {
        true => v1::Status::default(),
        false => status(daemon).await.unwrap_or_default(),
    };
    for paused in status.warnings.iter().filter(|it| it.code == Code::DEVICE_PAUSED) {
        ui.warn(&program::explain(&paused.parts()));
    }
    let text = match is_ejected(&status) {
        true => "Sync resumes when the folder's disk is mounted",
        false => "Sync resumed",
    };
    ui.answer(&json, || text.to_owned())
}
