//! `status`, `doctor`, the web UI and the metrics give one picture of a folder.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Group, free_port};

use crate::monitoring::{scrape, wait_for};
use crate::page::Browser;

#[test]
fn every_display_has_the_same_problems_in_the_same_order() -> Result<()> {
    let (mut group, port) = (Group::of(2)?, free_port()?);
    let metrics = format!("[metrics]\nlisten = '127.0.0.1:{port}'\n");
    group.settle()?;
    group[0].configure(&metrics)?;
    group[0].stop()?;
    for (index, name) in [(0, "a.bin"), (0, "b.bin"), (1, "a.bin"), (1, "b.bin")] {
        group[index].write(name, format!("\0{index}{name}"))?;
    }
    group[1].wait_in_sync()?;
    group[0].start()?;
    wait_for(&["2 conflicts"], || group[0].ctl_ok(["status"]))?;
    group.settle()?;
    group[0].configure(&format!("{metrics}[folder]\nmin_free = '1000TiB'\n"))?;
    group[0].reload()?;
    let (anna, browser) = (&group[0], Browser::open(&group[0])?);
    let order = ["must stay free", "2 conflicts", "not backed up"];
    let displays = [
        wait_for(&["2 problems"], || anna.ctl_ok(["status"]))?,
        wait_for(&["2 problems, 2 recommendations"], || {
            Ok(anna.ctl(["doctor"])?.stdout)
        })?,
        wait_for(&["2 problems need attention"], || browser.get("/"))?.replace("Conflict in", "2 conflicts"),
        wait_for(&["2 problems found"], || browser.get("/health"))?,
    ];
    for text in displays {
        let places = order.map(|it| text.find(it));
        ensure!(places[0].is_some() && places.is_sorted(), "{text}");
    }
    wait_for(&["2 problems need attention"], || browser.get("/folders"))?;
    wait_for(&["2 problems"], || anna.ctl_ok(["folder", "list"]))?;
    wait_for(&["p2psync_problems{F} 2"], || scrape(anna, port)).map(drop)
}

#[test]
fn a_device_that_is_switched_off_is_not_shown_as_an_error() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("file", vec![1; 2048])?;
    group.settle()?;
    let browser = Browser::open(&group[1])?;
    wait_for(
        &[
            "<dd>1 file, 2.0 KiB",
            concat!("<dt>Version</dt><dd>", env!("CARGO_PKG_VERSION")),
        ],
        || browser.get("/"),
    )?;
    group[0].stop()?;
    let page = wait_for(
        &[
            "All other devices are offline",
            "Offline since",
            "Connection refused",
        ],
        || browser.get("/"),
    )?;
    ensure!(!page.contains(" bad\"") && !page.contains("\"error\""), "{page}");
    let dashboard = wait_for(&["anna: Offline since", "anna is offline"], || {
        browser.get("/folders")
    })?;
    ensure!(!dashboard.contains("attention"), "{dashboard}");
    browser.wait_for("/health", "1 problem found")?;
    let status = group[1].ctl_ok(["status"])?;
    ensure!(
        status.contains("offline since") && !status.contains("refused"),
        "{status}"
    );
    Ok(())
}

#[test]
fn an_offline_voter_needs_attention_only_where_locks_are_required() -> Result<()> {
    let mut group = Group::of(3)?;
    group[0].ctl_ok(["voters", "set", "anna"])?;
    group[1].ctl_ok(["peers", "connect", &group[2].address()])?;
    group.settle()?;
    group[0].stop()?;
    let browser = Browser::open(&group[1])?;
    wait_for(
        &[
            "<h1>Up to date",
            "While devices are offline",
            "locked until anna is connected",
        ],
        || browser.get("/"),
    )?;
    ensure!(
        !browser
            .wait_for("/folders", "anna is offline")?
            .contains("attention")
    );
    ensure!(group[1].ctl(["doctor"])?.code == Some(0));
    group[0].start()?;
    group[0].ctl_ok(["policy", "set", "cad", "required"])?;
    // The policy changes no file, so the group can settle before ben has it.
    wait_for(&["cad", "required"], || group[1].ctl_ok(["policy", "list"]))?;
    group.settle()?;
    group[0].stop()?;
    wait_for(&["1 problem needs attention", "cannot be edited"], || {
        browser.get("/folders")
    })?;
    ensure!(group[1].ctl(["doctor"])?.code == Some(1));
    Ok(())
}

#[test]
fn a_reverted_edit_is_named_with_the_way_to_get_it_back() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("plan", "original")?;
    group[0].write("gone", "other")?;
    group.settle()?;
    group[0].ctl_ok(["member", "role", &group[1].name, "viewer"])?;
    let viewer = &group[1];
    wait_for(&["this device: viewer"], || viewer.ctl_ok(["status"]))?;
    fs::remove_file(viewer.path("gone"))?;
    viewer.write("plan", "edited")?;
    wait_for(&["Your edit of plan was undone", "syncctl history"], || {
        viewer.ctl_ok(["status"])
    })?;
    wait_for(&["1 edit of yours was undone"], || {
        Browser::open(viewer)?.get("/folders")
    })?;
    wait_for(&["Your edit was undone"], || viewer.ctl_ok(["why", "plan"]))?;
    ensure!(
        Browser::open(viewer)?
            .get("/reverted")?
            .contains("/file?path=plan")
    );
    Ok(())
}

#[test]
fn a_limited_download_shows_progress_within_its_first_chunk() -> Result<()> {
    let group = Group::of(2)?;
    group[1].ctl_ok(["limit", "--down", "50kB/s"])?;
    let mut content = vec![0; 8 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut content);
    group[0].write("video", content)?;
    wait_for(&["Limited to 50kB/s down", " KiB of 8.0 MiB", "KiB/s"], || {
        group[1].ctl_ok(["progress"])
    })?;
    let browser = Browser::open(&group[1])?;
    wait_for(&["limited to 50kB/s", "KiB/s</dd><dt>Sent"], || browser.get("/")).map(drop)
}

#[test]
fn a_group_whose_founder_left_asks_for_a_new_recovery_phrase() -> Result<()> {
    let group = Group::of(2)?;
    group.settle()?;
    ensure!(
        group[1]
            .ctl(["recovery", "new"])?
            .stderr
            .contains("owner role is required")
    );
    group[0].ctl_ok(["leave", "--yes"])?;
    let ben = &group[1];
    wait_for(&["no usable recovery phrase"], || ben.ctl_ok(["status"]))?;
    ben.ctl_ok(["recovery", "new"])?;
    wait_for(&["not backed up", "no other devices"], || ben.ctl_ok(["status"]))?;
    ensure!(!ben.ctl_ok(["member", "list"])?.contains("recovery"));
    ben.ctl_ok(["ledger", "verify"]).map(drop)
}

#[test]
fn a_directory_is_locked_and_unlocked_without_a_slash() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("Kitchen/plan", "text")?;
    group.settle()?;
    ensure!(group[0].ctl_ok(["lock", "Kitchen"])?.contains("Locked Kitchen/"));
    ensure!(
        group[0]
            .ctl_ok(["unlock", "Kitchen"])?
            .contains("Unlocked Kitchen/")
    );
    Ok(())
}
