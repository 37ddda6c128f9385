//! `syncctl confirm-deletes --restore`.

use std::time::Duration;

use p2p_sync_proto::v1::guard_service_client::GuardServiceClient;
use p2p_sync_proto::v1::{self, UndoOutcome};
use p2p_sync_proto::words::counted;
use serde::Serialize;
use tonic::{Code, Response};

use crate::Session;
use crate::exit::{Exit, Failure};
use crate::output::{JsonPath, Stop, escape, prose};

/// The default time limit; a restore includes the transfer of the files.
const RESTORE_TIMEOUT: Duration = Duration::from_hours(24);

#[derive(Debug, Serialize)]
struct ReportJson<'a> {
    schema: &'static str,
    restore: bool,
    dry_run: bool,
    restored: u64,
    failed: u64,
    files: Vec<FileJson<'a>>,
}

#[derive(Debug, Serialize)]
struct FileJson<'a> {
    #[serde(flatten)]
    path: JsonPath,
    outcome: &'static str,
    reason: &'a str,
}

pub(crate) async fn run(session: &mut Session<'_>, device: String, dry_run: bool) -> Result<(), Stop> {
    let request = v1::RestoreChangesRequest {
        device: device.clone(),
        dry_run,
    };
    let call = async |channel| {
        let mut parts = GuardServiceClient::new(channel)
            .restore_changes(request)
            .await?
            .into_inner();
        let mut report = v1::RestoreChangesResponse::default();
        while let Some(part) = parts.message().await? {
            report.files.extend(part.files);
            report.device = part.device;
        }
        Ok(Response::new(report))
    };
    let report = match session.call_on(RESTORE_TIMEOUT, call).await {
        // An older daemon restores without a report.
        Err(failure) if failure.grpc == Some(Code::Unimplemented) && !dry_run => {
            return super::guards::confirm_deletes(session, device, true).await;
        }
        report => report.map_err(|failure| super::guards::point_to_holder(failure, &device))?,
    };
    let count = |outcomes: &[UndoOutcome]| {
        report
            .files
            .iter()
            .filter(|file| outcomes.contains(&file.outcome()))
            .count() as u64
    };
    let files = report.files.iter().map(|file| FileJson {
        path: JsonPath::new(&file.path),
        outcome: describe(file).0,
        reason: &file.reason,
    });
    let json = ReportJson {
        schema: "p2psync.confirm-deletes/1",
        restore: true,
        dry_run,
        restored: count(&[
            UndoOutcome::Undeleted,
            UndoOutcome::Reverted,
            UndoOutcome::KeptBoth,
        ]),
        failed: count(&[UndoOutcome::Failed]),
        files: files.collect(),
    };
    session.out.answer(&json, || text(&report, &json))?;
    if json.failed == 0 {
        return Ok(());
    }
    let message = format!("{} cannot be restored", counted(json.failed, "file", "files"));
    let hint = if report.device.is_none() && !dry_run {
        "they are downloaded automatically once a device that has them connects"
    } else {
        "other devices keep their copies\nfix the cause or connect a device that has the files, then retry"
    };
    Err(Failure::new(Exit::No, "NOT_RESTORED", message).hint(hint).into())
}

/// Returns the JSON name of a file's outcome, its label, and an explanation.
fn describe(file: &v1::RestoredFile) -> (&'static str, &'static str, &str) {
    match file.outcome() {
        UndoOutcome::Undeleted => ("undeleted", "undelete", ""),
        UndoOutcome::Reverted => ("reverted", "revert", ""),
        UndoOutcome::KeptBoth => (
            "kept_both",
            "keep both",
            "may contain newer work; the previous version becomes a conflict copy",
        ),
        UndoOutcome::Superseded if !file.reason.is_empty() => ("superseded", "keep", &file.reason),
        UndoOutcome::Superseded => ("superseded", "keep", "changed again since"),
        UndoOutcome::Unrelated => ("unrelated", "keep", "not part of the mass change"),
        UndoOutcome::Failed => ("failed", "failed", &file.reason),
        UndoOutcome::Unspecified => ("unknown", "unknown", ""),
    }
}

/// Lists the files that a dry run would restore, and all exceptions. Unrelated changes are only counted.
fn text(report: &v1::RestoreChangesResponse, totals: &ReportJson<'_>) -> String {
    let (mut lines, mut unrelated) = (Vec::new(), 0);
    for file in &report.files {
        let ((_, label, why), path) = (describe(file), escape(&file.path));
        if file.outcome() == UndoOutcome::Unrelated {
            unrelated += 1;
        } else if !why.is_empty() {
            lines.push(format!("{label:<10}{path}: {}", prose(why)));
        } else if totals.dry_run {
            lines.push(format!("{label:<10}{path}"));
        }
    }
    if unrelated > 0 {
        let changes = counted(unrelated, "unrelated change", "unrelated changes");
        lines.push(format!(
            "Keeping {changes} made at about the same time; see: syncctl log"
        ));
    }
    let files = counted(totals.restored, "file", "files");
    let wait = "to wait: syncctl wait --for in-sync";
    if totals.dry_run {
        lines.push(format!("Would restore {files}; nothing was changed"));
    } else if report.device.is_none() && report.files.is_empty() {
        // An older daemon neither waits for the files nor lists them.
        lines.push(format!("Downloading the deleted files; {wait}"));
    } else if totals.restored > 0 || totals.failed == 0 {
        lines.push(format!("Restored {files}; {wait}"));
    }
    lines.join("\n")
}
