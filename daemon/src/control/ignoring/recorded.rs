//! RPCs for the files that were scanned before a rule ignored them.

use p2p_sync_daemon_api::folder::Queries as _;
use p2p_sync_proto::v1;
use p2p_sync_proto::v1::recorded_file_service_server::RecordedFileService;
use tonic::{Request, Response, Status};

use crate::control::service::Rpcs;
use crate::sync::api::files::FilesCommand;
use crate::sync::api::{DeviceCommand, LoopRequest};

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

    async fn reset_ledger(
        &self,
        _request: Request<v1::ResetLedgerRequest>,
    ) -> Result<Response<v1::ResetLedgerResponse>, Status> {
        self.ask_loop(|reply| LoopRequest::Device(DeviceCommand::ResetLedger(reply)))
            .await?;
        Ok(Response::new(v1::ResetLedgerResponse {}))
    }
}
