//! `syncctl ignore withdraw`.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recorded_file_service_client::RecordedFileServiceClient;
use p2p_sync_proto::words::counted;

use crate::client::{Channel, Daemon, place, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::escape;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::ui::confirm::confirm;
use crate::workflows::recorded::{TIMEOUT, describe, remedy};

fn whole_folder(only_unsent: bool) -> v1::WithdrawalScope {
    v1::WithdrawalScope {
        paths: vec![Vec::new()],
        only_unsent,
        include_missing: false,
    }
}

async fn preview(
    daemon: &Daemon,
    scope: v1::WithdrawalScope,
) -> Result<v1::PreviewWithdrawalResponse, Failure> {
    let request = v1::PreviewWithdrawalRequest { scope: Some(scope) };
    let call = async |channel: Channel| {
        RecordedFileServiceClient::new(channel)
            .preview_withdrawal(request)
            .await
    };
    daemon.call_on(TIMEOUT, call).await
}

fn names(
    files: &v1::PreviewWithdrawalResponse,
    filter: impl Fn(&&v1::WithdrawalEntry) -> bool,
) -> Vec<Vec<u8>> {
    files
        .entries
        .iter()
        .filter(filter)
        .map(|entry| entry.path.clone())
        .collect()
}

/// Warns about ignored files that the other members would wait for.
pub(super) async fn warn(daemon: &Daemon, ui: &mut Ui<'_>) {
    let peers = queries::status(daemon).await.unwrap_or_default().peers;
    if peers.is_none_or(|it| it.total == 0) {
        return;
    }
    let files = preview(daemon, whole_folder(false)).await.unwrap_or_default();
    if files.undelivered > 0 {
        let listed = describe(&names(&files, |it| it.undelivered > 0), files.undelivered);
        let remedy = remedy(if files.unsent > 0 {
            "withdraw"
        } else {
            "withdraw PATH"
        });
        ui.warn(&format!(
            "devices without this rule will wait for {listed}, which this device no longer sends{remedy}"
        ));
    }
}

fn failure(text: String) -> Failure {
    Failure::new(Exit::No, "NOT_WITHDRAWN", text)
}

/// Returns the end of the error for a withdrawal that did less than its preview showed.
fn shortfall(done: &v1::WithdrawFilesResponse, shown: u64) -> Option<String> {
    if done.skipped > 0 {
        Some(format!(
            " of {}. {}",
            done.withdrawn + done.skipped,
            done.reasons.join(" ")
        ))
    } else if done.withdrawn < shown {
        Some(format!(
            " of {shown}. The others were delivered or removed meanwhile."
        ))
    } else {
        (!done.kept.is_empty()).then(|| ", but not from every device".to_owned())
    }
}

pub(super) async fn run(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    paths: &[OsString],
    include_missing: bool,
    yes: bool,
) -> Result<(), Stop> {
    let mut scope = if paths.is_empty() {
        whole_folder(true)
    } else {
        v1::WithdrawalScope {
            include_missing,
            ..Default::default()
        }
    };
    for path in paths {
        scope.paths.push(place::of(daemon, path).await?);
    }
    let files = preview(daemon, scope.clone()).await?;
    if files.total == 0 || !files.unmatched.is_empty() {
        let hint = if paths.is_empty() {
            warn(daemon, ui).await;
            format!("name files that others have, or add --missing: {SYNCCTL} ignore withdraw PATH")
        } else if files.missing > 0 {
            "to include files that you have deleted here, add --missing".to_owned()
        } else {
            format!("a file must have been synced here and be ignored now; see: {SYNCCTL} ignore test PATH")
        };
        let at = files
            .unmatched
            .first()
            .map(|path| format!(" at {}; nothing was changed", escape(path)));
        return Err(failure(format!("Nothing to withdraw{}", at.unwrap_or_default()))
            .hint(hint)
            .into());
    }
    let effect = if include_missing {
        "Those deleted here remain only as old versions."
    } else {
        "This device keeps its copies."
    };
    let listed = describe(&names(&files, |_| true), files.total);
    let question = if paths.is_empty() {
        format!(
            "Cancel the unconfirmed changes to {listed}, also on devices that have received them? {effect}"
        )
    } else {
        format!("Delete {listed} on all devices that sync them? {effect}")
    };
    confirm(ui, yes, &question)?;
    let request = v1::WithdrawFilesRequest { scope: Some(scope) };
    let call = async |channel: Channel| {
        RecordedFileServiceClient::new(channel)
            .withdraw_files(request)
            .await
    };
    let done = daemon.call_on(TIMEOUT, call).await?;
    warn(daemon, ui).await;
    let text = format!("Withdrew {}", counted(done.withdrawn, "file", "files"));
    if !done.kept.is_empty() {
        ui.warn(&done.kept);
    }
    if let Some(shortfall) = shortfall(&done, files.total) {
        return Err(failure(text + &shortfall).into());
    }
    let json = serde_json::json!({ "schema": "p2psync.ignore_withdraw/1", "total": done.withdrawn });
    ui.answer(&json, || {
        format!("{text}; to erase a file's old versions too: {SYNCCTL} purge FILE")
    })
}
