//! Checks that involve the group: connections, lock voters, clocks and the recovery phrase.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use p2p_sync_core::engine::RecoveryStatus;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_proto::action::advice;
use p2p_sync_proto::findings::{Code, of_warning};
use p2p_sync_proto::v1::Severity;
use p2p_sync_proto::v1::{self, Finding, PeerState, RelayState};
use p2p_sync_proto::words::zoned_time;
use p2p_sync_proto::words::{counted, device_text, listed, span};

use super::Check;
use crate::control::convert::named;
use crate::sync::api::StatusSnapshot;
use crate::sync::api::other_members;
use crate::sync::api::{Warning, warning};
use crate::sync::health::{PausedDevices, Report, VaultReport};
use p2p_sync_daemon_support::address::host_port;

/// A smaller difference between clocks is not worth reporting.
const MAX_CLOCK_LEAD: Duration = Duration::from_secs(5 * 60);
/// 2025-01-01, before the first release. An earlier time means that the clock was never set.
const EARLIEST_TIME: Duration = Duration::from_secs(1_735_689_600);

pub(super) fn peers(status: &v1::Status, list: &v1::ListPeersResponse, report: &Report) -> Vec<Finding> {
    let paused = &report.paused;
    let check = Check("peers");
    if status.role() == v1::Role::Unspecified {
        return vec![check.skipped("This device is not in a group")];
    }
    let v1::PeerCounts { total, connected } = status.peers.unwrap_or_default();
    let offline = list
        .peers
        .iter()
        .filter(|peer| peer.state() == PeerState::Disconnected);
    let mut findings = vec![match (total, connected) {
        (0, _) if status.has_warning(Code::JOIN_QUEUED) => check.skipped("The folder has not joined yet"),
        (0, _) => check.ok("The folder is not shared yet"),
        (_, 0) if offline.clone().all(|peer| is_paused(peer, paused)) => {
            check.skipped("All other devices are paused")
        }
        (_, 0) if report.vault.as_ref().is_some_and(VaultReport::is_shared) => {
            check.ok("No other device is connected; changes go through the vault")
        }
        (_, 0) => {
            // Devices are switched off every day. It is an error once all have been absent for `[notify] absent_after`.
            let absent = status.warnings.iter().filter(|it| it.code == Code::DEVICE_ABSENT);
            let is_cut_off =
                absent.count() >= offline.clone().filter(|peer| !is_paused(peer, paused)).count();
            let report_as = if is_cut_off { Check::error } else { Check::warning };
            report_as(
                check,
                Code::ALL_PEERS_OFFLINE,
                format!(
                    "No other device is connected, so changes stay on this one: {}",
                    listed(offline.map(|peer| with_absence(peer, report)).collect()).unwrap_or_default()
                ),
            )
        }
        _ => check.ok(format!(
            "{connected} of {} connected",
            counted(total.into(), "other device", "other devices")
        )),
    }];
    for relay in list
        .relays
        .iter()
        .filter(|relay| relay.state() == RelayState::Down)
    {
        let message = match &relay.last_error {
            Some(error) => format!("Cannot reach the relay {}", error.message),
            None => {
                let address = relay.address.parse().map(|address| host_port(&address));
                format!("The relay {} grants no reservation", address.unwrap_or_default())
            }
        };
        findings.push(check.warning(Code::RELAY_DOWN, message));
    }
    for warning in status
        .warnings
        .iter()
        .filter(|warning| warning.code == Code::DEVICE_ABSENT)
    {
        findings.push(Finding {
            check: check.0.to_owned(),
            ..of_warning(warning)
        });
    }
    findings
}

/// Names the members that have paused this folder. They may look up to date, but have unpublished changes.
pub(super) fn paused_elsewhere(snapshot: &StatusSnapshot, report: &Report) -> Option<Finding> {
    let paused = report
        .devices
        .iter()
        .filter(|(_, device)| device.identity.is_paused);
    let names = listed(paused.map(|(id, _)| device_text(&named(*id, snapshot))).collect())?;
    Some(Check("peers").warning(
        Code::PAUSED_ELSEWHERE,
        format!("The folder is paused on {names}, so changes made there do not arrive"),
    ))
}

