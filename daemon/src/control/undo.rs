//! The RPCs that undo changes: the restore of a mass change, and the override of a send-only folder.

use std::time::{Duration, UNIX_EPOCH};

use p2p_sync_core::engine::{RestoreOutcome, RestoreReport};
use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::v1::guard_service_server::GuardService;
use p2p_sync_proto::v1::undo_service_server::UndoService;
use p2p_sync_proto::v1::{self, UndoOutcome};
use tonic::{Request, Response, Status};

use super::client::LoopClient;
use super::convert::named;
use super::permission::Requirement;
use super::service::Rpcs;
use super::{history, mass_changes, modes, naming};
use crate::sync::api::UndoTarget;

/// Files in one message; with the longest paths it stays below gRPC's limit of 4 MiB.
const FILES_PER_MESSAGE: usize = 256;

#[tonic::async_trait]
impl GuardService for Rpcs {
    type RestoreChangesStream = history::Reply<v1::RestoreChangesResponse>;
    type OverrideChangesStream = history::Reply<v1::OverrideChangesResponse>;

    async fn restore_changes(
        &self,
        request: Request<v1::RestoreChangesRequest>,
    ) -> Result<Response<Self::RestoreChangesStream>, Status> {
        let request = request.into_inner();
        self.undo
            .restore_and_report(&request.device, None, request.dry_run)
            .await
    }

    async fn override_changes(
        &self,
        request: Request<v1::OverrideChangesRequest>,
    ) -> Result<Response<Self::OverrideChangesStream>, Status> {
        let dry_run = request.into_inner().dry_run;
        let report = self.client.handle.override_group(dry_run).await;
        let report = self.client.explain(&Requirement::write(), report)?;
        let count = report.len().div_ceil(FILES_PER_MESSAGE);
        let mut paths = report.into_iter().map(modes::overridden);
        let parts = (0..count).map(move |_| v1::OverrideChangesResponse {
            paths: paths.by_ref().take(FILES_PER_MESSAGE).collect(),
        });
        Ok(Response::new(Box::pin(tokio_stream::iter(parts.map(Ok)))))
    }

    async fn resolve_leftovers(
        &self,
        request: Request<v1::ResolveLeftoversRequest>,
    ) -> Result<Response<v1::ResolveLeftoversResponse>, Status> {
        let v1::ResolveLeftoversRequest { keep, dry_run } = request.into_inner();
        let resolved = if dry_run {
            0
        } else {
            let resolved = self.client.handle.resolve_leftovers(keep).await;
            self.client.explain(&Requirement::write(), resolved)?
        };
        let (paths, total) = self.client.handle.leftovers().await?;
        let paths = paths.iter().map(|path| path.as_bytes().to_vec()).collect();
        Ok(Response::new(v1::ResolveLeftoversResponse {
            resolved,
            paths,
            total,
        }))
    }
}

/// Finds, previews and restores mass changes.
#[derive(Debug, Clone)]
pub(super) struct UndoRpcs(pub(super) LoopClient);

#[tonic::async_trait]
impl UndoService for UndoRpcs {
    type RestoreChangesInStream = history::Reply<v1::RestoreChangesResponse>;

    async fn restore_changes_in(
        &self,
        request: Request<v1::RestoreChangesInRequest>,
    ) -> Result<Response<Self::RestoreChangesInStream>, Status> {
        let request = request.into_inner();
        let within = RelPath::parse(request.path)
            .map_err(|error| Status::invalid_argument(format!("Invalid path: {error}")))?;
        self.restore_and_report(&request.device, Some(within), request.dry_run)
            .await
    }
}

impl UndoRpcs {
    async fn restore_and_report(
        &self,
        name: &str,
        within: Option<RelPath>,
        dry_run: bool,
    ) -> Result<Response<history::Reply<v1::RestoreChangesResponse>>, Status> {
        let (device, report) = self.undo_named(name, within.clone(), dry_run).await?;
        if let Some(dir) = within.filter(|_| report.is_empty()) {
            return Err(Status::invalid_argument(format!(
                "The change has no files to restore in {dir}"
            )));
        }
        let device = device.map(|device| named(device, &self.0.status()));
        let count = report.len().div_ceil(FILES_PER_MESSAGE).max(1);
        let mut files = report.into_iter().map(to_proto);
        let parts = (0..count).map(move |_| v1::RestoreChangesResponse {
            files: files.by_ref().take(FILES_PER_MESSAGE).collect(),
            device: device.clone(),
        });
        Ok(Response::new(Box::pin(tokio_stream::iter(parts.map(Ok)))))
    }

