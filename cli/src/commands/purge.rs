//! `syncctl purge`: erases a file's past versions on all devices, and shows who has confirmed.

use std::collections::BTreeSet;
use std::time::Duration;

use p2p_sync_proto::v1::version_service_client::VersionServiceClient;
use p2p_sync_proto::v1::{self, PurgeState};
use p2p_sync_proto::words::{counted, device_text, escape};
use serde_json::{Value, json};
use tokio::time::Instant;

use crate::args::PurgeArgs;
use crate::client::{Daemon, place, queries};
use crate::exit::{Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, prose, when};
use crate::ui::Ui;
use crate::ui::confirm::confirm;

const TIMEOUT: Duration = Duration::from_secs(60);
/// How long the command waits for confirmations before it shows the state.
const CONFIRMATION_WAIT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: PurgeArgs) -> Result<(), Stop> {
    let path = match &args.path {
        Some(path) => place::of(daemon, path).await?,
        None => Vec::new(),
    };
    let known = list(daemon, &path).await?;
    if args.only_lists() {
        return show(daemon, ui, &known).await;
    }
    if args.approve || args.reject {
        let ids = review(daemon, ui, known, &args).await?;
        return follow(daemon, ui, &path, |purge| ids.contains(&purge.id)).await;
    }
    let preview = order(daemon, &path, true).await?;
    let mut versions = format!(
        "{} of {}",
        counted(preview.versions, "past version", "past versions"),
        escape(&path)
    );
    if !preview.former_paths.is_empty() {
        let names: Vec<String> = preview.former_paths.iter().map(|path| escape(path)).collect();
        versions.push_str(&format!(" (formerly {})", names.join(", ")));
    }
    versions += &also_erased(preview.other_paths.iter());
    for name in preview.shared_paths.iter().map(|path| escape(path)) {
        ui.warn(&format!(
            "Versions under the former name {name} are not purged, because another file has used that name too. To \
             erase the past versions of both, run: {SYNCCTL} purge '{name}'"
        ));
    }
    for file in &preview.remaining {
        ui.warn(&format!(
            "The current contents of {} are not purged",
            escape(file)
        ));
    }
    if args.dry_run {
        let paths = |paths: &[Vec<u8>]| {
            paths
                .iter()
                .map(|path| json!(JsonPath::new(path)))
                .collect::<Value>()
        };
        let json = json!({
            "schema": "p2psync.purge-preview/1",
            "versions": preview.versions,
            "remaining": paths(&preview.remaining),
            "former_paths": paths(&preview.former_paths),
            "shared_paths": paths(&preview.shared_paths),
            "other_paths": paths(&preview.other_paths),
        });
        return ui.answer(&json, || format!("Would erase {versions} on all devices"));
    }
    confirm(
        ui,
        args.yes,
        &format!("Permanently erase {versions} on all devices?"),
    )?;
    if args.yes && !preview.other_paths.is_empty() {
        ui.warn(&format!("Erasing {versions} on all devices"));
    }
    let known = list(daemon, &[]).await?;
    let former = order(daemon, &path, false).await?.former_paths;
    follow(daemon, ui, &[], |purge| {
        (purge.path == path || former.contains(&purge.path)) && known.iter().all(|old| old.id != purge.id)
    })
    .await
}

/// Names the other files that a purge affects, as a clause.
fn also_erased<'a>(paths: impl Iterator<Item = &'a Vec<u8>>) -> String {
    let names: BTreeSet<String> = paths.map(|path| escape(path)).collect();
    match Vec::from_iter(names).join(", ") {
        names if names.is_empty() => names,
        names => format!(", and the identical old versions or last copies of {names},"),
    }
}

async fn order(daemon: &Daemon, path: &[u8], dry_run: bool) -> Result<v1::PurgeFileResponse, Failure> {
    let request = v1::PurgeFileRequest {
        path: path.to_vec(),
        dry_run,
    };
    daemon
        .call_on(TIMEOUT, async |channel| {
            VersionServiceClient::new(channel).purge_file(request).await
        })
        .await
}

/// Returns the purges of a file, or all of them if `path` is empty.
async fn list(daemon: &Daemon, path: &[u8]) -> Result<Vec<v1::Purge>, Failure> {
    let call = async |channel| {
        VersionServiceClient::new(channel)
            .list_purges(v1::ListPurgesRequest {})
            .await
    };
    let mut purges = daemon.call_on(TIMEOUT, call).await?.purges;
    purges.retain(|purge| path.is_empty() || purge.path == path);
    Ok(purges)
}

