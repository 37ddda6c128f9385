//! `syncctl fetch`.

use std::ffi::OsString;
use std::time::Duration;

use p2p_sync_proto::v1::transfer_service_client::TransferServiceClient;
use p2p_sync_proto::v1::{self, FetchState};
use p2p_sync_proto::words::{counted, size};
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Channel, Daemon, place};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, prose};
use crate::ui::Ui;

/// How long `fetch` waits unless `--timeout` is given.
const FETCH_TIMEOUT: Duration = Duration::from_hours(7 * 24);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Serialize)]
struct FetchJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    files_needed: u64,
    bytes_needed: u64,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    typed: &OsString,
    no_wait: bool,
) -> Result<(), Stop> {
    let path = place::of(daemon, typed).await?;
    let call = async |channel: Channel| {
        let mut client = TransferServiceClient::new(channel);
        loop {
            let response = client.fetch(v1::FetchRequest { path: path.clone() }).await?;
            let left = response.get_ref();
            if no_wait || left.files_needed == 0 || left.stuck.is_some() {
                return Ok(response);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    let left = daemon
        .call_on(if no_wait { CALL_TIMEOUT } else { FETCH_TIMEOUT }, call)
        .await?;
    let name = escape(&path);
    if let Some(failure) = failure(&left, &name, &place::again(typed)) {
        return Err(failure.into());
    }
    let json = FetchJson {
        schema: "p2psync.fetch/1",
        path: JsonPath::new(&path),
        files_needed: left.files_needed,
        bytes_needed: left.bytes_needed,
    };
    ui.answer(&json, || match left.files_needed {
        0 => format!("{name} is downloaded"),
        files => format!(
            "Downloading {name} first ({}, {})",
            counted(files, "item", "items"),
            size(left.bytes_needed)
        ),
    })
}

fn failure(left: &v1::FetchResponse, name: &str, typed: &str) -> Option<Failure> {
    let (exit, reason, message, hint) = match (left.state(), &left.stuck) {
        (FetchState::Excluded, _) => (
            Exit::No,
            "EXCLUDED",
            format!("{name} is excluded on this device"),
            format!("to sync its directory: {SYNCCTL} include DIR"),
        ),
        (FetchState::Ignored, _) => (
            Exit::No,
            "IGNORED",
            format!("{name} is ignored on this device"),
            format!("to see the pattern: {SYNCCTL} ignore test {typed}"),
        ),
        (FetchState::Paused, _) => (
            Exit::No,
            "PAUSED",
            format!("Cannot download {name} while sync is paused"),
            format!("to continue: {SYNCCTL} resume"),
        ),
        (FetchState::Unknown, _) => (
            Exit::NoInput,
            "NOT_FOUND",
            format!("No such file in the synced folder: {name}"),
            format!("for details: {SYNCCTL} why {typed}"),
        ),
        (_, Some(stuck)) => (
            Exit::No,
            "PATH_STUCK",
            format!(
                "Cannot download {}: {}",
                escape(&stuck.path),
                prose(&stuck.reason)
            ),
            format!("it is retried automatically; check the other devices: {SYNCCTL} peers"),
        ),
        (_, None) => return None,
    };
    Some(Failure::new(exit, reason, message).hint(hint))
}
