//! Tests of the checks whose faults need root or a wrong clock. `tests/end_to_end/monitoring.rs` covers the others.

use std::time::UNIX_EPOCH;

use p2p_sync_core::ids::DeviceId;

use super::*;
use crate::sync::api::StatusSnapshot;
use crate::sync::health::{DeviceHealth, Disk, DiskSpace, Report, VaultReport, VaultState};

fn verdict(finding: &Finding) -> String {
    assert_eq!(finding.fix.is_empty(), finding.code.is_empty(), "{finding:?}");
    format!("{} {}", finding.severity().label(), finding.code)
        .trim_end()
        .to_owned()
}

#[test]
fn disks_are_judged_by_their_usable_space() {
    let check = |space, needed| {
        let (name, path) = ("folder", "/data".into());
        verdict(&machine::disk(
            &Disk {
                name,
                path,
                space: Ok(space),
            },
            needed,
        ))
    };
    let gib = |total: u64, free: u64| DiskSpace {
        total: total << 30,
        free: free << 30,
        reserved: 1 << 30,
        ..DiskSpace::default()
    };
    assert_eq!(check(gib(100, 50), 0), "ok");
    assert_eq!(check(gib(10_000, 50), 0), "ok");
    assert_eq!(check(gib(100, 3), 0), "warning DISK_LOW");
    assert_eq!(check(gib(100, 50), 60 << 30), "warning DISK_LOW");
    assert_eq!(check(gib(100, 1), 0), "error DISK_FULL");
    assert_eq!(check(gib(0, 0), 0), "skipped");
    assert_eq!(
        check(
            DiskSpace {
                is_out_of_inodes: true,
                ..gib(100, 50)
            },
            0
        ),
        "error DISK_FULL"
    );
    assert_eq!(
        check(
            DiskSpace {
                is_read_only: true,
                ..gib(100, 50)
            },
            0
        ),
        "error DISK_READ_ONLY"
    );
}

#[test]
fn a_fallback_port_is_a_warning_and_a_relayed_address_is_no_port() {
    let check = |address: &str, error| verdict(&machine::port(&[22010], &[address.to_owned()], error));
    assert_eq!(check("/ip4/192.0.2.7/tcp/22010", Some("no IPv6")), "ok");
    assert_eq!(
        check("/ip4/192.0.2.7/tcp/40000", None),
        "warning PORT_UNAVAILABLE"
    );
    assert_eq!(
        check("/ip4/192.0.2.9/tcp/22010/p2p-circuit", Some("in use")),
        "error NOT_LISTENING"
    );
}

#[test]
fn an_inotify_limit_is_named_with_how_to_set_it() {
    let finding = machine::watches(Some(
        "Only 1 of 3 are watched; raise fs.inotify.max_user_watches by at least 2",
    ));
    assert_eq!(verdict(&finding), "warning WATCHER_DEGRADED");
    assert!(finding.message.contains("raise fs.inotify.max_user_watches") && finding.fix.contains("sysctl"));
}

#[test]
fn locks_need_a_majority_of_voters_that_are_still_members() {
    let check = |voters: [(bool, bool); 3]| {
        let voters = voters.map(|(reachable, removed)| v1::Voter {
            reachable,
            removed,
            ..Default::default()
        });
        verdict(&group::voters(&voters))
    };
    let (online, offline, removed) = ((true, false), (false, false), (true, true));
    assert_eq!(check([online, online, offline]), "ok");
    assert_eq!(check([online, online, removed]), "warning VOTER_REMOVED");
    assert_eq!(check([online, offline, removed]), "warning LOCKS_UNAVAILABLE");
}

#[test]
fn only_current_members_clocks_are_compared() {
    let now = UNIX_EPOCH + Duration::from_secs(1_800_000_000);
    let snapshot = StatusSnapshot::starting(String::new(), "/data".into(), now);
    let (ben, mut report) = (DeviceId::new([2; 32]), Report::default());
    let check = |report: &Report, now| verdict(&group::clock(&snapshot, report, now));
    report.clock_leads.insert(ben, Duration::from_secs(3600));
    assert_eq!(check(&report, now), "ok");
    report.devices.insert(ben, DeviceHealth::default());
    assert_eq!(check(&report, now), "warning CLOCK_SKEW");
    assert_eq!(check(&report, UNIX_EPOCH), "error CLOCK_UNSET");
}

#[test]
fn a_vault_reports_its_last_backup_or_each_of_its_warnings_once() {
    let day = |days: u64| UNIX_EPOCH + Duration::from_secs(days * 24 * 3600);
    let check = |report: &VaultReport, now| {
        let warnings = crate::sync::vault::warnings(report, day(now));
        let warnings = Vec::from_iter(warnings.iter().map(Warning::to_proto));
        let mut findings = vault::check(report, &warnings, day(now));
        add_other_warnings(&mut findings, warnings);
        assert!(findings.iter().all(|it| it.check == "vault"), "{findings:?}");
        (
            Vec::from_iter(findings.iter().map(verdict)),
            findings.remove(0).message,
        )
    };
    let mut report = VaultReport::new(p2p_sync_vault::Location::decode(b"/mnt/usb"), day(1));
    report.state = VaultState::Offline(day(3));
    assert_eq!(check(&report, 6).0, ["skipped"]);
    report.complete_at = Some(day(2));
    let (verdicts, message) = check(&report, 6);
    assert_eq!(verdicts, ["ok"]);
    assert_eq!(
        message,
        "The last complete backup to /mnt/usb was 4d 0h ago; it has been offline for 3d 0h"
    );
    (report.state, report.damaged) = (VaultState::Failed("No space left".to_owned()), 1);
    assert_eq!(
        check(&report, 10).0,
        [
            "warning VAULT_FAILED",
            "warning VAULT_STALE",
            "warning VAULT_DAMAGED"
        ]
    );
}

#[test]
fn every_other_status_warning_is_shown_once_with_a_fix() {
    let mut findings = vec![group::recovery(true, None)];
    let warnings = vec![
        Warning::new(Code::RECOVERY_UNREAD, "Again").to_proto(),
        Warning::new(Code::DELETIONS_HELD, "a; b: syncctl c").to_proto(),
        v1::Warning {
            code: "NEW_CODE".to_owned(),
            ..v1::Warning::default()
        },
    ];
    add_other_warnings(&mut findings, warnings);
    let verdicts: Vec<String> = findings.iter().map(verdict).collect();
    assert_eq!(
        verdicts,
        [
            "warning RECOVERY_UNREAD",
            "error DELETIONS_HELD",
            "warning NEW_CODE"
        ]
    );
    assert_eq!(findings[1].message, "a; b: syncctl c");
    assert_eq!(
        findings[1].fix,
        "To restore the files: syncctl undo held. To delete them on all devices: syncctl confirm-deletes"
    );
}
