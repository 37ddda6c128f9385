//! `RecoveryReuseService`: adds a folder with a recovery phrase that its user already has. **Only the public key is kept.**

use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::signature::key_pair;
use p2p_sync_proto::v1::recovery_reuse_service_server::RecoveryReuseService;
use p2p_sync_proto::{reason, v1};
use tonic::{Code, Request, Response, Status};

use super::admin::refused;
use super::plan::Plan;
use super::rpc::{FolderRpcs, addition};
use super::{Addition, Folder, FolderError};
use crate::config::paths::states;
use crate::control::{require_own_user, with_reason};

/// Only the first event of a group can name its most senior key.
pub(super) fn check_is_new(plan: &Plan, is_for_join: bool) -> Result<(), FolderError> {
    let was_synced =
        states::id_of_state(plan.state_dir()).is_some() || plan.path().join(".p2p-sync").exists();
    if is_for_join || was_synced {
        return refused(format!(
            "Only a new folder can reuse a recovery phrase, and {} has its own\nAdd it without a phrase",
            plan.path().display()
        ));
    }
    Ok(())
}

fn is_opened_by(folder: &Folder, key: &DeviceId) -> bool {
    let recovery = (folder.current()).and_then(|run| run.served.health.report().recovery.clone());
    recovery.is_some_and(|it| it.keys.contains(key))
}

impl FolderRpcs {
    /// Sets the phrase of an addition, and returns the names of the running folders that it already opens.
    pub(super) fn reuse_phrase(
        &self,
        addition: &mut Addition,
        secret: &[u8; 32],
    ) -> Result<Vec<String>, Status> {
        let key = DeviceId::new(key_pair(secret).verifying_key().to_bytes());
        addition.recovery_key = Some(key);
        let opened = self
            .device()?
            .folders()
            .into_iter()
            .filter(|it| is_opened_by(it, &key));
        Ok(opened.map(|it| it.plan.name.clone()).collect())
    }
}

#[tonic::async_trait]
impl RecoveryReuseService for FolderRpcs {
    async fn add_folder_with_phrase(
        &self,
        request: Request<v1::AddFolderWithPhraseRequest>,
    ) -> Result<Response<v1::AddFolderWithPhraseResponse>, Status> {
        require_own_user(&request, "add folders")?;
        let request = request.into_inner();
        let secret = request.secret.try_into().map_err(|_| {
            with_reason(
                Code::InvalidArgument,
                reason::INVALID_ARGUMENT,
                "A recovery key has 32 bytes",
            )
        })?;
        let mut addition = addition(request.folder.unwrap_or_default())?;
        let also_opens = self.reuse_phrase(&mut addition, &secret)?;
        let added = Some(self.add(addition).await?);
        Ok(Response::new(v1::AddFolderWithPhraseResponse {
            added,
            also_opens,
        }))
    }
}
