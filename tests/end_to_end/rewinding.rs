//! `rewind` and `undo` return to an earlier state exactly, lose nothing, and name what they leave.

mod restoring;
mod scope;

use std::fs;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, Tree, wait_until};
use serde_json::Value;

use crate::page::Browser;

/// Returns a time that is after all changes so far, and before all later ones.
pub(crate) fn now() -> Result<String> {
    // Events are dated to the millisecond.
    after(Duration::from_millis(2))
}

/// Waits until the clock has advanced, and returns the time.
fn after(pause: Duration) -> Result<String> {
    let time = jiff::Timestamp::now().checked_add(pause)?;
    wait_until("the clock", PATIENCE, || {
        Ok((jiff::Timestamp::now() > time)
            .then(|| time.to_string())
            .ok_or_else(String::new))
    })
}

pub(crate) fn published(device: &Device) -> Result<Tree> {
    device.ctl_ok(["wait", "--for", "in-sync"])?;
    device.tree()
}

fn rewind(device: &Device, path: &str, time: &str, more: &[&str]) -> Result<Value> {
    device.ctl_json(
        ["rewind", path, "--to", time, "--yes", "--json"]
            .iter()
            .chain(more)
            .copied(),
    )
}

/// Returns the paths of a result with an action.
fn paths(result: &Value, action: &str) -> Vec<String> {
    let all = result["paths"].as_array().into_iter().flatten();
    all.filter(|it| it["action"] == action)
        .filter_map(|it| it["path"].as_str().map(str::to_owned))
        .collect()
}

pub(crate) fn text(device: &Device, path: &str) -> Result<String> {
    fs::read_to_string(device.path(path)).with_context(|| format!("{path} on {}", device.name))
}

fn wait_for_warning(device: &Device, code: &str, is_shown: bool) -> Result<String> {
    wait_until(code, PATIENCE, || {
        let status = device.status()?.0;
        let warning = status["warnings"]
            .as_array()
            .into_iter()
            .flatten()
            .find(|it| it["code"] == code);
        let message = warning
            .and_then(|it| it["message"].as_str())
            .unwrap_or_default()
            .to_owned();
        Ok(if warning.is_some() == is_shown {
            Ok(message)
        } else {
            Err(status.to_string())
        })
    })
}

fn git(dir: &Path, args: &[&str]) -> Result<String> {
    let mut command = Command::new("git");
    command.env("GIT_CONFIG_GLOBAL", "/dev/null").args([
        "-c",
        "user.name=t",
        "-c",
        "user.email=t@example.org",
        "-C",
    ]);
    let output = command.arg(dir).args(args).output()?;
    ensure!(output.status.success(), "git {args:?}: {output:?}");
    Ok(String::from_utf8(output.stdout)?)
}

fn commit(device: &Device, message: &str) -> Result<()> {
    device.write("code/file", message)?;
    git(&device.path("code"), &["add", "."])?;
    git(&device.path("code"), &["commit", "-m", message]).map(drop)
}

#[test]
fn a_rewind_is_exact_and_can_be_taken_back() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for path in [
        "photos/a",
        "photos/sub/b",
        "letters/c",
        "edited",
        "renamed",
        "becomes-dir",
        "becomes-file/d",
        "mode",
        "deleted",
    ] {
        anna.write(path, path)?;
    }
    symlink("edited", anna.path("link"))?;
    fs::set_permissions(anna.path("photos/sub"), fs::Permissions::from_mode(0o700))?;
    let (past, then) = (group.settle()?, now()?);
    fs::rename(ben.path("photos"), ben.path("letters/photos"))?;
    fs::rename(ben.path("renamed"), ben.path("other name"))?;
    group.settle()?;
    for command in ["log", "why", "history"] {
        let said = anna.ctl_ok([command, "photos"])?;
        ensure!(
            said.contains("to letters/photos") && !said.contains("delete"),
            "{said}"
        );
    }
    for path in ["becomes-dir", "deleted", "link", "letters/photos/a"] {
        fs::remove_file(ben.path(path))?;
    }
    fs::remove_dir_all(ben.path("becomes-file"))?;
    for path in [
        "edited",
        "other name",
        "becomes-dir/e",
        "becomes-file",
        "letters/photos/new",
        "new/f",
    ] {
        ben.write(path, "later")?;
    }
    symlink("mode", ben.path("link"))?;
    fs::set_permissions(ben.path("mode"), fs::Permissions::from_mode(0o600))?;
    let present = group.settle()?;

    let asked = anna.ctl(["rewind", ".", "--to", &then])?;
    ensure!(
        asked.code == Some(64) && asked.stderr.contains("letters/photos/ to photos/"),
        "{asked:?}"
    );
    let preview = anna.ctl_json(["rewind", ".", "--to", &then, "--dry-run", "--json"])?;
    group.settle_as(&present)?;
    let before_rewind = now()?;
    let done = rewind(anna, ".", &then, &[])?;
    ensure!(done["paths"] == preview["paths"], "{done}\n{preview}");
    group.settle_as(&past)?;
    rewind(anna, ".", &before_rewind, &[])?;
    group.settle_as(&present)?;
    for expected in [&past, &present] {
        anna.ctl_ok(["undo", "--yes"])?;
        group.settle_as(expected)?;
    }
    Ok(())
}

