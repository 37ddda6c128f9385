//! Paths that only one device ignores, and hidden conflict copies.

mod as_typed;
mod escapes;
mod ordinary_work;
mod sharing;
mod withholding;

use std::collections::BTreeSet;
use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, PATIENCE};

use crate::history::between;
use crate::{settle_as_left, settle_without_conflict};

/// The folder's own file of patterns.
const IGNORE_FILE: &str = ".p2p-sync/ignore";

/// Waits until something stands at a path, or nothing does.
fn wait_for(device: &mut Device, name: &str, there: bool) -> Result<()> {
    device.wait(&format!("{name} (there: {there})"), PATIENCE, |device| {
        let found = device.path(name).symlink_metadata().is_ok();
        Ok(if found == there {
            Ok(())
        } else {
            Err(format!("{:?}", device.tree()?))
        })
    })
}

/// Waits until the status warns by this code with these words in it.
fn wait_warned(device: &mut Device, code: &str, words: &str) -> Result<()> {
    device.wait(&format!("a warning {code}"), PATIENCE, |device| {
        let status = device.status()?.0;
        let warnings = status["warnings"].as_array().cloned().unwrap_or_default();
        let warned = |warning: &serde_json::Value| {
            let message = warning["message"].as_str().unwrap_or_default();
            warning["code"] == code && message.contains(words)
        };
        Ok(if warnings.iter().any(warned) {
            Ok(())
        } else {
            Err(status.to_string())
        })
    })
}

/// Lets a file go from one device to the other, after which both have seen all that was done before.
fn exchange(group: &mut Group, from: usize, to: usize, name: &str) -> Result<()> {
    group[from].write(name, "m")?;
    wait_for(&mut group[to], name, true)?;
    group[from].wait_in_sync()?;
    group[to].wait_in_sync()
}

#[test]
fn what_one_device_ignores_is_left_alone_until_it_does_not() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("shared.dat", "shared")?;
    group[0].write("old.dat", "old")?;
    group[0].write("build/out", "made")?;
    settle_as_left(&group, 0)?;
    // The bad pattern is named, which also shows that the others hold by now.
    group[1].write(IGNORE_FILE, "*.dat\n!x[\n/build/\n")?;
    group[1].ctl_ok(["rescan"])?;
    wait_warned(&mut group[1], "BAD_PATTERN", ".p2p-sync/ignore:2: \"!x[\"")?;

    fs::remove_file(group[1].path("shared.dat"))?;
    fs::remove_dir_all(group[1].path("build"))?;
    group[1].write("ours.dat", "ours")?;
    group[1].write("old.dat", "edited")?;
    exchange(&mut group, 1, 0, "first")?;
    group[0].write("theirs.dat", "theirs")?;
    exchange(&mut group, 0, 1, "second")?;
    group[1].restart()?;
    exchange(&mut group, 1, 0, "third")?;
    let text = |device: &Device, name: &str| fs::read_to_string(device.path(name)).unwrap_or_default();
    ensure!(
        text(&group[0], "shared.dat") == "shared" && text(&group[0], "build/out") == "made",
        "A deletion of what was ignored went on: {:?}",
        group[0].tree()?
    );
    ensure!(
        text(&group[0], "old.dat") == "old" && !group[0].path("ours.dat").exists(),
        "What was ignored was published: {:?}",
        group[0].tree()?
    );
    for absent in ["theirs.dat", "shared.dat", "build"] {
        ensure!(
            !group[1].path(absent).exists(),
            "{absent} was installed though it is ignored"
        );
    }

    group[1].write(IGNORE_FILE, "")?;
    group[1].ctl_ok(["rescan"])?;
    wait_for(&mut group[1], "build/out", true)?;
    wait_for(&mut group[0], "ours.dat", true)?;
    let tree = settle_without_conflict(&group)?;
    for (name, expected) in [
        ("shared.dat", "shared"),
        ("old.dat", "edited"),
        ("ours.dat", "ours"),
        ("theirs.dat", "theirs"),
    ] {
        ensure!(text(&group[0], name) == expected, "{name}: {tree:?}");
    }
    Ok(())
}

#[test]
fn configured_patterns_hold_and_the_built_in_ones_can_be_switched_off() -> Result<()> {
    let config = tempfile::NamedTempFile::new().context("Making a configuration")?;
    fs::write(
        config.path(),
        "[folder]\ndefault_ignores = false\nignore = [\"private/\"]\n",
    )?;
    let args = vec!["--config".to_owned(), config.path().display().to_string()];
    let options = DeviceOptions {
        args,
        ..DeviceOptions::default()
    };
    let mut group = Group::with_options(2, &options)?;
    group[0].write("private/x", "mine")?;
    group[0].write("movie.part", "not left out any more")?;
    exchange(&mut group, 0, 1, "marker")?;
    wait_for(&mut group[1], "movie.part", true)?;
    ensure!(!group[1].path("private").exists(), "{:?}", group[1].tree()?);
    Ok(())
}

