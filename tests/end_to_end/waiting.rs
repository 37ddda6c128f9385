//! The files are present when `syncctl wait` returns.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, SourceTree};

/// Checks that a device has all that another has at the moment at which it says that it is in sync.
fn is_whole_when_it_says_so(device: &Device, other: &Device) -> Result<()> {
    device.wait_in_sync()?;
    let differences = other.tree()?.differences(&device.tree()?);
    ensure!(
        differences.is_empty(),
        "{} said that it is in sync without {} paths{}",
        device.name,
        differences.len(),
        device.log_tail()
    );
    Ok(())
}

fn with_files(seed: u64) -> Result<Device> {
    let mut device = Device::started("anna")?;
    SourceTree { seed, files: 200 }.write_to(&device.folder())?;
    device.ctl_ok(["rescan"])?;
    device.wait("the files", PATIENCE, |device| {
        let status = device.status()?;
        let all = status.folder("files_total").is_some_and(|files| files >= 200) && status.in_sync();
        Ok(all.then_some(()).ok_or_else(|| status.0.to_string()))
    })?;
    Ok(device)
}

#[test]
fn who_joins_and_waits_has_the_files_of_the_group() -> Result<()> {
    let anna = with_files(71)?;
    for name in ["ben", "cleo", "dora"] {
        let device = Device::started(name)?;
        device.join(&anna.invite()?)?;
        is_whole_when_it_says_so(&device, &anna)?;
    }
    Ok(())
}

#[test]
fn who_starts_a_daemon_with_a_ticket_and_waits_has_the_files_of_the_group() -> Result<()> {
    let anna = with_files(72)?;
    let mut ben = Device::new("ben")?;
    ben.start_with(&["--join", &anna.invite()?])?;
    is_whole_when_it_says_so(&ben, &anna)
}

#[test]
fn who_starts_a_daemon_again_and_waits_has_what_others_changed_meanwhile() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan", "first")?;
    group.settle()?;
    for round in 0..4 {
        group[1].stop()?;
        group[0].stop()?;
        group[0].write("plan", format!("version {round}"))?;
        group[0].start()?;
        group[0].wait_in_sync()?;
        group[1].start()?;
        is_whole_when_it_says_so(&group[1], &group[0])?;
    }
    Ok(())
}

fn says(device: &Device, code: &str) -> Result<bool> {
    Ok(device.status()?.0["warnings"].to_string().contains(code))
}

#[test]
fn a_ticket_that_was_used_up_is_named_after_a_start_and_nobody_waits_for_the_group() -> Result<()> {
    let anna = with_files(73)?;
    let ticket = anna.invite()?;
    Device::started("ben")?.join(&ticket)?;
    let mut cleo = Device::new("cleo")?;
    cleo.start_with(&["--join", &ticket])?;
    let waited = cleo.ctl(["wait", "--for", "in-sync", "--timeout", "60s"])?;
    ensure!(
        waited.code == Some(1) && waited.stderr.contains("syncctl join TICKET"),
        "{waited:?}"
    );
    ensure!(says(&cleo, "JOIN_FAILED")?, "{}", cleo.status()?.0);
    ensure!(cleo.status()?.state() == "starting", "{}", cleo.status()?.0);
    cleo.join(&anna.invite()?)?;
    ensure!(!says(&cleo, "JOIN_FAILED")?, "{}", cleo.status()?.0);
    is_whole_when_it_says_so(&cleo, &anna)
}

#[test]
fn who_was_started_with_a_ticket_that_nobody_takes_can_stay_alone() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let ticket = anna.invite()?;
    anna.stop()?;
    let mut ben = Device::new("ben")?;
    ben.start_with(&["--join", &ticket])?;
    ben.wait("its group to be missing", PATIENCE, |ben| {
        let status = ben.status()?;
        Ok(if status.state() == "starting" {
            Ok(())
        } else {
            Err(status.0.to_string())
        })
    })?;
    ben.ctl_ok(["leave", "--yes"])?;
    ben.wait_in_sync()
}

#[test]
fn who_waits_hears_what_for_and_goes_on_when_the_daemon_is_there() -> Result<()> {
    let mut device = Device::new("anna")?;
    let waited = device.ctl(["wait", "--for", "in-sync", "--timeout", "1500ms"])?;
    ensure!(
        waited.code == Some(69) && waited.stderr.starts_with("Waiting: p2p-sync is not running"),
        "{waited:?}"
    );
    device.launch()?;
    device.wait_in_sync()
}

#[test]
fn waiting_for_others_covers_a_write_that_causes_no_event() -> Result<()> {
    let group = Group::of(2)?;
    let outside = group[0].folder().with_file_name("outside");
    std::fs::write(&outside, "old")?;
    std::fs::hard_link(&outside, group[0].path("linked"))?;
    for text in ["old", "newer"] {
        std::fs::write(&outside, text)?;
        group[0].ctl_ok(["wait", "--for", "others"])?;
        ensure!(std::fs::read(group[1].path("linked"))? == text.as_bytes());
    }
    Ok(())
}
