//! `syncctl rewind` and `syncctl undo`.

use std::time::{Duration, SystemTime};

use p2p_sync_proto::findings::Code;
use p2p_sync_proto::reason;
use p2p_sync_proto::v1::rewind_service_client::RewindServiceClient;
use p2p_sync_proto::v1::{self, RewindAction};
use p2p_sync_proto::words::{HELD, counted, device_text};
use serde::Serialize;
use tonic::Response;

use crate::args::{CommonArgs, RewindArgs, UndoArgs};
use crate::client::{Daemon, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, number, or_null, prose, shell, when};
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::view::DeviceJson;
use crate::workflows::mass_undo;

/// The default time limit; a rewind includes the transfer of the files.
const TIMEOUT: Duration = Duration::from_hours(24);
/// The paths of each action that are named, except in a dry run.
const NAMED: usize = 20;

#[derive(Debug, Serialize)]
struct RewindJson<'a> {
    schema: &'static str,
    dry_run: bool,
    time: Option<String>,
    #[serde(serialize_with = "or_null")]
    event: &'a str,
    device: Option<DeviceJson>,
    former_path: Option<JsonPath>,
    may_be_held: bool,
    failed: u64,
    paths: Vec<RewoundPathJson<'a>>,
    earlier_bursts: Vec<BurstJson<'a>>,
}

#[derive(Debug, Serialize)]
struct BurstJson<'a> {
    event: &'a str,
    time: Option<String>,
    summary: &'a str,
}

#[derive(Debug, Serialize)]
struct RewoundPathJson<'a> {
    #[serde(flatten)]
    path: JsonPath,
    action: &'static str,
    directory: bool,
    moved_from: Option<JsonPath>,
    #[serde(serialize_with = "or_null")]
    note: &'a str,
}

pub(crate) async fn rewind(daemon: &Daemon, ui: &mut Ui<'_>, args: RewindArgs) -> Result<(), Stop> {
    if args.to > SystemTime::now() {
        let text = format!("{} is in the future", when::exact(args.to.into()));
        return Err(Failure::new(Exit::Usage, "USAGE", text)
            .hint("for an earlier day, write: --to 'yesterday 17:00'")
            .into());
    }
    let request = v1::RewindRequest {
        path: place::of(daemon, &args.path).await?,
        time: Some(args.to.into()),
        keep_new: args.keep_new,
        ..Default::default()
    };
    run(daemon, ui, request, args.common, None).await
}

pub(crate) async fn undo(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    UndoArgs { id, path, common }: UndoArgs,
) -> Result<(), Stop> {
    let is_latest = id.is_none() && common.device.is_none() && path.is_none();
    let is_held = is_latest && {
        let status = queries::status(daemon).await?;
        status.has_warning(Code::DELETIONS_HELD) || status.has_warning(Code::DELETIONS_WAITING)
    };
    let id = if is_held {
        HELD.to_owned()
    } else {
        id.unwrap_or_default()
    };
    if id != HELD && !id.contains('@') {
        let request = v1::RewindRequest {
            event: id,
            path: match &path {
                Some(path) => place::of(daemon, path).await?,
                None => Vec::new(),
            },
            ..Default::default()
        };
        return run(daemon, ui, request, common, path.as_ref().map(place::again)).await;
    }
    // The guard knows which changes belong to a mass change.
    let name = id
        .strip_suffix(HELD)
        .filter(|rest| rest.is_empty() || rest.ends_with('@'));
    let name = name.map_or(&*id, |rest| rest.trim_end_matches('@')).to_owned();
    if path.is_some() {
        let hint = format!("run: {SYNCCTL} confirm-deletes {name} --restore --only DIR");
        return Err(
            Failure::new(Exit::Usage, "USAGE", "--path does not apply to a mass change")
                .hint(hint)
                .into(),
        );
    }
    if !common.dry_run && !common.yes {
        let preview = mass_undo::preview(daemon, &name).await?;
        ui.note(&preview);
        confirm(ui, false, "Restore these files?")?;
    }
    mass_undo::run(daemon, ui, name, None, common.dry_run).await
}

/// `typed` is the `--path` of an undo, which depends on the current directory.
async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    mut request: v1::RewindRequest,
    args: CommonArgs,
    typed: Option<String>,
) -> Result<(), Stop> {
    (request.device, request.dry_run) = (args.device.unwrap_or_default(), args.dry_run || !args.yes);
    request.allow_earlier = args.allow_earlier;
    let mut result = call(daemon, request.clone()).await?;
    let asks = request.dry_run && !args.dry_run;
    if asks && result.earlier_available > 0 && ui.input.is_terminal {
        let files = counted(result.earlier_available, "file", "files");
        let question = format!("The right version of {files} is gone. Use the nearest earlier one instead?");
        request.allow_earlier = confirm(ui, false, &question).is_ok();
        result = call(daemon, request.clone()).await?;
    }
    let mut text = [
        heading(&request, &result),
        listing(&result, args.dry_run),
        earlier_bursts(&result),
    ]
    .concat();
    if asks && result.has_changes() {
        text.extend(summary(&result, true));
        ui.note(&text.join("\n"));
        confirm(ui, false, "Continue?")?;
        (request.dry_run, request.expected_plan, request.event) = (false, result.plan, result.event);
        let previewed = result.entries;
        result = call(daemon, request.clone()).await?;
        let known: std::collections::BTreeSet<_> = previewed.iter().map(|it| (&it.path, it.action)).collect();
        let news = result
            .entries
            .iter()
            .filter(|it| !known.contains(&(&it.path, it.action)));
        text = news.map(line).collect();
    }
    text.extend(summary(&result, request.dry_run));
    if result.has_changes() {
        text.push(match args.dry_run {
            true => "Nothing was changed".to_owned(),
            false => format!("To take this back: {SYNCCTL} undo"),
        });
    }
    let json = json(&result, args.dry_run);
    ui.answer(&json, || text.join("\n"))?;
    if json.failed == 0 {
        return Ok(());
    }
    let message = format!("{} cannot be changed", counted(json.failed, "path", "paths"));
    let mut again = match (result.event.get(..12), typed) {
        (Some(id), None) => format!("fix the cause, then run: {SYNCCTL} undo {id}"),
        (Some(id), Some(path)) => format!("fix the cause, then run: {SYNCCTL} undo {id} --path {path}"),
        (None, _) => "fix the cause, then run this command again".to_owned(),
    };
    if result.earlier_available > 0 {
        again += "\nto use the nearest earlier version where the right one is gone, add --allow-earlier";
    }
    Err(Failure::new(Exit::No, "NOT_ALL_REWOUND", message)
        .hint(again)
        .into())
}

