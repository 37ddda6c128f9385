//! Finds the files that were scanned before a pattern ignored them.

use std::time::Duration;

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recorded_file_service_client::RecordedFileServiceClient;
use p2p_sync_proto::words::counted;

use crate::client::{Channel, Daemon, queries};
use crate::exit::{Exit, Failure, Stop};
use crate::text::escape;
use crate::text::program::SYNCCTL;
use crate::ui::Ui;
use crate::ui::confirm::{ask, may_ask};

/// The calls about them touch every path of the folder.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(60);
const NAMED: usize = 3;
pub(crate) const RESETS: &str =
    "Forgetting them resets the folder's log, old versions, locks, invites and recovery phrase.";

pub(crate) async fn list(daemon: &Daemon) -> Result<v1::ListRecordedFilesResponse, Failure> {
    let call = async |channel: Channel| {
        RecordedFileServiceClient::new(channel)
            .list_recorded_files(v1::ListRecordedFilesRequest {})
            .await
    };
    daemon.call_on(TIMEOUT, call).await
}

pub(crate) fn describe(paths: &[Vec<u8>], total: u64) -> String {
    let mut names: Vec<_> = paths.iter().take(NAMED).map(|path| escape(path)).collect();
    names.extend((paths.len() > NAMED).then(|| "...".to_owned()));
    format!(
        "{} ({})",
        counted(total, "ignored file", "ignored files"),
        names.join(", ")
    )
}

/// Warns if the folder has no other member, and one would learn of ignored files.
pub(crate) async fn warn(daemon: &Daemon, ui: &mut Ui<'_>) {
    let peers = queries::status(daemon).await.unwrap_or_default().peers;
    if peers.is_some_and(|it| it.total == 0)
        && let Ok(files) = list(daemon).await
        && files.total > 0
    {
        let remedy = files.can_reset.then(|| remedy("forget"));
        ui.warn(&format!(
            "a device that joins sees the name of {}, because the rule came after the scan{}",
            describe(&files.paths, files.total),
            remedy.unwrap_or_default()
        ));
    }
}

/// Asks a user on a terminal whether to forget the ignored files before a folder gets its first other member.
/// Returns whether they were forgotten.
pub(crate) async fn before_sharing(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<bool, Stop> {
    if !may_ask(ui)
        || queries::status(daemon)
            .await?
            .peers
            .is_some_and(|it| it.total > 0)
    {
        return Ok(false);
    }
    let files = list(daemon).await?;
    if files.total == 0 || !files.can_reset {
        return Ok(false);
    }
    let question = format!(
        "A device that joins would see the name of {}, because the rule came after the scan. {RESETS}\n\
         Forget them first? [y/n] ",
        describe(&files.paths, files.total)
    );
    match ask(ui, &question)?.to_ascii_lowercase().as_str() {
        "y" | "yes" => Ok(reset(daemon).await.map(|()| true)?),
        "n" | "no" => Ok(false),
        _ => Err(Failure::new(Exit::No, "NOT_CONFIRMED", "Cancelled; nothing was changed").into()),
    }
}

pub(crate) async fn reset(daemon: &Daemon) -> Result<(), Failure> {
    let call = async |channel: Channel| {
        RecordedFileServiceClient::new(channel)
            .reset_ledger(v1::ResetLedgerRequest {})
            .await
    };
    daemon.call_on(TIMEOUT, call).await.map(drop)
}

/// Returns the end of a warning that an `ignore` subcommand resolves.
pub(crate) fn remedy(command: &str) -> String {
    format!("; to prevent that: {SYNCCTL} ignore {command}")
}
