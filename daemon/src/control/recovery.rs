//! Recovery key RPCs. The secret passes through this module and is never logged.

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::{MembersCommand, RecoverySecret};
use p2p_sync_proto::v1::recovery_renewal_service_server::RecoveryRenewalService;
use p2p_sync_proto::v1::recovery_service_server::RecoveryService;
use p2p_sync_proto::{reason, v1};
use tonic::{Request, Response, Status};

use super::permission::Requirement;
use super::request;
use super::service::Rpcs;
use super::status::invalid;

#[tonic::async_trait]
impl RecoveryService for Rpcs {
    async fn show_recovery(
        &self,
        _request: Request<v1::ShowRecoveryRequest>,
    ) -> Result<Response<v1::ShowRecoveryResponse>, Status> {
        let secret = self.client.manage(request::show_recovery()).await?;
        Ok(Response::new(v1::ShowRecoveryResponse {
            secret: secret.as_bytes().to_vec(),
        }))
    }

    async fn forget_recovery(
        &self,
        _request: Request<v1::ForgetRecoveryRequest>,
    ) -> Result<Response<v1::ForgetRecoveryResponse>, Status> {
        self.client
            .manage(request::change_members(MembersCommand::ForgetRecovery))
            .await?;
        Ok(Response::new(v1::ForgetRecoveryResponse {}))
    }

    async fn use_recovery(
        &self,
        request: Request<v1::UseRecoveryRequest>,
    ) -> Result<Response<v1::UseRecoveryResponse>, Status> {
        let secret = RecoverySecret::from_slice(&request.into_inner().secret).ok_or_else(|| {
            invalid(
                reason::WRONG_RECOVERY,
                "The recovery secret must be 32 bytes long",
            )
        })?;
        let command = MembersCommand::UseRecovery { secret };
        self.client.manage(request::change_members(command)).await?;
        Ok(Response::new(v1::UseRecoveryResponse {}))
    }
}

#[tonic::async_trait]
impl RecoveryRenewalService for Rpcs {
    async fn renew_recovery(
        &self,
        _request: Request<v1::RenewRecoveryRequest>,
    ) -> Result<Response<v1::RenewRecoveryResponse>, Status> {
        let requirement = Requirement::new("create a recovery phrase", Role::Owner);
        self.client
            .explain(&requirement, self.client.handle.renew_recovery().await)?;
        Ok(Response::new(v1::RenewRecoveryResponse {}))
    }
}
