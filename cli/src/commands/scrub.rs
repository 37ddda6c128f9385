//! `syncctl scrub`.

use std::time::Duration;

use p2p_sync_proto::v1::scrub_service_client::ScrubServiceClient;
use p2p_sync_proto::v1::{self, DamageKind, DamageState};
use p2p_sync_proto::words::{counted, escape, size};
use serde_json::{Value, json};

use crate::args::ScrubArgs;
use crate::client::{CALL_TIMEOUT, Daemon, MAX_RESPONSE, place};
use crate::exit::{Exit, Failure, Stop};
use crate::text::layout::table;
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, prose};
use crate::ui::Ui;
use crate::workflows::all_folders;

/// The default time limit; the daemon reads every file.
const TIMEOUT: Duration = Duration::from_hours(30 * 24);

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, args: ScrubArgs) -> Result<(), Stop> {
    if !args.paths.is_empty() {
        return scrub(daemon, ui, &args).await;
    }
    all_folders::run(daemon, ui, args.scope, async |daemon, ui| {
        scrub(daemon, ui, &args).await
    })
    .await
}

async fn scrub(daemon: &Daemon, ui: &mut Ui<'_>, args: &ScrubArgs) -> Result<(), Stop> {
    let mut paths = Vec::new();
    for path in &args.paths {
        paths.push(place::of(daemon, path).await?);
    }
    if args.accept {
        return accept(daemon, ui, paths).await;
    }
    let call = async |channel| {
        let mut client = ScrubServiceClient::new(channel).max_decoding_message_size(MAX_RESPONSE);
        client.scrub(v1::ScrubRequest { paths }).await
    };
    let report = daemon.call_on(TIMEOUT, call).await?;
    ui.answer(&to_json(&report), || text(&report))?;
    verdict(&report).map_err(Stop::from)
}

async fn accept(daemon: &Daemon, ui: &mut Ui<'_>, paths: Vec<Vec<u8>>) -> Result<(), Stop> {
    for path in &paths {
        let request = v1::AcceptDamageRequest { path: path.clone() };
        let call = async |channel| ScrubServiceClient::new(channel).accept_damage(request).await;
        daemon.call_on(CALL_TIMEOUT, call).await?;
    }
    let accepted: Vec<JsonPath> = paths.iter().map(|path| JsonPath::new(path)).collect();
    let json = json!({ "schema": "p2psync.scrub-accept/1", "accepted": accepted });
    ui.answer(&json, || {
        let files = counted(paths.len() as u64, "file as it is", "files as they are");
        format!("Publishing {files}; to wait: {SYNCCTL} wait --for in-sync")
    })
}

fn count(report: &v1::ScrubResponse, state: DamageState) -> u64 {
    report.damage.iter().filter(|file| file.state() == state).count() as u64
}

/// Returns the JSON name of a kind of damage, and its label.
const fn kind(file: DamageKind) -> (&'static str, &'static str) {
    match file {
        DamageKind::Corrupt => ("corrupt", "corrupt"),
        DamageKind::Unreadable => ("unreadable", "unreadable"),
        DamageKind::Uncertain | DamageKind::Unspecified => ("uncertain", "corrupt or edited"),
    }
}

/// Returns the JSON name of a state, and its label.
const fn state(file: DamageState) -> (&'static str, &'static str) {
    match file {
        DamageState::Repaired => ("repaired", "repaired"),
        DamageState::KeptBoth => ("kept_both", "kept both"),
        DamageState::Published => ("published", "synced as an edit"),
        DamageState::AwaitingRepair | DamageState::Unspecified => ("awaiting_repair", "not repaired"),
    }
}

fn to_json(report: &v1::ScrubResponse) -> Value {
    let damage = report.damage.iter().map(|file| {
        let mut object = json!(JsonPath::new(&file.path));
        object["kind"] = kind(file.kind()).0.into();
        object["state"] = state(file.state()).0.into();
        object["found_at"] = file.found_at.map(|time| time.to_string()).into();
        object
    });
    let failures = report.failures.iter().map(|file| {
        let mut object = json!(JsonPath::new(&file.path));
        object["reason"] = file.reason.as_str().into();
        object
    });
    json!({
        "schema": "p2psync.scrub/1",
        "ok": verdict(report).is_ok(),
        "files": report.files,
        "bytes": report.bytes,
        "skipped": report.skipped,
        "failed": report.failed,
        "failures": failures.collect::<Vec<_>>(),
        "damage": damage.collect::<Vec<_>>(),
    })
}

fn text(report: &v1::ScrubResponse) -> String {
    let checked = format!(
        "Checked {} ({})",
        counted(report.files, "file", "files"),
        size(report.bytes)
    );
    let mut lines = Vec::new();
    if report.damage.is_empty() {
        lines.push(format!("{checked}; no damage found"));
    } else {
        let mut rows = vec![["STATE", "DAMAGE", "PATH"].map(str::to_owned).to_vec()];
        rows.extend(report.damage.iter().map(|file| {
            let (state, kind) = (state(file.state()).1, kind(file.kind()).1);
            vec![state.to_owned(), kind.to_owned(), escape(&file.path)]
        }));
        lines.push(format!("{checked}\n\n{}\n", table(&rows).trim_end()));
    }
    if report.skipped > 0 {
        let files = counted(report.skipped, "file that was", "files that were");
        lines.push(format!("Skipped {files} being changed"));
    }
    for file in &report.failures {
        lines.push(format!(
            "Cannot check {}: {}",
            escape(&file.path),
            prose(&file.reason)
        ));
    }
    if count(report, DamageState::Repaired) > 0 {
        lines.push(
            "Check this disk. The replaced bytes are kept as old versions; to get them:\n  \
             p2p_sync_daemon versions FOLDER PATH --extract DIR"
                .to_owned(),
        );
    }
    if count(report, DamageState::Published) > 0 {
        lines.push(format!(
            "If nobody edited a file that was synced as an edit, run: {SYNCCTL} restore PATH"
        ));
    }
    lines.join("\n").trim_end().to_owned()
}

/// Fails if damage remains, or a file could not be checked.
fn verdict(report: &v1::ScrubResponse) -> Result<(), Failure> {
    let remaining = report.damage.len() as u64
        - count(report, DamageState::Repaired)
        - count(report, DamageState::Published);
    let kept_both = count(report, DamageState::KeptBoth);
    if remaining > 0 {
        let mut hints = Vec::new();
        if remaining > kept_both {
            hints.push("connect a device with an intact copy; the repair is automatic".to_owned());
            hints.push(format!(
                "or restore from a backup, or keep it as is: {SYNCCTL} scrub --accept PATH"
            ));
        }
        if kept_both > 0 {
            hints.push(format!(
                "where both were kept, choose one: {SYNCCTL} conflict list"
            ));
        }
        let message = format!(
            "{} attention",
            counted(remaining, "damaged file needs", "damaged files need")
        );
        return Err(Failure::new(Exit::No, "DAMAGE_REMAINS", message).hint(hints.join("\n")));
    }
    if report.failed > 0 {
        let message = format!("Cannot check {}", counted(report.failed, "file", "files"));
        return Err(Failure::new(Exit::No, "NOT_CHECKED", message)
            .hint(format!("fix the cause, then run: {SYNCCTL} scrub")));
    }
    Ok(())
}
