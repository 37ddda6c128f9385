//! Ignore rules do not get in the way of ordinary work.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE};

use super::{exchange, wait_for, wait_warned};

#[test]
fn results_of_saves_through_ignored_paths_sync() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "tmp/", "*.tmp"])?;
    for round in ["1", "2", "3"] {
        group[0].write("tmp/x", round)?;
        group[0].write("site.tmp/index", round)?;
        exchange(&mut group, 0, 1, &format!("site/marker{round}"))?;
        fs::remove_dir_all(group[0].path("site"))?;
        for (from, to) in [("tmp/x", "data.json"), ("site.tmp", "site")] {
            fs::rename(group[0].path(from), group[0].path(to))?;
        }
        group[1].wait("both results", PATIENCE, |device| {
            let texts = ["data.json", "site/index"]
                .map(|name| fs::read_to_string(device.path(name)).unwrap_or_default());
            Ok((texts == [round; 2]).then_some(()).ok_or(format!("{texts:?}")))
        })?;
    }
    Ok(())
}

fn watches(device: &Device) -> Result<usize> {
    let files = fs::read_dir(format!("/proc/{}/fdinfo", device.pid()?))?;
    let texts = files.filter_map(|file| fs::read_to_string(file.ok()?.path()).ok());
    Ok(texts.map(|text| text.matches("inotify wd:").count()).sum())
}

#[test]
fn ignored_trees_take_no_watches() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "build/", "/out/**"])?;
    fs::create_dir(group[0].path("out"))?;
    wait_for(&mut group[1], "out", true)?;
    exchange(&mut group, 0, 1, "first")?;
    let before = watches(&group[0])?;
    for name in ["build/a/b/c", "out/a/b/c"] {
        group[0].write(name, "built")?;
    }
    exchange(&mut group, 0, 1, "second")?;
    let after = watches(&group[0])?;
    ensure!(before > 0 && after == before, "{before} watches became {after}");
    Ok(())
}

#[test]
fn built_in_patterns_hide_no_directory_and_no_file_without_a_warning() -> Result<()> {
    let mut group = Group::of(2)?;
    exchange(&mut group, 0, 1, "Archive/a")?;
    exchange(&mut group, 0, 1, "notes")?;
    fs::rename(group[0].path("Archive"), group[0].path("#Archive#"))?;
    fs::rename(group[0].path("notes"), group[0].path("#notes#"))?;
    wait_for(&mut group[1], "#Archive#/a", true)?;
    wait_warned(&mut group[0], "FILE_NOW_IGNORED", "#notes#")?;
    group[0].restart()?;
    wait_warned(&mut group[0], "FILE_NOW_IGNORED", "#notes#")?;
    fs::rename(group[0].path("#notes#"), group[0].path("plans"))?;
    wait_for(&mut group[1], "plans", true)?;
    group[0].wait("the warning to end", PATIENCE, |device| {
        let status = device.status()?.0.to_string();
        Ok((!status.contains("FILE_NOW_IGNORED")).then_some(()).ok_or(status))
    })
}

#[test]
fn thumbnails_of_a_nas_neither_spread_nor_keep_an_album() -> Result<()> {
    let mut group = Group::of(2)?;
    for photo in ["a.jpg", "b.jpg"] {
        group[1].write(&format!("album/@eaDir/{photo}/THUMB.jpg"), photo)?;
        exchange(&mut group, 1, 0, &format!("album/{photo}"))?;
    }
    ensure!(!group[0].path("album/@eaDir").exists());
    fs::remove_dir_all(group[0].path("album"))?;
    wait_for(&mut group[1], "album", false)
}

#[test]
fn a_path_that_needs_escaping_gets_a_warning_with_the_right_pattern() -> Result<()> {
    let device = Device::started("anna")?;
    device.write("Tax [2025]/return", "private")?;
    let (wrong, right) = ("/Tax [2025]/", r"/Tax \[2025]/");
    let added = device.ctl(["ignore", "add", wrong])?;
    ensure!(added.code == Some(0) && added.stderr.contains(right), "{added:?}");
    let added = device.ctl(["ignore", "add", right])?;
    ensure!(!added.stderr.contains("does not match"), "{added:?}");
    ensure!(
        device
            .ctl_ok(["ignore", "test", "Tax [2025]/return"])?
            .contains("is ignored")
    );
    Ok(())
}
