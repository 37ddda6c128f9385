//! The RPC behind `syncctl doctor`. It gathers the facts; `machine` and `group` judge them.

mod group;
mod machine;
#[cfg(test)]
mod tests;

use std::time::{Duration, SystemTime};

use p2p_sync_daemon_api::status::split_advice;
use p2p_sync_proto::v1::doctor_service_server::DoctorService;
use p2p_sync_proto::v1::lock_service_server::LockService as _;
use p2p_sync_proto::v1::{self, Finding, Severity};
use tonic::{Request, Response, Status};

use super::health::peer_list;
use super::service::Rpcs;
use crate::sync::api::Warning;

/// How long the event loop may take to list the voters; `syncctl` waits 15 s for all checks.
const VOTERS_TIMEOUT: Duration = Duration::from_secs(8);
/// Status warnings that mean that some changes do not sync until the user acts.
const BLOCKING: &[&str] = &[
    "DAMAGE_UNREPAIRED",
    "DATABASE_REBUILDING",
    "DELETIONS_HELD",
    "GROUP_RULES_MISSING",
    "JOIN_FAILED",
    "JOIN_HELD",
    "MASS_CHANGES",
    "PATH_STUCK",
    "SAMBA_BRIDGE_DOWN",
    "STATE_LOST",
    "STATE_OLD",
];

#[tonic::async_trait]
impl DoctorService for Rpcs {
    async fn run_checks(
        &self,
        _request: Request<v1::RunChecksRequest>,
    ) -> Result<Response<v1::RunChecksResponse>, Status> {
        self.refresh().await;
        let snapshot = self.backend.status.borrow().clone();
        let (status, report) = (snapshot.to_proto(), self.health_report());
        let mut findings = Vec::new();
        if snapshot.ejection().is_some() {
            add_other_warnings(&mut findings, snapshot.all_warnings());
            return Ok(Response::new(v1::RunChecksResponse { findings }));
        }
        findings.push(machine::daemon(&status));
        let mut ports = Vec::new();
        if let Some(health) = &self.health {
            ports.clone_from(&health.lock().ports);
            let [folder, state] = health.disks().await;
            findings.push(machine::disk(&folder, snapshot.engine.bytes_needed));
            findings.push(machine::disk(&state, 0));
        }
        if report.is_live {
            findings.push(machine::watches(snapshot.watcher_degraded.as_deref()));
            findings.push(machine::port(
                &ports,
                &snapshot.listen,
                report.listen_error.as_deref(),
            ));
            findings.extend(group::peers(&status, &peer_list(&snapshot, &report)));
            findings.push(self.check_voters(&status).await);
            findings.push(group::clock(&snapshot, &report, SystemTime::now()));
            findings.push(group::recovery(snapshot.engine.recovery_unread));
        } else {
            let checks = ["watches", "port", "peers", "voters", "clock", "recovery"];
            findings.extend(checks.map(|check| Check(check).skipped("Sync is not running")));
        }
        add_other_warnings(&mut findings, snapshot.all_warnings());
        Ok(Response::new(v1::RunChecksResponse { findings }))
    }
}

impl Rpcs {
    async fn check_voters(&self, status: &v1::Status) -> Finding {
        let check = Check("voters");
        if status.role() == v1::Role::Unspecified {
            return check.skipped("This device is not in a group");
        }
        let listing = self.list_voters(Request::new(v1::ListVotersRequest {}));
        match tokio::time::timeout(VOTERS_TIMEOUT, listing).await {
            Ok(Ok(list)) => group::voters(&list.into_inner().voters),
            Ok(Err(refusal)) => check.skipped(refusal.message()),
            Err(_) => Check("daemon").error(
                "NOT_RESPONDING",
                "The sync engine does not respond",
                "check the disk and the log; if this lasts, restart the daemon",
            ),
        }
    }
}

/// Appends the status warnings whose codes no check has reported.
fn add_other_warnings(findings: &mut Vec<Finding>, mut warnings: Vec<Warning>) {
    warnings.retain(|warning| findings.iter().all(|finding| finding.code != warning.code));
    findings.extend(warnings.into_iter().map(|Warning { code, message }| {
        let (message, fix) = match code {
            "PATH_STUCK" => (message, "list the paths and causes: syncctl status".to_owned()),
            _ => split_advice(code, &message),
        };
        if BLOCKING.contains(&code) {
            Check("status").error(code, message, fix)
        } else {
            Check("status").warning(code, message, fix)
        }
    }));
}

/// Builds the findings of the check with this name.
#[derive(Debug, Clone, Copy)]
struct Check(&'static str);

impl Check {
    fn ok(self, message: impl Into<String>) -> Finding {
        self.finding(Severity::Ok, "", message.into(), String::new())
    }

    fn skipped(self, message: impl Into<String>) -> Finding {
        self.finding(Severity::Skipped, "", message.into(), String::new())
    }

    fn warning(self, code: &str, message: impl Into<String>, fix: impl Into<String>) -> Finding {
        self.finding(Severity::Warning, code, message.into(), fix.into())
    }

    fn error(self, code: &str, message: impl Into<String>, fix: impl Into<String>) -> Finding {
        self.finding(Severity::Error, code, message.into(), fix.into())
    }

    fn finding(self, severity: Severity, code: &str, message: String, fix: String) -> Finding {
        Finding {
            check: self.0.to_owned(),
            severity: severity.into(),
            code: code.to_owned(),
            message,
            fix,
        }
    }
}
