//! The RPCs of the vault.

use std::time::{Duration, SystemTime};

use p2p_sync_folder::error_chain;
use p2p_sync_proto::v1::vault_service_server::VaultService;
use p2p_sync_proto::{reason, v1};
use p2p_sync_vault::{Depth, Error, Location, Outcome, Prune};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::require_own_user;
use super::status::{from_error, invalid, refused};
use crate::sync::api::ControlError;
use crate::sync::health::{Health, VaultReport, VaultState};
use crate::sync::vault::{LocationError, Place, Request as Job, Vault};

/// The damaged objects that a response names.
const MAX_NAMED: usize = 100;
/// The lost versions that a response names.
const MAX_LOST: usize = 1000;

#[derive(Debug, Clone)]
pub(super) struct VaultRpcs {
    pub(super) client: LoopClient,
    /// `None` if the folder does not run.
    pub(super) running: Option<(Vault, Health)>,
}

impl VaultRpcs {
    fn vault(&self) -> Result<&Vault, Status> {
        self.running
            .as_ref()
            .map(|(vault, _)| vault)
            .ok_or_else(|| self.client.not_running())
    }

    fn report(&self) -> Result<VaultReport, Status> {
        self.vault()?.report().ok_or_else(no_vault)
    }

    async fn set(&self, location: Option<Vec<u8>>) -> Result<(), Status> {
        self.client.handle.set_vault(location).await?;
        self.client.refresh().await;
        Ok(())
    }

    /// Fails unless an owner can have a phrase that opens the vault.
    fn check_phrase(&self) -> Result<(), Status> {
        let recovery = self
            .running
            .as_ref()
            .and_then(|(_, health)| health.report().recovery.clone());
        if recovery.is_some_and(|it| !it.is_covered) {
            let message = "Only a recovery phrase opens a vault after all devices are lost, and no current owner has one";
            return Err(refused(reason::NO_RECOVERY, message));
        }
        Ok(())
    }

    /// Runs a job of the vault's task.
    async fn run<T>(&self, job: impl FnOnce(oneshot::Sender<Result<T, Error>>) -> Job) -> Result<T, Status> {
        self.client.refresh().await;
        // The task reads only the durable ledger.
        self.client.handle.wait_until_stored().await?;
        let result = self.vault()?.request(job).ok_or_else(no_vault)?.await;
        let location = self.report()?.location;
        result
            .unwrap_or(Err(Error::Cancelled))
            .map_err(|error| match error {
                Error::Offline => {
                    let why = match &location {
                        Location::Directory(path) => format!("its files are not in {}", path.display()),
                        Location::Bucket(address) => format!("{} cannot be reached", address.endpoint()),
                    };
                    refused(reason::VAULT_OFFLINE, format!("The vault is offline: {why}"))
                }
                Error::Cancelled => from_error(&ControlError::Stopping),
                Error::Refused(why) => refused(reason::VAULT_KEPT, why),
                error => refused(reason::VAULT_FAILED, error_chain(&error)),
            })
    }

    /// Returns the outcome of an update, the state that it left whatever has changed since, and the number of imported events.
    async fn update(&self, depth: Depth) -> Result<(Outcome, v1::Vault, u64), Status> {
        let (outcome, imported) = self.run(|reply| Job::Update(depth, reply)).await?;
        let mut report = self.report()?;
        report.state = match outcome.is_complete() {
            true => VaultState::Complete,
            false => VaultState::Incomplete(outcome.gap.clone()),
        };
        self.client.refresh().await;
        Ok((outcome, message(&report), imported))
    }
}

