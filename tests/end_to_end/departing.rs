//! Replacing a device, automatic voters, and the warnings about locks.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};
use serde_json::{Value, json};

/// Waits until the JSON output of a command satisfies a condition.
fn wait_json(device: &Device, command: &[&str], holds: impl Fn(&Value) -> bool) -> Result<()> {
    wait_until(&format!("{command:?} on {}", device.name), PATIENCE, || {
        let output = device.ctl_json(command.iter().copied().chain(["--json"]))?;
        Ok(if holds(&output) {
            Ok(())
        } else {
            Err(output.to_string())
        })
    })
}

fn wait_warning(device: &Device, code: &str, text: &str) -> Result<()> {
    wait_json(device, &["status"], |status| {
        let mut warnings = status["warnings"].as_array().into_iter().flatten();
        warnings.any(|warning| warning["code"] == code && warning["message"].to_string().contains(text))
    })
}

#[test]
fn the_founding_laptop_is_replaced_in_three_commands() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben, new) = (&group[0], &group[1], Device::started("new")?);
    anna.write("plan.txt", "first")?;
    anna.ctl_ok(["lock", "draft.txt"])?;

    let ticket = anna.ctl_ok(["invite", "create"])?;
    new.ctl_ok(["join", ticket.trim()])?;
    let refused = anna.ctl(["leave", "--yes"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("--to DEVICE"),
        "{refused:?}"
    );
    anna.write("last.txt", "unsent")?;
    let left = anna.ctl(["leave", "--to", "new", "--yes"])?;
    ensure!(
        left.code == Some(0) && left.stderr.contains("recovery phrase"),
        "{left:?}"
    );
    ensure!(left.stdout.contains("new is now an owner"), "{left:?}");

    for device in [ben, &new] {
        wait_json(device, &["member", "list"], |list| {
            let members = list["members"].as_array().into_iter().flatten();
            let mut roles: Vec<String> = members
                .map(|member| format!("{} {}", member["name"], member["role"]))
                .collect();
            roles.sort();
            roles == [r#""anna" null"#, r#""ben" "editor""#, r#""new" "owner""#]
        })?;
        let voters = device.ctl_ok(["voters", "list"])?;
        ensure!(!voters.contains("anna"), "{voters}");
        device.ctl_ok(["ledger", "verify"])?;
    }
    let tree = p2p_sync_tests::harness::settle(&[ben, &new])?;
    ensure!(
        tree.file_count() == 2 && anna.path("last.txt").exists(),
        "{tree:?}"
    );
    ensure!(new.ctl_ok(["member", "list"])?.contains("left the group"));
    ben.ctl_ok(["lock", "draft.txt", "--wait", "1m"])?;
    Ok(())
}

#[test]
fn a_removal_ends_a_chosen_voters_vote_and_keeps_its_name() -> Result<()> {
    let mut group = Group::of(3)?;
    let [anna, ben, last] = [0, 1, 2].map(|at| group[at].name.clone());
    group[2].write("report", "by the third device")?;
    group.settle()?;
    group[0].ctl_ok(["voters", "set", &anna, &ben, &last])?;
    group.settle()?;
    group[1].stop()?;
    group[2].stop()?;
    let refused = group[0].ctl(["voters", "set", &anna])?;
    ensure!(refused.stderr.contains("--force"), "{refused:?}");
    group[1].start()?;
    group[1].connect(&group[0])?;
    group[0].ctl_ok(["member", "remove", &last, "--yes"])?;
    wait_json(&group[0], &["voters", "list"], |list| {
        list["automatic"] == false && list["voters"].as_array().is_some_and(|voters| voters.len() == 1)
    })?;
    for command in ["log", "history"] {
        let text = group[0].ctl_ok([command, "report"])?;
        ensure!(text.contains(&last), "{text}");
    }
    Ok(())
}

#[test]
fn automatic_voters_outlast_the_founder_and_status_explains_lock_trouble() -> Result<()> {
    let mut group = Group::of(3)?;
    group[1].connect(&group[2])?;
    group.settle()?;
    ensure!(group[0].ctl_json(["voters", "set", "anna", "--json"])?["automatic"] == json!(false));
    group[0].ctl_ok(["voters", "auto"])?;
    wait_json(&group[2], &["voters", "list"], |list| {
        list["automatic"] == true && list["voters"].as_array().is_some_and(|voters| voters.len() == 3)
    })?;
    group[2].ctl_ok(["lock", "plan.txt", "--wait", "1m"])?;
    // Anna can break only a lock that has reached her ledger.
    wait_json(&group[0], &["locks"], |list| {
        list["locks"][0]["paths"][0]["path"] == "plan.txt"
    })?;
    group.settle()?;
    group[0].ctl_ok(["unlock", "plan.txt", "--force", "--reason", "holiday"])?;
    wait_warning(
        &group[2],
        "LOCK_BROKEN",
        "anna broke your lock on plan.txt (holiday)",
    )?;
    group.settle()?;
    group[0].stop()?;
    group[2].ctl_ok(["lock", "other.txt", "--wait", "1m"])?;
    group[1].stop()?;
    for name in ["anna", "ben"] {
        wait_warning(&group[2], "LOCKS_UNAVAILABLE", &format!("{name} is offline"))?;
    }
    let refused = group[2].ctl(["leave", "--yes"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("--force"),
        "{refused:?}"
    );
    ensure!(group[2].ctl_json(["leave", "--yes", "--force", "--json"])?["still_listed"] == true);
    Ok(())
}
