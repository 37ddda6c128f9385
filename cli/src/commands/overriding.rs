//! `syncctl override`.

use std::time::Duration;

use p2p_sync_proto::v1::guard_service_client::GuardServiceClient;
use p2p_sync_proto::v1::{self, OverrideOutcome};
use serde::Serialize;
use tonic::Response;

use crate::client::Daemon;
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, counted, escape, number, prose};
use crate::ui::Ui;
use crate::ui::confirm::confirm;

/// The time limit of a call; an override publishes one item for each differing path.
const TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Debug, Serialize)]
struct OverrideJson<'a> {
    schema: &'static str,
    dry_run: bool,
    paths: Vec<OverriddenPathJson<'a>>,
}

#[derive(Debug, Serialize)]
struct OverriddenPathJson<'a> {
    #[serde(flatten)]
    path: JsonPath,
    outcome: &'static str,
    reason: &'a str,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, dry_run: bool, yes: bool) -> Result<(), Stop> {
    let mut paths = call(daemon, dry_run || !yes).await?;
    if !dry_run && !yes && count(&paths, OverrideOutcome::Skipped) < paths.len() as u64 {
        confirm(ui, false, &question(&paths))?;
        paths = call(daemon, false).await?;
    }
    let listed = paths.iter().map(|path| OverriddenPathJson {
        path: JsonPath::new(&path.path),
        outcome: name(path.outcome()),
        reason: &path.reason,
    });
    let json = OverrideJson {
        schema: "p2psync.override/1",
        dry_run,
        paths: listed.collect(),
    };
    ui.answer(&json, || text(&paths, dry_run))?;
    let skipped = count(&paths, OverrideOutcome::Skipped);
    if skipped > 0 && !dry_run {
        let message = format!(
            "{} from the group",
            counted(skipped, "path still differs", "paths still differ")
        );
        let failure = Failure::new(Exit::No, "OVERRIDE_INCOMPLETE", message);
        return Err(failure
            .hint(format!("fix the listed causes, then run: {SYNCCTL} override"))
            .into());
    }
    Ok(())
}

async fn call(daemon: &Daemon, dry_run: bool) -> Result<Vec<v1::OverriddenPath>, Stop> {
    let call = async |channel| {
        let mut parts = GuardServiceClient::new(channel)
            .override_changes(v1::OverrideChangesRequest { dry_run })
            .await?
            .into_inner();
        let mut paths = Vec::new();
        while let Some(part) = parts.message().await? {
            paths.extend(part.paths);
        }
        Ok(Response::new(paths))
    };
    Ok(daemon.call_on(TIMEOUT, call).await?)
}

fn count(paths: &[v1::OverriddenPath], outcome: OverrideOutcome) -> u64 {
    paths.iter().filter(|path| path.outcome() == outcome).count() as u64
}

const fn name(outcome: OverrideOutcome) -> &'static str {
    match outcome {
        OverrideOutcome::Replaced => "replaced",
        OverrideOutcome::Restored => "restored",
        OverrideOutcome::Deleted => "deleted",
        OverrideOutcome::Skipped => "skipped",
        OverrideOutcome::Unspecified => "unknown",
    }
}

fn question(paths: &[v1::OverriddenPath]) -> String {
    format!(
        "On the other devices, replace {}, restore {} and delete {}?",
        counted(count(paths, OverrideOutcome::Replaced), "path", "paths"),
        number(count(paths, OverrideOutcome::Restored)),
        number(count(paths, OverrideOutcome::Deleted)),
    )
}

fn text(paths: &[v1::OverriddenPath], dry_run: bool) -> String {
    let line = |path: &v1::OverriddenPath| {
        let separator = if path.reason.is_empty() { "" } else { ": " };
        format!(
            "{:<10}{}{separator}{}\n",
            name(path.outcome()),
            escape(&path.path),
            prose(&path.reason)
        )
    };
    let end = if paths.is_empty() {
        "Nothing to override: the group has the same files as this folder".to_owned()
    } else if dry_run {
        "Dry run: nothing was changed".to_owned()
    } else if count(paths, OverrideOutcome::Skipped) == paths.len() as u64 {
        "Nothing was changed".to_owned()
    } else {
        format!("To wait for the other devices: {SYNCCTL} wait --for others")
    };
    paths.iter().map(line).collect::<String>() + &end
}
