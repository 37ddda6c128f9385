//! Selective sync: `syncctl choose`, `exclude` and `include`.

use std::ffi::OsString;

use p2p_sync_proto::v1::PartHeld;
use p2p_sync_proto::v1::choose_service_client::ChooseServiceClient;
use p2p_sync_proto::{reason, v1};
use serde::Serialize;

use crate::args::ChooseCommand;
use crate::client::{Daemon, MAX_RESPONSE, place, queries, time_is_up};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape, prose, shell, size};
use crate::ui::Ui;
use crate::ui::confirm::may_ask;
use crate::workflows::part::{self, held, parts, render_list};

/// Paths of one kind that people are shown.
const SHOWN: usize = 10;

#[derive(Debug, Serialize)]
struct SelectionJson {
    schema: &'static str,
    #[serde(flatten)]
    path: JsonPath,
    parts: Vec<PartJson>,
    loose_files: u64,
    loose_bytes: u64,
    free_bytes: Option<u64>,
    cache_bytes: Option<u64>,
}

#[derive(Debug, Serialize)]
struct PartJson {
    #[serde(flatten)]
    path: JsonPath,
    files: u64,
    bytes: u64,
    held: &'static str,
}

#[derive(Debug, Serialize)]
struct WithoutJson {
    schema: &'static str,
    removed_files: u64,
    removed_bytes: u64,
    freed_bytes: u64,
    obstacles: Vec<ObstacleJson>,
    obstacles_total: u64,
    stayed: Vec<JsonPath>,
    stayed_total: u64,
}

#[derive(Debug, Serialize)]
struct ObstacleJson {
    #[serde(flatten)]
    path: JsonPath,
    reason: String,
}

#[derive(Debug, Serialize)]
struct WithJson {
    schema: &'static str,
    files: u64,
    bytes: u64,
    free_bytes: Option<u64>,
    still_out: Vec<JsonPath>,
}

pub(crate) async fn exclude(daemon: &Daemon, ui: &mut Ui<'_>, paths: Vec<OsString>) -> Result<(), Stop> {
    let command = (!paths.is_empty()).then_some(ChooseCommand::Without { paths });
    run(daemon, ui, command).await
}

pub(crate) async fn include(daemon: &Daemon, ui: &mut Ui<'_>, paths: Vec<OsString>) -> Result<(), Stop> {
    run(daemon, ui, Some(ChooseCommand::With { paths })).await
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    command: Option<ChooseCommand>,
) -> Result<(), Stop> {
    match command.unwrap_or(ChooseCommand::List { path: None }) {
        ChooseCommand::List { path } => list(daemon, ui, path).await,
        ChooseCommand::Without { paths } => without(daemon, ui, paths).await,
        ChooseCommand::With { paths } => with(daemon, ui, paths).await,
    }
}

async fn list(daemon: &Daemon, ui: &mut Ui<'_>, path: Option<OsString>) -> Result<(), Stop> {
    let path = match path {
        Some(path) => place::of(daemon, &path).await?,
        None => Vec::new(),
    };
    let listed = parts(daemon, path.clone()).await.map_err(advise)?;
    let json = SelectionJson {
        schema: "p2psync.choose/1",
        path: JsonPath::new(&path),
        parts: listed.parts.iter().map(PartJson::from).collect(),
        loose_files: listed.loose_files,
        loose_bytes: listed.loose_bytes,
        free_bytes: listed.free_bytes,
        cache_bytes: listed.cache_bytes,
    };
    ui.answer(&json, || render_list(&listed))
}

