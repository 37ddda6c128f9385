//! `FolderService` and `EjectService`.

use std::ffi::OsString;
use std::path::PathBuf;
use std::sync::{Arc, Weak};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::FolderMode;
use p2p_sync_core::ticket::Ticket;
use p2p_sync_daemon_api::status::{Cause, refused};
use p2p_sync_daemon_web::IfMissing;
use p2p_sync_folder::{error_chain, stignore};
use p2p_sync_item_messages::role_to_proto;
use p2p_sync_platform::ext::{OsStrExt as _, OsStringExt as _};
use p2p_sync_proto::action::{on_device, suggest};
use p2p_sync_proto::v1::eject_service_server::EjectService;
use p2p_sync_proto::v1::folder_service_server::FolderService;
use p2p_sync_proto::{reason, v1};
use tonic::{Code, Request, Response, Status};

use super::{Addition, Device, Folder, FolderError};
use crate::control::{from_error, require_own_user, with_reason};
use crate::sync::api::{ControlError, StatusSnapshot};

#[derive(Debug, Clone)]
pub(super) struct FolderRpcs {
    pub(super) device: Weak<Device>,
    /// The folder that the socket is named after.
    pub(super) bound: Option<String>,
}

pub(super) fn status_of(error: &FolderError) -> Status {
    let (code, reason) = match error {
        FolderError::Command(error) => return from_error(error),
        FolderError::Explained(it) => {
            return suggest(
                refused(reason::FOLDER_REFUSED, it.sentence.clone()),
                it.actions.clone(),
            );
        }
        FolderError::NoFolders => {
            let status = with_reason(Code::NotFound, reason::NO_SUCH_FOLDER, error.to_string());
            return suggest(status, [on_device("add one with", "folder add PATH")]);
        }
        FolderError::Unknown { .. } => (Code::NotFound, reason::NO_SUCH_FOLDER),
        FolderError::Ambiguous(_) => (Code::InvalidArgument, reason::FOLDER_AMBIGUOUS),
        FolderError::Starting(_) => (Code::Unavailable, reason::STOPPING),
        FolderError::Unrecognized { .. } => {
            return Cause::UnrecognizedDirectory.attach(refused(reason::FOLDER_REFUSED, error.to_string()));
        }
        FolderError::Refused(_) | FolderError::Daemon(_) => {
            (Code::FailedPrecondition, reason::FOLDER_REFUSED)
        }
        FolderError::Unreachable { .. } => (Code::FailedPrecondition, reason::FOLDER_UNREACHABLE),
    };
    with_reason(code, reason, error_chain(error))
}

impl From<FolderError> for Status {
    fn from(error: FolderError) -> Self {
        status_of(&error)
    }
}

pub(super) const MODES: [(FolderMode, v1::FolderMode); 3] = [
    (FolderMode::SendReceive, v1::FolderMode::SendReceive),
    (FolderMode::SendOnly, v1::FolderMode::SendOnly),
    (FolderMode::ReceiveOnly, v1::FolderMode::ReceiveOnly),
];

fn invalid(message: &str) -> Status {
    with_reason(Code::InvalidArgument, reason::INVALID_ARGUMENT, message)
}

pub(super) fn path_of(bytes: Vec<u8>) -> PathBuf {
    OsString::from_vec(bytes).into()
}

impl FolderRpcs {
    pub(super) fn device(&self) -> Result<Arc<Device>, Status> {
        self.device
            .upgrade()
            .ok_or_else(|| from_error(&ControlError::Stopping))
    }

    pub(super) async fn add(&self, addition: Addition) -> Result<v1::AddFolderResponse, Status> {
        let (device, adding) = (self.device()?, self.device()?);
        let (folder, is_resumed) = detached(async move { adding.add(addition).await }).await?;
        let imported = tokio::task::block_in_place(|| stignore::imported(folder.plan.path()));
        Ok(v1::AddFolderResponse {
            folder: Some(self.describe(&device, &folder, Some(&*folder.status().await))),
            is_resumed,
            has_stignore: imported.is_some(),
            stignore_problems: imported.unwrap_or_default(),
        })
    }

    /// Also returns whether the offer is queued.
    pub(super) async fn share(
        &self,
        request: v1::ShareFolderRequest,
        may_wait: bool,
    ) -> Result<(v1::ShareFolderResponse, bool), Status> {
        let device = self.device()?;
        let folder = device.folder(&request.name)?;
        let is_send_only = folder.plan.settings.mode == FolderMode::SendOnly;
        let role = match v1::Role::try_from(request.role) {
            Ok(v1::Role::Unspecified) if is_send_only => Role::Viewer,
            Ok(v1::Role::Viewer) => Role::Viewer,
            Ok(v1::Role::Unspecified | v1::Role::Editor) => Role::Editor,
            Ok(v1::Role::Admin) => Role::Admin,
            _ => return Err(invalid("The role must be viewer, editor or admin")),
        };
        let (peer, role, is_queued) = device.share(&folder, &request.device, role, may_wait).await?;
        let device = Some(v1::Device {
            id: peer.device.to_hex(),
            name: peer.name,
            ..v1::Device::default()
        });
        let role = role_to_proto(role).into();
        Ok((v1::ShareFolderResponse { device, role }, is_queued))
    }