/// Answers the held purges by id, so that one that arrives during the question stays held.
async fn review(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    mut purges: Vec<v1::Purge>,
    args: &PurgeArgs,
) -> Result<Vec<String>, Stop> {
    purges.retain(|purge| purge.state() == PurgeState::Held);
    if args.approve && !purges.is_empty() {
        let files: Vec<String> = purges.iter().map(|purge| escape(&purge.path)).collect();
        let others = also_erased(purges.iter().flat_map(|purge| &purge.other_paths));
        confirm(
            ui,
            args.yes,
            &format!(
                "Permanently erase the past versions of {}{others} on this device?",
                files.join(", ")
            ),
        )?;
    }
    let ids: Vec<String> = purges.into_iter().map(|purge| purge.id).collect();
    let request = v1::ReviewPurgesRequest {
        ids: ids.clone(),
        approve: args.approve,
    };
    daemon
        .call_on(TIMEOUT, async |channel| {
            VersionServiceClient::new(channel).review_purges(request).await
        })
        .await?;
    Ok(ids)
}

/// Waits briefly for confirmations of the selected purges, and shows them.
async fn follow(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    path: &[u8],
    is_selected: impl Fn(&v1::Purge) -> bool,
) -> Result<(), Stop> {
    let deadline = Instant::now() + CONFIRMATION_WAIT;
    loop {
        let mut purges = list(daemon, path).await?;
        purges.retain(&is_selected);
        let is_final = |purge: &v1::Purge| purge.waiting.is_empty() || purge.state() == PurgeState::Rejected;
        if purges.iter().all(is_final) || Instant::now() > deadline {
            return show(daemon, ui, &purges).await;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

async fn show(daemon: &Daemon, ui: &mut Ui<'_>, purges: &[v1::Purge]) -> Result<(), Stop> {
    if purges.iter().any(|purge| !purge.waiting.is_empty())
        && let Ok(Some(vault)) = queries::vault(daemon).await
        && let Some(why) = match vault.state() {
            v1::VaultState::Offline => Some("It is offline".to_owned()),
            _ => Some(prose(&vault.purge_obstacle)).filter(|it| !it.is_empty()),
        }
    {
        ui.warn(&format!(
            "This device confirms a purge only after erasing it from the vault. {why}"
        ));
    }
    let items: Vec<Value> = purges.iter().map(to_json).collect();
    ui.answer(&json!({ "schema": "p2psync.purges/1", "purges": items }), || {
        text(purges)
    })
}

fn state(purge: &v1::Purge) -> &'static str {
    match purge.state() {
        PurgeState::Unspecified | PurgeState::Pending => "pending",
        PurgeState::Held => "held",
        PurgeState::Rejected => "rejected",
        PurgeState::Erased => "erased",
    }
}

fn to_json(purge: &v1::Purge) -> Value {
    let device = |device: &v1::Device| json!({ "id": device.id, "name": device.name });
    let mut object = json!(JsonPath::new(&purge.path));
    object["id"] = json!(purge.id);
    object["author"] = json!(purge.author.as_ref().map(device));
    object["time"] = json!(purge.time.map(|time| time.to_string()));
    object["state"] = json!(state(purge));
    object["confirmed"] = purge.confirmed.iter().map(device).collect();
    object["waiting"] = purge.waiting.iter().map(device).collect();
    object
}

fn text(purges: &[v1::Purge]) -> String {
    let mut lines = Vec::new();
    for purge in purges {
        let author = purge.author.as_ref().map(device_text).unwrap_or_default();
        lines.push(format!(
            "{}: {} on this device",
            escape(&purge.path),
            state(purge)
        ));
        lines.push(format!(
            "  ordered by  {author}, {}",
            purge.time.map(when::local).unwrap_or_default()
        ));
        lines.extend(
            purge
                .confirmed
                .iter()
                .map(|device| format!("  confirmed   {}", device_text(device))),
        );
        lines.extend(
            purge
                .waiting
                .iter()
                .map(|device| format!("  waiting for {}", device_text(device))),
        );
    }
    if purges.is_empty() {
        lines.push("No purges".to_owned());
    } else if purges.iter().any(|purge| purge.state() == PurgeState::Held) {
        lines.push(format!(
            "To answer held purges: {SYNCCTL} purge [PATH] --approve (or --reject)"
        ));
    } else if purges.iter().any(|purge| !purge.waiting.is_empty()) {
        lines.push(format!("A device that has not confirmed may be offline, need an upgrade, wait for its\nvault, or hold the purge for approval. To check again: {SYNCCTL} purge"));
    }
    lines.join("\n")
}
