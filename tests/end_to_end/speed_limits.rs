//! Bandwidth limits: the effective limit, its source, and the traffic that it delays.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, fill_file};
use serde_json::Value;

use crate::settle_as_left;

const MIB: u64 = 1 << 20;

/// Returns the rule for all devices together, and whether it was chosen.
fn upload(device: &Device) -> Result<(Value, Value)> {
    let limits = device.ctl_json(["limit", "--json"])?;
    let upload = &limits["all"]["upload"];
    Ok((upload["rule"].clone(), upload["chosen"].clone()))
}

#[test]
fn a_chosen_limit_outlasts_a_restart_and_goes_before_the_configuration() -> Result<()> {
    let mut device = Device::new("anna")?;
    device.configure("[limit]\nupload = \"5MB/s\"\ndevices = [\"0a0b0c0d download 2MB/s\"]\n")?;
    device.start()?;
    ensure!(upload(&device)? == ("5MB/s".into(), false.into()));
    device.ctl_ok(["limit", "--up", "8 Mbit/s mon-fri 8-18, none"])?;
    let chosen = ("1MB/s mon-fri 8-18, none".into(), true.into());
    ensure!(upload(&device)? == chosen);
    device.restart()?;
    ensure!(upload(&device)? == chosen);
    let limits = device.ctl_json(["limit", "--exempt-lan", "--json"])?;
    ensure!(
        limits["exempt_lan"] == true && limits["devices"][0]["download"]["rule"] == "2MB/s",
        "{limits}"
    );

    for (wrong, words) in [
        (["limit", "--up", "1Mb/s"], "\"1MB/s\" for bytes"),
        (["limit", "--up", "1kB/s"], "too slow"),
        (["limit", "--up", "1MB/s mon-fri 18"], "\"18\""),
    ] {
        let refused = device.ctl(wrong)?;
        ensure!(
            refused.code == Some(64) && refused.stderr.contains(words),
            "{}",
            refused.stderr
        );
    }
    let unknown = device.ctl(["limit", "nobody", "--up", "1MB/s"])?;
    ensure!(unknown.code == Some(66), "{}", unknown.stderr);
    ensure!(upload(&device)? == chosen, "What was refused changed something");

    device.ctl_ok(["limit", "--reset"])?;
    ensure!(upload(&device)? == ("5MB/s".into(), false.into()));
    let status = device.status()?;
    ensure!(status.0["limits"]["upload"] == 5_000_000, "{}", status.0);
    Ok(())
}

/// At the limit the files would take minutes, longer than any of these waits.
#[test]
fn a_limit_delays_files_but_no_change_and_ends_at_once() -> Result<()> {
    let mut group = Group::of(3)?;
    group[1].ctl_ok(["limit", "--down", "50kB/s"])?;
    fill_file(&group[0].path("large"), 8 * MIB, 1)?;
    for number in 0..16 {
        let path = group[0].path(&format!("small-{number}"));
        fill_file(&path, MIB / 2, 2 + number)?;
    }
    let expected = group[0].tree()?;
    group[2].wait("the device without a limit to have all", PATIENCE, |device| {
        let differences = expected.differences(&device.tree()?);
        Ok(if differences.is_empty() {
            Ok(())
        } else {
            Err(differences.join("; "))
        })
    })?;
    std::fs::create_dir(group[0].path("later"))?;
    group[1].wait("a change that needs no bytes", PATIENCE, |device| {
        Ok(if device.path("later").is_dir() {
            Ok(())
        } else {
            Err("it is not there".into())
        })
    })?;
    let why = group[1].ctl_json(["why", "large", "--json"])?;
    ensure!(why["cause"] == "fetching", "{why}");
    let text = group[1].ctl_ok(["status"])?;
    ensure!(text.contains("50kB/s down"), "{text}");

    group[1].ctl_ok(["limit", "--down", "none"])?;
    settle_as_left(&group, 0)?;
    Ok(())
}
