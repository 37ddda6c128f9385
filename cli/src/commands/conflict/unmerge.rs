//! `syncctl conflict unmerge`, and merges as JSON.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::merge_service_client::MergeServiceClient;
use serde::Serialize;

use super::READ_TIMEOUT;
use crate::client::{Channel, Daemon, place};
use crate::exit::Stop;
use crate::text::JsonPath;
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct UnmergeJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    restored: bool,
    files: Vec<JsonPath>,
}

pub(super) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: Option<OsString>,
    version: Option<String>,
) -> Result<(), Stop> {
    let path = match path {
        Some(path) => place::of(daemon, &path).await?,
        None => Vec::new(),
    };
    let request = v1::UndoMergeRequest {
        path,
        version: version.unwrap_or_default(),
    };
    let call = async |channel: Channel| MergeServiceClient::new(channel).undo_merge(request).await;
    let undone = daemon.call_on(READ_TIMEOUT, call).await?;
    let json = UnmergeJson {
        schema: "p2psync.conflict-unmerge/1",
        path: JsonPath::new(&undone.path),
        restored: undone.restored,
        files: undone.files.iter().map(|file| JsonPath::new(file)).collect(),
    };
    ui.answer(&json, || undone.summary())
}