pub(super) fn blocked_elsewhere(snapshot: &StatusSnapshot, report: &Report) -> Option<Finding> {
    let blocked = report
        .devices
        .iter()
        .filter(|(_, device)| device.identity.is_blocked);
    // A mass change is a question on every device, and is already listed here.
    let blocked = blocked.filter(|_| snapshot.engine.mass_changes.is_empty());
    let names = listed(
        blocked
            .map(|(id, _)| device_text(&named(*id, snapshot)))
            .collect(),
    )?;
    Some(Check("peers").warning(
        Code::BLOCKED_ELSEWHERE,
        format!("The folder needs attention on {names}, so some changes do not sync there"),
    ))
}

fn is_paused(peer: &v1::Peer, paused: &PausedDevices) -> bool {
    paused
        .keys()
        .any(|id| peer.device.iter().any(|device| device.id == id.to_hex()))
}

fn with_absence(peer: &v1::Peer, report: &Report) -> String {
    let name = name(peer.device.as_ref());
    if is_paused(peer, &report.paused) {
        return format!("{name} is paused");
    }
    if report
        .online_elsewhere
        .iter()
        .any(|id| peer.device.iter().any(|device| device.id == id.to_hex()))
    {
        return format!("{name} is connected only in other folders");
    }
    match peer.health.as_ref().and_then(|health| health.last_seen) {
        Some(time) => format!("{name} has been offline since {}", zoned_time(time)),
        None => format!("{name} is offline"),
    }
}

fn name(device: Option<&v1::Device>) -> String {
    device.map(device_text).unwrap_or_default()
}

/// Adds `LOCKS_BLOCKED` if the missing voters stop work, or cannot return.
pub(super) fn locking(snapshot: &StatusSnapshot, report: &Report) -> Vec<Finding> {
    if snapshot.engine.role.is_none() || report.voters.is_empty() {
        return vec![Check("voters").skipped("This device is not in a group")];
    }
    let all = report.voters.iter().map(|voter| v1::Voter {
        device: Some(crate::control::convert::device(voter.device, &voter.name)),
        reachable: voter.is_online,
        removed: !voter.is_member,
    });
    let finding = voters(&all.collect::<Vec<_>>());
    let members = report.voters.iter().filter(|voter| voter.is_member).count();
    let consequence = if members <= report.voters.len() / 2 {
        "An owner must choose other devices to grant locks"
    } else if report.lacks_required_locks {
        "Files that require a lock cannot be edited until then"
    } else if finding.code == Code::LOCKS_UNAVAILABLE
        && report.vault.as_ref().is_some_and(VaultReport::is_shared)
        && other_members(&snapshot.engine).all(|peer| !peer.connected)
    {
        return vec![Check("voters").skipped(finding.message)];
    } else {
        return vec![finding];
    };
    let message = format!("{}. {consequence}", finding.message);
    vec![Check("voters").error(Code::LOCKS_BLOCKED, message), finding]
}

