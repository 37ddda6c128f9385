//! The commands that the most common findings suggest end those findings.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use crate::folders::until;
use crate::monitoring::wait_for;

/// Returns the fix that `doctor` gives for a finding, if it reports it.
fn fix(device: &Device, code: &str) -> Result<Option<String>> {
    let report: serde_json::Value = serde_json::from_str(&device.ctl(["doctor", "--json"])?.stdout)?;
    let mut findings = report["findings"].as_array().context("No findings")?.iter();
    let finding = findings.find(|it| it["code"] == code);
    Ok(finding.and_then(|it| it["fix"].as_str()).map(str::to_owned))
}

fn wait_for_fix(device: &Device, code: &str) -> Result<String> {
    wait_until(code, PATIENCE, || {
        Ok(fix(device, code)?.ok_or_else(|| "not reported".to_owned()))
    })
}

fn wait_for_end(device: &Device, code: &str) -> Result<()> {
    wait_until(&format!("{code} to end"), PATIENCE, || {
        Ok(fix(device, code)?.map_or(Ok(()), Err))
    })
}

/// Runs the command that follows the `label` in a text, as a user would: with `values` for its placeholders, and confirmed.
fn run(device: &Device, text: &str, label: &str, values: &[(&str, &str)]) -> Result<String> {
    let rest = text
        .split_once(label)
        .and_then(|(_, rest)| rest.split_once("syncctl "));
    let (_, rest) = rest.with_context(|| format!("No command after {label:?}: {text}"))?;
    let command = rest.split([';', '.', '\n']).next().unwrap_or(rest);
    let fill = |word| values.iter().find(|it| it.0 == word).map_or(word, |it| it.1);
    let words = Vec::from_iter(command.split(' ').map(fill));
    let answer = device.ctl(words.iter().copied())?;
    if answer.stderr.contains("Confirmation required") {
        return device.ctl_ok(words.into_iter().chain(["--yes"]));
    }
    ensure!(answer.code == Some(0), "{command}: {answer:?}");
    Ok(answer.stdout)
}

fn follow(device: &Device, code: &str, label: &str, values: &[(&str, &str)]) -> Result<()> {
    run(device, &wait_for_fix(device, code)?, label, values)?;
    wait_for_end(device, code)
}

fn write_photos(device: &Device) -> Result<()> {
    (0..150)
        .try_for_each(|number| device.write(&format!("photos/{number}"), format!("{} {number}", device.name)))
}

fn pair_with_photos() -> Result<Group> {
    let group = Group::of(2)?;
    write_photos(&group[0])?;
    group.settle()?;
    Ok(group)
}

#[test]
fn pauses_and_a_lone_owner() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    group.settle()?;
    follow(anna, "LONE_OWNER", "to do so", &[("DEVICE", &ben.name)])?;
    anna.ctl_ok(["pause"])?;
    follow(anna, "FOLDER_PAUSED", "to continue", &[])?;
    wait_for_end(ben, "PAUSED_ELSEWHERE")?;
    anna.ctl_ok(["pause"])?;
    run(anna, &wait_for_fix(ben, "PAUSED_ELSEWHERE")?, "run there", &[])?;
    wait_for_end(ben, "PAUSED_ELSEWHERE")?;
    anna.ctl_ok(["pause", "--device", &ben.name])?;
    follow(anna, "DEVICE_PAUSED", "to continue", &[])
}

#[test]
fn a_conflict() -> Result<()> {
    let mut group = Group::of(2)?;
    group.settle()?;
    group[0].stop()?;
    group[0].write("plan", "\0one")?;
    group[1].write("plan", "\0two")?;
    group[1].wait_in_sync()?;
    group[0].start()?;
    let anna = &group[0];
    let fix = wait_for_fix(anna, "CONFLICTS")?;
    group.settle()?;
    let list = run(anna, &fix, "to resolve", &[])?;
    run(
        anna,
        &list,
        "To choose",
        &[("PATH", "plan"), ("DEVICE", &anna.name)],
    )?;
    wait_for_end(anna, "CONFLICTS")
}

#[test]
fn a_mass_deletion() -> Result<()> {
    let group = pair_with_photos()?;
    fs::remove_dir_all(group[1].path("photos"))?;
    wait_for(&["150 deletions"], || group[0].ctl_ok(["status"]))?;
    follow(&group[0], "MASS_CHANGES", "To restore", &[])?;
    until("the photos to return", || {
        Ok(group[1].path("photos/149").exists())
    })
}

#[test]
fn files_that_vanished_while_the_daemon_was_stopped() -> Result<()> {
    let mut group = pair_with_photos()?;
    group[1].stop()?;
    fs::remove_dir_all(group[1].path("photos"))?;
    group[1].start()?;
    follow(&group[1], "DELETIONS_HELD", "To restore", &[])?;
    until("the photos to return", || {
        Ok(group[1].path("photos/149").exists())
    })
}

#[test]
fn a_join_with_other_files() -> Result<()> {
    let (group, mut late) = (pair_with_photos()?, Device::new("late")?);
    write_photos(&late)?;
    late.start()?;
    late.join(&group[0].invite()?)?;
    wait_for(&["150 local files differ"], || late.ctl_ok(["status"]))?;
    follow(&late, "JOIN_HELD", "; or", &[])
}

#[test]
fn a_withheld_file() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "diary"])?;
    group.settle()?;
    group[1].write("diary", "secret")?;
    group[1].wait_in_sync()?;
    group[0].ctl_ok(["ignore", "remove", "--group", "diary"])?;
    follow(&group[1], "FILES_WITHHELD", "To publish", &[("PATH", "diary")])
}

#[test]
fn a_change_to_a_send_only_folder() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan", "one")?;
    group.settle()?;
    group[0].configure("[folder]\nmode = 'send-only'\n")?;
    group[0].restart()?;
    group[0].wait_in_sync()?;
    group[1].write("plan", "other")?;
    follow(&group[0], "SEND_ONLY_DIFFERS", "To undo", &[])
}
