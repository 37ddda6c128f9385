//! Warns about the deleted files that a device would take with it when it stops syncing a folder.

use std::fmt::Write as _;
use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::availability_service_client::AvailabilityServiceClient;
use serde::Serialize;
use tonic::Code;

use crate::client::Daemon;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, number, prose, size};
use crate::ui::Ui;

/// Longer than the daemon waits for the members.
const TIMEOUT: Duration = Duration::from_secs(60);
const NAMED: usize = 10;

#[derive(Debug, Serialize)]
pub(crate) struct LastCopies {
    pub(crate) total: u64,
    files: Vec<File>,
}

#[derive(Debug, Serialize)]
struct File {
    #[serde(flatten)]
    path: JsonPath,
    version: String,
    size: u64,
}

/// Lists them on stderr. Returns `None` if the daemon cannot check, which must not keep a failed folder from being removed.
pub(crate) async fn warn(daemon: &Daemon, ui: &mut Ui<'_>) -> Option<LastCopies> {
    let call = async |channel| {
        AvailabilityServiceClient::new(channel)
            .list_last_copies(v1::ListLastCopiesRequest {})
            .await
    };
    let found = match daemon.call_on(TIMEOUT, call).await {
        Ok(found) => found,
        Err(failure) => {
            if failure.grpc.is_some_and(|code| code != Code::NotFound) {
                ui.warn("cannot check whether only this device can restore some deleted files");
            }
            return None;
        }
    };
    if found.total > 0 {
        ui.warn(&render(&found));
    }
    let files = found.files.into_iter().map(|file| File {
        path: JsonPath::new(&file.path),
        version: file.version,
        size: file.size,
    });
    Some(LastCopies {
        total: found.total,
        files: files.collect(),
    })
}

fn render(found: &v1::ListLastCopiesResponse) -> String {
    let mut text = prose(&found.summary()) + ":\n";
    for file in found.files.iter().take(NAMED) {
        let _ = writeln!(text, "  {} ({})", escape(&file.path), size(file.size));
    }
    if let more @ 1.. = found.total.saturating_sub(NAMED as u64) {
        let _ = writeln!(text, "  and {} more", number(more));
    }
    text + &format!(
        "To keep one for the group, restore it first with a role that may write: {SYNCCTL} restore PATH\n\
            To get it on this device afterwards: p2p_sync_daemon versions FOLDER_PATH PATH --extract DIR"
    )
}
