//! Files that a rule has kept back stay on their device until its user consents.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, PATIENCE, wait_closely, wait_until};

use super::{IGNORE_FILE, exchange, wait_for, wait_warned, with_deleted_rules};
use crate::history::between;

/// The daemon takes a pause of this length for the end of a burst of new files.
const BURST_PAUSE: Duration = Duration::from_millis(100);

/// Waits until a device withholds exactly these entries, and checks that no secret has reached the other one.
pub(super) fn expect_withheld(group: &mut Group, device: usize, paths: &[&str]) -> Result<()> {
    wait_withheld(&mut group[device], paths)?;
    expect_private(group, device, paths)
}

pub(super) fn wait_withheld(device: &mut Device, paths: &[&str]) -> Result<()> {
    device.wait("the withheld entries", PATIENCE, |device| {
        let listed = device.ctl_ok(["ignore", "withheld"])?;
        Ok(listed
            .lines()
            .eq(paths.iter().copied())
            .then_some(())
            .ok_or(listed))
    })
}

pub(super) fn expect_private(group: &mut Group, device: usize, paths: &[&str]) -> Result<()> {
    let marker = format!("marker{}", group[device].tree()?.file_count());
    exchange(group, device, 1 - device, &marker)?;
    let log = group[1 - device].ctl_ok(["log", "--json", "-n", "1000"])?;
    ensure!(
        paths.iter().all(|path| !log.contains(&format!("\"{path}"))),
        "{log}"
    );
    Ok(())
}

pub(super) fn rename(device: &Device, from: &str, to: &str) -> Result<()> {
    Ok(fs::rename(device.path(from), device.path(to))?)
}

#[test]
fn a_program_that_rewrites_the_group_rules_publishes_nothing() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", ".env"])?;
    exchange(&mut group, 0, 1, "first")?;
    group[1].write("app/.env", "secret")?;
    // As `git stash` does, with no time for a scan in between.
    group[0].write(".env", "secret")?;
    group[0].write(".p2psyncignore", "*.log\n")?;
    expect_withheld(&mut group, 0, &[".env"])?;
    expect_withheld(&mut group, 1, &["app/.env"])?;
    wait_warned(&mut group[1], "FILES_WITHHELD", "app/.env")?;
    let why = group[1].ctl_json(["why", "app/.env", "--json"])?;
    ensure!(why["cause"] == "local_only", "{why}");
    let waited = group[1].ctl(["wait", "--for", "others"])?;
    ensure!(
        waited.code == Some(1) && waited.stderr.contains("app/.env"),
        "{waited:?}"
    );

    ensure!(group[1].ctl(["ignore", "release", "first"])?.code == Some(1));
    group[1].ctl_ok(["ignore", "release", "app"])?;
    wait_for(&mut group[0], "app/.env", true)?;
    group[0].ctl_ok(["ignore", "add", "!.env"])?;
    wait_for(&mut group[1], ".env", true)
}

#[test]
fn renames_publish_only_temporaries_and_what_leaves_an_ignored_directory() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok([
        "ignore",
        "add",
        "/private/",
        "/drafts/",
        "/drafts/site/.env",
        "*.part",
    ])?;
    group[0].ctl_ok(["ignore", "add", "--group", "/www/.env"])?;
    for name in [
        "private/diary",
        "private/letter",
        "drafts/site/.env",
        "www/.env",
        "film.part",
    ] {
        group[0].write(name, name)?;
    }
    exchange(&mut group, 0, 1, "www/page")?;
    rename(&group[0], "private/letter", "letter")?;
    rename(&group[0], "drafts/site", "site")?;
    rename(&group[0], "film.part", "film")?;
    rename(&group[0], "www", "shop")?;
    wait_for(&mut group[1], "film", true)?;
    wait_for(&mut group[1], "shop/page", true)?;
    group[0].stop()?;
    rename(&group[0], "private", "Private 2026")?;
    group[1].ctl_ok(["ignore", "remove", "--group", "/www/.env"])?;
    group[0].start()?;
    expect_withheld(&mut group, 0, &["Private 2026", "shop/.env"])?;
    ensure!(group[1].path("letter").exists() && group[1].path("site").exists());
    group[0].ctl_ok(["ignore", "release", "--all"])?;
    wait_for(&mut group[1], "Private 2026/diary", true)?;
    expect_private(&mut group, 0, &["site/.env"])
}

#[test]
fn a_file_that_leaves_an_ignored_path_at_once_is_withheld() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].write("first", "m")?;
    group[0].ctl_ok(["ignore", "add", ".env", "note*", "*.key"])?;
    group[0].ctl_ok(["wait", "--for", "in-sync"])?;
    for (from, to) in [(".env", "env2"), ("note", "memo"), ("id.key", "id.key.bak")] {
        fs::write(group[0].path(from), "secret")?;
        rename(&group[0], from, "passing")?;
        rename(&group[0], "passing", to)?;
    }
    expect_withheld(&mut group, 0, &["env2", "id.key.bak", "memo"])?;
    // A save gives a withheld file an inode that no scan has seen.
    fs::write(group[0].path("saving"), "edited secret")?;
    rename(&group[0], "saving", "memo")?;
    rename(&group[0], "memo", "jotting")?;
    expect_withheld(&mut group, 0, &["env2", "id.key.bak", "jotting"])
}

