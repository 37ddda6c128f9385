//! `syncctl pause` and `resume`.

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::output::Stop;
use crate::{CALL_TIMEOUT, Client, Session};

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
