//! The generated gRPC clients, connected to the daemon's services without a socket.

use std::convert::Infallible;
use std::task::{Context, Poll};

use p2p_sync_proto::v1;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::codegen::http::{Request, Response};
use tonic::service::Routes;

use crate::caller::Caller;

/// One user's connection to a set of services. A call runs in the task that awaits it, and ends if that is dropped.
///
/// The user's [`Caller`] is an extension of each request, where the socket puts the kernel's credentials. Extensions are not part
/// of the protocol, so no client of the socket can send one.
#[derive(Debug, Clone)]
pub struct Client {
    routes: Routes,
    caller: Caller,
}

impl Client {
    pub const fn new(routes: Routes, uid: u32) -> Self {
        let caller = Caller::of_session(uid);
        Self { routes, caller }
    }
}

impl Service<Request<Body>> for Client {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = <Routes as Service<Request<Body>>>::Future;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        request.extensions_mut().insert(self.caller);
        self.routes.call(request)
    }
}

/// Defines a method for each service's client. The responses are already in this process's memory, so their size has no limit.
macro_rules! clients {
    ($($name:ident: $module:ident::$client:ident,)*) => {
        impl Client {$(
            pub fn $name(&self) -> v1::$module::$client<Self> {
                v1::$module::$client::new(self.clone()).max_decoding_message_size(usize::MAX)
            }
        )*}
    };
}

clients! {
    availability: availability_service_client::AvailabilityServiceClient,
    choose: choose_service_client::ChooseServiceClient,
    selection: selection_service_client::SelectionServiceClient,
    conflict: conflict_service_client::ConflictServiceClient,
    control: control_service_client::ControlServiceClient,
    device_pause: device_pause_service_client::DevicePauseServiceClient,
    doctor: doctor_service_client::DoctorServiceClient,
    folder: folder_service_client::FolderServiceClient,
    guard: guard_service_client::GuardServiceClient,
    ignore: ignore_service_client::IgnoreServiceClient,
    invite: invite_service_client::InviteServiceClient,
    ledger: ledger_service_client::LedgerServiceClient,
    limit: limit_service_client::LimitServiceClient,
    lock: lock_service_client::LockServiceClient,
    member: member_service_client::MemberServiceClient,
    merge: merge_service_client::MergeServiceClient,
    overview: overview_service_client::OverviewServiceClient,
    own_save: own_save_service_client::OwnSaveServiceClient,
    progress: progress_service_client::ProgressServiceClient,
    recorded_file: recorded_file_service_client::RecordedFileServiceClient,
    recovery: recovery_service_client::RecoveryServiceClient,
    recovery_renewal: recovery_renewal_service_client::RecoveryRenewalServiceClient,
    rewind: rewind_service_client::RewindServiceClient,
    transfer: transfer_service_client::TransferServiceClient,
    vault: vault_service_client::VaultServiceClient,
    version: version_service_client::VersionServiceClient,
}

#[cfg(test)]
mod tests {
    use p2p_sync_proto::reason;
    use tonic::{Code, Request, Response, Status};
    use tonic_types::StatusExt as _;
    use v1::device_pause_service_server::{DevicePauseService, DevicePauseServiceServer};

    use super::*;
    use crate::status::{Cause, refused};

    type Pause = Request<v1::SetDevicePauseRequest>;

    /// Answers with the name that its function returns.
    struct Named(fn(&Pause) -> Result<String, Status>);

    #[tonic::async_trait]
    impl DevicePauseService for Named {
        async fn set_device_pause(
            &self,
            request: Pause,
        ) -> Result<Response<v1::SetDevicePauseResponse>, Status> {
            let name = self.0(&request)?;
            Ok(Response::new(v1::SetDevicePauseResponse {
                name,
                ..Default::default()
            }))
        }
    }

    async fn call(service: Named, request: Pause) -> Result<String, Status> {
        let client = Client::new(Routes::new(DevicePauseServiceServer::new(service)), 1234);
        Ok(client
            .device_pause()
            .set_device_pause(request)
            .await?
            .into_inner()
            .name)
    }

    fn request() -> Pause {
        Request::new(v1::SetDevicePauseRequest::default())
    }

    #[tokio::test]
    async fn a_call_has_its_clients_user_whatever_the_request_claims() {
        let user = || Named(|request| Ok(request.extensions().get::<Caller>().unwrap().uid.to_string()));
        assert_eq!(call(user(), request()).await.unwrap(), "1234");
        let mut as_root = request();
        as_root.extensions_mut().insert(Caller::of_session(0));
        assert_eq!(call(user(), as_root).await.unwrap(), "1234");
    }

    #[tokio::test]
    async fn a_response_may_exceed_the_usual_size_limit() {
        let name = call(Named(|_| Ok("x".repeat(5 << 20))), request()).await;
        assert_eq!(name.unwrap().len(), 5 << 20);
    }

    #[tokio::test]
    async fn an_error_keeps_its_message_reason_and_cause() {
        const MESSAGE: &str = " 100%41 \u{fc}\n\\x1b ";
        let refusing = Named(|_| Err(Cause::BadInvite.attach(refused(reason::FOLDER_REFUSED, MESSAGE))));
        let error = call(refusing, request()).await.unwrap_err();
        assert_eq!(
            (error.code(), error.message()),
            (Code::FailedPrecondition, MESSAGE)
        );
        assert_eq!(
            error.get_details_error_info().unwrap().reason,
            reason::FOLDER_REFUSED
        );
        assert!(Cause::BadInvite.is_in(&error) && !Cause::UnrecognizedDirectory.is_in(&error));
    }
}
