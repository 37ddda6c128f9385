//! `syncctl pause` and `resume`.

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::transfer_service_client::TransferServiceClient;
use serde::Serialize;

use crate::client::{Ambiguity, Channel};
use crate::output::Stop;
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
    let stays_paused = is_all && duration.is_some() && is_paused_indefinitely(session).await?;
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
    if !is_all
        && !session.out.json
        && folders::fetch(session, true)
            .await
            .is_ok_and(|list| list.folders.len() > 1)
    {
        session.out.folder = None;
        session.note("Other folders are not affected; to pause them too: syncctl pause --all");
    }
    Ok(())
}

async fn is_paused_indefinitely(session: &Session<'_>) -> Result<bool, Stop> {
    let call = async |mut client: Client| client.get_status(v1::GetStatusRequest {}).await;
    let folder = session
        .call(CALL_TIMEOUT, call)
        .await?
        .status
        .and_then(|status| status.folder);
    Ok(folder
        .is_some_and(|folder| folder.state() == v1::FolderState::Paused && folder.paused_until.is_none()))
}

pub(crate) async fn resume(session: &mut Session<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.resume(v1::ResumeRequest {}).await;
    session.call(CALL_TIMEOUT, call).await?;
    let json = PausedJson {
        schema: "p2psync.resume/1",
        paused: false,
        until: None,
    };
    session.out.answer(&json, || "Sync resumed".to_owned())
}