#[tonic::async_trait]
impl VaultService for VaultRpcs {
    async fn add_vault(
        &self,
        request: Request<v1::AddVaultRequest>,
    ) -> Result<Response<v1::AddVaultResponse>, Status> {
        require_own_user(&request, "add a vault")?;
        let v1::AddVaultRequest { location, bucket } = request.into_inner();
        let place = Place::parse(&location, bucket.unwrap_or_default().fields())
            .map_err(|error| location_status(&error))?;
        let location = place.location();
        let vault = self.vault()?.clone();
        if let Some(other) = vault.report().filter(|it| it.location != location) {
            let message = format!("This folder already has a vault in {}", other.location);
            return Err(refused(reason::HAS_VAULT, message));
        }
        self.client.refresh().await;
        let group = self
            .client
            .status()
            .engine
            .group
            .ok_or_else(|| from_error(&ControlError::NotReady))?;
        let access = self.client.handle.vault_access(group).await?;
        self.check_phrase()?;
        let prepared = tokio::task::spawn_blocking(move || vault.prepare(&place, group)).await;
        let prepared = prepared.map_err(|_| from_error(&ControlError::Stopping))?;
        let same_disk = prepared.map_err(|error| location_status(&error))?;
        self.vault()?.reopen();
        self.set(Some(location.encode())).await?;
        let device = self.client.status().engine.device;
        Ok(Response::new(v1::AddVaultResponse {
            phrase_obstacle: device.and_then(|me| access.phrase_gap(me)).unwrap_or_default(),
            vault: Some(message(&self.report()?)),
            phrase_creators: access
                .recovery_keys
                .into_iter()
                .map(|(_, creator)| creator)
                .collect(),
            same_disk,
        }))
    }

    async fn get_vault(
        &self,
        _: Request<v1::GetVaultRequest>,
    ) -> Result<Response<v1::GetVaultResponse>, Status> {
        let vault = self.vault()?.report().as_ref().map(message);
        Ok(Response::new(v1::GetVaultResponse { vault }))
    }

    async fn upload_vault(
        &self,
        _: Request<v1::UploadVaultRequest>,
    ) -> Result<Response<v1::UploadVaultResponse>, Status> {
        let (_, vault, imported) = self.update(Depth::Listing).await?;
        Ok(Response::new(v1::UploadVaultResponse {
            vault: Some(vault),
            imported,
        }))
    }

    async fn check_vault(
        &self,
        request: Request<v1::CheckVaultRequest>,
    ) -> Result<Response<v1::CheckVaultResponse>, Status> {
        let depth = if request.get_ref().read_data {
            Depth::Data
        } else {
            Depth::Log
        };
        let (outcome, vault, _) = self.update(depth).await?;
        let mut faults = outcome.faults;
        faults.sort_by_key(|fault| (!fault.is_unreported, fault.lost_chunks == 0));
        let damaged = faults.iter().take(MAX_NAMED).map(|fault| v1::DamagedObject {
            path: fault.object.to_string(),
            missing: fault.is_missing,
            lost_chunks: fault.lost_chunks,
        });
        Ok(Response::new(v1::CheckVaultResponse {
            vault: Some(vault),
            objects: outcome.objects,
            unreadable: outcome.unreadable,
            damaged_count: faults.iter().filter(|fault| fault.is_unreported).count() as u64,
            damaged: damaged.collect(),
        }))
    }

    async fn prune_vault(
        &self,
        request: Request<v1::PruneVaultRequest>,
    ) -> Result<Response<v1::PruneVaultResponse>, Status> {
        let v1::PruneVaultRequest { dry_run, keep_all } = request.into_inner();
        if dry_run && keep_all.is_some() {
            return Err(invalid(reason::INVALID_ARGUMENT, "A dry run changes no setting"));
        }
        let mode = if dry_run { Prune::DryRun } else { Prune::Now };
        let pruning = self.run(|reply| Job::Prune(mode, keep_all, reply)).await?;
        let due_at = SystemTime::now() + Duration::from_millis(pruning.wait_ms);
        Ok(Response::new(v1::PruneVaultResponse {
            deleted: pruning.deleted,
            retired: pruning.retired,
            due_at: (pruning.retired > 0).then(|| due_at.into()),
        }))
    }

