//! The fake daemon's only folder.

use p2p_sync_proto::v1;
use p2p_sync_proto::v1::folder_service_server::FolderService;
use tonic::{Code, Request, Response, Status};

use super::{Fake, refusal};

type Reply<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl FolderService for Fake {
    async fn list_folders(&self, _: Request<v1::ListFoldersRequest>) -> Reply<v1::ListFoldersResponse> {
        let folder = v1::Folder {
            name: "sync".to_owned(),
            path: b"/srv/sync".to_vec(),
            is_default: true,
            ..Default::default()
        };
        Ok(Response::new(v1::ListFoldersResponse {
            folders: vec![folder],
            ..Default::default()
        }))
    }

    async fn add_folder(&self, _: Request<v1::AddFolderRequest>) -> Reply<v1::AddFolderResponse> {
        Err(refusal(Code::FailedPrecondition, "REFUSED"))
    }

    async fn remove_folder(&self, _: Request<v1::RemoveFolderRequest>) -> Reply<v1::RemoveFolderResponse> {
        Err(refusal(Code::FailedPrecondition, "REFUSED"))
    }

    async fn move_folder(&self, _: Request<v1::MoveFolderRequest>) -> Reply<v1::MoveFolderResponse> {
        Err(refusal(Code::FailedPrecondition, "REFUSED"))
    }

    async fn share_folder(&self, _: Request<v1::ShareFolderRequest>) -> Reply<v1::ShareFolderResponse> {
        Err(refusal(Code::FailedPrecondition, "REFUSED"))
    }

    async fn get_offer(&self, _: Request<v1::GetOfferRequest>) -> Reply<v1::GetOfferResponse> {
        Err(refusal(Code::FailedPrecondition, "REFUSED"))
    }

    async fn decline_offer(&self, _: Request<v1::DeclineOfferRequest>) -> Reply<v1::DeclineOfferResponse> {
        Err(refusal(Code::FailedPrecondition, "REFUSED"))
    }
}
