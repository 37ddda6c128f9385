//! What the web UI reports about other devices.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Group;

use super::Browser;
use crate::monitoring::wait_for;

#[test]
fn an_offline_device_is_shown_with_the_changes_that_it_missed() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["kept", "edited", "deleted", "dir/moved"] {
        group[0].write(name, name)?;
    }
    group.settle()?;
    group[1].stop()?;
    let browser = Browser::open(&group[0])?;
    wait_for(&["Offline since", "No file changes"], || browser.get("/folders"))?;

    group[0].ctl_ok(["pause"])?;
    group[0].write("edited", [1; 100])?;
    ensure!(!browser.get("/folders")?.contains("No file changes"));
    group[0].ctl_ok(["resume"])?;
    wait_for(&["1 file (100 B)"], || browser.get("/folders"))?;
    group[0].write("edited", [2; 200])?;
    fs::remove_file(group[0].path("deleted"))?;
    wait_for(&["any device: 1 file (200 B), 1 deletion"], || {
        browser.get("/folders")
    })?;
    fs::rename(group[0].path("dir"), group[0].path("other"))?;
    group[0].restart()?;
    let browser = Browser::open(&group[0])?;
    let page = wait_for(&["2 files (209 B), 3 deletions", ">other/moved<"], || {
        browser.get("/folders")
    })?;
    ensure!(!page.contains(">kept<"), "{page}");

    group[1].start()?;
    group.settle()?;
    wait_for(&["Everything is up to date"], || browser.get("/folders"))?;
    group[0].ctl_ok(["pause"])?;
    wait_for(&["Paused: folder", "Folder paused here"], || {
        browser.get("/folders")
    })
    .map(drop)
}

#[test]
fn traffic_totals_outlive_a_change_of_settings() -> Result<()> {
    let group = Group::of(2)?;
    let mut content = vec![0; 3 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut content);
    group[0].write("large", content)?;
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    browser.answer("/settings/sync", "folder.merge_texts=false")?;
    wait_for(&["Received</dt><dd>3.0 MiB"], || browser.get("/")).map(drop)
}
