//! `syncctl progress`: transfer progress on this device and its peers.

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::Progress;
use serde::Serialize;
use tokio::time::Instant;

use crate::client::{Daemon, queries};
use crate::exit::Stop;
use crate::text::JsonPath;
use crate::ui::Ui;
use crate::view::progress::{self, Style};
use crate::view::{DeviceJson, folder_state};
use crate::workflows::live_progress::{Block, can_move};

/// Columns of what is printed once.
const WIDTH: usize = 80;
/// Between two blocks of lines where no terminal is.
const PAUSE: Duration = Duration::from_secs(5);

/// `p2psync.progress/1`.
#[derive(Debug, Serialize)]
struct ProgressJson {
    schema: &'static str,
    state: &'static str,
    folder: AmountJson,
    unpublished: u64,
    held: u64,
    files: Vec<TransferJson>,
    devices: Vec<DeviceProgressJson>,
    elsewhere: &'static str,
}

#[derive(Debug, Serialize)]
struct AmountJson {
    files_done: u64,
    files_to_go: u64,
    bytes_done: u64,
    bytes_to_go: u64,
    percent: u32,
    bytes_per_second: Option<u64>,
    seconds_left: Option<i64>,
}

#[derive(Debug, Serialize)]
struct TransferJson {
    #[serde(flatten)]
    path: JsonPath,
    to: Option<DeviceJson>,
    bytes_total: u64,
    bytes_done: u64,
    percent: u32,
    bytes_per_second: Option<u64>,
    seconds_left: Option<i64>,
}

#[derive(Debug, Serialize)]
struct DeviceProgressJson {
    device: DeviceJson,
    holds: &'static str,
    lacks: Option<AmountJson>,
}

impl From<v1::Amount> for AmountJson {
    fn from(amount: v1::Amount) -> Self {
        Self {
            files_done: amount.files_done,
            files_to_go: amount.files_to_go,
            bytes_done: amount.bytes_done,
            bytes_to_go: amount.bytes_to_go,
            percent: amount.percent,
            bytes_per_second: amount.bytes_per_second,
            seconds_left: amount.time_left.map(|left| left.seconds),
        }
    }
}

impl From<Progress> for ProgressJson {
    fn from(progress: Progress) -> Self {
        let (state, elsewhere) = (progress.state(), progress.elsewhere());
        Self {
            schema: "p2psync.progress/1",
            state: folder_state(state),
            folder: progress.folder.unwrap_or_default().into(),
            unpublished: progress.unpublished,
            held: progress.held,
            files: progress.files.into_iter().map(file).collect(),
            devices: progress.devices.into_iter().map(holder).collect(),
            elsewhere: match elsewhere {
                v1::Elsewhere::Unspecified => "unknown",
                v1::Elsewhere::Alone => "alone",
                v1::Elsewhere::NobodyConnected => "nobody_connected",
                v1::Elsewhere::NotYet => "not_yet",
                v1::Elsewhere::Everywhere => "everywhere",
            },
        }
    }
}

fn file(file: v1::FileProgress) -> TransferJson {
    TransferJson {
        path: JsonPath::new(&file.path),
        to: file.to.map(DeviceJson::from),
        bytes_total: file.bytes_total,
        bytes_done: file.bytes_done,
        percent: file.percent,
        bytes_per_second: file.bytes_per_second,
        seconds_left: file.time_left.map(|left| left.seconds),
    }
}

fn holder(device: v1::DeviceProgress) -> DeviceProgressJson {
    let holds = match device.holds() {
        v1::Holds::Unspecified | v1::Holds::NotKnown => "not_known",
        v1::Holds::All => "all",
        v1::Holds::Lacks => "lacks",
        v1::Holds::Away => "away",
        v1::Holds::Chosen => "chosen",
    };
    DeviceProgressJson {
        device: device.device.unwrap_or_default().into(),
        holds,
        lacks: device.lacks.map(AmountJson::from),
    }
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, follows: bool) -> Result<(), Stop> {
    if !ui.json
        && let Some(limit) = progress::limit(queries::status(daemon).await?.limits)
    {
        ui.bytes(format!("Limited to {limit}\n").as_bytes())?;
    }
    if follows {
        return keep_showing(daemon, ui).await;
    }
    let progress = queries::progress(daemon).await?;
    let style = Style {
        bars: ui.is_terminal,
        width: WIDTH,
    };
    let text = progress::lines(&progress, style).join("\n");
    ui.answer(&ProgressJson::from(progress), || text)
}

/// Shows how far everything is until interrupted: in place on a terminal, else in lines that are added.
async fn keep_showing(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let mut stream = queries::follow_progress(daemon.channel().await?).await?;
    let is_live = ui.is_terminal && !ui.json && can_move();
    let mut block = Block::default();
    let mut shown: Option<(Instant, String)> = None;
    loop {
        let Some(message) = ui.next(&mut stream).await? else {
            return Ok(());
        };
        let progress = message.progress.unwrap_or_default();
        if is_live {
            let text = block.replace_on(&progress, std::io::stdout());
            ui.bytes(text.as_bytes())?;
        } else if ui.json {
            ui.answer(&ProgressJson::from(progress), String::new)?;
        } else {
            let style = Style {
                bars: false,
                width: WIDTH,
            };
            let text = progress::lines(&progress, style).join("\n") + "\n";
            let is_due = |(at, before): &(Instant, String)| at.elapsed() >= PAUSE && *before != text;
            if shown.as_ref().is_none_or(is_due) {
                ui.bytes(text.as_bytes())?;
                shown = Some((Instant::now(), text));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::view::progress::samples::sample;

    #[test]
    fn the_progress_as_json() {
        let mut progress = sample();
        progress.files.truncate(1);
        progress.devices.truncate(1);
        assert_eq!(
            serde_json::to_string(&ProgressJson::from(progress)).unwrap(),
            r#"{"schema":"p2psync.progress/1","state":"syncing","folder":{"files_done":3,"files_to_go":1204,"bytes_done":859832320,"bytes_to_go":1184890880,"percent":42,"bytes_per_second":47185920,"seconds_left":25},"unpublished":3,"held":0,"files":[{"path":"films/2026/summer/a film with a name that is rather long.mkv","path_hex":null,"to":null,"bytes_total":2147483648,"bytes_done":1073741824,"percent":50,"bytes_per_second":0,"seconds_left":null}],"devices":[{"device":{"id":"0b0b0b0b0b0b","name":"nas","peer_id":null,"person":null},"holds":"lacks","lacks":{"files_done":0,"files_to_go":2,"bytes_done":1073741824,"bytes_to_go":1073741824,"percent":50,"bytes_per_second":47185920,"seconds_left":23}}],"elsewhere":"not_yet"}"#
        );
    }
}
