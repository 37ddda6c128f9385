//! `exclude`, `leave`, `wait` and `why` count only copies that another device keeps and has hashed (I27).

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::sync::atomic::{AtomicBool, Ordering};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_evenly};

use super::WAIT;
use crate::scrubbing::{pair, rot, rot_at};
use crate::settle_as_left;

fn refused(device: &Device, command: &[&str], text: &str) -> Result<()> {
    let output = device.ctl(command.iter().copied())?;
    ensure!(
        output.code == Some(1) && output.stderr.contains(text),
        "{command:?}: {output:?}"
    );
    Ok(())
}

#[test]
fn a_device_that_ignores_a_file_does_not_have_it() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["ignore", "add", "*.iso"])?;
    ben.write("d/note", "n")?;
    ensure!(ben.ctl_json(WAIT)?["verified"] == true);
    ensure!(ben.ctl_json(["why", "d/note", "--json"])?["holders"][0]["state"] == "verified");

    ben.write("d/only.iso", "x")?;
    refused(ben, &["wait", "--for", "others"], "only copy of d/only.iso")?;
    refused(
        ben,
        &["wait", "--for", "others", "--quick"],
        "only copy of d/only.iso",
    )?;
    refused(ben, &["exclude", "d"], "d/only.iso")?;
    refused(ben, &["leave", "--yes"], "only copy of d/only.iso")?;
    let why = ben.ctl_ok(["why", "d/only.iso"])?;
    ensure!(
        why.contains("no other connected device has it") && why.contains("ignored or excluded"),
        "{why}"
    );

    fs::remove_file(ben.path("d/only.iso"))?;
    ensure!(ben.ctl_json(WAIT)?["verified"] == true);
    ensure!(ben.ctl_json(["leave", "--yes", "--json"])?["unverified"].is_null());
    Ok(())
}

#[test]
fn waiting_for_others_repairs_a_rotten_copy() -> Result<()> {
    let (mut group, bytes) = pair()?;
    group[1].stop()?;
    rot(&group[1])?;
    group[1].start()?;
    let quick = group[0].ctl_json(WAIT.into_iter().chain(["--quick"]))?;
    ensure!(
        quick["verified"] == false && fs::read(group[1].path("photo"))? != bytes,
        "{quick}"
    );
    ensure!(group[0].ctl_json(WAIT)?["verified"] == true);
    ensure!(fs::read(group[1].path("photo"))? == bytes);
    Ok(())
}

#[test]
fn exclude_does_not_destroy_the_last_intact_copy() -> Result<()> {
    let (mut group, bytes) = pair()?;
    fs::create_dir(group[0].path("d"))?;
    fs::rename(group[0].path("photo"), group[0].path("d/photo"))?;
    settle_as_left(&group, 0)?;
    group[1].stop()?;
    rot_at(&group[1], "d/photo")?;
    group[1].start()?;
    group[1].wait_in_sync()?;
    group[0].ctl_ok(["wait", "--for", "connected"])?;
    ensure!(group[0].ctl_json(["exclude", "d", "--json"])?["removed_files"] == 1);
    ensure!(fs::read(group[1].path("d/photo"))? == bytes);
    Ok(())
}

#[test]
fn waiting_for_sync_covers_every_earlier_change() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["ignore", "add", "*.log"])?;
    let check = || {
        for round in 0..8_u8 {
            match round % 4 {
                0 => anna.write("f", [round])?,
                1 => anna.write("f", vec![round; 3 << 20])?,
                2 => fs::rename(anna.path("f"), anna.path("g"))?,
                _ => fs::remove_file(anna.path("g"))?,
            }
            anna.wait_in_sync()?;
            ben.wait_in_sync()?;
            for name in ["f", "g"] {
                ensure!(
                    fs::read(anna.path(name)).ok() == fs::read(ben.path(name)).ok(),
                    "round {round}: {name}"
                );
            }
        }
        Ok(())
    };
    // An ignored file that never rests must not keep the command waiting.
    let (log, is_done) = (File::create(anna.path("busy.log"))?, AtomicBool::new(false));
    std::thread::scope(|scope| {
        scope.spawn(|| {
            wait_evenly("the last round", PATIENCE, || {
                log.write_all_at(b"x", 0)?;
                Ok(is_done
                    .load(Ordering::Relaxed)
                    .then_some(())
                    .ok_or_else(String::new))
            })
        });
        let result = check();
        is_done.store(true, Ordering::Relaxed);
        result
    })
}
