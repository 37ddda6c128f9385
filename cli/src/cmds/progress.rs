//! `syncctl progress`: transfer progress on this device and its peers.

mod devices;
mod live;
mod text;

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::Progress;
use p2p_sync_proto::v1::progress_service_client::ProgressServiceClient;
use serde::Serialize;
use tokio::time::Instant;
use tonic::{Code, Streaming};

pub(crate) use self::devices::{is_nobody_whole, lack, names, standing};
pub(crate) use self::live::{Block, can_move, show};
use self::text::Style;
pub(crate) use self::text::{counted, left, speed};
use crate::client::Channel;
use crate::exit::{Exit, Failure, TOO_OLD};
use crate::output::{JsonPath, Stop};
use crate::view::{DeviceJson, folder_state};
use crate::{CALL_TIMEOUT, Session};

/// Columns of what is printed once.
const WIDTH: usize = 80;
/// Between two blocks of lines where no terminal is.
const PAUSE: Duration = Duration::from_secs(5);

/// `p2psync.progress/1`.
#[derive(Debug, Serialize)]
struct Json {
    schema: &'static str,
    state: &'static str,
    folder: AmountJson,
    unpublished: u64,
    held: u64,
    files: Vec<FileJson>,
    devices: Vec<HolderJson>,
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
struct FileJson {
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
struct HolderJson {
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

impl From<Progress> for Json {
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

fn file(file: v1::FileProgress) -> FileJson {
    FileJson {
        path: JsonPath::new(&file.path),
        to: file.to.map(DeviceJson::from),
        bytes_total: file.bytes_total,
        bytes_done: file.bytes_done,
        percent: file.percent,
        bytes_per_second: file.bytes_per_second,
        seconds_left: file.time_left.map(|left| left.seconds),
    }
}

fn holder(device: v1::DeviceProgress) -> HolderJson {
    let holds = match device.holds() {
        v1::Holds::Unspecified | v1::Holds::NotKnown => "not_known",
        v1::Holds::All => "all",
        v1::Holds::Lacks => "lacks",
        v1::Holds::Away => "away",
        v1::Holds::Chosen => "chosen",
    };
    HolderJson {
        device: device.device.unwrap_or_default().into(),
        holds,
        lacks: device.lacks.map(AmountJson::from),
    }
}

pub(crate) async fn run(session: &mut Session<'_>, follows: bool) -> Result<(), Stop> {
    if follows {
        return keep_showing(session).await;
    }
    let Some(progress) = fetch(session).await? else {
        return Err(too_old().into());
    };
    let style = Style {
        bars: session.out.is_terminal,
        width: WIDTH,
    };
    let text = text::lines(&progress, style).join("\n");
    session.out.answer(&Json::from(progress), || text)
}

/// Requests the progress; `None` if the daemon is too old to report it.
pub(crate) async fn fetch(session: &Session<'_>) -> Result<Option<Progress>, Failure> {
    let call = async |channel: Channel| {
        let mut client = ProgressServiceClient::new(channel);
        client.get_progress(v1::GetProgressRequest {}).await
    };
    match session.call_on(CALL_TIMEOUT, call).await {
        Ok(response) => Ok(Some(response.progress.unwrap_or_default())),
        Err(failure) if failure.grpc == Some(Code::Unimplemented) => Ok(None),
        Err(failure) => Err(failure),
    }
}

/// Subscribes to the progress.
pub(crate) async fn follow(channel: Channel) -> Result<Streaming<v1::FollowProgressResponse>, Failure> {
    let mut client = ProgressServiceClient::new(channel);
    match client.follow_progress(v1::FollowProgressRequest {}).await {
        Ok(response) => Ok(response.into_inner()),
        Err(status) if status.code() == Code::Unimplemented => Err(too_old()),
        Err(status) => Err(status.into()),
    }
}

fn too_old() -> Failure {
    Failure::new(
        Exit::Unavailable,
        TOO_OLD,
        "The daemon is too old to report progress",
    )
    .hint("restart or upgrade the daemon, or use: syncctl status")
}

/// Shows how far everything is until interrupted: in place on a terminal, else in lines that are added.
async fn keep_showing(session: &mut Session<'_>) -> Result<(), Stop> {
    let mut stream = follow(session.channel().await?).await?;
    let is_live = session.out.is_terminal && !session.out.json && can_move();
    let mut block = Block::default();
    let mut shown: Option<(Instant, String)> = None;
    loop {
        let Some(message) = session.out.next(&mut stream).await? else {
            return Ok(());
        };
        let progress = message.progress.unwrap_or_default();
        if is_live {
            let text = block.replace_on(&progress, std::io::stdout());
            session.out.bytes(text.as_bytes())?;
        } else if session.out.json {
            session.out.answer(&Json::from(progress), String::new)?;
        } else {
            let style = Style {
                bars: false,
                width: WIDTH,
            };
            let text = text::lines(&progress, style).join("\n") + "\n";
            let is_due = |(at, before): &(Instant, String)| at.elapsed() >= PAUSE && *before != text;
            if shown.as_ref().is_none_or(is_due) {
                session.out.bytes(text.as_bytes())?;
                shown = Some((Instant::now(), text));
            }
        }
    }
}

#[cfg(test)]
pub(crate) mod tests;
