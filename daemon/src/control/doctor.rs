//! The list of findings behind `status`, `doctor`, the web UI and the metrics. `machine`, `group` and `vault` hold the checks.

mod group;
mod machine;
#[cfg(test)]
mod tests;
mod vault;

use std::sync::atomic::Ordering;
use std::time::{Duration, SystemTime};

use p2p_sync_core::engine::SEND_ONLY_DIFFERS;
use p2p_sync_proto::findings::{Code, of_warning, sort};
use p2p_sync_proto::v1::doctor_service_server::DoctorService;
use p2p_sync_proto::v1::overview_service_server::OverviewService;
use p2p_sync_proto::v1::{self, Finding, Severity};
use tonic::{Request, Response, Status};

use super::health::peer_list;
use super::service::Rpcs;
use crate::sync::api::StatusSnapshot;
use crate::sync::api::Warning;
use crate::sync::health::{Disk, Report};

/// How long the event loop may take to publish its status; `syncctl` waits 15 s for all checks.
const ENGINE_TIMEOUT: Duration = Duration::from_secs(8);

#[tonic::async_trait]
impl DoctorService for Rpcs {
    async fn run_checks(
        &self,
        _request: Request<v1::RunChecksRequest>,
    ) -> Result<Response<v1::RunChecksResponse>, Status> {
        let is_hung = tokio::time::timeout(ENGINE_TIMEOUT, self.wait_for_status())
            .await
            .is_err();
        let (mut findings, _) = self.findings().await;
        let report = self.health_report();
        if report.is_live && report.vault.is_none() {
            findings.push(Check("vault").skipped("This folder is not backed up to a vault"));
        }
        findings.extend(
            is_hung.then(|| Check("daemon").error(Code::NOT_RESPONDING, "The sync engine does not respond")),
        );
        Ok(Response::new(v1::RunChecksResponse { findings }))
    }
}

#[tonic::async_trait]
impl OverviewService for Rpcs {
    async fn get_overview(
        &self,
        _request: Request<v1::GetOverviewRequest>,
    ) -> Result<Response<v1::GetOverviewResponse>, Status> {
        let ((mut findings, disks), report) = (self.findings().await, self.health_report());
        sort(&mut findings);
        let peers = report.devices.iter().map(|(id, device)| v1::PeerDetails {
            device_id: id.to_hex(),
            paused: report.paused.contains_key(id),
            paused_until: report.paused.get(id).copied().flatten().map(Into::into),
            folder_blocked: device.identity.is_blocked,
            online_elsewhere: report.online_elsewhere.contains(id),
            folder_paused: device.identity.is_paused,
            version: device.contact.version.clone(),
            last_address: device.contact.address.clone(),
            omitted_files: device.contact.omitted.map(|(files, _)| files),
            omitted_bytes: device.contact.omitted.map_or(0, |(_, bytes)| bytes),
            listen_address: device
                .identity
                .address
                .as_ref()
                .map(ToString::to_string)
                .unwrap_or_default(),
            bytes_in: device.traffic.download.load(Ordering::Relaxed),
            bytes_out: device.traffic.upload.load(Ordering::Relaxed),
        });
        Ok(Response::new(v1::GetOverviewResponse {
            findings,
            reverted_edits: report
                .reverted_edits
                .iter()
                .map(|path| path.as_bytes().to_vec())
                .collect(),
            peers: peers.collect(),
            free_bytes: disks
                .first()
                .and_then(|disk| disk.space.as_ref().ok())
                .filter(|space| space.total > 0)
                .map(|space| space.free),
            last_scan: report.last_scan.map(Into::into),
        }))
    }
}

impl Rpcs {
    async fn findings(&self) -> (Vec<Finding>, Vec<Disk>) {
        let snapshot = self.client.status().clone();
        let disks = match snapshot.ejection() {
            None => self.health.disks().await.into(),
            Some(_) => Vec::new(),
        };
        (findings(&snapshot, &self.health_report(), &disks), disks)
    }
}