async fn without(daemon: &Daemon, ui: &mut Ui<'_>, typed: Vec<OsString>) -> Result<(), Stop> {
    let paths = read(daemon, &typed).await?;
    let request = v1::LeaveOutRequest { paths };
    let leave = async {
        let mut client =
            ChooseServiceClient::new(daemon.channel().await?).max_decoding_message_size(MAX_RESPONSE);
        let mut steps = client.leave_out(request).await?.into_inner();
        while let Some(step) = steps.message().await? {
            if step.done {
                return Ok(step);
            }
        }
        Err(Failure::stream_ended().hint("repeat this command once the daemon is running"))
    };
    let last = match daemon.global.timeout {
        Some(limit) => tokio::time::timeout(limit, leave)
            .await
            .unwrap_or_else(|_| Err(time_is_up(limit))),
        None => leave.await,
    };
    let last = last.map_err(advise)?;
    let json = WithoutJson {
        schema: "p2psync.choose_without/1",
        removed_files: last.removed_files,
        removed_bytes: last.removed_bytes,
        freed_bytes: last.freed_bytes,
        obstacles: last.obstacles.iter().map(ObstacleJson::from).collect(),
        obstacles_total: last.obstacles_total,
        stayed: last.stayed.iter().map(|path| JsonPath::new(path)).collect(),
        stayed_total: last.stayed_total,
    };
    if last.obstacles_total == 0 {
        return ui.answer(&json, || render_without(&last, &typed));
    }
    if ui.json {
        ui.answer(&json, String::new)?;
    } else {
        for line in obstacles(&last) {
            ui.note(&format!("Cannot remove {line}"));
        }
    }
    let text = "Nothing was excluded: this device may have the only copy of some files";
    Err(Failure::new(Exit::No, "NOT_HELD_ELSEWHERE", text)
        .hint(format!(
            "check that another device is up to date: {SYNCCTL} progress"
        ))
        .into())
}

fn render_without(last: &v1::LeaveOutResponse, typed: &[OsString]) -> String {
    let removed = counted(last.removed_files, "file", "files");
    let mut text = format!(
        "Removed {removed} from this device and freed {}\n",
        size(last.freed_bytes)
    );
    let left = last.removed_bytes.saturating_sub(last.freed_bytes);
    if left > 0 {
        text.push_str(&format!(
            "Kept {} as old versions because some of those files were still open\n",
            size(left)
        ));
    }
    if last.stayed_total > 0 {
        let files = counted(last.stayed_total, "file", "files");
        text.push_str(&format!(
            "Kept {files} open for writing or found only on this device:\n"
        ));
        for path in last.stayed.iter().take(SHOWN) {
            text.push_str(&format!("  {}\n", escape(path)));
        }
    }
    let again: Vec<String> = typed.iter().map(place::again).collect();
    text.push_str(&format!(
        "To download again: {SYNCCTL} include {}",
        again.join(" ")
    ));
    text
}

/// Returns one line for each reason.
fn obstacles(last: &v1::LeaveOutResponse) -> Vec<String> {
    let mut reasons: Vec<(&v1::LeaveObstacle, u64)> = Vec::new();
    for obstacle in &last.obstacles {
        match reasons
            .iter_mut()
            .find(|(first, _)| first.reason == obstacle.reason)
        {
            Some((_, more)) => *more += 1,
            None => reasons.push((obstacle, 0)),
        }
    }
    let mut lines: Vec<String> = reasons
        .into_iter()
        .map(|(first, more)| {
            let (path, reason) = (escape(&first.path), prose(&first.reason));
            match more {
                0 => format!("{path}: {reason}"),
                more => format!(
                    "{path} and {}: {reason}",
                    counted(more, "other path", "other paths")
                ),
            }
        })
        .collect();
    let unnamed = last.obstacles_total.saturating_sub(last.obstacles.len() as u64);
    if unnamed > 0 {
        lines.push(counted(unnamed, "more path", "more paths"));
    }
    lines
}

async fn with(daemon: &Daemon, ui: &mut Ui<'_>, typed: Vec<OsString>) -> Result<(), Stop> {
    let paths = read(daemon, &typed).await?;
    let taken = match (take_in(daemon, &paths).await, &paths[..]) {
        (Err(failure), [dir]) if failure.reason == reason::NO_ROOM && may_ask(ui) && !ui.json => {
            return match part::offer(daemon, ui, dir, &failure.message).await? {
                0 => Err(failure.into()),
                _ => Ok(()),
            };
        }
        (taken, _) => taken?,
    };
    let json = WithJson {
        schema: "p2psync.choose_with/1",
        files: taken.files,
        bytes: taken.bytes,
        free_bytes: taken.free_bytes,
        still_out: taken.still_out.iter().map(|path| JsonPath::new(path)).collect(),
    };
    ui.answer(&json, || render_with(&taken))
}

