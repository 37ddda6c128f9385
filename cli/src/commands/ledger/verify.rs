//! `syncctl ledger verify`.

use std::time::Duration;

use p2p_sync_proto::v1;
use serde::Serialize;
use tokio::time::Instant;

use crate::client::{Daemon, time_is_up};
use crate::exit::{Exit, Failure, Stop};
use crate::text::{counted, number, prose};
use crate::ui::Ui;
use crate::view::{DeviceJson, device_text};

/// The time between two reports of progress.
const PROGRESS: Duration = Duration::from_secs(10);

#[derive(Debug, Serialize)]
struct VerifyJson {
    schema: &'static str,
    group: String,
    mode: &'static str,
    ok: bool,
    events: u64,
    devices: u32,
    faults_total: u64,
    faults: Vec<FaultJson>,
}

#[derive(Debug, Serialize)]
struct FaultJson {
    device: DeviceJson,
    seq: u64,
    problem: String,
}

pub(super) async fn run(daemon: &Daemon, ui: &mut Ui<'_>, fast: bool) -> Result<(), Stop> {
    let started = Instant::now();
    let limit = daemon.global.timeout;
    let check = check(daemon, ui, fast);
    let checked = match limit {
        Some(limit) => tokio::time::timeout(limit, check)
            .await
            .unwrap_or_else(|_| Err(time_is_up(limit).into())),
        None => check.await,
    };
    let (last, faults) = checked?;
    let json = VerifyJson {
        schema: "p2psync.ledger_verify/1",
        group: last.group_id.clone(),
        mode: if fast { "fast" } else { "full" },
        ok: last.faults_total == 0,
        events: last.checked,
        devices: last.devices,
        faults_total: last.faults_total,
        faults: faults.iter().map(fault).collect(),
    };
    let took = started.elapsed();
    ui.answer(&json, || render(&last, &faults, fast, took))?;
    if last.faults_total == 0 {
        return Ok(());
    }
    let text = format!(
        "The ledger is damaged: {}",
        counted(last.faults_total, "error", "errors")
    );
    Err(Failure::new(Exit::Data, "LEDGER_DAMAGED", text)
        .hint("check the disk; a reinstalled device gets the ledger from the others")
        .into())
}

async fn check(
    daemon: &Daemon,
    ui: &mut Ui<'_>,
    fast: bool,
) -> Result<(v1::VerifyLedgerResponse, Vec<v1::LedgerFault>), Stop> {
    let mut client = daemon.ledger().await?;
    let request = v1::VerifyLedgerRequest { fast };
    let mut steps = client.verify_ledger(request).await?.into_inner();
    let mut faults = Vec::new();
    let mut reported_at = Instant::now();
    while let Some(mut step) = steps.message().await? {
        faults.append(&mut step.faults);
        if step.done {
            return Ok((step, faults));
        }
        if reported_at.elapsed() >= PROGRESS && !ui.json {
            reported_at = Instant::now();
            let (checked, total) = (number(step.checked), number(step.total));
            // Nothing is left to do if stderr is gone.
            let _ = writeln!(ui.err, "Checked {checked} of {total} events");
        }
    }
    Err(Failure::stream_ended().into())
}

fn fault(fault: &v1::LedgerFault) -> FaultJson {
    FaultJson {
        device: fault.device.clone().unwrap_or_default().into(),
        seq: fault.seq,
        problem: fault.problem.clone(),
    }
}

fn render(last: &v1::VerifyLedgerResponse, faults: &[v1::LedgerFault], fast: bool, took: Duration) -> String {
    let mut text = format!(
        "Checked {} from {} in {:.1}s: ",
        counted(last.checked, "event", "events"),
        counted(last.devices.into(), "device", "devices"),
        took.as_secs_f64()
    );
    if faults.is_empty() {
        text.push_str(if fast {
            "no errors in the hash chains\n"
        } else {
            "no errors\n"
        });
        return text;
    }
    text.push_str(&format!("{}\n", counted(last.faults_total, "error", "errors")));
    for fault in faults {
        let device = fault.device.as_ref().map(device_text).unwrap_or_default();
        let problem = prose(&fault.problem);
        text.push_str(&format!("{device}:{}  {problem}\n", fault.seq));
    }
    let hidden = last.faults_total.saturating_sub(faults.len() as u64);
    if hidden > 0 {
        text.push_str(&format!("and {} more\n", number(hidden)));
    }
    text
}
