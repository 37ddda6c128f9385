//! Pausing a device or all folders, and how a pause looks to the others.

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::Browser;
use crate::folders::{add, arrives, share};
use crate::monitoring::wait_for;

#[test]
fn a_paused_device_stays_disconnected_across_restarts_until_it_is_resumed() -> Result<()> {
    let mut group = Group::of(2)?;
    group.settle()?;
    let name = group[1].name.clone();
    ensure!(group[0].ctl_ok(["pause", "--device", "nobody"]).is_err());
    group[0].ctl_ok(["pause", "--device", &name])?;
    wait_for(&["DEVICE_PAUSED", r#""connected":0"#], || {
        group[0].ctl_ok(["status", "--json"])
    })?;
    group[0].ctl_ok(["doctor"])?;
    group[0].write("here", "text")?;
    group[1].write("there", "text")?;
    group[0].restart()?;
    group[1].restart()?;
    group[0].connect(&group[1])?;
    group[1].connect(&group[0])?;
    wait_for(&["not syncing this folder"], || group[1].ctl_ok(["peers"]))?;
    ensure!(!group[0].path("there").exists() && !group[1].path("here").exists());

    let browser = Browser::open(&group[0])?;
    wait_for(&["Paused", "/this-device/resume"], || browser.get("/"))?;
    browser.answer("/this-device/resume", &format!("device={name}"))?;
    group.settle()?;
    ensure!(group[0].path("there").exists() && group[1].path("here").exists());
    Ok(())
}

#[test]
fn a_timed_pause_of_a_device_ends_by_itself() -> Result<()> {
    let group = Group::of(2)?;
    group.settle()?;
    group[0].ctl_ok(["pause", "--device", &group[1].name, "--for", "4s"])?;
    wait_for(&["offline"], || group[1].ctl_ok(["peers"]))?;
    group[0].write("later", "text")?;
    wait_for(&["text"], || Ok(std::fs::read_to_string(group[1].path("later"))?)).map(drop)
}

#[test]
fn members_see_that_a_device_has_paused_the_folder() -> Result<()> {
    let mut group = Group::of(2)?;
    group.settle()?;
    group[1].ctl_ok(["pause"])?;
    wait_for(&["The folder is paused on ben"], || group[0].ctl_ok(["status"]))?;
    group[0].write("new", "text")?;
    for _connection in 0..2 {
        let browser = Browser::open(&group[0])?;
        wait_for(&["Paused on that device", "Sync with ben is paused"], || {
            browser.get("/")
        })?;
        group[0].restart()?;
    }
    let browser = Browser::open(&group[0])?;
    wait_for(&["Paused on that device"], || browser.get("/"))?;
    group[1].ctl_ok(["resume"])?;
    wait_for(
        &[
            r#"badge well">Up to date"#,
            "Last scan",
            "Last change",
            ">new</a>",
        ],
        || browser.get("/"),
    )
    .map(drop)
}

#[test]
fn a_timed_pause_of_all_folders_extends_a_shorter_one_and_leaves_a_longer_one() -> Result<()> {
    let group = Group::of(1)?;
    let browser = Browser::open(&group[0])?;
    let end = || anyhow::Ok(group[0].ctl_json(["status", "--json"])?["folder"]["paused_until"].clone());
    browser.answer("/folders/pause", "hours=1")?;
    let short = end()?;
    browser.answer("/folders/pause", "hours=8")?;
    let long = end()?;
    ensure!(
        short.is_string() && long.as_str() > short.as_str(),
        "{short}, then {long}"
    );
    browser.answer("/folders/pause", "hours=1")?;
    ensure!(end()? == long);
    group[0].ctl_ok(["pause"])?;
    browser.answer("/folders/pause", "hours=1")?;
    ensure!(end()?.is_null());
    Ok(())
}

#[test]
fn a_removal_names_paused_members_and_ends_the_pause_of_the_removed_one() -> Result<()> {
    let group = Group::of(3)?;
    group.settle()?;
    for other in [1, 2] {
        group[0].ctl_ok(["pause", "--device", &group[other].name])?;
    }
    wait_for(&[r#""connected":0"#], || group[0].ctl_ok(["status", "--json"]))?;
    let warning = group[0]
        .ctl(["member", "remove", &group[2].name, "--yes"])?
        .stderr;
    ensure!(warning.contains("Offline or paused: ben."), "{warning}");
    group[2].connect(&group[0])?;
    wait_for(&[r#""state":"removed""#], || {
        group[2].ctl_ok(["status", "--json"])
    })?;
    group[2].join(&group[0].invite()?)?;
    wait_for(&[r#""connected":1"#], || group[0].ctl_ok(["status", "--json"]))?;
    ensure!(group[0].ctl_ok(["peers"])?.matches(": paused").count() == 1);
    Ok(())
}

#[test]
fn a_paused_device_rejoins_only_once_it_is_resumed_and_keeps_its_files() -> Result<()> {
    let (anna, mut ben) = (Device::started("anna")?, Device::started("ben")?);
    add(&anna, "other")?;
    for name in ["folder", "other"] {
        share(&anna, &ben, name)?;
        arrives(&anna, &ben, name, "first")?;
    }
    let at = |device: &Device, command: &str| {
        device.ctl_ok(["--folder", "folder"].into_iter().chain(command.split(' ')))
    };
    anna.ctl_ok(["pause", "--device", "ben"])?;
    wait_for(&["offline"], || at(&ben, "peers"))?;
    ben.write("unsent", "text")?;
    wait_for(&["unsent"], || at(&ben, "log"))?;
    at(&anna, "member remove ben --yes")?;
    ben.restart()?;
    wait_for(&["has paused this device"], || at(&ben, "peers"))?;
    anna.ctl_ok(["resume", "--device", "ben"])?;
    wait_for(&[r#""state":"removed""#], || at(&ben, "status --json"))?;
    share(&anna, &ben, "folder")?;
    wait_for(&["text"], || Ok(std::fs::read_to_string(anna.path("unsent"))?)).map(drop)
}
