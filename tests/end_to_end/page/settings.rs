//! A folder's mode, retention and addresses in the web UI.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, free_port};

use super::Browser;
use crate::monitoring::wait_for;

const EDIT: &str = "/settings/sync";

#[test]
fn a_folder_never_runs_without_the_mode_that_was_set_in_the_browser() -> Result<()> {
    let mut group = Group::of(2)?;
    Browser::open(&group[1])?.answer(EDIT, "folder.mode=receive-only")?;
    group[1].write("private", "text")?;
    let is_kept = |device: &Device| wait_for(&["receive-only: private"], || device.ctl_ok(["status"]));
    is_kept(&group[1])?;
    group[1].reload()?;
    is_kept(&group[1])?;
    group[1].restart()?;
    is_kept(&group[1])?;

    let file = group[1].state().join("overrides.json");
    let intact = fs::read(&file)?;
    fs::write(&file, "{")?;
    group[1].reload()?;
    wait_for(&["overrides.json", "damaged"], || group[1].ctl_ok(["status"]))?;
    fs::write(&file, intact)?;
    group[1].reload()?;
    is_kept(&group[1])?;
    ensure!(!group[0].path("private").exists());

    Browser::open(&group[1])?.answer(EDIT, "folder.mode=send-receive")?;
    wait_for(&["text"], || Ok(fs::read_to_string(group[0].path("private"))?)).map(drop)
}

#[test]
fn the_later_change_wins_and_an_invalid_one_changes_nothing() -> Result<()> {
    let anna = Device::started("anna")?;
    let (browser, address) = (Browser::open(&anna)?, format!("127.0.0.1:{}", free_port()?));
    browser.answer(
        EDIT,
        &format!("prune=1&versions.keep=90d&versions.max_size=2GiB&network.peers={address}"),
    )?;
    browser.answer(
        EDIT,
        "folder.min_free=1500B&folder.scan_interval=2m&lock.automatic=false",
    )?;
    browser.answer(EDIT, "folder.merge_texts=false")?;
    wait_for(
        &["1500B", "120s", r#"was.folder.merge_texts" value="false"#],
        || browser.get(EDIT),
    )?;
    for refused in [
        "prune=1&versions.keep=1d&versions.max_size=50",
        "versions.keep=1d",
        "prune=1&versions.keep=6m",
        "versions.max_size=1GiB",
    ] {
        browser.answer(EDIT, refused)?;
    }
    wait_for(&["90 days, in up to 2.0 GiB"], || browser.get("/settings"))?;
    ensure!(browser.get(EDIT)?.contains(&format!(">{address}</textarea>")));
    for days in [60, 30] {
        anna.configure(&format!("[versions]\nkeep = '{days}d'\n"))?;
        anna.reload()?;
        wait_for(&[&format!("{days} days, in up to 2.0 GiB")], || {
            browser.get("/settings")
        })?;
    }
    Ok(())
}