/// Runs all checks, and appends the status warnings that they do not cover.
pub(super) fn findings(snapshot: &StatusSnapshot, report: &Report, disks: &[Disk]) -> Vec<Finding> {
    let status = snapshot.to_proto();
    if snapshot.ejection().is_some() {
        return status.warnings.iter().map(of_warning).collect();
    }
    let mut findings = vec![machine::daemon(&status, snapshot)];
    let needed = [snapshot.engine.bytes_needed, 0];
    findings.extend(
        disks
            .iter()
            .zip(needed)
            .map(|(disk, needed)| machine::disk(disk, needed)),
    );
    if report.is_live {
        // A folder that has failed detects nothing.
        if status
            .folder
            .iter()
            .all(|it| it.state() != v1::FolderState::Failed)
        {
            findings.push(machine::watches(snapshot.watcher_degraded.as_deref()));
        }
        findings.push(machine::port(
            &report.ports,
            &snapshot.listen,
            report.listen_error.as_deref(),
        ));
        findings.extend(group::peers(&status, &peer_list(snapshot, report), report));
        findings.extend(group::paused_elsewhere(snapshot, report));
        findings.extend(group::blocked_elsewhere(snapshot, report));
        findings.extend(group::locking(snapshot, report));
        findings.push(group::clock(snapshot, report, SystemTime::now()));
        findings.push(group::recovery(
            snapshot.engine.recovery_unread,
            report.recovery.as_ref(),
        ));
        if let Some(it) = &report.vault {
            findings.extend(vault::check(it, &status.warnings, SystemTime::now()));
        }
    } else {
        let checks = ["watches", "port", "peers", "voters", "clock", "recovery"];
        findings.extend(checks.map(|check| Check(check).skipped("Sync is not running")));
    }
    findings.extend(group::reverted_edits(&report.reverted_edits));
    add_other_warnings(&mut findings, status.warnings);
    merge_differences(&mut findings, snapshot);
    merge_lost_save(&mut findings);
    findings
}

/// A save that lost to a lock is one of the conflicts.
fn merge_lost_save(findings: &mut Vec<Finding>) {
    let position = |code: Code| findings.iter().position(|it| it.code == code);
    if let (Some(save), Some(all)) = (position(Code::SAVED_UNDER_LOCK), position(Code::CONFLICTS)) {
        findings[all].message = format!("{}. {}", findings[save].message, findings[all].message);
        findings.remove(save);
    }
}

/// The paths in which a send-only folder differs are stuck too. If no others are, that is one problem.
fn merge_differences(findings: &mut Vec<Finding>, snapshot: &StatusSnapshot) {
    let engine = &snapshot.engine;
    let is_one_cause = snapshot.unreadable_count == 0
        && (1..=snapshot.differing_paths()).contains(&engine.stuck_count)
        && engine.stuck.iter().all(|(_, reason)| reason == SEND_ONLY_DIFFERS);
    if is_one_cause && let Some(differs) = findings.iter_mut().find(|it| it.code == Code::SEND_ONLY_DIFFERS) {
        differs.set_severity(Severity::Error);
        findings.retain(|it| it.code != Code::PATH_STUCK);
    }
}

/// Appends the status warnings whose codes no check has reported.
fn add_other_warnings(findings: &mut Vec<Finding>, mut warnings: Vec<v1::Warning>) {
    warnings.retain(|warning| findings.iter().all(|finding| finding.code != warning.code));
    findings.extend(warnings.iter().map(of_warning));
}

/// Builds the findings of the check with this name.
#[derive(Debug, Clone, Copy)]
struct Check(&'static str);

impl Check {
    fn ok(self, message: impl Into<String>) -> Finding {
        self.plain(Severity::Ok, message.into())
    }

    fn skipped(self, message: impl Into<String>) -> Finding {
        self.plain(Severity::Skipped, message.into())
    }

    fn warning(self, code: Code, message: impl Into<String>) -> Finding {
        self.report(Severity::Warning, &Warning::new(code, message))
    }

    fn error(self, code: Code, message: impl Into<String>) -> Finding {
        self.report(Severity::Error, &Warning::new(code, message))
    }

    fn report(self, severity: Severity, warning: &Warning) -> Finding {
        Finding {
            check: self.0.to_owned(),
            severity: severity.into(),
            ..of_warning(&warning.to_proto())
        }
    }

    fn plain(self, severity: Severity, message: String) -> Finding {
        Finding {
            check: self.0.to_owned(),
            severity: severity.into(),
            message,
            ..Finding::default()
        }
    }
}
