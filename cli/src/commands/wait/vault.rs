//! `syncctl wait --for vault`: applies the vault's changes and uploads at once, and succeeds if it then holds every current file.
//!
//! Nothing polls on the way to a complete backup of a folder that is in sync.

use std::cell::RefCell;
use std::convert::Infallible;
use std::time::Duration;

use p2p_sync_proto::reason;
use p2p_sync_proto::v1::progress_service_client::ProgressServiceClient;
use p2p_sync_proto::v1::{self, FolderState, VaultState};
use tokio::time::{Instant, sleep};

use super::state::{Condition, hopeless};
use super::{Met, daemon};
use crate::client::{Channel, Client, Vaults};
use crate::exit::{Exit, Failure};
use crate::text::program::SYNCCTL;
use crate::text::{counted, escape, prose};
use crate::view::vault;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Downloads are polled more often, because every wait that imports anything ends with them.
const DOWNLOAD_INTERVAL: Duration = Duration::from_millis(100);
/// How long downloads or unpublished changes may make no progress before the wait gives up on them.
const STALLED: Duration = Duration::from_secs(15);

pub(super) async fn wait(channel: Channel, missing: &RefCell<String>) -> Result<Met, Failure> {
    if get(&channel).await?.state() == VaultState::Offline {
        // Fails before a long scan, unless the vault has just returned.
        upload(&channel, missing).await?;
    }
    let (mut lacked, mut stall, mut is_first) = (None, Stall::default(), true);
    loop {
        status(&channel).await?;
        until_recorded(&channel, missing, &mut stall).await?;
        let v1::UploadVaultResponse { vault, imported } = match upload(&channel, missing).await {
            // Storage that is read-only or full still supplies its files.
            Err(failure) if failure.reason == reason::VAULT_FAILED => {
                return until_downloaded(&channel, missing).await.and(Err(failure));
            }
            result => result?,
        };
        let Downloads {
            has_waited,
            needed,
            is_stalled,
        } = until_downloaded(&channel, missing).await?;
        // Applying changes may have caused new ones, such as a merge, and a failed download may have found damage. The changes that
        // others go on making are not waited for.
        if std::mem::take(&mut is_first) && (has_waited || imported > 0 || needed > 0) {
            continue;
        }
        let vault = vault.unwrap_or_default();
        let Err(failure) = vault::require_complete(&vault) else {
            let mut text = format!("The backup in {} is complete", escape(&vault.location));
            text.extend(
                vault::unapplied(&vault)
                    .map(|why| format!(", but not all of its changes were applied: {why}")),
            );
            if needed > 0 {
                let error = get(&channel).await?.download_error;
                if is_stalled || !error.is_empty() {
                    let text = format!(
                        "{} not arrived from the vault. {}",
                        counted(needed, "path has", "paths have"),
                        prose(&error)
                    );
                    return Err(Failure::new(Exit::No, "VAULT_INCOMPLETE", text.trim_end())
                        .hint(format!("see: {SYNCCTL} status")));
                }
                text += &format!(
                    "; {} not synced yet, see: {SYNCCTL} status",
                    counted(needed, "path is", "paths are")
                );
            }
            return Ok(Met { text, verified: None });
        };
        // Only a repeated result is final: a download may have ended during the upload.
        let lacks = Some((vault.missing_count, vault.missing, vault.reason));
        if lacked == lacks {
            return Err(failure);
        }
        lacked = lacks;
        sleep(POLL_INTERVAL).await;
    }
}