#[test]
fn undo_takes_back_the_latest_burst_or_one_from_the_log() -> Result<()> {
    let device = Device::started("lone")?;
    published(&device)?;
    for number in 0..300 {
        device.write(&format!("many/{number}"), number.to_string())?;
    }
    let all = published(&device)?;
    after(scope::PAUSE)?;
    for number in 0..300 {
        fs::remove_file(device.path(&format!("many/{number}")))?;
        if number % 50 == 0 {
            published(&device)?;
        }
    }
    let emptied = published(&device)?;
    let log = device.ctl_ok(["log", "-n", "2"])?;
    ensure!(
        log.contains("300 changes") && !log.contains("write many"),
        "{log}"
    );
    let browser = Browser::open(&device)?;
    let link = browser.get("/deleted")?;
    let link = link
        .split('"')
        .find(|it| it.starts_with("/rewind?"))
        .context("No undo")?
        .replace("&amp;", "&");
    let preview = browser.get(&link)?;
    ensure!(preview.contains("300 to restore"), "{preview}");
    let action = preview
        .split('"')
        .find(|it| it.starts_with("/rewind?") && it.contains("plan="))
        .context("No form")?
        .replace("&amp;", "&");
    browser.answer(&action.replace("plan=", "plan=0"), "")?;
    ensure!(device.tree()? == emptied, "An outdated preview was applied");
    browser.answer(&action, "")?;
    ensure!(published(&device)? == all);
    // The last file has an event of its own, and is no repeated save although the rewind has just written it.
    for mut numbers in [0..19, 19..20] {
        numbers.try_for_each(|number| device.write(&format!("many/{number}"), "spoilt"))?;
        published(&device)?;
    }
    device.ctl_ok(["undo", "--yes"])?;
    ensure!(published(&device)? == all && !device.status()?.0.to_string().contains("FILES_REVERTED"));

    device.write("many/1", "edited")?;
    published(&device)?;
    let log = device.ctl_ok(["log"])?;
    let id = log
        .lines()
        .find(|line| line.contains("write many/1 ("))
        .and_then(|line| line.split(' ').next());
    after(scope::PAUSE)?;
    // Without a wait: the command sees a change that was made just before it.
    fs::remove_file(device.path("many/2"))?;
    let undone = device.ctl_json(["undo", "--yes", "--json"])?;
    ensure!(
        paths(&undone, "restore") == ["many/2"] && text(&device, "many/1")? == "edited",
        "{undone}"
    );
    device.ctl_ok(["undo", id.context("No ID in the log")?, "--yes"])?;
    ensure!(text(&device, "many/1")? == "1");
    Ok(())
}

#[test]
fn private_files_the_rules_and_locked_files_are_listed_and_stay() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    for path in ["locked", "ignored later", "in use", "plain", ".p2psyncignore"] {
        anna.write(path, "#old\n")?;
    }
    group.settle()?;
    let then = now()?;
    for path in ["locked", "ignored later", "in use", "plain", "new/file"] {
        ben.write(path, "new")?;
    }
    group.settle()?;
    anna.write(".p2psyncignore", "ignored*\n")?;
    ben.ctl_ok(["lock", "locked"])?;
    anna.ctl_ok(["wait", "--for", "in-sync"])?;
    anna.write("new/ignored", "secret")?;
    let in_use = fs::File::open(anna.path("in use"))?;
    in_use.lock()?;
    let done = anna.ctl(["rewind", ".", "--to", &then, "--yes", "--json"])?;
    let result: Value = serde_json::from_str(done.stdout.lines().next().unwrap_or_default())?;
    ensure!(
        done.code == Some(1) && paths(&result, "fail") == ["in use", "locked"],
        "{done:?}"
    );
    ensure!(
        paths(&result, "skip") == [".p2psyncignore", "ignored later", "new"],
        "{result}"
    );
    ensure!(
        text(anna, "plain")? == "#old\n"
            && text(anna, "new/ignored")? == "secret"
            && !anna.path("new/file").exists()
    );
    for path in ["locked", "ignored later", "in use"] {
        ensure!(text(anna, path)? == "new");
    }
    Ok(())
}

