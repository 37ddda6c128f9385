//! `VaultRecoveryService`: makes this device an owner of a group, from a vault and a recovery phrase.
//!
//! The new state is complete before its folder starts, and nothing is published until then. **It never continues a log**: if the
//! group may know this device's key, the folder gets a new one.

use std::path::Path;
use std::sync::Arc;

use p2p_sync_core::engine::{Backup, Batch, EngineConfig, FolderMode, Rebuilder, VaultSetting};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::ledger::{Body, Item, SignedEvent};
use p2p_sync_daemon_api::status::refused;
use p2p_sync_daemon_web::IfMissing;
use p2p_sync_folder::{clock, error_chain};
use p2p_sync_proto::v1::vault_recovery_service_server::VaultRecoveryService;
use p2p_sync_proto::{reason, v1};
use tokio::task::block_in_place;
use tonic::{Code, Request, Response, Status};

use super::plan::Plan;
use super::registry::Entry;
use super::rpc::{FolderRpcs, detached, path_of};
use super::{Addition, Device, Folder, FolderError, admin, locked};
use crate::control::{location_status, require_own_user, with_reason};
use crate::daemon::{STORE, make_private_dir};
use crate::sync::missing::has_entries;
use crate::sync::vault::archive::{Found, OpenError, Summary, open_all, replay};
use crate::sync::vault::{LocationError, Place, credentials, inherit};
use p2p_sync_daemon_store::{Store, StoreError};
use p2p_sync_daemon_support::identity;

/// A vault that a phrase has opened.
struct Opened {
    place: Place,
    phrase: [u8; 32],
    groups: Vec<Found>,
}

async fn open(request: v1::ListVaultGroupsRequest) -> Result<Opened, Status> {
    let place = Place::parse(&request.location, request.bucket.unwrap_or_default().fields())
        .map_err(|error| location_status(&error))?;
    let invalid = |_| {
        with_reason(
            Code::InvalidArgument,
            reason::INVALID_ARGUMENT,
            "A recovery key has 32 bytes",
        )
    };
    let phrase: [u8; 32] = request.secret.try_into().map_err(invalid)?;
    let opened = tokio::task::spawn_blocking(move || {
        let site = place.site(None)?;
        let groups = open_all(&site, &phrase, "phrase", |why| {
            tracing::warn!(why, "Cannot read the vault");
        })?;
        Ok(Opened {
            place,
            phrase,
            groups,
        })
    });
    let opened = opened
        .await
        .map_err(|_| Status::internal("Reading the vault failed; the log has the details"))?;
    opened.map_err(|error| match error {
        OpenError::WrongKey(..) => refused(reason::WRONG_RECOVERY, error.to_string()),
        error => refused(reason::VAULT_FAILED, error_chain(&error)),
    })
}

fn message(summary: Summary) -> v1::VaultGroup {
    v1::VaultGroup {
        id: summary.id,
        founder: summary.founder,
        changed_at: summary.changed_at.map(Into::into),
        names: summary.names,
        deleted_count: summary.deleted.map_or(0, |(count, _)| count),
        deleted_at: summary.deleted.map(|(_, time)| time.into()),
        locked_count: summary.locked,
        damaged_count: summary.damaged,
    }
}

#[tonic::async_trait]
impl VaultRecoveryService for FolderRpcs {
    async fn list_vault_groups(
        &self,
        request: Request<v1::ListVaultGroupsRequest>,
    ) -> Result<Response<v1::ListVaultGroupsResponse>, Status> {
        require_own_user(&request, "read a vault")?;
        let groups = open(request.into_inner()).await?.groups;
        let groups = groups.into_iter().map(|it| message(it.summary)).collect();
        Ok(Response::new(v1::ListVaultGroupsResponse { groups }))
    }

    async fn recover_vault(
        &self,
        request: Request<v1::RecoverVaultRequest>,
    ) -> Result<Response<v1::RecoverVaultResponse>, Status> {
        require_own_user(&request, "add folders")?;
        let request = request.into_inner();
        let Opened {
            place,
            phrase,
            groups,
        } = open(request.vault.unwrap_or_default()).await?;
        let found = groups.into_iter().find(|it| it.summary.id == request.group);
        let found =
            found.ok_or_else(|| refused(reason::WRONG_RECOVERY, "This phrase does not open that group"))?;
        let addition = Addition {
            path: path_of(request.path),
            name: Some(request.name).filter(|name| !name.is_empty()),
            mode: Some(FolderMode::SendReceive),
            is_for_join: true,
            group: Some(found.archive.group()),
            ignore: Vec::new(),
            if_missing: IfMissing::Refuse,
            recovery_key: None,
        };
        let (device, recovering) = (self.device()?, self.device()?);
        let (folder, skipped_count) =
            detached(async move { recovering.recover(addition, (&place, phrase), found).await }).await?;
        Ok(Response::new(v1::RecoverVaultResponse {
            folder: Some(self.describe(&device, &folder, Some(&*folder.status().await))),
            skipped_count,
        }))
    }
}

