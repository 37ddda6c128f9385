//! Downloads one path, for `fetch`, `lock` and `edit`.

use std::ffi::OsString;
use std::time::Duration;

use p2p_sync_proto::v1::transfer_service_client::TransferServiceClient;
use p2p_sync_proto::v1::{self, FetchState};

use crate::client::{Channel, Daemon, place};
use crate::exit::{Exit, Failure};
use crate::text::program::SYNCCTL;
use crate::text::{escape, prose};

/// How long `fetch` waits unless `--timeout` is given.
const FETCH_TIMEOUT: Duration = Duration::from_hours(7 * 24);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Has a path downloaded, and returns what remains of it.
pub(crate) async fn download(
    daemon: &Daemon,
    path: &[u8],
    typed: &OsString,
    no_wait: bool,
) -> Result<v1::FetchResponse, Failure> {
    let call = async |channel: Channel| {
        let mut client = TransferServiceClient::new(channel);
        loop {
            let response = client.fetch(v1::FetchRequest { path: path.to_vec() }).await?;
            let left = response.get_ref();
            if no_wait || left.files_needed == 0 || left.stuck.is_some() {
                return Ok(response);
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    // Even without waiting for the download, a member may first have to verify the files that make room for it.
    let left = daemon.call_on(FETCH_TIMEOUT, call).await?;
    failure(&left, &escape(path), &place::again(typed)).map_or(Ok(left), Err)
}

fn failure(left: &v1::FetchResponse, name: &str, typed: &str) -> Option<Failure> {
    let (exit, reason, message, hint) = match (left.state(), &left.stuck) {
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