#[test]
fn patterns_for_the_group_hold_on_all_devices() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "*.log"])?;
    group[1].wait("the pattern of the group", PATIENCE, |device| {
        let text = device.ctl_ok(["ignore", "test", "a.log"])?;
        let is_there = text.contains("a.log is ignored: *.log (the group, .p2psyncignore:1)");
        Ok(is_there.then_some(()).ok_or(text))
    })?;
    group[1].write("a.log", "mine")?;
    exchange(&mut group, 1, 0, "marker")?;
    ensure!(!group[0].path("a.log").exists(), "{:?}", group[0].tree()?);
    group[1].ctl_ok(["ignore", "remove", "--group", "*.log"])?;
    wait_for(&mut group[0], "a.log", true)
}

/// Returns two devices whose group ignores `*.log` and then `.env`, which the first one has, and a time between the two rules.
fn with_secret() -> Result<(Group, String)> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "*.log"])?;
    exchange(&mut group, 0, 1, "old")?;
    let before_rule = between()?;
    exchange(&mut group, 0, 1, "later")?;
    group[0].ctl_ok(["ignore", "add", "--group", ".env"])?;
    group[0].write(".env", "secret")?;
    exchange(&mut group, 0, 1, "marker")?;
    Ok((group, before_rule))
}

/// Replaces a rule and waits until it has ended, which takes as long as any earlier removal needs.
fn outlast_old_rules(group: &mut Group) -> Result<()> {
    group[0].write("a.log", "log")?;
    group[0].ctl_ok(["ignore", "remove", "--group", "*.log"])?;
    wait_for(&mut group[1], "a.log", true)?;
    exchange(group, 0, 1, "last")
}

#[test]
fn the_rules_of_a_deleted_group_file_apply_until_it_is_emptied() -> Result<()> {
    let (mut group, _) = with_secret()?;
    fs::remove_file(group[0].path(".p2psyncignore"))?;
    for device in 0..2 {
        wait_warned(&mut group[device], "GROUP_RULES_DELETED", "still apply")?;
    }
    group[0].restart()?;
    wait_warned(&mut group[0], "GROUP_RULES_DELETED", "still apply")?;
    outlast_old_rules(&mut group)?;
    ensure!(!group[1].path(".env").exists(), "{:?}", group[1].tree()?);
    group[0].write(".p2psyncignore", "")?;
    wait_warned(&mut group[0], "FILES_WITHHELD", ".env")?;
    group[0].ctl_ok(["ignore", "release", ".env"])?;
    wait_for(&mut group[1], ".env", true)
}

/// Returns a device whose group ignores `.env` by a file that it has deleted.
fn with_deleted_rules() -> Result<Device> {
    let mut anna = Device::started("anna")?;
    let began = Instant::now();
    anna.ctl_ok(["ignore", "add", "--group", ".env"])?;
    // The command waits for the stored rules, unless the machine is too busy.
    let has_waited = began.elapsed() < Duration::from_secs(3);
    anna.wait("the stored rules", PATIENCE, |anna| {
        let stored = fs::read_dir(anna.path(".p2p-sync/group-ignore")).map_or(0, Iterator::count);
        ensure!(stored > 0 || !has_waited, "The command returned early");
        Ok((stored > 0).then_some(()).ok_or_else(String::new))
    })?;
    fs::remove_file(anna.path(".p2psyncignore"))?;
    wait_warned(&mut anna, "GROUP_RULES_DELETED", "still apply")?;
    Ok(anna)
}

#[test]
fn a_device_that_joins_after_the_group_file_was_deleted_cannot_drop_its_rules() -> Result<()> {
    let anna = with_deleted_rules()?;
    let mut ben = Device::started("ben")?;
    ben.join(&anna.invite()?)?;
    wait_warned(&mut ben, "GROUP_RULES_UNKNOWN", "only on other devices")?;
    let add = ["ignore", "add", "--group", "*.log"];
    let refused = ben.ctl(add)?;
    ensure!(
        refused.code != Some(0) && refused.stderr.contains("syncctl restore"),
        "{refused:?}"
    );
    anna.ctl_ok(["restore", ".p2psyncignore"])?;
    wait_for(&mut ben, ".p2psyncignore", true)?;
    ben.ctl_ok(add)?;
    ensure!(fs::read(ben.path(".p2psyncignore"))? == b".env\n*.log\n");
    Ok(())
}

#[test]
fn a_restore_of_the_whole_folder_keeps_the_groups_rules() -> Result<()> {
    let (mut group, before_rule) = with_secret()?;
    fs::remove_file(group[0].path("old"))?;
    wait_for(&mut group[1], "old", false)?;
    let ctl = group[0].ctl(["restore", "--before", &before_rule, "."])?;
    ensure!(
        ctl.code == Some(0) && ctl.stderr.contains("Skipped .p2psyncignore"),
        "{ctl:?}"
    );
    wait_for(&mut group[1], "old", true)?;
    let rules = fs::read(group[0].path(".p2psyncignore"))?;
    fs::remove_file(group[0].path(".p2psyncignore"))?;
    wait_for(&mut group[1], ".p2psyncignore", false)?;
    group[0].ctl_ok(["restore", "--before", &before_rule, "."])?;
    ensure!(fs::read(group[0].path(".p2psyncignore"))? == rules);
    outlast_old_rules(&mut group)?;
    ensure!(!group[1].path(".env").exists(), "{:?}", group[1].tree()?);
    Ok(())
}

