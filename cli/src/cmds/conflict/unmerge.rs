//! `syncctl conflict unmerge`, and merges as JSON.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::merge_service_client::MergeServiceClient;
use serde::Serialize;

use super::READ_TIMEOUT;
use crate::Session;
use crate::client::Channel;
use crate::cmds::place;
use crate::output::{JsonPath, Stop};
use crate::view::DeviceJson;

#[derive(Debug, Serialize)]
struct Json {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    restored: bool,
    files: Vec<JsonPath>,
}

/// A merge in the JSON of `status`, `log`, `history` and `why`.
#[derive(Debug, Serialize)]
pub(crate) struct MergeJson {
    #[serde(flatten)]
    path: JsonPath,
    version: String,
    kind: &'static str,
    authors: Vec<DeviceJson>,
    parents: Vec<String>,
    device: Option<DeviceJson>,
    time: Option<String>,
    undo: Option<String>,
}

impl MergeJson {
    pub(crate) fn of(merge: &v1::Merge) -> Self {
        Self {
            path: JsonPath::new(&merge.path),
            version: merge.version.clone(),
            kind: match merge.kind() {
                v1::MergeKind::Unspecified => "unknown",
                v1::MergeKind::Lines => "lines",
                v1::MergeKind::Program => "program",
                v1::MergeKind::Manual => "manual",
                v1::MergeKind::Undo => "undo",
            },
            authors: merge.authors.iter().cloned().map(DeviceJson::from).collect(),
            parents: merge.parents.clone(),
            device: merge.device.clone().map(DeviceJson::from),
            time: merge.time.map(|time| time.to_string()),
            undo: merge.undo_command(),
        }
    }
}

pub(super) async fn run(
    session: &mut Session<'_>,
    path: Option<OsString>,
    version: Option<String>,
) -> Result<(), Stop> {
    let path = match path {
        Some(path) => place::of(session, &path).await?,
        None => Vec::new(),
    };
    let request = v1::UndoMergeRequest {
        path,
        version: version.unwrap_or_default(),
    };
    let call = async |channel: Channel| MergeServiceClient::new(channel).undo_merge(request).await;
    let undone = session.call_on(READ_TIMEOUT, call).await?;
    let json = Json {
        schema: "p2psync.conflict-unmerge/1",
        path: JsonPath::new(&undone.path),
        restored: undone.restored,
        files: undone.files.iter().map(|file| JsonPath::new(file)).collect(),
    };
    session.out.answer(&json, || undone.summary())
}
