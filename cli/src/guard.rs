//! Answers the guard against mass changes, for `syncctl confirm-deletes` and `syncctl undo`.

pub(crate) mod undo;

use p2p_sync_proto::v1;
use serde::Serialize;

use crate::exit::Failure;
use crate::output::{Stop, escape};
use crate::{CALL_TIMEOUT, Client, Session};

#[derive(Debug, Serialize)]
struct ConfirmJson {
    schema: &'static str,
    restore: bool,
}

pub(crate) async fn run(session: &mut Session<'_>, device: String) -> Result<(), Stop> {
    let request = v1::ConfirmDeletesRequest {
        restore: false,
        device: device.clone(),
    };
    session
        .call(CALL_TIMEOUT, async |mut client: Client| {
            client.confirm_deletes(request).await
        })
        .await
        .map_err(|failure| point_to_holder(failure, &device))?;
    let json = ConfirmJson {
        schema: "p2psync.confirm-deletes/1",
        restore: false,
    };
    let text = "Applying the changes on all devices; to wait: syncctl wait --for in-sync";
    session.out.answer(&json, || text.to_owned())
}

/// Deletions that a device's own guard holds are not published, so only that device can answer for them.
fn point_to_holder(failure: Failure, device: &str) -> Failure {
    if device.is_empty() || !failure.message.contains("await confirmation") {
        return failure;
    }
    let device = escape(device.as_bytes());
    failure.hint(format!(
        "{device} may be holding unpublished deletions; on {device}, run: syncctl status\n\
         and answer there: syncctl undo held, or syncctl confirm-deletes"
    ))
}