async fn take_in(daemon: &Daemon, paths: &[Vec<u8>]) -> Result<v1::TakeInResponse, Failure> {
    if matches!(paths, [path] if path.is_empty()) && queries::set_opt_in(daemon, false).await? {
        return whole_folder(daemon).await;
    }
    part::include(daemon, paths.to_vec()).await.map_err(advise)
}

/// Adds up what is included once opt-in mode has ended.
async fn whole_folder(daemon: &Daemon) -> Result<v1::TakeInResponse, Failure> {
    let listed = parts(daemon, Vec::new()).await?;
    let (out, parts): (Vec<_>, Vec<_>) = listed
        .parts
        .into_iter()
        .partition(|part| part.held() == PartHeld::No);
    Ok(v1::TakeInResponse {
        files: listed.loose_files + parts.iter().map(|part| part.files).sum::<u64>(),
        bytes: listed.loose_bytes + parts.iter().map(|part| part.bytes).sum::<u64>(),
        free_bytes: listed.free_bytes,
        still_out: out.into_iter().map(|part| part.path).collect(),
    })
}

fn render_with(taken: &v1::TakeInResponse) -> String {
    let free = taken
        .free_bytes
        .map(|free| format!("; free disk space: {}", size(free)));
    let mut text = format!(
        "Downloading {}, {}{}",
        counted(taken.files, "file", "files"),
        size(taken.bytes),
        free.unwrap_or_default()
    );
    for path in taken.still_out.iter().take(SHOWN) {
        let name = shell(path);
        text.push_str(&format!(
            "\nStill excluded: {}; see: {SYNCCTL} ignore test {name}",
            escape(path)
        ));
    }
    text
}

async fn read(daemon: &Daemon, typed: &[OsString]) -> Result<Vec<Vec<u8>>, Stop> {
    let mut paths = Vec::new();
    for path in typed {
        paths.push(place::of(daemon, path).await?);
    }
    Ok(paths)
}

fn advise(failure: Failure) -> Failure {
    match failure.reason.as_str() {
        reason::NO_SUCH_DIRECTORY => failure.hint(format!("list the folder: {SYNCCTL} ls")),
        reason::PATH_IGNORED => failure
            .hint(format!("see what is excluded: {SYNCCTL} choose"))
            .hint(format!("see what is ignored: {SYNCCTL} ignore list")),
        _ => failure,
    }
}

impl From<&v1::FolderPart> for PartJson {
    fn from(part: &v1::FolderPart) -> Self {
        Self {
            path: JsonPath::new(&part.path),
            files: part.files,
            bytes: part.bytes,
            held: held(part.held()),
        }
    }
}

impl From<&v1::LeaveObstacle> for ObstacleJson {
    fn from(obstacle: &v1::LeaveObstacle) -> Self {
        Self {
            path: JsonPath::new(&obstacle.path),
            reason: obstacle.reason.clone(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_in_the_way_is_told_once_for_each_reason() {
        let obstacle = |path: &str, reason: &str| v1::LeaveObstacle {
            path: path.into(),
            reason: reason.into(),
        };
        let last = v1::LeaveOutResponse {
            obstacles: vec![obstacle("a", "x"), obstacle("b", "y"), obstacle("c", "x")],
            obstacles_total: 5,
            ..Default::default()
        };
        assert_eq!(
            obstacles(&last),
            ["a and 1 other path: x", "b: y", "2 more paths"]
        );
    }

    #[test]
    fn what_stays_is_named() {
        let last = v1::LeaveOutResponse {
            removed_files: 2,
            removed_bytes: 2048,
            freed_bytes: 1024,
            stayed: vec![b"photos/own".to_vec()],
            stayed_total: 1,
            ..Default::default()
        };
        assert_eq!(
            render_without(&last, &["my photos".into()]),
            "Removed 2 files from this device and freed 1.0 KiB\n\
             Kept 1.0 KiB as old versions because some of those files were still open\n\
             Kept 1 file open for writing or found only on this device:\n  photos/own\n\
             To download again: syncctl include 'my photos'"
        );
    }
}
