//! `syncctl confirm-deletes`, `pause` and `resume`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::output::Stop;
use crate::{CALL_TIMEOUT, Client, Session};

#[derive(Debug, Serialize)]
struct ConfirmJson {
    schema: &'static str,
    restore: bool,
}

pub(crate) async fn confirm_deletes(
    session: &mut Session<'_>,
    device: String,
    restore: bool,
) -> Result<(), Stop> {
    let request = v1::ConfirmDeletesRequest { restore, device };
    session
        .call(CALL_TIMEOUT, async |mut client: Client| {
            client.confirm_deletes(request).await
        })
        .await?;
    let json = ConfirmJson {
        schema: "p2psync.confirm-deletes/1",
        restore,
    };
    session.out.answer(&json, || {
        let what = if restore {
            "Restoring the files"
        } else {
            "Applying the changes on all devices"
        };
        format!("{what}; to wait: syncctl wait --for in-sync")
    })
}

#[derive(Debug, Serialize)]
struct PausedJson {
    schema: &'static str,
    paused: bool,
}

pub(crate) async fn pause(session: &mut Session<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.pause(v1::PauseRequest {}).await;
    session.call(CALL_TIMEOUT, call).await?;
    let json = PausedJson {
        schema: "p2psync.pause/1",
        paused: true,
    };
    session
        .out
        .answer(&json, || "Sync paused; to continue: syncctl resume".to_owned())
}

pub(crate) async fn resume(session: &mut Session<'_>) -> Result<(), Stop> {
    let call = async |mut client: Client| client.resume(v1::ResumeRequest {}).await;
    session.call(CALL_TIMEOUT, call).await?;
    let json = PausedJson {
        schema: "p2psync.resume/1",
        paused: false,
    };
    session.out.answer(&json, || "Sync resumed".to_owned())
}