#[test]
fn patterns_and_withheld_files_outlast_the_loss_of_either_copy() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "/private/", ".env"])?;
    group[0].write("private/diary", "secret")?;
    group[0].write(".env", "secret")?;
    exchange(&mut group, 0, 1, "first")?;
    rename(&group[0], ".env", "env.txt")?;
    expect_withheld(&mut group, 0, &["env.txt"])?;
    group[0].stop()?;
    fs::remove_dir_all(group[0].path(".p2p-sync"))?;
    group[0].write("private/later", "secret")?;
    group[0].start()?;
    expect_withheld(&mut group, 0, &["env.txt"])?;
    ensure!(fs::read(group[0].path(IGNORE_FILE))? == b"/private/\n.env\n");
    group[0].stop()?;
    crate::healing::damage(&group[0], "header")?;
    group[0].start()?;
    expect_withheld(&mut group, 0, &["env.txt"])?;
    expect_private(&mut group, 0, &["private"])
}

#[test]
fn restoring_a_backup_ends_no_later_pattern() -> Result<()> {
    let mut group = Group::of(2)?;
    let (folder, backup) = (group[0].folder(), group[0].folder().with_extension("backup"));
    let copy = |from, to| {
        std::process::Command::new("cp")
            .arg("-rT")
            .args([from, to])
            .status()
    };
    group[0].ctl_ok(["ignore", "add", "*.iso"])?;
    group[0].stop()?;
    ensure!(copy(&folder, &backup)?.success());
    group[0].start()?;
    group[0].wait_in_sync()?;
    group[0].ctl_ok(["ignore", "add", "/private/", "*.key"])?;
    group[0].write("private/tax", "secret")?;
    expect_private(&mut group, 0, &["private"])?;
    group[0].stop()?;
    ensure!(copy(&backup, &folder)?.success());
    group[0].start()?;
    group[0].wait_in_sync()?;
    group[0].write("later.key", "secret")?;
    expect_private(&mut group, 0, &["private", "later.key"])
}

#[test]
fn an_older_or_mistyped_pattern_file_withholds_and_a_later_edit_publishes() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "/one/", "/two/", "/three/"])?;
    for file in ["one/a", "two/a", "three/a"] {
        group[0].write(file, file)?;
    }
    expect_private(&mut group, 0, &["one", "two", "three"])?;
    let put = |device: &Device, text: &str, time| {
        let new = device.folder().with_extension("patterns");
        fs::write(&new, text)?;
        if let Some(time) = time {
            fs::File::open(&new)?.set_modified(time)?;
        }
        fs::rename(new, device.path(IGNORE_FILE))?;
        device.ctl_ok(["rescan"])
    };
    put(&group[0], "/two/\n/three/\n", Some(std::time::UNIX_EPOCH))?;
    expect_withheld(&mut group, 0, &["one"])?;
    put(&group[0], "/two[/\n/three/\n", None)?;
    wait_withheld(&mut group[0], &["one", "two"])?;
    put(&group[0], "/two/\n", None)?;
    crate::folders::until("the file", || Ok(group[1].path("three/a").exists()))?;
    ensure!(!group[1].path("two").exists());
    expect_withheld(&mut group, 0, &["one"])
}

#[test]
fn rules_apply_to_the_burst_that_they_end() -> Result<()> {
    let mut group = Group::of(2)?;
    exchange(&mut group, 0, 1, "first")?;
    let mut attempt = 0;
    let secret = wait_until("a burst without a pause", PATIENCE, || {
        attempt += 1;
        let secret = format!("secret{attempt}");
        // A held daemon sees all these files at once, however long it takes to write them.
        group[0].hold()?;
        let names = (0..100).map(|number| format!("{attempt}-{number}.js"));
        let mut names = [secret.clone()].into_iter().chain(names);
        names.try_for_each(|name| fs::write(group[0].path(&name), &secret))?;
        let began = Instant::now();
        group[0].let_go()?;
        wait_closely("the scan to begin", PATIENCE, || {
            Ok(began.elapsed() > BURST_PAUSE * 2 / 3)
        })?;
        fs::write(group[0].path(".p2psyncignore"), &secret)?;
        if began.elapsed() < BURST_PAUSE {
            return Ok(Ok(secret));
        }
        exchange(&mut group, 0, 1, &format!("again{attempt}"))?;
        Ok(Err("the rules were written after the burst had ended".to_owned()))
    })?;
    expect_private(&mut group, 0, &[&secret])
}

#[test]
fn a_joiner_without_the_deleted_rules_waits_for_them() -> Result<()> {
    for is_running in [false, true] {
        let mut anna = with_deleted_rules()?;
        let mut ben = Device::new("ben")?;
        ben.write(".env", "secret")?;
        ben.write("notes", "public")?;
        if is_running {
            ben.start()?;
            ben.wait_in_sync()?;
            ben.join(&anna.invite()?)?;
        } else {
            ben.start_with(&["--join", &anna.invite()?])?;
        }
        wait_warned(&mut ben, "FILES_WITHHELD", ".env, notes")?;
        anna.ctl_ok(["restore", ".p2psyncignore"])?;
        wait_for(&mut anna, "notes", true)?;
        ensure!(!anna.ctl_ok(["log", "--json"])?.contains("\".env"));
    }
    Ok(())
}

