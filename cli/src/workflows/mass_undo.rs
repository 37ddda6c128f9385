//! Restores the files of a mass change.

use std::ffi::OsString;
use std::time::Duration;

use p2p_sync_proto::v1::guard_service_client::GuardServiceClient;
use p2p_sync_proto::v1::undo_service_client::UndoServiceClient;
use p2p_sync_proto::v1::{self, UndoOutcome};
use p2p_sync_proto::words::{counted, files_by_directory};
use serde::Serialize;
use tonic::Response;

use crate::client::{Daemon, place};
use crate::exit::{Exit, Failure, Stop};
use crate::text::program::SYNCCTL;
use crate::text::{JsonPath, escape, prose};
use crate::ui::Ui;

/// The default time limit; a restore includes the transfer of the files.
const RESTORE_TIMEOUT: Duration = Duration::from_hours(24);
const RESTORED: [UndoOutcome; 3] = [
    UndoOutcome::Undeleted,
    UndoOutcome::Reverted,
    UndoOutcome::KeptBoth,
];

#[derive(Debug, Serialize)]
struct MassUndoJson<'a> {
    schema: &'static str,
    restore: bool,
    dry_run: bool,
    restored: u64,
    failed: u64,
    files: Vec<UndoneFileJson<'a>>,
}

#[derive(Debug, Serialize)]
struct UndoneFileJson<'a> {
    #[serde(flatten)]
    path: JsonPath,
    outcome: &'static str,
    reason: &'a str,
}

pub(crate) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    device: String,
    only: Option<OsString>,
    dry_run: bool,
) -> Result<(), Stop> {
    let path = match only {
        Some(dir) => place::of(daemon, &dir).await?,
        None => Vec::new(),
    };
    let report = restore(daemon, &device, path, dry_run).await;
    let report = report?;
    let files = report.files.iter().map(|file| UndoneFileJson {
        path: JsonPath::new(&file.path),
        outcome: describe(file).0,
        reason: &file.reason,
    });
    let json = MassUndoJson {
        schema: "p2psync.confirm-deletes/1",
        restore: true,
        dry_run,
        restored: paths_with(&report, &RESTORED).len() as u64,
        failed: paths_with(&report, &[UndoOutcome::Failed]).len() as u64,
        files: files.collect(),
    };
    ui.answer(&json, || text(&report, dry_run))?;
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

/// Returns the text of a dry run.
pub(crate) async fn preview(daemon: &Daemon, device: &str) -> Result<String, Failure> {
    let report = restore(daemon, device, Vec::new(), true).await;
    Ok(text(&report?, true))
}

async fn restore(
    daemon: &Daemon,
    device: &str,
    path: Vec<u8>,
    dry_run: bool,
) -> Result<v1::RestoreChangesResponse, Failure> {
    let call = async |channel| {
        let device = device.to_owned();
        let response = if path.is_empty() {
            let request = v1::RestoreChangesRequest { device, dry_run };
            GuardServiceClient::new(channel).restore_changes(request).await
        } else {
            let request = v1::RestoreChangesInRequest {
                device,
                dry_run,
                path,
            };
            UndoServiceClient::new(channel).restore_changes_in(request).await
        };
        let mut parts = response?.into_inner();
        let mut report = v1::RestoreChangesResponse::default();
        while let Some(part) = parts.message().await? {
            report.files.extend(part.files);
            report.device = part.device;
        }
        Ok(Response::new(report))
    };
    daemon.call_on(RESTORE_TIMEOUT, call).await
}

fn paths_with<'r>(report: &'r v1::RestoreChangesResponse, outcomes: &[UndoOutcome]) -> Vec<&'r [u8]> {
    let files = report
        .files
        .iter()
        .filter(|file| outcomes.contains(&file.outcome()));
    files.map(|file| &file.path[..]).collect()
}

/// Returns the JSON name of a file's outcome, its label, and an explanation.
fn describe(file: &v1::RestoredFile) -> (&'static str, &'static str, &str) {
    match file.outcome() {
        UndoOutcome::Undeleted => ("undeleted", "undelete", ""),
        UndoOutcome::Reverted => ("reverted", "revert", &file.reason),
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

/// Lists the files that a dry run would restore, and all exceptions. Unrelated changes are only counted by directory.
fn text(report: &v1::RestoreChangesResponse, dry_run: bool) -> String {
    let (mut lines, mut unrelated) = (Vec::new(), Vec::new());
    for file in &report.files {
        let ((_, label, why), path) = (describe(file), escape(&file.path));
        if file.outcome() == UndoOutcome::Unrelated {
            unrelated.push(&file.path[..]);
        } else if !why.is_empty() {
            lines.push(format!("{label:<10}{path}: {}", prose(why)));
        } else if dry_run {
            lines.push(format!("{label:<10}{path}"));
        }
    }
    if !unrelated.is_empty() {
        let files = files_by_directory(&unrelated);
        lines.push(format!(
            "Keeping unrelated changes to {files}; see: {SYNCCTL} log"
        ));
    }
    let files = files_by_directory(&paths_with(report, &RESTORED));
    let wait = format!("to wait: {SYNCCTL} wait --for in-sync");
    if dry_run {
        lines.push(format!("Would restore {files}; nothing was changed"));
    } else if !paths_with(report, &RESTORED).is_empty()
        || paths_with(report, &[UndoOutcome::Failed]).is_empty()
    {
        lines.push(format!("Restored {files}; {wait}"));
    }
    lines.join("\n")
}
