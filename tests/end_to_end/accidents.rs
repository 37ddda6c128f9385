//! Files stay when a folder moves, returns or is deleted by mistake, and ordinary work needs no answer.

mod edits;
mod leftovers;
mod modes;
mod moved;
mod rights;
mod settings;
mod unaccepted;
mod unread;

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, Random};

use crate::folders::until;
use crate::monitoring::wait_for;
use crate::page::Browser;
use crate::settle_as_left;

fn shell(dir: &Path, script: &str) -> Result<()> {
    let mut command = Command::new("sh");
    command.args(["-ec", script]).current_dir(dir);
    let output = command.env("GIT_CONFIG_GLOBAL", "/dev/null").output()?;
    ensure!(output.status.success(), "{script}: {output:?}");
    Ok(())
}

/// Returns a pair whose daemons are bound by file permissions, even if the tests run as root.
fn unprivileged_pair() -> Result<Group> {
    let mut options = DeviceOptions::default();
    if rustix::process::geteuid().is_root() {
        options.wrapper = [
            "setpriv",
            "--inh-caps=-all",
            "--bounding-set=-dac_override,-dac_read_search",
        ]
        .map(str::to_owned)
        .into();
    }
    Group::with_options(2, &options)
}

fn fill(device: &Device, dir: &str, count: usize, text: &str) -> Result<()> {
    (0..count)
        .try_for_each(|number| device.write(&format!("{dir}/{number}"), format!("{dir} {text} {number}")))
}

fn count(dir: &Path) -> usize {
    dir.read_dir().map_or(0, Iterator::count)
}

fn wait_for_status(device: &Device, texts: &[&str]) -> Result<String> {
    wait_for(texts, || Ok(device.ctl(["status", "--json"])?.stdout))
}

/// Returns a pair whose second device has downloaded some of 300 files, and gets the rest only slowly.
fn half_filled() -> Result<Group> {
    let mut group = Group::of(1)?;
    let (mut random, mut bytes) = (Random::new(1), vec![0; 64 << 10]);
    for number in 0..300 {
        random.fill(&mut bytes);
        let size = if number < 50 { 100 } else { bytes.len() };
        group[0].write(&format!("photos/{number:03}"), &bytes[..size])?;
    }
    group[0].ctl_ok(["wait", "--for", "in-sync"])?;
    let ben = Device::started("ben")?;
    ben.ctl_ok(["limit", "--down", "100kB/s"])?;
    group.add(ben)?;
    until("the first files", || Ok(count(&group[1].path("photos")) >= 20))?;
    Ok(group)
}

#[test]
fn deleting_a_half_filled_folder_deletes_nothing_elsewhere() -> Result<()> {
    let mut group = half_filled()?;
    let before = group[0].tree()?;
    group[0].stop()?;
    group[1].restart()?;
    wait_for_status(&group[1], &["PATH_STUCK"])?;
    fs::remove_dir_all(group[1].path("photos"))?;
    wait_for_status(&group[1], &["DELETIONS_HELD"])?;
    group[1].restart()?;
    group[0].start()?;
    wait_for_status(&group[1], &["DELETIONS_HELD"])?;
    group[1].ctl_ok(["limit", "--reset"])?;
    group[1].ctl(["confirm-deletes", "--restore"])?;
    group.settle_as(&before)?;
    ensure!(!group[0].ctl_ok(["log"])?.contains("deleted"));

    fs::remove_file(group[1].path("photos/000"))?;
    settle_as_left(&group, 1).map(drop)
}

#[test]
fn during_a_first_sync_only_deleting_a_download_needs_an_answer() -> Result<()> {
    let group = half_filled()?;
    let (anna, ben) = (&group[0], &group[1]);
    let first = fs::read_dir(ben.path("photos"))?.next().context("A file")??;
    fs::rename(first.path(), ben.path("renamed"))?;
    ben.write("draft", "mine")?;
    until("ben's changes", || {
        Ok(anna.path("draft").exists() && anna.path("renamed").exists())
    })?;
    fs::remove_file(ben.path("draft"))?;
    until("the deletion", || Ok(!anna.path("draft").exists()))?;

    let second = fs::read_dir(ben.path("photos"))?.next().context("A file")??;
    fs::remove_file(second.path())?;
    wait_for_status(ben, &["1 entry is unexpectedly missing"])?;
    ensure!(count(&anna.path("photos")) == 299);
    ben.ctl_ok(["confirm-deletes"])?;
    until(
        "the confirmed deletion",
        || Ok(count(&anna.path("photos")) == 298),
    )
}

