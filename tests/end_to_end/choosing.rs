//! Selective sync on a device with little disk space.

mod on_demand;

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE};
use serde_json::{Value, json};

use crate::{settle_as_left, settle_without_conflict};

fn wait_for(device: &mut Device, name: &str) -> Result<()> {
    device.wait(name, PATIENCE, |device| {
        let found = device.path(name).exists();
        Ok(if found {
            Ok(())
        } else {
            Err(format!("{:?}", device.tree()?))
        })
    })
}

/// Lets a file go from one device to the other, after which both have seen all that was done before.
fn exchange(group: &mut Group, from: usize, to: usize, name: &str) -> Result<()> {
    group[from].write(name, "m")?;
    wait_for(&mut group[to], name)?;
    group[from].wait_in_sync()?;
    group[to].wait_in_sync()
}

/// Returns the directories in one, each with its files and whether it is held.
fn parts(device: &Device, dir: &str) -> Result<Value> {
    let listed = device.ctl_json(["choose", "list", dir, "--json"])?;
    let parts = listed["parts"].as_array().cloned().unwrap_or_default();
    let part = |part: Value| json!([part["path"], part["files"], part["held"]]);
    Ok(parts.into_iter().map(part).collect())
}

/// Leaves directories out, which must be refused, and returns why.
fn refused(device: &Device, dir: &str) -> Result<String> {
    let ctl = device.ctl(["choose", "without", dir, "--json"])?;
    ensure!(ctl.code == Some(1), "{}{}", ctl.stdout, ctl.stderr);
    let answer: Value = serde_json::from_str(&ctl.stdout)?;
    ensure!(answer["removed_files"] == 0, "{answer}");
    Ok(answer["obstacles"].to_string())
}

#[test]
fn a_directory_that_is_left_out_takes_no_room_is_deleted_nowhere_and_comes_back() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["photos/2019/a", "photos/2019/deep/b", "photos/2020/c", "notes"] {
        group[0].write(name, name)?;
    }
    settle_as_left(&group, 0)?;
    group[1].ctl_ok(["ignore", "add", "*.own"])?;
    group[1].write("photos/2019/x.own", "own")?;

    let done = group[1].ctl_json(["choose", "without", "photos/2019", "--json"])?;
    ensure!(
        done["removed_files"] == 2 && done["freed_bytes"] == done["removed_bytes"],
        "{done}"
    );
    ensure!(done["stayed"][0]["path"] == "photos/2019/x.own", "{done}");
    ensure!(
        !group[1].path("photos/2019/a").exists() && !group[1].path("photos/2019/deep").exists(),
        "{:?}",
        group[1].tree()?
    );
    ensure!(fs::read_to_string(group[1].path("photos/2019/x.own"))? == "own");
    ensure!(
        parts(&group[1], "photos")? == json!([["photos/2019", 2, "no"], ["photos/2020", 1, "yes"]]),
        "{}",
        parts(&group[1], "photos")?
    );
    let status = group[1].status()?.0;
    ensure!(
        status["folder"]["left_out"][0]["path"] == "photos/2019",
        "{status}"
    );
    ensure!(status["warnings"] == json!([]), "{status}");

    // Neither a restart nor a scan takes what is missing for deleted, and what is new there stays away.
    group[0].write("photos/2019/new", "new")?;
    group[1].restart()?;
    group[1].ctl_ok(["rescan"])?;
    exchange(&mut group, 1, 0, "first")?;
    exchange(&mut group, 0, 1, "second")?;
    for name in ["photos/2019/a", "photos/2019/deep/b", "photos/2019/new"] {
        ensure!(group[0].path(name).exists(), "{name} was deleted elsewhere");
        ensure!(!group[1].path(name).exists(), "{name} came though it is left out");
    }

    group[1].ctl_ok(["choose", "with", "photos/2019"])?;
    wait_for(&mut group[1], "photos/2019/new")?;
    group[1].ctl_ok(["ignore", "remove", "*.own"])?;
    wait_for(&mut group[0], "photos/2019/x.own")?;
    let tree = settle_without_conflict(&group)?;
    ensure!(tree.file_count() == 8, "{tree:?}");
    Ok(())
}

#[test]
fn a_file_that_is_open_for_writing_stays_and_keeps_syncing() -> Result<()> {
    let group = Group::of(2)?;
    let (nas, laptop) = (&group[0], &group[1]);
    for name in ["lab/run.log", "lab/data"] {
        nas.write(name, "first\n")?;
    }
    group.settle()?;
    let mut log = std::fs::File::options()
        .append(true)
        .open(laptop.path("lab/run.log"))?;
    let report = laptop.ctl_json(["exclude", "lab", "--json"])?;
    ensure!(
        report["removed_files"] == 1 && report["stayed"][0]["path"] == "lab/run.log",
        "{report}"
    );
    std::io::Write::write_all(&mut log, b"later\n")?;
    p2p_sync_tests::harness::wait_until("the later line", PATIENCE, || {
        let text = std::fs::read_to_string(nas.path("lab/run.log"))?;
        Ok((text == "first\nlater\n").then_some(()).ok_or(text))
    })
}

#[test]
fn nothing_is_removed_that_no_other_device_has() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("videos/v", "v")?;
    settle_as_left(&group, 0)?;
    group[1].ctl_ok(["choose", "without", "videos"])?;
    let why = refused(&group[0], "videos")?;
    ensure!(why.contains("no other connected device has it"), "{why}");
    group[1].stop()?;
    let why = refused(&group[0], "videos")?;
    ensure!(why.contains("no other member is online"), "{why}");
    ensure!(fs::read_to_string(group[0].path("videos/v"))? == "v");
    ensure!(
        !group[0].path(".p2p-sync/ignore").exists(),
        "Nothing has changed at all"
    );
    group[1].start()?;
    group[1].ctl_ok(["choose", "with", "videos"])?;
    wait_for(&mut group[1], "videos/v")?;
    settle_without_conflict(&group)?;
    Ok(())
}

#[test]
fn a_command_that_was_cut_off_is_finished_by_the_next() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["big/a", "big/b", "big/c"] {
        group[0].write(name, name)?;
    }
    settle_as_left(&group, 0)?;
    // As a crash leaves it: the pattern holds, and a part of the files is gone.
    group[1].ctl_ok(["ignore", "add", "/big/"])?;
    exchange(&mut group, 0, 1, "marker")?;
    group[1].kill()?;
    fs::remove_file(group[1].path("big/a"))?;
    group[1].start()?;
    group[1].wait_in_sync()?;
    let done = group[1].ctl_json(["choose", "without", "big", "--json"])?;
    ensure!(done["removed_files"] == 2, "{done}");
    ensure!(!group[1].path("big").exists(), "{:?}", group[1].tree()?);
    exchange(&mut group, 1, 0, "another")?;
    ensure!(group[0].path("big/a").exists() && group[0].path("big/b").exists());
    group[1].ctl_ok(["choose", "with", "big"])?;
    wait_for(&mut group[1], "big/c")?;
    settle_without_conflict(&group)?;
    Ok(())
}