    async fn forget_vault_object(
        &self,
        request: Request<v1::ForgetVaultObjectRequest>,
    ) -> Result<Response<v1::ForgetVaultObjectResponse>, Status> {
        let v1::ForgetVaultObjectRequest { path, dry_run } = request.into_inner();
        let losses = self.run(|reply| Job::Forget(path, dry_run, reply)).await?;
        let (is_pack, mut losses) = (losses.is_some(), losses.unwrap_or_default());
        losses.sort_by_key(|loss| !loss.is_current);
        let lost = losses.iter().take(MAX_LOST).map(|loss| v1::LostVersion {
            path: loss.path.as_bytes().to_vec(),
            saved_at: Some((SystemTime::UNIX_EPOCH + Duration::from_millis(loss.date_ms)).into()),
            current: loss.is_current,
        });
        Ok(Response::new(v1::ForgetVaultObjectResponse {
            is_pack,
            lost_count: losses.len() as u64,
            lost: lost.collect(),
        }))
    }

    async fn remove_vault(
        &self,
        _: Request<v1::RemoveVaultRequest>,
    ) -> Result<Response<v1::RemoveVaultResponse>, Status> {
        let location = message(&self.report()?).location;
        let unpurged = self.vault()?.has_pending_purges();
        self.set(None).await?;
        Ok(Response::new(v1::RemoveVaultResponse { location, unpurged }))
    }
}

pub(crate) fn location_status(error: &LocationError) -> Status {
    match error {
        LocationError::Storage(error) => refused(reason::VAULT_FAILED, error_chain(error)),
        error => invalid(reason::BAD_PATH, error.to_string()),
    }
}

fn no_vault() -> Status {
    refused(reason::NO_VAULT, "This folder has no vault on this device")
}

pub(super) fn message(report: &VaultReport) -> v1::Vault {
    let (location, endpoint) = match &report.location {
        Location::Bucket(address) => (address.to_string().into_bytes(), address.endpoint().to_owned()),
        directory => (directory.encode(), String::new()),
    };
    let writers = report.writers.iter().map(|(id, name, time)| v1::VaultWriter {
        id: id.to_hex(),
        name: name.clone(),
        uploaded_at: Some((*time).into()),
    });
    let mut vault = v1::Vault {
        location,
        endpoint,
        read_at: report.read_at.map(Into::into),
        writers: writers.collect(),
        waiting_count: report.waiting,
        locked_count: report.locked,
        added_at: Some(report.added_at.into()),
        complete_at: report.complete_at.map(Into::into),
        stale: report.is_stale(SystemTime::now()),
        size: report.size,
        missing_count: report.missing.0,
        missing: report
            .missing
            .1
            .iter()
            .map(|path| path.as_bytes().to_vec())
            .collect(),
        lack_of_space: report.lack_of_space.clone().unwrap_or_default(),
        skipped: report
            .skipped
            .iter()
            .map(|path| path.as_bytes().to_vec())
            .collect(),
        downloading: report.downloads.0,
        download_error: report.downloads.1.clone().unwrap_or_default(),
        damaged_count: report.damaged,
        prunable: report.prunable.clone().unwrap_or(0),
        prune_obstacle: report.prunable.clone().err().unwrap_or_default(),
        purge_obstacle: report.purge_obstacle.clone().unwrap_or_default(),
        ..v1::Vault::default()
    };
    match report.state.clone() {
        VaultState::Uploading(done, total) | VaultState::Checking(done, total) => {
            (vault.bytes_done, vault.bytes_total) = (done, total);
        }
        VaultState::Pending(Some(why))
        | VaultState::Incomplete(Some(why))
        | VaultState::Failed(why)
        | VaultState::Waiting(why) => {
            vault.reason = why;
        }
        VaultState::Offline(since) => vault.offline_since = Some(since.into()),
        _ => {}
    }
    vault.set_state(match report.state {
        VaultState::Complete => v1::VaultState::Complete,
        VaultState::Pending(_) => v1::VaultState::Pending,
        VaultState::Uploading(..) => v1::VaultState::Uploading,
        VaultState::Checking(..) => v1::VaultState::Checking,
        VaultState::Incomplete(_) => v1::VaultState::Incomplete,
        VaultState::Offline(_) => v1::VaultState::Offline,
        VaultState::Failed(_) => v1::VaultState::Failed,
        VaultState::Waiting(_) => v1::VaultState::Waiting,
    });
    vault
}
