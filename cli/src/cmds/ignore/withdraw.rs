//! `syncctl ignore withdraw`.

use std::ffi::OsString;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recorded_file_service_client::RecordedFileServiceClient as Client;
use p2p_sync_proto::words::counted;

use crate::client::Channel;
use crate::confirm::confirm;
use crate::exit::{Exit, Failure};
use crate::output::Stop;
use crate::recorded::{TIMEOUT, describe, remedy};
use crate::{Session, place, queries};

fn undelivered() -> v1::WithdrawalScope {
    v1::WithdrawalScope {
        paths: vec![Vec::new()],
        only_undelivered: true,
    }
}

/// Returns the number of files, and their description.
async fn preview(session: &Session<'_>, scope: v1::WithdrawalScope) -> Result<(u64, String), Failure> {
    let request = v1::PreviewWithdrawalRequest { scope: Some(scope) };
    let call = async |channel: Channel| Client::new(channel).preview_withdrawal(request).await;
    let files = session.call_on(TIMEOUT, call).await?;
    let paths: Vec<_> = files.entries.into_iter().map(|entry| entry.path).collect();
    Ok((files.total, describe(&paths, files.total)))
}

/// Warns about ignored files that have yet to reach the other members. An older daemon cannot tell.
pub(super) async fn warn(session: &mut Session<'_>) {
    let peers = queries::status(session).await.unwrap_or_default().peers;
    if peers.is_some_and(|it| it.total > 0)
        && let Ok((1.., files)) = preview(session, undelivered()).await
    {
        let remedy = remedy(session, "withdraw");
        session.warn(&format!(
            "other devices will still get {files}, because the rule came after the scan{remedy}"
        ));
    }
}

pub(super) async fn run(session: &mut Session<'_>, paths: &[OsString], yes: bool) -> Result<(), Stop> {
    let mut scope = if paths.is_empty() {
        undelivered()
    } else {
        v1::WithdrawalScope::default()
    };
    for path in paths {
        scope.paths.push(place::of(session, path).await?);
    }
    let (total, files) = preview(session, scope.clone()).await?;
    if total == 0 {
        let hint = if paths.is_empty() {
            "name the files that another device already has: syncctl ignore withdraw PATH"
        } else {
            "a file must be shared, ignored, and still on this device; see: syncctl ignore test PATH"
        };
        return Err(
            Failure::new(Exit::No, "NOT_WITHDRAWN", "Nothing to withdraw".to_owned())
                .hint(hint)
                .into(),
        );
    }
    confirm(
        session,
        yes,
        &format!("Delete {files} on all other devices? This device keeps its copies."),
    )?;
    let request = v1::WithdrawFilesRequest { scope: Some(scope) };
    let call = async |channel: Channel| Client::new(channel).withdraw_files(request).await;
    let done = session.call_on(TIMEOUT, call).await?;
    let text = format!("Withdrew {}", counted(done.withdrawn, "file", "files"));
    if done.withdrawn < total {
        let why = if done.reasons.is_empty() {
            "The others were delivered or removed meanwhile.".to_owned()
        } else {
            done.reasons.join(" ")
        };
        return Err(Failure::new(Exit::No, "NOT_WITHDRAWN", format!("{text} of {total}. {why}")).into());
    }
    let json = serde_json::json!({ "schema": "p2psync.ignore_withdraw/1", "total": done.withdrawn });
    session.out.answer(&json, || {
        format!("{text}; to erase old versions too: syncctl purge PATH")
    })
}
