//! RPCs for the files that were scanned before a rule ignored them.

use p2p_sync_daemon_api::folder::Queries as _;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recorded_file_service_server::RecordedFileService;
use p2p_sync_proto::words::escape;
use tonic::{Request, Response, Status};

use crate::control::service::Rpcs;
use crate::sync::api::files::{FilesCommand, Withdrawable, WithdrawalScope};
use crate::sync::api::{DeviceCommand, LoopRequest};

const MAX_ENTRIES: usize = 100;
const MAX_REASONS: usize = 5;

impl Rpcs {
    async fn withdrawable(&self, scope: Option<v1::WithdrawalScope>) -> Result<Withdrawable, Status> {
        let v1::WithdrawalScope {
            paths,
            only_undelivered,
        } = scope.unwrap_or_default();
        self.wait_for_status().await;
        let scope = WithdrawalScope {
            rules: self.rules().await?,
            paths: super::rel_paths(paths)?.into_iter().collect(),
            unconfirmed_by: only_undelivered.then(|| self.health_report()),
        };
        self.read_files(|reply| FilesCommand::Withdrawable(scope, reply))
            .await
    }
}

#[tonic::async_trait]
impl RecordedFileService for Rpcs {
    async fn list_recorded_files(
        &self,
        _request: Request<v1::ListRecordedFilesRequest>,
    ) -> Result<Response<v1::ListRecordedFilesResponse>, Status> {
        self.wait_for_status().await;
        let (paths, total) = self.read_files(FilesCommand::IgnoredButRecorded).await?;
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
        let files = self.withdrawable(request.into_inner().scope).await?.files;
        let entries = files
            .iter()
            .take(MAX_ENTRIES)
            .map(|(path, files)| v1::WithdrawalEntry {
                path: path.as_bytes().to_vec(),
                files: *files,
            });
        Ok(Response::new(v1::PreviewWithdrawalResponse {
            entries: entries.collect(),
            total: files.values().sum(),
        }))
    }

    async fn withdraw_files(
        &self,
        request: Request<v1::WithdrawFilesRequest>,
    ) -> Result<Response<v1::WithdrawFilesResponse>, Status> {
        let paths = self.withdrawable(request.into_inner().scope).await?.paths;
        let report = self
            .ask_loop(|reply| LoopRequest::Device(DeviceCommand::Withdraw(paths, reply)))
            .await?;
        let reasons = report
            .skipped
            .iter()
            .take(MAX_REASONS)
            .map(|(path, reason)| format!("{} stays shared: {reason}.", escape(path.as_bytes())));
        Ok(Response::new(v1::WithdrawFilesResponse {
            withdrawn: report.files,
            skipped: report.skipped.len() as u64,
            reasons: reasons.collect(),
        }))
    }

    async fn reset_ledger(
        &self,
        _request: Request<v1::ResetLedgerRequest>,
    ) -> Result<Response<v1::ResetLedgerResponse>, Status> {
        self.ask_loop(|reply| LoopRequest::Device(DeviceCommand::ResetLedger(reply)))
            .await?;
        Ok(Response::new(v1::ResetLedgerResponse {}))
    }
}
