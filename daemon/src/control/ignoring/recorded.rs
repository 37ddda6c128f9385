//! RPCs for the files that were scanned before a rule ignored them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use p2p_sync_core::engine::CopyState;
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recorded_file_service_server::RecordedFileService;
use p2p_sync_proto::words::{counted, device_text, escape, listed};
use tonic::{Request, Response, Status};

use crate::control::client::LoopClient;
use crate::control::convert;
use crate::control::service::Rpcs;
use crate::sync::api::files::{Withdrawable, WithdrawalScope};

const MAX_ENTRIES: usize = 100;
const MAX_REASONS: usize = 5;
/// How long the other members may take to remove withdrawn files, and how often they are asked.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
const REMOVAL_POLL: Duration = Duration::from_millis(100);

impl Rpcs {
    async fn withdrawable(&self, wanted: &v1::WithdrawalScope) -> Result<Withdrawable, Status> {
        self.wait_for_status().await;
        let scope = WithdrawalScope {
            rules: self.rules.current().await?,
            paths: super::rel_paths(wanted.paths.clone())?.into_iter().collect(),
            members: self.health_report(),
            include_missing: wanted.include_missing,
        };
        let mut found = self.client.history()?.inventory.withdrawable(scope).await?;
        if wanted.only_unsent {
            found.retain(|_, entry| !entry.unsent.is_empty());
            for entry in found.values_mut() {
                entry.files = entry.unsent.keys().cloned().collect();
                entry.dirs = std::mem::take(&mut entry.unsent_dirs);
            }
        }
        Ok(found)
    }
}

/// Waits until the connected members have removed the withdrawn files at some paths, and returns those that have not.
async fn keepers(client: &LoopClient, paths: &[RelPath]) -> BTreeSet<DeviceId> {
    let (deadline, mut keepers) = (Instant::now() + REMOVAL_TIMEOUT, BTreeSet::new());
    for paths in paths.chunks(MAX_ENTRIES) {
        loop {
            let mut steps = client.handle.check_withdrawn(paths.to_vec()).await;
            drop(tokio::time::timeout(REMOVAL_TIMEOUT, steps.wait_for(|step| step.is_done)).await);
            let answers = steps.borrow().report.devices.clone().into_iter();
            let has_kept = |(device, state): &(DeviceId, CopyState)| {
                *state != CopyState::Missing && !keepers.contains(device)
            };
            let found: Vec<DeviceId> = answers.filter(has_kept).map(|(device, _)| device).collect();
            if found.is_empty() || Instant::now() >= deadline {
                keepers.extend(found);
                break;
            }
            tokio::time::sleep(REMOVAL_POLL).await;
        }
    }
    keepers
}

fn preview(found: &Withdrawable) -> v1::PreviewWithdrawalResponse {
    let mut all = v1::PreviewWithdrawalResponse::default();
    for (path, entry) in found {
        let (files, unsent, undelivered) = (
            entry.files.len() as u64,
            entry.unsent.len() as u64,
            entry.undelivered,
        );
        all.total += files;
        all.undelivered += undelivered;
        all.missing += entry.missing;
        all.unsent += unsent;
        if files > 0 {
            all.entries.push(v1::WithdrawalEntry {
                path: path.as_bytes().to_vec(),
                files,
                unsent,
                undelivered,
                missing: entry.missing,
            });
        }
    }
    all.entries.sort_by_key(|entry| entry.undelivered == 0);
    all.entries.truncate(MAX_ENTRIES);
    all
}

#[tonic::async_trait]
impl RecordedFileService for Rpcs {
    async fn list_recorded_files(
        &self,
        _request: Request<v1::ListRecordedFilesRequest>,
    ) -> Result<Response<v1::ListRecordedFilesResponse>, Status> {
        self.wait_for_status().await;
        let (paths, total) = self.client.history()?.inventory.ignored_but_recorded().await?;
        Ok(Response::new(v1::ListRecordedFilesResponse {
            paths: paths.iter().map(|path| path.as_bytes().to_vec()).collect(),
            total,
            can_reset: self.health_report().can_reset_ledger,
        }))
    }

    async fn preview_withdrawal(
        &self,
        request: Request<v1::PreviewWithdrawalRequest>,
    ) -> Result<Response<v1::PreviewWithdrawalResponse>, Status> {
        let scope = request.into_inner().scope.unwrap_or_default();
        let found = self.withdrawable(&scope).await?;
        let is_matched = |path: &RelPath| {
            found
                .values()
                .flat_map(|entry| &entry.files)
                .any(|file| file == path || file.is_below(path))
        };
        let unmatched = super::rel_paths(scope.paths)?
            .into_iter()
            .flatten()
            .filter(|path| !is_matched(path));
        Ok(Response::new(v1::PreviewWithdrawalResponse {
            unmatched: unmatched.map(|path| path.as_bytes().to_vec()).collect(),
            may_have_arrived: self.health_report().devices.values().any(|it| {
                it.reported
                    .as_ref()
                    .is_some_and(|(_, logs)| !it.receipt.covers(logs))
            }),
            ..preview(&found)
        }))
    }

    async fn withdraw_files(
        &self,
        request: Request<v1::WithdrawFilesRequest>,
    ) -> Result<Response<v1::WithdrawFilesResponse>, Status> {
        let scope = request.into_inner().scope.unwrap_or_default();
        let found = self.withdrawable(&scope).await?;
        let mut paths = BTreeMap::new();
        for (path, entry) in &found {
            if entry.lacks_commits && !entry.files.is_empty() {
                return Err(Status::failed_precondition(format!(
                    "Withdrawing {} would break a git repository that another device has changed; ignore it there too",
                    escape(path.as_bytes())
                )));
            }
            paths.extend(
                entry
                    .files
                    .iter()
                    .chain(&entry.dirs)
                    .map(|path| (path.clone(), None)),
            );
            if scope.only_unsent {
                paths.extend(entry.unsent.clone());
            }
        }
        let chosen: Vec<RelPath> = paths.keys().cloned().collect();
        let report = self.client.handle.withdraw(paths).await?;
        let skipped = report
            .skipped
            .iter()
            .map(|(path, reason)| format!("{} stays shared: {reason}.", escape(path.as_bytes())));
        let missing = if scope.include_missing || scope.only_unsent {
            0
        } else {
            found.values().map(|entry| entry.missing).sum()
        };
        let mut reasons: Vec<_> = skipped.take(MAX_REASONS).collect();
        reasons.extend((missing > 0).then(|| {
            format!(
                "{} shared because this device has no copy.",
                counted(missing, "file stays", "files stay")
            )
        }));
        let withdrawn = chosen
            .into_iter()
            .filter(|path| !report.skipped.contains_key(path));
        let keepers = keepers(&self.client, &withdrawn.collect::<Vec<_>>()).await;
        let names = keepers
            .into_iter()
            .map(|it| device_text(&convert::named(it, &self.client.status())));
        let kept = listed(names.collect()).map(|names| {
            format!(
                "A copy may remain on {names}, which has another version, holds changes back, is busy, or runs an older \
                 release. Delete it there."
            )
        });
        Ok(Response::new(v1::WithdrawFilesResponse {
            kept: kept.unwrap_or_default(),
            withdrawn: report.files,
            skipped: report.skipped.len() as u64 + missing,
            reasons,
        }))
    }

    async fn reset_ledger(
        &self,
        _request: Request<v1::ResetLedgerRequest>,
    ) -> Result<Response<v1::ResetLedgerResponse>, Status> {
        self.client.handle.reset_ledger().await?;
        Ok(Response::new(v1::ResetLedgerResponse {}))
    }
}