#[test]
fn conflict_copies_and_merged_work_stay() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("clash.txt", "base\n")?;
    anna.write("merged.txt", "1\n2\n3\n4\n5\n")?;
    group.settle()?;
    let then = now()?;
    ben.ctl_ok(["pause"])?;
    anna.write("clash.txt", "anna\n")?;
    anna.write("merged.txt", "anna\n2\n3\n4\n5\n")?;
    published(anna)?;
    ben.write("clash.txt", "ben\n")?;
    ben.write("merged.txt", "1\n2\n3\n4\nben\n")?;
    ben.ctl_ok(["resume"])?;
    let is_merged = |device: &Device| text(device, "merged.txt").is_ok_and(|it| it == "anna\n2\n3\n4\nben\n");
    wait_until("the merge", PATIENCE, || {
        Ok((is_merged(anna) && is_merged(ben))
            .then_some(())
            .ok_or_else(String::new))
    })?;
    group.settle()?;
    for name in [&anna.name, &ben.name] {
        let done = rewind(ben, "merged.txt", &then, &["--device", name])?;
        ensure!(paths(&done, "skip") == ["merged.txt"] && is_merged(ben), "{done}");
    }
    let copy = paths(&rewind(ben, "clash.txt", &then, &[])?, "skip")
        .pop()
        .context("No conflict copy")?;
    let kept = text(ben, &copy)?;
    group.settle()?;
    // With the file back at their common ancestor, the copy may be merged into it.
    ensure!(
        [&copy, "clash.txt"]
            .iter()
            .any(|path| text(anna, path).is_ok_and(|it| it == kept))
    );
    Ok(())
}

#[test]
fn arguments_that_could_mean_everything_are_refused() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write("older than the ledger", "kept")?;
    device.start()?;
    let tree = published(&device)?;
    for (args, code) in [
        (&["rewind", ".", "--to", "yesterday"][..], 1),
        (&["rewind", "", "--to", "1s"], 64),
        (&["rewind", ".", "--to", "17"], 64),
        (&["rewind", ".", "--to", "2999-01-01"], 64),
        (&["undo", ""], 64),
    ] {
        let refused = device.ctl(args.iter().copied().chain(["--yes"]))?;
        ensure!(
            refused.code == Some(code) && device.tree()? == tree,
            "{args:?}: {refused:?}"
        );
    }
    Ok(())
}

#[test]
fn a_repository_keeps_its_commits_and_a_deleted_one_returns_whole() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    git(&anna.folder(), &["init", "code"])?;
    commit(anna, "first")?;
    group.settle()?;
    let then = now()?;
    commit(anna, "second")?;
    group.settle()?;
    let check = |device: &Device| {
        git(&device.path("code"), &["fsck"])?;
        ensure!(git(&device.path("code"), &["log", "--format=%s"])? == "second\nfirst\n");
        ensure!(text(device, "code/file")? == "first");
        Ok(())
    };
    anna.ctl_ok(["restore", "--before", &then, "code"])?;
    group.settle()?;
    check(ben)?;
    anna.write("code/file", "third")?;
    ensure!(paths(&rewind(anna, "code", &then, &[])?, "skip") == ["code/.git"]);
    group.settle()?;
    check(ben)?;
    fs::rename(ben.path("code"), ben.path("moved"))?;
    group.settle()?;
    rewind(anna, "code", &then, &[])?;
    group.settle()?;
    ensure!(!ben.path("moved").exists());
    check(ben)?;
    fs::remove_dir_all(ben.path("code"))?;
    group.settle()?;
    rewind(anna, "code", &then, &[])?;
    group.settle()?;
    check(anna).and_then(|()| check(ben))
}

