//! The calls of `WaitService`. An older daemon lacks it, and then only its status is known.

use std::cell::RefCell;

use p2p_sync_proto::v1::wait_service_client::WaitServiceClient;
use p2p_sync_proto::{reason, v1};
use tonic::{Code, Status};

use crate::client::Channel;
use crate::exit::Failure;
use crate::output::size;
use crate::progress::counted;

/// Returns `None` if the daemon does not know the call.
fn if_known<T>(result: Result<T, Status>) -> Result<Option<T>, Failure> {
    match result {
        Ok(response) => Ok(Some(response)),
        Err(status) if status.code() == Code::Unimplemented => Ok(None),
        Err(status) => match Failure::from(status) {
            // An older daemon denies unknown methods to read-only users.
            failure if failure.reason == reason::CALLER_READS_ONLY => Ok(None),
            failure => Err(failure),
        },
    }
}

/// Waits until the changes made so far are scanned and, with `until_synced`, synced.
pub(super) async fn settle(
    channel: Channel,
    request: v1::SettleRequest,
    missing: &RefCell<String>,
) -> Result<(), Failure> {
    missing.replace("recent changes are still being synced".to_owned());
    let mut client = WaitServiceClient::new(channel);
    if_known(client.settle(request).await).map(drop)
}

/// Asks the members for their copies; `None` if the daemon cannot do that.
pub(super) async fn check_copies(
    channel: Channel,
    quick: bool,
    missing: &RefCell<String>,
) -> Result<Option<v1::CheckCopiesResponse>, Failure> {
    let mut client = WaitServiceClient::new(channel);
    let Some(response) = if_known(client.check_copies(v1::CheckCopiesRequest { quick }).await)? else {
        return Ok(None);
    };
    let mut stream = response.into_inner();
    let mut step = v1::CheckCopiesResponse::default();
    while !step.done {
        let files = counted(step.files, "file", "files");
        missing.replace(if quick {
            format!("checking the copies on other devices ({files} so far)")
        } else {
            let bytes = size(step.bytes);
            format!("other devices are verifying their copies ({files}, {bytes} so far); --quick skips that")
        });
        step = stream.message().await?.ok_or_else(Failure::stream_ended)?;
    }
    Ok(Some(step))
}