pub(super) fn voters(voters: &[v1::Voter]) -> Finding {
    let check = Check("voters");
    let is_available = |voter: &&v1::Voter| voter.reachable && !voter.removed;
    let available = voters.iter().filter(is_available).count();
    let names = |wanted: &dyn Fn(&&v1::Voter) -> bool| {
        listed(
            voters
                .iter()
                .filter(wanted)
                .map(|voter| name(voter.device.as_ref()))
                .collect(),
        )
    };
    let count = format!(
        "{available} of {} online",
        counted(
            voters.len() as u64,
            "device that grants locks is",
            "devices that grant locks are"
        )
    );
    if available <= voters.len() / 2 {
        let remaining = voters.iter().filter(|voter| !voter.removed).count();
        let message = if remaining <= voters.len() / 2 {
            format!(
                "Files cannot be locked since the removal of {}",
                names(&|voter| voter.removed).unwrap_or_default()
            )
        } else {
            let offline = voters.iter().filter(|voter| !voter.reachable && !voter.removed);
            let offline: Vec<_> = offline.map(|voter| name(voter.device.as_ref())).collect();
            match voters.len() / 2 + 1 - available {
                1 => format!(
                    "Files cannot be locked until {} is connected",
                    offline.join(" or ")
                ),
                more => format!(
                    "Files cannot be locked until {more} of {} are connected",
                    offline.join(", ")
                ),
            }
        };
        check.warning(Code::LOCKS_UNAVAILABLE, message)
    } else if let Some(removed) = names(&|voter| voter.removed) {
        check.warning(
            Code::VOTER_REMOVED,
            format!("Locking works, but a removed device is still among those that grant locks: {removed}"),
        )
    } else {
        check.ok(count)
    }
}

/// Only a clock that is behind another can be detected: an old event may simply have been written long ago.
pub(super) fn clock(snapshot: &StatusSnapshot, report: &Report, now: SystemTime) -> Finding {
    let check = Check("clock");
    let report_as = |severity, warning: Warning, on: &str| {
        let fix = advice(format!(
            "enable time synchronisation on {on}: sudo timedatectl set-ntp true"
        ));
        check.report(severity, &warning.and(fix))
    };
    if now < UNIX_EPOCH + EARLIEST_TIME {
        return report_as(
            Severity::Error,
            warning!(CLOCK_UNSET, "The system clock is not set"),
            "this device",
        );
    }
    let own = snapshot.engine.device;
    let leads = report.clock_leads.iter();
    let leads = leads.filter(|(device, _)| Some(**device) == own || report.devices.contains_key(device));
    match leads
        .filter(|(_, lead)| **lead > MAX_CLOCK_LEAD)
        .max_by_key(|(_, lead)| **lead)
    {
        None => check.ok("No change is dated in the future"),
        Some((device, lead)) if Some(*device) == own => report_as(
            Severity::Warning,
            warning!(
                CLOCK_SKEW,
                "This device's last change is dated {} in the future",
                span(lead.as_secs())
            ),
            "this device",
        ),
        Some((device, lead)) => report_as(
            Severity::Warning,
            warning!(
                CLOCK_SKEW,
                "At its last change, the clock of {} was {} ahead of this one",
                device_text(&named(*device, snapshot)),
                span(lead.as_secs())
            ),
            "both devices",
        ),
    }
}

pub(super) fn recovery(is_unread: bool, status: Option<&RecoveryStatus>) -> Finding {
    let check = Check("recovery");
    if let Some(key) = status.and_then(|status| status.orphans.first()) {
        let warning = warning!(
            RECOVERY_ORPHANED,
            "A former owner's recovery phrase is still valid"
        );
        check.report(Severity::Warning, &warning.fill("KEY", &key.short().to_hex()))
    } else if is_unread {
        check.warning(Code::RECOVERY_UNREAD, "The recovery phrase is not backed up")
    } else if status.is_some_and(|status| !status.is_covered) {
        check.warning(
            Code::RECOVERY_MISSING,
            "This folder has no usable recovery phrase, unless you have one from a former owner",
        )
    } else {
        check.ok("No recovery phrase awaits backup on this device")
    }
}

pub(super) fn reverted_edits(paths: &[RelPath]) -> Option<Finding> {
    let names = listed(paths.iter().map(ToString::to_string).collect())?;
    let edits = match paths {
        [_] => format!("Your edit of {names} was undone and kept as an old version"),
        _ => format!("Your edits of {names} were undone and kept as old versions"),
    };
    Some(Check("status").warning(
        Code::EDIT_REVERTED,
        format!("{edits}, because this device may only receive changes there"),
    ))
}