impl Device {
    /// Also returns the number of events that could not be applied.
    async fn recover(
        self: &Arc<Self>,
        addition: Addition,
        access: (&Place, [u8; 32]),
        found: Found,
    ) -> Result<(Arc<Folder>, u64), FolderError> {
        let _changing = self.begin_change().await?;
        // Planning refuses a group that is synced already, which is the more useful answer.
        let is_synced = |folder: &Arc<Folder>| folder.last_status().engine.group == addition.group;
        if !self.folders().iter().any(is_synced) && block_in_place(|| has_entries(&addition.path)) {
            return admin::refused(format!(
                "{} is not empty; name a new directory",
                addition.path.display()
            ));
        }
        let (planned, had_state) = block_in_place(|| self.plan_addition(addition))?;
        let (settings, random) = (
            locked(&self.settings).clone(),
            identity::random32().map_err(failed)?,
        );
        let secret = if had_state || is_granted(self.hosts.id, &found.events) {
            random
        } else {
            self.hosts.secret
        };
        // No other folder takes over what a crash leaves under such a name.
        let state_dir = settings
            .folders
            .states
            .join(format!("recovered-{}", &blake3::hash(&random).to_hex()[..16]));
        make_private_dir(&state_dir)?;
        let plan = Plan::added(
            &settings,
            &Entry {
                state_dir: state_dir.clone(),
                ..planned.entry()
            },
            false,
        );
        let recovered = async {
            let skipped = block_in_place(|| build_state(&plan, secret, access, found))?;
            Ok((self.start_added(plan, false).await?.0, skipped))
        };
        recovered.await.inspect_err(|_| remove_state(&state_dir))
    }
}

fn failed(error: impl std::error::Error) -> FolderError {
    FolderError::Refused(error_chain(&error))
}

fn remove_state(dir: &Path) {
    if let Err(error) = std::fs::remove_dir_all(dir) {
        tracing::warn!(path = %dir.display(), %error, "Cannot delete the state of a failed recovery");
    }
}

fn is_granted(device: DeviceId, events: &[SignedEvent]) -> bool {
    let mut items = events
        .iter()
        .flat_map(|event| Body::from_bytes(&event.body))
        .flat_map(|body| body.items);
    items.any(|item| matches!(item, Item::Grant(grant) if grant.device == device))
}

/// Returns the number of events that could not be applied.
fn build_state(
    plan: &Plan,
    secret: [u8; 32],
    (place, phrase): (&Place, [u8; 32]),
    found: Found,
) -> Result<u64, FolderError> {
    let (
        Found {
            archive, mut events, ..
        },
        dir,
    ) = (found, plan.state_dir());
    if !events.iter().any(|it| it.id().as_group() == archive.group()) {
        return admin::refused("The vault has no backup yet, or the start of its history is lost".to_owned());
    }
    let config = EngineConfig::passive(
        secret,
        identity::random32().map_err(failed)?,
        plan.settings.name.clone(),
    );
    let store = Store::open(&dir.join(STORE)).map_err(failed)?;
    let (mut rebuilder, view) = (
        Rebuilder::new(config, Backup::empty(archive.group())),
        store.view().map_err(failed)?,
    );
    let skipped = replay(&mut rebuilder, (&store, &view), &mut events).map_err(failed)?;
    // Only an export has the files of an unfinished backup.
    let skipped = skipped + archive.upcoming().len() as u64;
    let write = |batch: Option<Batch>| match batch {
        _ if view.failed() => Err(failed(StoreError::Refused)),
        batch => batch
            .map_or(Ok(()), |batch| store.write(&batch.writes))
            .map_err(failed),
    };
    let Ok(batch) = rebuilder.recover(phrase, &place.location().encode(), clock::now(), &view) else {
        return admin::refused(
            "This phrase was replaced, so it makes no device an owner\nTo get the files that it opens: p2p_sync_daemon vault export".to_owned(),
        );
    };
    write(batch)?;
    write(rebuilder.finish(false, clock::now(), &view))?;
    match place.prepare(plan.path(), archive.group(), &secret) {
        // The files can be had without writing there. The status reports it if backups fail.
        Ok(_) | Err(LocationError::Io(..) | LocationError::Storage(_)) => {}
        Err(error) => return Err(failed(error)),
    }
    let setting = VaultSetting::stored(&view).ok_or_else(|| failed(StoreError::Refused))?;
    inherit(
        dir,
        &setting,
        &secret,
        (&place.site(None).map_err(failed)?, &archive),
    )
    .map_err(failed)?;
    credentials::store(dir, place).map_err(failed)?;
    identity::store(dir, secret).map_err(failed).map(|()| skipped)
}