    /// Returns the device that an answer is about; `None` for the deletions held by the local guard.
    pub(super) async fn questioned_device(&self, name: &str) -> Result<Option<DeviceId>, Status> {
        if name.is_empty() {
            mass_changes::only_device(&self.0.status().engine)
        } else {
            naming::device(name, &self.0.members().await?).map(Some)
        }
    }

    /// Adds the details of the held mass changes, and the applied ones.
    pub(super) fn add_mass_changes(&self, status: &mut v1::Status) {
        let (Some(folder), Ok(versions)) = (&mut status.folder, self.0.old_versions()) else {
            return;
        };
        for report in versions.mass_changes() {
            let change = v1::MassChange {
                device: Some(named(report.device, &self.0.status())),
                count: report.counts.deletions + report.counts.rewrites,
                examples: Vec::new(),
                deletions: report.counts.deletions,
                rewrites: report.counts.rewrites,
                held: report.held,
                directory: report
                    .directory
                    .map(|dir| dir.as_bytes().to_vec())
                    .unwrap_or_default(),
                change: report.listed.map(|(id, _)| id),
                time: report
                    .listed
                    .and_then(|(_, ms)| UNIX_EPOCH.checked_add(Duration::from_millis(ms)))
                    .map(Into::into),
            };
            if report.listed.is_some() {
                folder.applied_mass_changes.push(change);
            } else if let Some(held) = folder
                .mass_changes
                .iter_mut()
                .find(|it| it.device == change.device)
            {
                *held = v1::MassChange {
                    examples: std::mem::take(&mut held.examples),
                    ..change
                };
            }
        }
    }

    /// Previews or runs the restore of a device's held changes, or of the listed change `DEVICE@NUMBER`.
    async fn undo_named(
        &self,
        name: &str,
        within: Option<RelPath>,
        dry_run: bool,
    ) -> Result<(Option<DeviceId>, RestoreReport), Status> {
        let listed = name
            .rsplit_once('@')
            .and_then(|(device, id)| Some((device, id.parse().ok()?)));
        let (device, listed) = match listed {
            Some((name, id)) => (Some(naming::device(name, &self.0.members().await?)?), Some(id)),
            None => (self.questioned_device(name).await?, None),
        };
        if device.is_none() && within.is_some() {
            return Err(Status::invalid_argument(
                "Only a published mass change can be restored in part; name its device as the status does",
            ));
        }
        if let Some(device) = device.filter(|_| !dry_run) {
            self.0.history()?.rewinder.spare_downloads(device, listed).await?;
        }
        let target = device.map(|device| UndoTarget {
            device,
            listed,
            within,
        });
        // There is no time limit, because a restore includes the transfer of the files.
        let report = match dry_run {
            true => self.0.handle.preview_undo(target).await,
            false => self.0.handle.undo(target).await,
        };
        Ok((device, self.0.explain(&Requirement::write(), report)?))
    }
}

fn to_proto((path, outcome): (RelPath, RestoreOutcome)) -> v1::RestoredFile {
    let mut reason = String::new();
    let outcome = match outcome {
        RestoreOutcome::Undeleted => UndoOutcome::Undeleted,
        RestoreOutcome::Reverted => UndoOutcome::Reverted,
        RestoreOutcome::Earlier => {
            "its last version is gone, so it gets the nearest earlier one".clone_into(&mut reason);
            UndoOutcome::Reverted
        }
        RestoreOutcome::KeptBoth => UndoOutcome::KeptBoth,
        RestoreOutcome::Superseded => UndoOutcome::Superseded,
        RestoreOutcome::Moved(to) => {
            reason = format!("moved to {to}");
            UndoOutcome::Superseded
        }
        RestoreOutcome::Ignored => {
            "ignored on this device; undo it on another one".clone_into(&mut reason);
            UndoOutcome::Superseded
        }
        RestoreOutcome::Unrelated => UndoOutcome::Unrelated,
        RestoreOutcome::Failed(failure) => {
            reason = failure.to_string();
            UndoOutcome::Failed
        }
    };
    v1::RestoredFile {
        path: path.as_bytes().to_vec(),
        outcome: outcome.into(),
        reason,
    }
}