#[test]
fn new_files_do_not_excuse_the_slow_deletion_of_a_whole_folder() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    fill(anna, "old", 22, "work")?;
    let before = group.settle()?;
    fill(ben, "new", 300, "import")?;
    group.settle()?;
    // Each part reaches anna before the next one is deleted.
    for (dir, numbers) in [("new", 0..150), ("old", 0..5), ("new", 150..300)] {
        let paths: Vec<_> = numbers.map(|number| format!("{dir}/{number}")).collect();
        paths
            .iter()
            .try_for_each(|path| fs::remove_file(ben.path(path)))?;
        until("the deletions", || {
            Ok(paths.iter().all(|path| !anna.path(path).exists()))
        })?;
    }
    fs::remove_dir(ben.path("new"))?;
    fs::remove_dir_all(ben.path("old"))?;
    wait_for_status(anna, &["MASS_CHANGES", "\"22 deletions"])?;
    ensure!(count(&anna.path("old")) >= 12);
    anna.ctl_ok(["confirm-deletes", "ben", "--restore"])?;
    group.settle_as(&before)
}

#[test]
fn a_file_that_a_lost_directory_replaced_returns() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("plan", "the plan")?;
    let before = group.settle()?;
    group[1].stop()?;
    fs::remove_file(group[0].path("plan"))?;
    group[0].write("plan/drafts/first", "never sent")?;
    wait_for(&["plan/drafts/first"], || group[0].ctl_ok(["log", "--all"]))?;
    fs::rename(group[0].folder(), group[0].folder().with_file_name("trash"))?;
    wait_for_status(&group[0], &["If it was deleted, choose Download again"])?;
    Browser::open(&group[0])?.answer("/download-again", "")?;
    group[1].start()?;
    wait_for_status(&group[0], &["CHANGES_LOST"])?;
    group.settle_as(&before)
}

#[test]
fn downloading_again_takes_back_the_deletions_with_which_the_loss_began() -> Result<()> {
    let mut group = Group::of(2)?;
    fill(&group[0], "photos/may", 30, "may")?;
    fill(&group[0], "photos/june", 30, "june")?;
    group[0].write("unwanted", "unwanted")?;
    group.settle()?;
    fs::remove_file(group[1].path("unwanted"))?;
    let before = group.settle()?;
    // A slow `rm -r` has come this far when its deletions are synced.
    fs::remove_dir_all(group[0].path("photos/may"))?;
    until("The deletions arrive", || {
        Ok(!group[1].path("photos/may").exists())
    })?;
    group[0].write("saved", "meanwhile")?;
    until("The save arrives", || Ok(group[1].path("saved").exists()))?;
    // It reaches the folder's id. A rename stands in for the rest, so that no further deletion is synced.
    fs::remove_file(group[0].path(".p2p-sync/root-id"))?;
    fs::rename(group[0].folder(), group[0].folder().with_file_name("trash"))?;
    wait_for_status(&group[0], &["If it was deleted, choose Download again"])?;
    group[1].stop()?;
    Browser::open(&group[0])?.answer("/download-again", "")?;
    group[1].start()?;
    until("The files return", || {
        Ok(count(&group[0].path("photos/may")) == 30)
    })?;
    group.settle()?;
    fs::remove_file(group[1].path("saved"))?;
    group.settle_as(&before)
}

#[test]
fn a_file_that_is_added_to_a_deleted_directory_is_reported_with_the_undo() -> Result<()> {
    let group = Group::of(2)?;
    fill(&group[0], "safe", 3, "key")?;
    group.settle()?;
    group[1].ctl_ok(["pause"])?;
    group[1].write("safe/new", "new")?;
    let expected = group[1].tree()?;
    fs::remove_dir_all(group[0].path("safe"))?;
    wait_for(&["delete safe"], || group[0].ctl_ok(["log"]))?;
    group[1].ctl_ok(["resume"])?;
    for device in [&group[0], &group[1]] {
        wait_for_status(device, &["DIRECTORY_CONFLICT", "safe was deleted"])?;
    }
    let status = group[1].ctl_ok(["status", "--json"])?;
    let (_, event) = status.split_once("syncctl undo ").context("No command")?;
    group[1].ctl_ok(["undo", &event[..12], "--yes"])?;
    group.settle_as(&expected)?;
    until("The report ends", || {
        Ok(!group[0]
            .ctl_ok(["status", "--json"])?
            .contains("DIRECTORY_CONFLICT"))
    })
}