/// Returns anna and ben after ben, who keeps no saves, has edited 3 of 150 photos and deleted all while anna was off.
fn edited_and_deleted() -> Result<(Group, String)> {
    let mut group = Group::of(1)?;
    let mut ben = Device::new("ben")?;
    ben.configure("[versions]\nown_saves = \"0\"\n")?;
    ben.start()?;
    group.add(ben)?;
    for number in 0..150 {
        group[0].write(&format!("photos/{number}"), format!("\0{number}"))?;
    }
    group.settle()?;
    group[0].stop()?;
    for number in 0..3 {
        group[1].write(&format!("photos/{number}"), format!("\0edited {number}"))?;
    }
    group[1].ctl_ok(["wait", "--for", "in-sync"])?;
    let then = now()?;
    fs::remove_dir_all(group[1].path("photos"))?;
    wait_for_warning(&group[1], "MASS_CHANGES", true)?;
    group[0].start()?;
    wait_for_warning(&group[0], "MASS_CHANGES", true)?;
    Ok((group, then))
}

fn has_all_photos(group: &Group) -> Result<()> {
    group.settle()?;
    for device in [&group[0], &group[1]] {
        wait_for_warning(device, "MASS_CHANGES", false)?;
        for number in 0..150 {
            ensure!(text(device, &format!("photos/{number}"))? == format!("\0{number}"));
        }
    }
    Ok(())
}

#[test]
fn the_undo_that_status_suggests_uses_the_newest_versions_that_exist() -> Result<()> {
    let (group, _) = edited_and_deleted()?;
    let warning = wait_for_warning(&group[0], "MASS_CHANGES", true)?;
    ensure!(warning.contains("syncctl undo ben@held"), "{warning}");
    ensure!(group[0].ctl(["undo", "ben@held"])?.code == Some(64));
    for flag in ["--dry-run", "--yes"] {
        let said = group[0].ctl_ok(["undo", "ben@held", flag])?;
        ensure!(said.matches("nearest earlier").count() == 3, "{said}");
    }
    has_all_photos(&group)
}

#[test]
fn a_rewind_restores_a_held_mass_change() -> Result<()> {
    let (group, then) = edited_and_deleted()?;
    let done = rewind(
        &group[0],
        "photos",
        &then,
        &["--device", "ben", "--allow-earlier"],
    )?;
    ensure!(done.to_string().matches("nearest earlier").count() == 3, "{done}");
    has_all_photos(&group)
}

#[test]
fn held_deletions_come_back() -> Result<()> {
    let mut group = Group::of(2)?;
    for number in 0..150 {
        group[0].write(&format!("photos/{number}"), format!("\0{number}"))?;
    }
    let tree = group.settle()?;
    for command in [&["undo", "--yes"][..], &["rewind", ".", "--to", &now()?, "--yes"]] {
        group[1].stop()?;
        fs::remove_dir_all(group[1].path("photos"))?;
        group[1].start()?;
        wait_for_warning(&group[1], "DELETIONS_HELD", true)?;
        let refused = group[1].ctl(["undo", "--path", "photos", "--yes"])?;
        ensure!(
            refused.code == Some(1) && refused.stderr.contains("undo held"),
            "{refused:?}"
        );
        group[1].ctl_ok(command.iter().copied())?;
        wait_for_warning(&group[1], "DELETIONS_HELD", false)?;
        group.settle_as(&tree)?;
    }
    Ok(())
}

#[test]
fn running_it_again_after_a_crash_finishes_the_job() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.configure("[folder]\ndelete_guard = false\n")?;
    device.start()?;
    published(&device)?;
    let write = |device: &Device, text: &str| {
        (0..1500).try_for_each(|it| device.write(&format!("d/{it:04}"), format!("{text}{it}")))
    };
    write(&device, "old")?;
    let (past, then) = (published(&device)?, now()?);
    fs::rename(device.path("d"), device.path("e"))?;
    published(&device)?;
    (0..1500).try_for_each(|it| device.write(&format!("e/{it:04}"), "new"))?;
    published(&device)?;
    let mut running = Command::new(&p2p_sync_tests::harness::Binaries::get()?.syncctl);
    running
        .arg("--socket")
        .arg(device.socket())
        .arg("rewind")
        .arg(device.folder())
        .args(["--to", &then, "--yes"]);
    let running = running
        .stdout(std::process::Stdio::piped())
        .stderr(std::process::Stdio::piped())
        .spawn()?;
    wait_until("the first file", PATIENCE, || {
        Ok(text(&device, "d/0000")
            .ok()
            .filter(|it| it == "old0")
            .ok_or_else(String::new))
    })?;
    device.kill()?;
    running.wait_with_output()?;
    device.start()?;
    rewind(&device, ".", &then, &[])?;
    ensure!(published(&device)? == past);
    Ok(())
}
