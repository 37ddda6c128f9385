//! Checks that involve the group: connections, lock voters, clocks and the recovery phrase.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use p2p_sync_proto::v1::{self, Finding, PeerState, RelayState};
use p2p_sync_proto::words::{counted, device_text, listed, span};

use super::{Check, split_advice};
use crate::control::convert::named;
use crate::support::address::host_port;
use crate::sync::api::StatusSnapshot;
use crate::sync::health::{ALL_PEERS_OFFLINE, DEVICE_ABSENT, RELAY_DOWN, Report};

/// A smaller difference between clocks is not worth reporting.
const MAX_CLOCK_LEAD: Duration = Duration::from_secs(5 * 60);
/// 2025-01-01, before the first release. An earlier time means that the clock was never set.
const EARLIEST_TIME: Duration = Duration::from_secs(1_735_689_600);

pub(super) fn peers(status: &v1::Status, list: &v1::ListPeersResponse) -> Vec<Finding> {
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
        (0, _) => check.ok("The folder is not shared yet"),
        (_, 0) => check.error(
            ALL_PEERS_OFFLINE,
            format!("No other device is connected: {}", listed(offline.map(with_error).collect()).unwrap_or_default()),
            "start another device, check the network and firewall, or dial one: syncctl peers connect ADDRESS",
        ),
        _ => check.ok(format!("{connected} of {} connected", counted(total.into(), "other device", "other devices"))),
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
        let fix = "check that the relay is running and its port is open, or correct [network] relays";
        findings.push(check.warning(RELAY_DOWN, message, fix));
    }
    for warning in status
        .warnings
        .iter()
        .filter(|warning| warning.code == DEVICE_ABSENT)
    {
        let (message, fix) = split_advice(DEVICE_ABSENT, &warning.message);
        findings.push(check.warning(DEVICE_ABSENT, message, fix));
    }
    findings
}

fn with_error(peer: &v1::Peer) -> String {
    let name = name(peer.device.as_ref());
    match peer.health.as_ref().and_then(|health| health.last_error.as_ref()) {
        Some(error) => format!("{name} ({})", error.message),
        None => name,
    }
}

fn name(device: Option<&v1::Device>) -> String {
    device.map(device_text).unwrap_or_default()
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
        "{available} of {} reachable",
        counted(voters.len() as u64, "lock voter", "lock voters")
    );
    if available <= voters.len() / 2 {
        let missing = names(&|voter| !is_available(voter)).unwrap_or_default();
        check.error(
            "LOCKS_UNAVAILABLE",
            format!("Files cannot be locked: {count}; missing: {missing}"),
            "bring the voters online; if they are gone for good, an owner can run: syncctl voters set DEVICE... --force",
        )
    } else if let Some(removed) = names(&|voter| voter.removed) {
        check.warning(
            "VOTER_REMOVED",
            format!("Removed from the group but still counted as a lock voter: {removed}"),
            "as an owner, choose other voters: syncctl voters set DEVICE...",
        )
    } else {
        check.ok(count)
    }
}

/// Only a clock that is behind another can be detected: an old event may simply have been written long ago.
pub(super) fn clock(snapshot: &StatusSnapshot, report: &Report, now: SystemTime) -> Finding {
    let check = Check("clock");
    let fix = |on: &str| format!("enable time synchronisation on {on}: sudo timedatectl set-ntp true");
    if now < UNIX_EPOCH + EARLIEST_TIME {
        return check.error("CLOCK_UNSET", "The system clock is not set", fix("this device"));
    }
    let own = snapshot.engine.device;
    let leads = report.clock_leads.iter();
    let leads = leads.filter(|(device, _)| Some(**device) == own || report.devices.contains_key(device));
    match leads
        .filter(|(_, lead)| **lead > MAX_CLOCK_LEAD)
        .max_by_key(|(_, lead)| **lead)
    {
        None => check.ok("No change is dated in the future"),
        Some((device, lead)) if Some(*device) == own => check.warning(
            "CLOCK_SKEW",
            format!(
                "This device's last change is dated {} in the future",
                span(lead.as_secs())
            ),
            fix("this device"),
        ),
        Some((device, lead)) => check.warning(
            "CLOCK_SKEW",
            format!(
                "At its last change, the clock of {} was {} ahead of this one",
                device_text(&named(*device, snapshot)),
                span(lead.as_secs())
            ),
            fix("both devices"),
        ),
    }
}

pub(super) fn recovery(is_unread: bool) -> Finding {
    let check = Check("recovery");
    if is_unread {
        check.warning(
            "RECOVERY_UNREAD",
            "The recovery phrase is not backed up",
            "write it down: syncctl recovery show",
        )
    } else {
        check.ok("No recovery phrase awaits backup on this device")
    }
}