async fn call(daemon: &Daemon, request: v1::RewindRequest) -> Result<v1::RewindResponse, Failure> {
    let call = async |channel| {
        let mut parts = RewindServiceClient::new(channel)
            .rewind(request)
            .await?
            .into_inner();
        let mut result = v1::RewindResponse::default();
        while let Some(part) = parts.message().await? {
            result.append(part);
        }
        Ok(Response::new(result))
    };
    daemon
        .call_on(TIMEOUT, call)
        .await
        .map_err(|failure| match failure.reason.as_str() {
            reason::NO_SUCH_VERSION => failure.hint(format!("list recent changes: {SYNCCTL} log")),
            _ => failure,
        })
}

fn heading(request: &v1::RewindRequest, result: &v1::RewindResponse) -> Vec<String> {
    let time = result.time.map(when::exact).unwrap_or_default();
    let path = match &request.path[..] {
        [] => "the whole folder".to_owned(),
        path => escape(path),
    };
    let mut lines = vec![
        match (result.event.get(..12), result.device.as_ref().map(device_text)) {
            (Some(id), author) => format!(
                "Undoing {id}: the changes of {} at {time}",
                author.unwrap_or_default()
            ),
            (None, Some(author)) => format!("Rewinding the changes of {author} in {path} to {time}"),
            (None, None) => format!("Rewinding {path} to {time}"),
        },
    ];
    if !result.former_path.is_empty() {
        lines.push(format!(
            "It keeps its name; to move it back too, rewind {}",
            shell(&result.former_path)
        ));
    }
    lines
}

fn earlier_bursts(result: &v1::RewindResponse) -> Vec<String> {
    let title = result
        .earlier_bursts
        .first()
        .map(|_| format!("Earlier changes, for {SYNCCTL} undo ID:"));
    let line = |it: &v1::EarlierBurst| {
        format!(
            "  {:.12}  {}  {}",
            it.event,
            it.time.map(when::exact).unwrap_or_default(),
            prose(&it.summary)
        )
    };
    title
        .into_iter()
        .chain(result.earlier_bursts.iter().map(line))
        .collect()
}

fn summary(result: &v1::RewindResponse, is_preview: bool) -> impl Iterator<Item = String> {
    let held =
        format!("Other devices may hold this as a mass change until you run: {SYNCCTL} confirm-deletes");
    std::iter::once(result.summary(is_preview)).chain(result.may_be_held.then_some(held))
}

fn listing(result: &v1::RewindResponse, is_complete: bool) -> Vec<String> {
    let mut counts = std::collections::BTreeMap::<i32, usize>::new();
    let shown = result.entries.iter().filter(|entry| {
        let count = counts.entry(entry.action).or_default();
        *count += usize::from(entry.note.is_empty());
        is_complete || *count <= NAMED || !entry.note.is_empty()
    });
    let mut lines: Vec<_> = shown.map(line).collect();
    if let more @ 1.. = result.entries.len() - lines.len() {
        lines.push(format!("  and {} more; --dry-run lists all", number(more as u64)));
    }
    lines
}

fn line(entry: &v1::RewindEntry) -> String {
    format!("  {:<8} {}", entry.action().verb(), entry.text())
}

fn json(result: &v1::RewindResponse, dry_run: bool) -> RewindJson<'_> {
    let path = |bytes: &[u8]| (!bytes.is_empty()).then(|| JsonPath::new(bytes));
    let paths = result.entries.iter().map(|entry| RewoundPathJson {
        path: JsonPath::new(&entry.path),
        action: entry.action().verb(),
        directory: entry.is_directory,
        moved_from: path(&entry.moved_from),
        note: &entry.note,
    });
    RewindJson {
        schema: "p2psync.rewind/1",
        dry_run,
        time: result.time.map(|time| time.to_string()),
        event: &result.event,
        device: result.device.clone().map(DeviceJson::from),
        former_path: path(&result.former_path),
        may_be_held: result.may_be_held,
        failed: result.count(RewindAction::Fail),
        paths: paths.collect(),
        earlier_bursts: Vec::from_iter(result.earlier_bursts.iter().map(|it| BurstJson {
            event: &it.event,
            time: it.time.map(|time| time.to_string()),
            summary: &it.summary,
        })),
    }
}