#[test]
fn a_backup_that_is_copied_over_the_folder_is_listed_and_undone() -> Result<()> {
    let mut group = Group::of(2)?;
    fill(&group[0], "docs", 36, "old")?;
    fill(&group[0], "other", 40, "old")?;
    group.settle()?;
    shell(&group[0].folder(), "mkdir ../backup; cp -a docs ../backup")?;
    fill(&group[1], "docs", 36, "newer")?;
    fill(&group[0], "other", 40, "unrelated work")?;
    let newer = group.settle()?;
    shell(&group[0].folder(), "cp -a ../backup/. .")?;
    settle_as_left(&group, 0)?;
    let warning = ["FILES_REVERTED", "anna returned 36 files to earlier contents"];
    wait_for_status(&group[0], &warning)?;
    group[1].restart()?;
    let status = wait_for_status(&group[1], &warning)?;
    let undo = status
        .split("To undo that: syncctl ")
        .nth(1)
        .context("A command")?;
    wait_for_status(&group[1], &["\"connected\":1"])?;
    group[1].ctl_ok(undo.split([' ', '.']).take(2).chain(["--yes"]))?;
    group.settle_as(&newer)?;
    ensure!(!group[0].status()?.0.to_string().contains("FILES_REVERTED"));
    Ok(())
}

#[test]
fn the_daemons_own_directories_are_recreated() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("plan", "first")?;
    group.settle()?;
    for (script, text) in [
        ("find . -type d -empty -delete", "second"),
        ("cd .p2p-sync; rm -rf tmp versions conflicts", "third"),
    ] {
        shell(&ben.folder(), script)?;
        anna.write("plan", text)?;
        anna.write("large", text.repeat(500_000))?;
        settle_as_left(&group, 0)?;
    }
    // Only ben has kept the replaced version.
    ben.ctl_ok(["restore", "plan"])?;
    wait_for(&["second"], || Ok(fs::read_to_string(anna.path("plan"))?)).map(drop)
}

#[test]
fn switching_branches_and_deleting_a_build_directory_need_no_attention() -> Result<()> {
    let group = Group::of(2)?;
    let anna = &group[0];
    let commit = "git add src; git -c user.name=A -c user.email=a@example.org commit -qm text";
    anna.ctl_ok(["ignore", "add", ".git"])?;
    fill(&group[1], "build", 120, "object")?;
    fill(&group[1], "src", 30, "main")?;
    group.settle()?;
    shell(
        &anna.folder(),
        &format!("git init -qb main; {commit}; git checkout -qb feature"),
    )?;
    fill(anna, "src", 30, "feature")?;
    shell(&anna.folder(), commit)?;
    for (script, text) in [
        ("true", "feature"),
        ("git checkout -q main", "main"),
        ("git checkout -q feature", "feature"),
    ] {
        shell(&anna.folder(), script)?;
        let has_arrived = |number| {
            fs::read_to_string(group[1].path(&format!("src/{number}"))).is_ok_and(|it| it.contains(text))
        };
        until(text, || Ok((0..30).all(has_arrived)))?;
    }
    fs::remove_dir_all(anna.path("build"))?;
    wait_for_status(&group[1], &["\"deletions\":120"])?;
    until("the deletion", || Ok(!group[1].path("build").exists()))?;
    let status = group[1].status()?.0["warnings"].to_string();
    ensure!(
        !status.contains("MASS_") && !status.contains("FILES_RE"),
        "{status}"
    );
    Ok(())
}

#[test]
fn a_restart_asks_nothing_about_changes_that_were_applied() -> Result<()> {
    let mut group = Group::of(2)?;
    fill(&group[1], "photos", 260, "original")?;
    group.settle()?;
    fill(&group[0], "photos", 110, "edited")?;
    group.settle()?;
    shell(
        &group[0].folder(),
        "mkdir sorted; cd photos; mv $(seq 110 259) ../sorted",
    )?;
    settle_as_left(&group, 0)?;
    for device in [1, 1, 0] {
        group[device].restart()?;
        group[device].wait_in_sync()?;
        let status = group[device].status()?.0.to_string();
        ensure!(!status.contains("MASS_CHANGES"), "{status}");
    }
    Ok(())
}
