//! `syncctl unlock --outdated`.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::outdated_service_client::OutdatedServiceClient;
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Daemon, place};
use crate::exit::{Exit, Failure, Stop};
use crate::text::counted;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct UnlockedJson {
    schema: &'static str,
    count: u64,
}

pub(super) async fn unlock(daemon: &Daemon, ui: &mut Ui<'_>, typed: &OsString) -> Result<(), Stop> {
    let request = v1::UnlockOutdatedRequest {
        path: place::of(daemon, typed).await?,
    };
    let call = async |channel| OutdatedServiceClient::new(channel).unlock_outdated(request).await;
    let count = daemon.call_on(CALL_TIMEOUT, call).await?.count;
    if count == 0 {
        let failure = Failure::new(
            Exit::No,
            "NOT_OUTDATED",
            "No outdated file is read-only at this path",
        );
        return Err(failure
            .hint(format!(
                "list such files, and locks: {SYNCCTL} status; {SYNCCTL} locks"
            ))
            .into());
    }
    let json = UnlockedJson {
        schema: "p2psync.unlock-outdated/1",
        count,
    };
    let files = counted(count, "outdated file", "outdated files");
    ui.answer(&json, || {
        format!("Unlocked {files}; a save will conflict with the newer version")
    })
}
