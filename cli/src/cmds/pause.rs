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

use crate::client::{Ambiguity, Channel};
use crate::output::{Stop, escape, short};
use crate::view::is_ejected;
use crate::{CALL_TIMEOUT, Client, Session, folders, when};

#[derive(Debug, Serialize)]
struct PausedJson {
    schema: &'static str,
    paused: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    until: Option<String>,
}

pub(crate) async fn pause(session: &mut Session<'_>, duration: Option<Duration>) -> Result<(), Stop> {
    let is_all = session.ambiguity == Ambiguity::All;
    // The end of a device's pause must not resume a folder that its user has paused for good.
    let mut stays_paused = false;
    if is_all && duration.is_some() {
        let status = status(session).await?;
        if is_ejected(&status) {
            let json = PausedJson {
                schema: "p2psync.pause/1",
                paused: true,
                until: None,
            };
            return session
                .out
                .answer(&json, || "Left out, because it is ejected".to_owned());
        }
        stays_paused = is_paused_indefinitely(&status);
    }
    let until = if let Some(duration) = duration.filter(|_| !stays_paused) {
        let request = v1::PauseForRequest {
            duration: duration.try_into().ok(),
        };
        let call = async |channel: Channel| TransferServiceClient::new(channel).pause_for(request).await;
        Some(
            session
                .call_on(CALL_TIMEOUT, call)
                .await?
                .until
                .unwrap_or_default(),
        )
    } else {
        let call = async |mut client: Client| client.pause(v1::PauseRequest {}).await;
        session.call(CALL_TIMEOUT, call).await?;
        None
    };
    let json = PausedJson {
        schema: "p2psync.pause/1",
        paused: true,
        until: until.map(|until| until.to_string()),
    };
    if is_all {
        session.out.folder = None;
    }
    let resume = if is_all {
        "syncctl resume --all"
    } else {
        "syncctl resume"
    };
    session.out.answer(&json, || match until {
        Some(until) => format!(
            "Sync paused until {}; to continue earlier: {resume}",
            when::local(until)
        ),
        None => format!("Sync paused; to continue: {resume}"),
    })?;
    if !is_all && !session.out.json {
        add_hints(session).await;
    }
    Ok(())
}

/// Pauses or resumes the connection to a member.
pub(crate) async fn device(
    session: &mut Session<'_>,
    device: String,
    paused: bool,
    duration: Option<Duration>,
) -> Result<(), Stop> {
    let duration = duration.map(|it| it.try_into().unwrap_or_default());
    let call = async {
        let mut client = DevicePauseServiceClient::new(session.device_channel().await?);
        Ok(client
            .set_device_pause(v1::SetDevicePauseRequest {
                device,
                paused,
                duration,
            })
            .await?
            .into_inner())
    };
    let set = session.in_time(CALL_TIMEOUT, call).await?;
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
    session.out.answer(&json, || match paused {
        true => format!("Paused {name} in all folders{until}; to continue: syncctl resume --device {id}"),
        false => format!("Resumed {name}"),
    })
}

/// Says what a pause of one folder does not do.
async fn add_hints(session: &mut Session<'_>) {
    let Ok(list) = folders::fetch(session, true).await else {
        return;
    };
    let status = status(session).await.ok().filter(|status| !is_ejected(status));
    let path = status.and_then(|status| status.folder).unwrap_or_default().path;
    session.out.folder = None;
    if list.folders.len() > 1 {
        session.note("Other folders are not affected; to pause them too: syncctl pause --all");
    }
    let disk = |path: &Path| stat_path(path).ok().map(|stat| stat.dev);
    let fixed = ["/", "/home"].map(|path| disk(Path::new(path)));
    if let Some(folder) = list.folders.iter().find(|folder| folder.path == path)
        && !fixed.contains(&disk(Path::new(OsStr::from_bytes(&path))))
    {
        session.note(&format!(
            "Before unmounting its disk, run: syncctl folder eject {}",
            folder.name
        ));
    }
}

async fn status(session: &Session<'_>) -> Result<v1::Status, Stop> {
    let call = async |mut client: Client| client.get_status(v1::GetStatusRequest {}).await;
    Ok(session.call(CALL_TIMEOUT, call).await?.status.unwrap_or_default())
}

fn is_paused_indefinitely(status: &v1::Status) -> bool {
    let is_paused = |folder: &v1::FolderStatus| {
        folder.state() == v1::FolderState::Paused && folder.paused_until.is_none()
    };
    status.folder.as_ref().is_some_and(is_paused)
}

pub(crate) async fn resume(session: &mut Session<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.resume(v1::ResumeRequest {}).await;
    session.call(CALL_TIMEOUT, call).await?;
    let json = PausedJson {
        schema: "p2psync.resume/1",
        paused: false,
        until: None,
    };
    let status = match session.out.json {
        true => v1::Status::default(),
        false => status(session).await.unwrap_or_default(),
    };
    for paused in status.warnings.iter().filter(|it| it.code == Code::DEVICE_PAUSED) {
        session.warn(&crate::output::prose(&paused.message));
    }
    let text = match is_ejected(&status) {
        true => "Sync resumes when the folder's disk is mounted",
        false => "Sync resumed",
    };
    session.out.answer(&json, || text.to_owned())
}