#[test]
fn commands_fail_if_the_rules_do_not_apply() -> Result<()> {
    let device = Device::started("anna")?;
    let full: String = (0..1000).map(|number| format!("p{number}\n")).collect();
    device.write(IGNORE_FILE, full)?;
    let added = device.ctl(["ignore", "add", ".env"])?;
    ensure!(
        added.code != Some(0) && added.stderr.contains("does not apply"),
        "{added:?}"
    );
    device.write(IGNORE_FILE, "#".repeat(70_000))?;
    let added = device.ctl(["ignore", "add", ".env"])?;
    ensure!(
        added.code != Some(0) && added.stderr.contains("larger"),
        "{added:?}"
    );
    Ok(())
}

#[test]
fn an_unattended_device_can_publish_without_consent() -> Result<()> {
    let config = tempfile::NamedTempFile::new()?;
    fs::write(config.path(), "[folder]\nwithhold = false\n")?;
    let options = DeviceOptions {
        args: vec!["--config".to_owned(), config.path().display().to_string()],
        ..DeviceOptions::default()
    };
    let mut group = Group::with_options(2, &options)?;
    group[0].ctl_ok(["ignore", "add", "--group", "out"])?;
    group[0].write("out", "built")?;
    exchange(&mut group, 0, 1, "first")?;
    group[1].ctl_ok(["ignore", "remove", "--group", "out"])?;
    wait_for(&mut group[1], "out", true)
}

#[test]
fn a_lost_configuration_is_no_consent_and_an_edited_one_is() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].configure("[folder]\nignore = [\".env\", \"draft\"]\n")?;
    group[0].restart()?;
    group[0].write(".env", "secret")?;
    group[0].write("draft", "public")?;
    exchange(&mut group, 0, 1, "first")?;
    group[0].configure("[folder]\nignore = [\".env\"]\n")?;
    group[0].restart()?;
    wait_for(&mut group[1], "draft", true)?;
    group[0].stop()?;
    let config = group[0].config_path();
    fs::remove_file(&config)?;
    std::os::unix::fs::symlink("unmounted/config.toml", &config)?;
    ensure!(group[0].start().is_err(), "It started with a dangling link");
    fs::remove_file(&config)?;
    group[0].start()?;
    expect_withheld(&mut group, 0, &[".env"])?;
    group[0].restart()?;
    expect_withheld(&mut group, 0, &[".env"])
}

#[test]
fn an_oversized_group_file_holds_back_new_files_until_it_is_corrected() -> Result<()> {
    let mut anna = Device::started("anna")?;
    anna.write(".p2psyncignore", ".env\n".repeat(20_000))?;
    wait_warned(&mut anna, "BAD_PATTERN", "new files are withheld")?;
    anna.ctl_ok(["wait", "--for", "in-sync"])?;
    let mut ben = Device::new("ben")?;
    ben.write(".env", "secret")?;
    ben.write("notes", "public")?;
    ben.start_with(&["--join", &anna.invite()?])?;
    wait_warned(&mut ben, "FILES_WITHHELD", ".env, notes")?;
    anna.write(".p2psyncignore", ".env\n")?;
    wait_for(&mut anna, "notes", true)?;
    ensure!(!anna.ctl_ok(["log", "--json"])?.contains("\".env"));
    Ok(())
}

#[test]
fn restore_why_and_leave_name_a_withheld_edit() -> Result<()> {
    let mut group = Group::of(2)?;
    exchange(&mut group, 0, 1, "d/config")?;
    exchange(&mut group, 0, 1, "d/other")?;
    let time = between()?;
    group[1].ctl_ok(["ignore", "add", "--group", "config"])?;
    group[1].write("d/config", "secret")?;
    fs::remove_file(group[1].path("d/other"))?;
    wait_for(&mut group[0], "d/other", false)?;
    group[1].write(".p2psyncignore", "")?;
    wait_warned(&mut group[1], "FILES_WITHHELD", "d/config")?;

    let tree = group[1].ctl(["restore", "--before", &time, "d"])?;
    ensure!(
        tree.code == Some(0) && tree.stderr.contains("Skipped d/config: it is withheld"),
        "{tree:?}"
    );
    wait_for(&mut group[0], "d/other", true)?;
    let why = group[1].ctl(["why", "d/config"])?.stdout;
    ensure!(
        why.contains("ignore release d/config") && !why.contains("write access"),
        "{why}"
    );
    let left = group[1].ctl(["leave", "--yes", "--json"])?;
    ensure!(
        left.stdout.contains("withheld") && left.stderr.contains("d/config"),
        "{left:?}"
    );
    ensure!(
        fs::read(group[1].path("d/config"))? == b"secret" && fs::read(group[0].path("d/config"))? == b"m"
    );
    Ok(())
}
