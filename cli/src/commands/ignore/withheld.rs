//! `syncctl ignore withheld` and `syncctl ignore release`.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::ignore_service_client::IgnoreServiceClient;
use serde::Serialize;

use crate::client::{CALL_TIMEOUT, Channel, Daemon, MAX_RESPONSE, place};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape};
use crate::ui::Ui;

#[derive(Debug, Serialize)]
struct WithheldJson {
    schema: &'static str,
    paths: Vec<JsonPath>,
    total: u64,
}

fn client(channel: Channel) -> IgnoreServiceClient<Channel> {
    IgnoreServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE)
}

pub(super) async fn list(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |channel| client(channel).list_withheld(v1::ListWithheldRequest {}).await;
    let listed = daemon.call_on(CALL_TIMEOUT, call).await?;
    answer(ui, "p2psync.ignore_withheld/1", "", &listed.paths, listed.total)
}

/// Without paths, releases everything.
pub(super) async fn release(daemon: &Daemon, ui: &mut Ui<'_>, paths: &[OsString]) -> Result<(), Stop> {
    let mut request = v1::ReleaseWithheldRequest::default();
    for path in paths {
        request.paths.push(place::of(daemon, path).await?);
    }
    request.paths.extend(paths.is_empty().then(Vec::new));
    let call = async |channel| client(channel).release_withheld(request).await;
    let released = daemon.call_on(CALL_TIMEOUT, call).await?;
    if released.total == 0 && !paths.is_empty() {
        let failure = Failure::new(Exit::No, "NOT_WITHHELD", "Nothing is withheld there".to_owned());
        return Err(failure.hint(format!("see: {SYNCCTL} ignore withheld; a path that is still ignored needs: {SYNCCTL} ignore remove PATTERN")).into());
    }
    answer(
        ui,
        "p2psync.ignore_release/1",
        "Released ",
        &released.paths,
        released.total,
    )
}

fn answer(
    ui: &mut Ui<'_>,
    schema: &'static str,
    prefix: &str,
    paths: &[Vec<u8>],
    total: u64,
) -> Result<(), Stop> {
    let json = WithheldJson {
        schema,
        paths: paths.iter().map(|path| JsonPath::new(path)).collect(),
        total,
    };
    ui.answer(&json, || {
        let mut lines: Vec<String> = paths
            .iter()
            .map(|path| format!("{prefix}{}", escape(path)))
            .collect();
        let more = total.saturating_sub(paths.len() as u64);
        lines.extend((more > 0).then(|| format!("and {more} more")));
        lines.extend((total == 0).then(|| "Nothing is withheld".to_owned()));
        lines.join("\n")
    })
}
