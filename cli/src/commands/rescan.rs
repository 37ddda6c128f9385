//! `syncctl rescan`.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Client, Daemon, place};
use crate::exit::Stop;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape};
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct RescanJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, path: Option<OsString>) -> Result<(), Stop> {
    let path = match path {
        Some(path) => place::of(daemon, &path).await?,
        None => Vec::new(),
    };
    let request = v1::RescanRequest { path: path.clone() };
    daemon
        .call(CALL_TIMEOUT, async |mut client: Client| {
            client.rescan(request).await
        })
        .await?;
    let json = RescanJson {
        schema: "p2psync.rescan/1",
        path: JsonPath::new(&path),
    };
    ui.answer(&json, || match path.as_slice() {
        [] => format!("Scanning the folder; to wait: {SYNCCTL} wait --for in-sync"),
        _ => format!(
            "Scanning {}; to wait: {SYNCCTL} wait --for in-sync",
            escape(&path)
        ),
    })
}