/// Waits until the local changes made so far are in the ledger, or are stuck. The upload then reports those.
async fn until_recorded(
    channel: &Channel,
    missing: &RefCell<String>,
    stall: &mut Stall,
) -> Result<(), Failure> {
    let settle = async |until_synced| {
        let request = v1::SettleRequest {
            until_synced,
            scan: false,
        };
        match daemon::settle(channel.clone(), request, missing).await {
            // The other files are still uploaded; the result names these.
            Err(failure) if failure.reason == reason::NOT_READ => Ok(()),
            result => result,
        }
    };
    // A folder with downloads that cannot proceed never settles.
    let published = async {
        settle(false).await?;
        loop {
            sleep(POLL_INTERVAL).await;
            let progress = progress(channel).await?;
            if progress.state() == FolderState::Scanning {
                *stall = Stall::default();
            } else if progress.unpublished == 0 || stall.is_over(progress.unpublished) {
                return Ok(());
            } else if let reason = get(channel).await?.reason
                && !reason.is_empty()
            {
                missing.replace(reason);
            }
        }
    };
    tokio::select! {
        result = settle(true) => result,
        result = published => result,
    }
}

/// How a wait for downloads has ended.
struct Downloads {
    has_waited: bool,
    /// The paths that are still not synced, and whether some of them made no progress for no known reason.
    needed: u64,
    is_stalled: bool,
}

/// Waits while the folder is starting, scanning or downloading.
async fn until_downloaded(channel: &Channel, missing: &RefCell<String>) -> Result<Downloads, Failure> {
    let (mut stall, mut has_waited) = (Stall::default(), false);
    loop {
        let folder = status(channel).await?.folder.unwrap_or_default();
        let amount = progress(channel).await?.folder.unwrap_or_default();
        let is_needed = folder.state() == FolderState::Syncing && folder.files_needed > folder.stuck_total;
        // On a slow link, one request can take longer than a stall. The storage has its own time limits.
        if is_needed && get(channel).await?.downloading {
            stall = Stall::default();
        }
        let is_scanning = matches!(folder.state(), FolderState::Starting | FolderState::Scanning);
        if !is_scanning && (!is_needed || stall.is_over(amount.files_done + amount.bytes_done)) {
            return Ok(Downloads {
                has_waited,
                needed: folder.files_needed,
                is_stalled: is_needed,
            });
        }
        missing.replace("files are still being scanned or downloaded".to_owned());
        has_waited = true;
        sleep(DOWNLOAD_INTERVAL).await;
    }
}

/// A counter's last value, and when it changed.
#[derive(Default)]
struct Stall(Option<(u64, Instant)>);

impl Stall {
    fn is_over(&mut self, counter: u64) -> bool {
        self.0.take_if(|(last, _)| *last != counter);
        self.0.get_or_insert((counter, Instant::now())).1.elapsed() > STALLED
    }
}

async fn upload(channel: &Channel, missing: &RefCell<String>) -> Result<v1::UploadVaultResponse, Failure> {
    let mut client = Vaults::new(channel.clone());
    tokio::select! {
        response = client.upload_vault(v1::UploadVaultRequest {}) => Ok(response?.into_inner()),
        never = follow(channel, missing) => match never {},
    }
}

async fn follow(channel: &Channel, missing: &RefCell<String>) -> Infallible {
    loop {
        sleep(POLL_INTERVAL).await;
        // The upload reports errors.
        if let Ok(vault) = get(channel).await {
            missing.replace(format!("the vault is {}", vault::state(&vault)));
        }
    }
}

async fn get(channel: &Channel) -> Result<v1::Vault, Failure> {
    let response = Vaults::new(channel.clone())
        .get_vault(v1::GetVaultRequest {})
        .await?;
    response.into_inner().vault.ok_or_else(Failure::no_vault)
}

/// Fails if the folder's changes are not being recorded, as when it is paused.
async fn status(channel: &Channel) -> Result<v1::Status, Failure> {
    let response = Client::new(channel.clone())
        .get_status(v1::GetStatusRequest {})
        .await?;
    let status = response.into_inner().status.unwrap_or_default();
    hopeless(Condition::InSync, &status).map_or(Ok(status), Err)
}

async fn progress(channel: &Channel) -> Result<v1::Progress, Failure> {
    let mut client = ProgressServiceClient::new(channel.clone());
    let response = client.get_progress(v1::GetProgressRequest {}).await?;
    Ok(response.into_inner().progress.unwrap_or_default())
}
