//! `syncctl doctor`.

mod samba;

use std::fmt::Write as _;
use std::time::Duration;

use p2p_sync_proto::findings::{Kind, sort};
use p2p_sync_proto::v1::doctor_service_client::DoctorServiceClient;
use p2p_sync_proto::v1::{self, Finding, Severity};
use serde::Serialize;

use crate::client::Daemon;
use crate::exit::{Exit, Failure, SEE_LOG, Stop};
use crate::text::program;
use crate::text::{counted, or_null, prose};
use crate::ui::Ui;

/// The daemon gives up on a disk or an engine that does not respond well before this.
const TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Serialize)]
struct DoctorJson<'a> {
    schema: &'static str,
    healthy: bool,
    problems: u64,
    findings: Vec<FindingJson<'a>>,
}

#[derive(Debug, Serialize)]
struct FindingJson<'a> {
    check: &'a str,
    severity: &'static str,
    kind: &'static str,
    #[serde(serialize_with = "or_null")]
    code: &'a str,
    message: &'a str,
    #[serde(serialize_with = "or_null")]
    fix: &'a str,
}

pub(crate) async fn run(daemon: &Daemon, ui: &mut Ui<'_>) -> Result<(), Stop> {
    let call = async |channel| {
        DoctorServiceClient::new(channel)
            .run_checks(v1::RunChecksRequest {})
            .await
    };
    let (findings, exit) = match daemon.call_on(TIMEOUT, call).await {
        Ok(v1::RunChecksResponse { mut findings }) => {
            let samba = samba::findings(daemon).await;
            findings.retain(|known| {
                known.code.is_empty() || samba.iter().all(|finding| finding.code != known.code)
            });
            findings.extend(samba);
            (findings, Exit::No)
        }
        Err(failure) => (vec![unreachable(&failure)], failure.exit),
    };
    let errors = findings
        .iter()
        .filter(|finding| finding.severity() == Severity::Error)
        .count();
    let printed = ui.answer(&json(&findings, errors == 0), || render(&findings));
    if errors == 0 {
        return printed;
    }
    // Also if the reader has gone: the exit code is the result.
    let message = format!(
        "Found {}",
        counted(Kind::Problem.count(&findings), "problem", "problems")
    );
    Err(Failure::new(exit, "UNHEALTHY", message).into())
}

fn unreachable(failure: &Failure) -> Finding {
    Finding {
        check: "daemon".to_owned(),
        severity: Severity::Error.into(),
        code: failure.reason.clone(),
        message: failure.message.clone(),
        fix: failure.hint.clone().unwrap_or_else(|| SEE_LOG.to_owned()),
        actions: Vec::new(),
    }
}

fn json(findings: &[Finding], healthy: bool) -> DoctorJson<'_> {
    let problems = Kind::Problem.count(findings);
    let findings = findings.iter().map(|finding| FindingJson {
        check: &finding.check,
        severity: finding.severity().label(),
        kind: Kind::among(finding, findings).label(),
        code: &finding.code,
        message: &finding.message,
        fix: &finding.fix,
    });
    DoctorJson {
        schema: "p2psync.doctor/1",
        healthy,
        problems,
        findings: findings.collect(),
    }
}

fn render(findings: &[Finding]) -> String {
    let mut text = String::new();
    let mut findings = findings.to_vec();
    sort(&mut findings);
    for finding in &findings {
        let severity = match Kind::among(finding, &findings) {
            Kind::Recommendation => "advice",
            Kind::Information if finding.severity() >= Severity::Warning => "note",
            _ => finding.severity().label(),
        };
        let check = prose(&finding.check);
        let _ = writeln!(text, "{severity:<9}{check}: {}", prose(&finding.message));
        let fix = match &finding.actions[..] {
            [] => finding.fix.clone(),
            actions => program::with_actions("", actions),
        };
        for (number, line) in fix.lines().enumerate() {
            let label = if number == 0 { "fix:" } else { "" };
            let _ = writeln!(text, "{:9}{label:<6}{}", "", prose(line));
        }
    }
    let problems = counted(Kind::Problem.count(&findings), "problem", "problems");
    let advice = counted(
        Kind::Recommendation.count(&findings),
        "recommendation",
        "recommendations",
    );
    format!("{text}\n{problems}, {advice}\n")
}
