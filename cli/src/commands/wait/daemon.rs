//! The calls of `WaitService`.

use std::cell::RefCell;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::wait_service_client::WaitServiceClient;

use crate::client::Channel;
use crate::exit::Failure;
use crate::text::{counted, size};

/// Waits until the changes made so far are scanned and, with `until_synced`, synced.
pub(super) async fn settle(
    channel: Channel,
    request: v1::SettleRequest,
    missing: &RefCell<String>,
) -> Result<(), Failure> {
    missing.replace("recent changes are still being synced".to_owned());
    let mut client = WaitServiceClient::new(channel);
    client.settle(request).await?;
    Ok(())
}

/// Asks the members for their copies.
pub(super) async fn check_copies(
    channel: Channel,
    quick: bool,
    missing: &RefCell<String>,
) -> Result<v1::CheckCopiesResponse, Failure> {
    let mut client = WaitServiceClient::new(channel);
    let response = client.check_copies(v1::CheckCopiesRequest { quick }).await?;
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
    Ok(step)
}