#[test]
fn a_restore_of_a_directory_keeps_the_edits_of_ignored_files() -> Result<()> {
    let group = Group::of(2)?;
    group[0].write("d/own.csv", "shared")?;
    settle_as_left(&group, 0)?;
    group[1].ctl_ok(["ignore", "add", "*.csv"])?;
    group[1].write("d/own.csv", "private")?;
    let ctl = group[1].ctl(["restore", "--before", "0s", "d"])?;
    ensure!(
        ctl.code == Some(0) && ctl.stderr.contains("Skipped d/own.csv: it is ignored"),
        "{ctl:?}"
    );
    ensure!(fs::read(group[1].path("d/own.csv"))? == b"private");

    group[1].ctl_ok(["restore", "--before", "0s", "d/own.csv"])?;
    ensure!(fs::read(group[1].path("d/own.csv"))? == b"shared");
    Ok(())
}

#[test]
fn a_directory_that_holds_an_ignored_file_stays_and_says_why() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("d/e/a", "a")?;
    settle_as_left(&group, 0)?;
    group[1].write(IGNORE_FILE, "*.dat")?;
    group[1].restart()?;
    group[1].write("d/e/own.dat", "own")?;
    fs::remove_dir_all(group[0].path("d"))?;
    wait_for(&mut group[1], "d/e/a", false)?;
    group[1].wait("the ignored file to be named", PATIENCE, |device| {
        let stuck = device.status()?.stuck();
        let named = stuck.contains("d/e/own.dat, which is ignored here");
        Ok(named.then_some(()).ok_or(stuck))
    })?;
    ensure!(
        fs::read_to_string(group[1].path("d/e/own.dat"))? == "own",
        "An ignored file is gone"
    );
    fs::remove_file(group[1].path("d/e/own.dat"))?;
    settle_as_left(&group, 0)?;
    Ok(())
}

/// Returns the hidden conflict copies of a device's repository.
fn hidden(device: &Device) -> Result<BTreeSet<String>> {
    let dir = device.path(".p2p-sync/conflicts/repo/.git");
    if !dir.exists() {
        return Ok(BTreeSet::new());
    }
    let names = fs::read_dir(dir)?.map(|entry| Ok(entry?.file_name().to_string_lossy().into_owned()));
    names.collect()
}

/// Waits until all devices are in sync with so many hidden conflict copies, and say so.
fn wait_hidden(group: &mut Group, count: u64) -> Result<()> {
    for device in &mut group.devices {
        device.wait(&format!("{count} hidden copies"), PATIENCE, |device| {
            let status = device.status()?;
            let found = hidden(device)?;
            let said = status.folder("conflicts") == Some(count) && status.in_sync();
            Ok(if said && found.len() as u64 == count {
                Ok(())
            } else {
                Err(format!("{found:?} {}", status.0))
            })
        })?;
    }
    Ok(())
}

#[test]
fn conflict_copies_of_git_files_lie_hidden_and_go_everywhere_when_one_is_deleted() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("repo/.git/config", "base")?;
    settle_as_left(&group, 0)?;
    group[1].stop()?;
    group[0].write("repo/.git/config", "by anna")?;
    group[1].write("repo/.git/config", "by ben")?;
    group[0].wait_in_sync()?;
    group[1].start()?;
    wait_hidden(&mut group, 1)?;
    let tree = group.settle()?;
    ensure!(tree.file_count() == 1, "{tree:?}");
    let copies = hidden(&group[0])?;
    ensure!(
        copies == hidden(&group[1])?,
        "{copies:?} {:?}",
        hidden(&group[1])?
    );
    let copy = copies.first().context("There is a copy")?;
    ensure!(copy.starts_with("config (conflict "), "{copy}");
    let place = format!(".p2p-sync/conflicts/repo/.git/{copy}");
    let texts = |device: &Device| -> Result<BTreeSet<String>> {
        let both = ["repo/.git/config", &place].map(|name| fs::read_to_string(device.path(name)));
        Ok(both.into_iter().collect::<Result<_, _>>()?)
    };
    let expected = BTreeSet::from(["by anna".to_owned(), "by ben".to_owned()]);
    ensure!(texts(&group[0])? == expected && texts(&group[1])? == expected);
    let winner = fs::read(group[0].path("repo/.git/config"))?;

    fs::remove_file(group[1].path(&place))?;
    group[1].ctl_ok(["rescan"])?;
    wait_hidden(&mut group, 0)?;
    let tree = settle_without_conflict(&group)?;
    ensure!(fs::read(group[1].path("repo/.git/config"))? == winner, "{tree:?}");
    Ok(())
}
