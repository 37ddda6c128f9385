//! Real daemons and the real `syncctl` on loopback: short versions of what users do. Every scenario ends with equal
//! trees, nothing temporary left, and no conflict copy that it did not expect.

mod absence;
mod absent_voter;
mod accidents;
mod all_folders;
mod availability;
mod changes;
mod choosing;
mod cloned;
mod command_line;
mod compression;
mod configuration;
mod conflicts;
mod control_api;
mod costs;
mod crash;
mod departing;
mod disks;
mod findings;
mod folders;
mod forged;
mod guards;
mod healing;
mod history;
mod hooks;
mod idle;
mod ignoring;
mod joining;
mod journal;
mod kinds;
mod leases;
mod ledger;
mod lending;
mod limits;
mod locks;
mod malicious;
mod merges;
mod monitoring;
mod moving;
mod nas;
mod network;
mod new_key;
mod offline;
mod old_versions;
mod on_demand;
mod open_documents;
mod own_saves;
mod page;
mod pairing;
mod pairing_by_name;
mod parser_limits;
mod persons;
mod policies;
mod programs;
mod quarantine;
mod quota;
mod random;
mod rebinding;
mod recovering_key;
mod released;
mod removing;
mod restart;
mod restored;
mod rewinding;
mod roles;
mod saving;
mod scheduling;
mod scrubbing;
mod selecting;
mod shutdown;
mod speed_limits;
mod starting;
mod stignore;
mod suggestions;
mod switching_off;
mod three_devices;
mod vault;
mod vault_deleting;
mod vault_export;
mod vault_sync;
mod waiting;
mod watching;
mod web_access;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, Tree, wait_until};

/// Confirms a device's mass deletion until the others have applied it. An answer covers only the deletions published before it.
fn confirm_mass_changes(device: &Device) -> Result<()> {
    let mut was_asked = false;
    wait_until("a confirmed mass deletion", PATIENCE, || {
        let status = device.status()?.0;
        let changes = &status["folder"]["mass_changes"];
        if changes.as_array().is_some_and(|changes| !changes.is_empty()) {
            was_asked = true;
            device.ctl_ok(["confirm-deletes", &device.name])?;
        }
        let is_applied = was_asked
            && device
                .ctl_ok(["wait", "--for", "others", "--timeout", "5s"])
                .is_ok();
        Ok(if is_applied {
            Ok(())
        } else {
            Err(status.to_string())
        })
    })
}

/// Waits until a device has compared its folder and asks about deleted files, and answers `keep` or `discard`.
fn answer_leftovers(device: &Device, answer: &str) -> Result<()> {
    wait_until("an answer about leftovers", PATIENCE, || {
        let ctl = device.ctl(["leftovers", answer])?;
        Ok((ctl.code == Some(0)).then_some(()).ok_or(ctl.stderr))
    })
}

/// Settles the group and checks that no conflict copy came about.
fn settle_without_conflict(group: &Group) -> Result<Tree> {
    let tree = group.settle()?;
    ensure!(
        tree.conflict_copies().is_empty(),
        "Unexpected conflict copies: {:?}",
        tree.conflict_copies()
    );
    for device in &group.devices {
        let status = device.status()?;
        ensure!(
            status.folder("conflicts") == Some(0),
            "{}: {}",
            device.name,
            status.0
        );
    }
    Ok(tree)
}

/// Checks that the group settles with exactly what the device `number` has in its folder at this moment.
fn settle_as_left(group: &Group, number: usize) -> Result<Tree> {
    let expected = group[number].tree()?;
    group.settle_as(&expected)?;
    settle_without_conflict(group)
}
