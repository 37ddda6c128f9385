//! Automatic locks while the voter or the holder is offline.

use std::fs;
use std::io::{BufRead as _, BufReader};

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, settle, settle_within, wait_until};

use crate::locks::{locks, save_under_a_lock};
use crate::settle_as_left;

/// Three devices that know each other and have `plan`.
fn group() -> Result<Group> {
    let group = Group::of(3)?;
    group[0].write("plan", "first")?;
    settle_as_left(&group, 0)?;
    group[1].connect(&group[2])?;
    settle(&group.devices.iter().collect::<Vec<_>>())?;
    Ok(group)
}

fn wait_for_text(device: &Device, text: &str) -> Result<()> {
    wait_until("the edit", PATIENCE, || {
        let found = fs::read_to_string(device.path("plan")).context("Reading the plan")?;
        Ok(if found == text { Ok(()) } else { Err(found) })
    })
}

#[test]
fn while_the_only_voter_sleeps_others_edit_in_turns_without_copies() -> Result<()> {
    let group = group()?;
    // A lid that closes says goodbye to nobody.
    group[0].hold()?;
    for turn in 0..12 {
        let text = format!("turn {turn}");
        group[1 + turn % 2].write("plan", &text)?;
        wait_for_text(&group[2 - turn % 2], &text)?;
    }
    group[0].let_go()?;
    let tree = group.settle()?;
    ensure!(tree.file_count() == 1, "there is a copy: {tree:?}");
    wait_for_text(&group[0], "turn 11")
}

#[test]
#[ignore = "long: .ci/run includes it"]
fn who_edits_what_somebody_was_changing_who_never_comes_back_waits_a_minute_at_most() -> Result<()> {
    let mut group = group()?;
    save_under_a_lock(&group, 1, "plan")?;
    group[1].kill()?;
    group[2].write("plan", "carl's")?;
    let why = || group[2].ctl_ok(["why", "plan"]);
    wait_until("carl to be told", PATIENCE, || {
        let why = why()?;
        let is_told = why.contains("another device is editing this file");
        Ok(if is_told { Ok(()) } else { Err(why) })
    })?;
    wait_for_text(&group[0], "carl's")?;
    let tree = settle_within(&[&group[0], &group[2]], PATIENCE)?;
    ensure!(tree.file_count() == 1, "there is a copy: {tree:?}");
    group[1].start()?;
    let tree = group.settle()?;
    ensure!(tree.file_count() == 1, "there is a copy: {tree:?}");
    wait_for_text(&group[1], "carl's")
}

#[test]
fn who_switches_a_device_off_leaves_no_lock_that_others_would_wait_for() -> Result<()> {
    let mut group = group()?;
    save_under_a_lock(&group, 1, "plan")?;
    group[1].stop()?;
    for other in [0, 2] {
        // Nobody else ends it before he writes himself.
        wait_until("the end of the lock", PATIENCE, || {
            let locks = locks(&group[other])?;
            Ok(if locks.is_empty() {
                Ok(())
            } else {
                Err(format!("{locks:?}"))
            })
        })?;
    }
    group[2].write("plan", "carl's")?;
    wait_for_text(&group[0], "carl's")
}

#[test]
fn the_log_hides_automatic_locks_also_when_following() -> Result<()> {
    let group = group()?;
    let mut follower = group[0].spawn_ctl(["log", "--follow", "--timeout", "2m"])?;
    let mut lines = BufReader::new(follower.stdout.take().context("No output pipe")?).lines();
    let mut followed = lines.next().context("The log is empty")??;
    save_under_a_lock(&group, 1, "plan")?;
    wait_until("the automatic lock to end", PATIENCE, || {
        let all = group[0].ctl_ok(["log", "--all"])?;
        let has_ended = all.contains(" lock plan") && all.contains(" unlock ");
        Ok(if has_ended { Ok(()) } else { Err(all) })
    })?;
    group[0].ctl_ok(["lock", "explicit"])?;
    while !followed.contains(" lock explicit") {
        followed += &lines.next().context("The explicit lock is not shown")??;
    }
    follower.kill()?;
    follower.wait()?;
    for text in [followed, group[0].ctl_ok(["log"])?] {
        ensure!(
            text.matches("lock ").count() == 1 && text.contains("write plan"),
            "{text}"
        );
    }
    group[0].ctl_ok(["unlock", "explicit"])?;
    let log = group[0].ctl_ok(["log"])?;
    ensure!(log.contains(" unlock explicit\n"), "{log}");
    Ok(())
}
