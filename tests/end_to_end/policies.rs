//! Directories in which an owner's policy requires a lock for every change.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use crate::settle_as_left;

fn wait_for_mode(device: &Device, path: &str, mode: u32) -> Result<()> {
    wait_until("the mode", PATIENCE, || {
        let found = fs::metadata(device.path(path))?.permissions().mode() & 0o777;
        Ok(if found == mode {
            Ok(())
        } else {
            Err(format!("{}: {path} has {found:o}, not {mode:o}", device.name))
        })
    })
}

#[test]
fn what_needs_a_lock_is_read_only_and_a_change_waits_until_its_user_has_it() -> Result<()> {
    let group = Group::of(2)?;
    let [anna, ben] = [&group[0], &group[1]];
    anna.write("drawings/plan", "first")?;
    anna.write("notes", "first")?;
    settle_as_left(&group, 0)?;
    let mode = fs::metadata(anna.path("drawings/plan"))?.permissions().mode() & 0o777;
    let refused = ben.ctl(["policy", "set", "drawings", "required"])?;
    ensure!(refused.code == Some(77), "ben is no owner: {refused:?}");
    anna.ctl_ok(["policy", "set", "drawings/", "required"])?;
    for device in &group.devices {
        wait_for_mode(device, "drawings/plan", mode & !0o222)?;
        wait_for_mode(device, "notes", mode)?;
    }
    ensure!(ben.ctl_ok(["policy", "list"])?.contains("required"));
    // An editor that saves by renaming does not ask whether the file is read-only.
    fs::write(ben.folder().with_file_name("draft"), "ben's")?;
    fs::rename(ben.folder().with_file_name("draft"), ben.path("drawings/plan"))?;
    ben.write("drawings/new", "new")?;
    wait_until("the new file, which needs no lock", PATIENCE, || {
        let there = fs::read_to_string(anna.path("drawings/new")).is_ok_and(|text| text == "new");
        Ok(if there { Ok(()) } else { Err(String::new()) })
    })?;
    wait_until("why to name the lock", PATIENCE, || {
        let why = ben.ctl(["why", "drawings/plan"])?.stdout;
        Ok(if why.contains("syncctl lock drawings/plan") {
            Ok(())
        } else {
            Err(why)
        })
    })?;
    ensure!(fs::read_to_string(anna.path("drawings/plan"))? == "first");
    ben.ctl_ok(["lock", "drawings/plan"])?;
    ben.ctl_ok(["unlock", "drawings/plan"])?;
    let tree = group.settle()?;
    ensure!(tree.conflict_copies().is_empty(), "{:?}", tree.conflict_copies());
    for device in &group.devices {
        ensure!(fs::read_to_string(device.path("drawings/plan"))? == "ben's");
        wait_for_mode(device, "drawings/plan", mode & !0o222)?;
    }
    anna.ctl_ok(["policy", "set", "drawings", "auto"])?;
    for device in &group.devices {
        wait_for_mode(device, "drawings/plan", mode)?;
    }
    ben.write("drawings/plan", "free")?;
    group.settle()?;
    ensure!(fs::read_to_string(anna.path("drawings/plan"))? == "free");
    Ok(())
}

#[test]
fn who_leaves_the_group_may_write_again_what_locks_and_policies_had_taken() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("drawings/plan", "first")?;
    group[0].write("notes", "first")?;
    settle_as_left(&group, 0)?;
    let mode = fs::metadata(group[0].path("notes"))?.permissions().mode() & 0o777;
    group[0].ctl_ok(["policy", "set", "drawings", "required"])?;
    group[0].ctl_ok(["lock", "notes"])?;
    for path in ["drawings/plan", "notes"] {
        wait_for_mode(&group[1], path, mode & !0o222)?;
    }
    group[1].ctl_ok(["leave", "--yes"])?;
    for path in ["drawings/plan", "notes"] {
        wait_for_mode(&group[1], path, mode)?;
    }
    group[1].wait_in_sync()?;
    group[1].restart()?;
    group[1].wait_in_sync()?;
    for path in ["drawings/plan", "notes"] {
        wait_for_mode(&group[1], path, mode)?;
    }
    Ok(())
}