    pub(super) fn describe(
        &self,
        device: &Device,
        folder: &Folder,
        status: Option<&StatusSnapshot>,
    ) -> v1::Folder {
        let plan = &folder.plan;
        let default = self
            .bound
            .clone()
            .or_else(|| Some(device.default_folder().ok()?.plan.name.clone()));
        let mode = MODES.iter().find(|(mode, _)| *mode == plan.settings.mode);
        v1::Folder {
            name: plan.name.clone(),
            path: plan.path().as_os_str().as_bytes().to_vec(),
            mode: mode.map_or(0, |(_, mode)| (*mode).into()),
            is_default: default.as_ref() == Some(&plan.name),
            status: status.map(StatusSnapshot::to_proto),
        }
    }
}

/// Completes a change even if its caller goes away, which would otherwise leave it half done.
pub(super) async fn detached<T: Send + 'static>(
    change: impl Future<Output = Result<T, FolderError>> + Send + 'static,
) -> Result<T, Status> {
    let result = tokio::spawn(change).await;
    Ok(result.map_err(|_| from_error(&ControlError::Stopping))??)
}

pub(super) fn addition(request: v1::AddFolderRequest) -> Result<Addition, Status> {
    let mode = match MODES.iter().find(|(_, mode)| i32::from(*mode) == request.mode) {
        Some((mode, _)) => Some(*mode),
        None if request.mode == 0 => None,
        None => return Err(invalid("Unknown folder mode")),
    };
    let ticket = (!request.ticket.is_empty()).then(|| Ticket::parse(&request.ticket));
    let bad_ticket = |error| with_reason(Code::InvalidArgument, reason::BAD_TICKET, format!("{error}"));
    Ok(Addition {
        ignore: Vec::new(),
        if_missing: IfMissing::Refuse,
        recovery_key: None,
        path: path_of(request.path),
        name: Some(request.name).filter(|name| !name.is_empty()),
        mode,
        is_for_join: request.for_join || ticket.is_some(),
        group: ticket.transpose().map_err(bad_ticket)?.map(|ticket| ticket.group),
    })
}

#[tonic::async_trait]
impl FolderService for FolderRpcs {
    async fn list_folders(
        &self,
        request: Request<v1::ListFoldersRequest>,
    ) -> Result<Response<v1::ListFoldersResponse>, Status> {
        let (device, without_status) = (self.device()?, request.into_inner().without_status);
        let folders = device.folders().into_iter().map(|folder| {
            let device = &device;
            async move {
                let status = if without_status {
                    None
                } else {
                    Some(folder.status().await)
                };
                self.describe(device, &folder, status.as_deref())
            }
        });
        let folders = futures::future::join_all(folders).await;
        let offers = device.offers().into_iter().map(|offer| v1::Offer {
            name: offer.name,
            device: Some(v1::Device {
                id: offer.device,
                name: offer.device_name,
                ..v1::Device::default()
            }),
        });
        Ok(Response::new(v1::ListFoldersResponse {
            folders,
            offers: offers.collect(),
            is_folder_socket: self.bound.is_some(),
        }))
    }

    async fn add_folder(
        &self,
        request: Request<v1::AddFolderRequest>,
    ) -> Result<Response<v1::AddFolderResponse>, Status> {
        require_own_user(&request, "add folders")?;
        Ok(Response::new(self.add(addition(request.into_inner())?).await?))
    }

    async fn remove_folder(
        &self,
        request: Request<v1::RemoveFolderRequest>,
    ) -> Result<Response<v1::RemoveFolderResponse>, Status> {
        let (device, name) = (self.device()?, request.into_inner().name);
        let folder = device.folder(&name)?;
        let folder = Some(self.describe(&device, &folder, Some(&*folder.status().await)));
        detached(async move { device.remove(&name).await }).await?;
        Ok(Response::new(v1::RemoveFolderResponse { folder }))
    }

    async fn move_folder(
        &self,
        request: Request<v1::MoveFolderRequest>,
    ) -> Result<Response<v1::MoveFolderResponse>, Status> {
        require_own_user(&request, "move folders")?;
        let (device, moving, request) = (self.device()?, self.device()?, request.into_inner());
        let folder =
            detached(async move { moving.relocate(&request.name, &path_of(request.path)).await }).await?;
        let folder = Some(self.describe(&device, &folder, Some(&*folder.status().await)));
        Ok(Response::new(v1::MoveFolderResponse { folder }))
    }

    async fn share_folder(
        &self,
        request: Request<v1::ShareFolderRequest>,
    ) -> Result<Response<v1::ShareFolderResponse>, Status> {
        Ok(Response::new(self.share(request.into_inner(), false).await?.0))
    }

    async fn get_offer(
        &self,
        request: Request<v1::GetOfferRequest>,
    ) -> Result<Response<v1::GetOfferResponse>, Status> {
        let device = self.device()?;
        let ticket = device.ticket_of(&device.offer(&request.into_inner().name)?);
        Ok(Response::new(v1::GetOfferResponse { ticket }))
    }

    async fn decline_offer(
        &self,
        request: Request<v1::DeclineOfferRequest>,
    ) -> Result<Response<v1::DeclineOfferResponse>, Status> {
        self.device()?.decline(&request.into_inner().name)?;
        Ok(Response::new(v1::DeclineOfferResponse {}))
    }
}

#[tonic::async_trait]
impl EjectService for FolderRpcs {
    async fn eject_folder(
        &self,
        request: Request<v1::EjectFolderRequest>,
    ) -> Result<Response<v1::EjectFolderResponse>, Status> {
        let device = self.device()?;
        let folder = device.folder(&request.into_inner().name)?;
        let may_have_unsent = folder.eject().await?;
        let folder = Some(self.describe(&device, &folder, Some(&folder.last_status())));
        Ok(Response::new(v1::EjectFolderResponse {
            folder,
            may_have_unsent,
        }))
    }
}
