//! `syncctl fetch`.

use std::ffi::OsString;

use p2p_sync_proto::words::{counted, size};
use serde::Serialize;

use crate::client::{Daemon, place};
use crate::exit::Stop;
use crate::text::{JsonPath, escape};
use crate::ui::Ui;
use crate::workflows::download::download;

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
    let (left, name) = (download(daemon, &path, typed, no_wait).await?, escape(&path));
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
