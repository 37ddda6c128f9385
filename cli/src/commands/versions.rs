//! `syncctl versions`: the disk usage of old versions, and pruning.

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::own_save_service_client::OwnSaveServiceClient;
use p2p_sync_proto::v1::version_service_client::VersionServiceClient;
use p2p_sync_proto::words::{counted, escape, number, size, span};
use serde_json::{Value, json};

use crate::args::{PruneArgs, VersionsCommand};
use crate::client::{Daemon, place};
use crate::exit::{Failure, Stop};
use crate::text::JsonPath;
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::ui::confirm::confirm;

/// The default time limit; the daemon visits every version.
const TIMEOUT: Duration = Duration::from_hours(1);

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    command: Option<VersionsCommand>,
) -> Result<(), Stop> {
    match command {
        None => usage(daemon, ui).await,
        Some(VersionsCommand::Prune(args)) => prune(daemon, ui, args).await,
    }
}

async fn usage(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |channel| {
        VersionServiceClient::new(channel)
            .get_version_usage(v1::GetVersionUsageRequest {})
            .await
    };
    let usage = daemon.call_on(TIMEOUT, call).await?;
    let call = async |channel| {
        let mut client = OwnSaveServiceClient::new(channel);
        client.get_own_save_usage(v1::GetOwnSaveUsageRequest {}).await
    };
    let own = daemon.call_on(TIMEOUT, call).await?;
    let copies = own.copies.unwrap_or_default();
    let kinds = [usage.intermediate, usage.previous, usage.last_copies].map(Option::unwrap_or_default);
    let total = v1::VersionAmount {
        versions: kinds.iter().map(|kind| kind.versions).sum(),
        disk_bytes: kinds.iter().map(|kind| kind.disk_bytes).sum(),
    };
    let largest = usage
        .largest
        .iter()
        .map(|file| with_amount(json!(JsonPath::new(&file.path)), file.amount.unwrap_or_default()));
    let largest: Vec<Value> = largest.collect();
    let json = json!({
        "schema": "p2psync.versions/1",
        "original_bytes": usage.original_bytes,
        "max_bytes": usage.max_bytes,
        "keep_seconds": usage.keep_seconds,
        "intermediate": with_amount(json!({}), kinds[0]),
        "previous": with_amount(json!({}), kinds[1]),
        "last_copies": with_amount(json!({}), kinds[2]),
        "largest": largest,
        "own_saves": with_amount(json!({ "max_bytes": own.max_bytes }), copies),
    });
    ui.answer(&with_amount(json, total), || usage_text(&usage, total, &own))
}

fn with_amount(mut object: Value, amount: v1::VersionAmount) -> Value {
    object["versions"] = amount.versions.into();
    object["disk_bytes"] = amount.disk_bytes.into();
    object
}

fn usage_text(
    usage: &v1::GetVersionUsageResponse,
    total: v1::VersionAmount,
    own: &v1::GetOwnSaveUsageResponse,
) -> String {
    let mut limits = format!("Limits: {}, {}", span(usage.keep_seconds), size(usage.max_bytes));
    if let Some(copies) = own.copies.filter(|_| own.max_bytes > 0) {
        let (count, used) = (
            counted(copies.versions, "copy", "copies"),
            size(copies.disk_bytes),
        );
        limits = format!(
            "{limits}\nOwn saves: {count} using {used} of {}",
            size(own.max_bytes)
        );
    }
    if total.versions == 0 {
        return format!("No old versions on this device\n{limits}");
    }
    let header = |last: &str| vec!["VERSIONS".to_owned(), "ON DISK".to_owned(), last.to_owned()];
    let row = |amount: Option<v1::VersionAmount>, name: &str| {
        let amount = amount.unwrap_or_default();
        vec![number(amount.versions), size(amount.disk_bytes), name.to_owned()]
    };
    let kinds = [
        header("KIND"),
        row(usage.intermediate, "intermediate saves"),
        row(usage.previous, "previous versions of current files"),
        row(usage.last_copies, "last copies of deleted or unsynced files"),
    ];
    let mut files = vec![header("LARGEST FILES")];
    files.extend(
        usage
            .largest
            .iter()
            .map(|file| row(file.amount, &escape(&file.path))),
    );
    format!(
        "{} on disk; original size {}\n{limits}\n\n{}\n\n{}\n\nTo free disk space: {SYNCCTL} versions prune [PATH] [--all]",
        describe(total),
        size(usage.original_bytes),
        table(&kinds).trim_end(),
        table(&files).trim_end(),
    )
}

fn describe(amount: v1::VersionAmount) -> String {
    format!(
        "{} using {}",
        counted(amount.versions, "old version", "old versions"),
        size(amount.disk_bytes)
    )
}

async fn prune(daemon: &Daemon, ui: &mut Ui<'_>, args: PruneArgs) -> Result<(), Stop> {
    let mut request = v1::PruneVersionsRequest {
        path: Vec::new(),
        older_than_seconds: args.older_than.unwrap_or_default().as_secs(),
        all: args.all,
        dry_run: true,
    };
    if let Some(path) = &args.path {
        request.path = place::of(daemon, path).await?;
    }
    let selected = send(daemon, request.clone()).await?;
    let mut removed = selected;
    if !args.dry_run && selected.versions > 0 {
        let warning = if args.all {
            ", including any last copies of deleted files and unsent saves"
        } else {
            ""
        };
        confirm(ui, args.yes, &format!("Remove {}{warning}?", describe(selected)))?;
        request.dry_run = false;
        removed = send(daemon, request).await?;
    }
    if removed.versions < selected.versions {
        let left = counted(selected.versions - removed.versions, "version", "versions");
        ui.warn(&format!("Skipped {left} that a program may still have open"));
    }
    let json = json!({ "schema": "p2psync.versions-prune/1", "dry_run": args.dry_run });
    ui.answer(&with_amount(json, removed), || {
        match (selected.versions, args.dry_run) {
            (0, _) if args.all => "No old versions match".to_owned(),
            (0, _) => "No intermediate versions match; --all also selects the newest of each file".to_owned(),
            (_, true) => format!("Would remove {}", describe(removed)),
            (_, false) => format!("Removed {}", describe(removed)),
        }
    })
}

async fn send(daemon: &Daemon, request: v1::PruneVersionsRequest) -> Result<v1::VersionAmount, Failure> {
    let call = async |channel| VersionServiceClient::new(channel).prune_versions(request).await;
    Ok(daemon.call_on(TIMEOUT, call).await?.removed.unwrap_or_default())
}
