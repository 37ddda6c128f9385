//! Group ignore rules, selective sync with renames, and files that exist on one device only.

use std::fs;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use crate::settle_as_left;

fn wait_for(device: &Device, name: &str) -> Result<()> {
    wait_until(name, PATIENCE, || {
        Ok(device
            .path(name)
            .exists()
            .then_some(())
            .ok_or(device.status()?.0.to_string()))
    })
}

fn wait_for_output(device: &Device, args: &[&str], text: &str) -> Result<()> {
    wait_until(text, PATIENCE, || {
        let output = device.ctl(args.iter().copied())?.stdout;
        Ok(output.contains(text).then_some(()).ok_or(output))
    })
}

/// Scans a device and waits until the other has everything that it published.
fn flush(from: &Device, to: &Device, marker: &str) -> Result<()> {
    from.ctl_ok(["rescan"])?;
    from.write(marker, marker)?;
    wait_for(to, marker)?;
    from.wait_in_sync()?;
    to.wait_in_sync()
}

fn ensure_unpublished(device: &Device, name: &str) -> Result<()> {
    let log = device.ctl_ok(["log", "--json"])?;
    ensure!(
        log.contains(".p2psyncignore") && !log.contains(name),
        "{name} is in the ledger: {log}"
    );
    Ok(())
}

/// Returns a group whose second device excludes `data/archive`.
fn without_archive() -> Result<Group> {
    let group = Group::of(2)?;
    for name in ["data/archive/f001.jpg", "data/report.txt", "job/plan"] {
        group[0].write(name, name)?;
    }
    settle_as_left(&group, 0)?;
    group[1].ctl_ok(["choose", "without", "data/archive"])?;
    Ok(group)
}

#[test]
fn a_move_into_an_exclusion_keeps_the_files_that_the_mover_lacks() -> Result<()> {
    let group = without_archive()?;
    let (nas, laptop) = (&group[0], &group[1]);
    nas.ctl_ok(["exclude", "job"])?;
    fs::rename(laptop.path("data"), laptop.path("job/data"))?;
    wait_for(nas, "job/data/archive/f001.jpg")?;
    flush(laptop, nas, "marker")?;
    ensure!(fs::read(nas.path("job/data/archive/f001.jpg"))? == b"data/archive/f001.jpg");
    ensure!(!nas.path("data").exists() && !nas.path("job/data/report.txt").exists());
    Ok(())
}

#[test]
fn concurrently_added_group_rules_all_apply() -> Result<()> {
    // A negation keeps the two versions from being merged.
    for extra in ["*.tmp", "!keep"] {
        let mut group = Group::of(2)?;
        group.settle()?;
        group[1].stop()?;
        for (device, dir) in [(0, "private-desk"), (1, "private-laptop")] {
            group[device].ctl_ok(["ignore", "add", "--group", &format!("/{dir}/"), extra])?;
            group[device].write(&format!("{dir}/diary.txt"), dir)?;
            wait_for_output(&group[device], &["log", "--json"], ".p2psyncignore")?;
            if device == 0 {
                group[0].stop()?;
            }
            group[1 - device].start()?;
        }
        for (device, other) in [(0, 1), (1, 0)] {
            for pattern in ["/private-desk/", "/private-laptop/"] {
                wait_for_output(&group[device], &["ignore", "list"], pattern)?;
            }
            group[device].restart()?;
            flush(&group[device], &group[other], &format!("marker{device}"))?;
        }
        ensure_unpublished(&group[0], "diary.txt")?;
    }
    Ok(())
}

#[test]
fn a_joiner_applies_the_group_rules_before_publishing() -> Result<()> {
    for at_start in [false, true] {
        let owner = Device::started("owner")?;
        owner.ctl_ok(["ignore", "add", "--group", ".env", "node_modules/"])?;
        wait_for_output(&owner, &["log", "--json"], ".p2psyncignore")?;
        let mut joiner = Device::new("joiner")?;
        joiner.write("app/.env", "private")?;
        joiner.write("app/main.js", "public")?;
        if at_start {
            joiner.write(".p2psyncignore", "*.own\n")?;
            joiner.write("notes.own", "private, too")?;
            joiner.start_with(&["--join", &owner.invite()?])?;
        } else {
            joiner.start()?;
            joiner.wait_in_sync()?;
            joiner.join(&owner.invite()?)?;
        }
        wait_for(&owner, "app/main.js")?;
        flush(&joiner, &owner, "marker")?;
        ensure_unpublished(&owner, "app/.env")?;
        ensure_unpublished(&owner, "notes.own")?;
    }
    Ok(())
}

#[test]
fn an_anchored_rule_follows_its_directory() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "/site/.env"])?;
    group[0].write("site/index.html", "page")?;
    settle_as_left(&group, 0)?;
    for device in &group.devices {
        wait_for_output(device, &["ignore", "list"], "/site/.env")?;
        device.write("site/.env", &device.name)?;
    }
    fs::rename(group[0].path("site"), group[0].path("shop"))?;
    wait_for(&group[1], "shop/.env")?;
    flush(&group[1], &group[0], "marker")?;
    for device in &group.devices {
        ensure!(fs::read_to_string(device.path("shop/.env"))? == device.name);
        wait_for_output(device, &["ignore", "list"], "/shop/.env")?;
        wait_for_output(device, &["status", "--json"], "PATTERN_MOVED")?;
    }
    ensure_unpublished(&group[0], "shop/.env")
}

#[test]
fn swapping_directories_publishes_no_ignored_file() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "/x/.env"])?;
    for name in ["x/i", "y/i", "x/.env"] {
        group[0].write(name, name)?;
    }
    flush(&group[0], &group[1], "before")?;
    for (from, to) in [("x", "tmp"), ("y", "x"), ("tmp", "y")] {
        fs::rename(group[0].path(from), group[0].path(to))?;
    }
    group[0].ctl_ok(["wait", "--for", "others"])?;
    flush(&group[0], &group[1], "after")?;
    ensure_unpublished(&group[0], "y/.env")
}

#[test]
fn group_rules_survive_a_mass_deletion_that_is_restored() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "--group", "*.secret"])?;
    for number in 0..150 {
        group[0].write(&format!("photos/{number}"), number.to_string())?;
    }
    settle_as_left(&group, 0)?;
    group[0].write("my.secret", "private")?;
    // A change of the rules starts a full scan. Photos that it finds missing before the watcher does would be held on this device.
    group[1].ctl_ok(["pause"])?;
    fs::remove_dir_all(group[1].path("photos"))?;
    wait_for_output(&group[1], &["progress", "--json"], "unpublished\":151")?;
    fs::remove_file(group[1].path(".p2psyncignore"))?;
    wait_for_output(&group[1], &["progress", "--json"], "unpublished\":152")?;
    group[1].ctl_ok(["resume"])?;
    wait_for_output(&group[0], &["status"], "confirm-deletes")?;
    group[0].restart()?;
    group[0].write("marker", "m")?;
    wait_for(&group[1], "marker")?;
    group[0].ctl_ok(["confirm-deletes", &group[1].name, "--restore"])?;
    wait_for(&group[1], ".p2psyncignore")?;
    flush(&group[0], &group[1], "after")?;
    ensure!(!group[1].path("my.secret").exists());
    Ok(())
}

#[test]
fn moves_into_an_excluded_directory_reach_the_others() -> Result<()> {
    let group = without_archive()?;
    let (nas, laptop) = (&group[0], &group[1]);
    fs::create_dir(laptop.path("data/archive"))?;
    fs::rename(
        laptop.path("data/report.txt"),
        laptop.path("data/archive/report.txt"),
    )?;
    fs::rename(laptop.path("job"), laptop.path("data/archive/job"))?;
    laptop.ctl_ok(["wait", "--for", "others"])?;
    ensure!(nas.path("data/archive/report.txt").exists() && nas.path("data/archive/job/plan").exists());
    wait_for_output(
        laptop,
        &["why", "data/archive/f001.jpg"],
        "excludes the directory data/archive",
    )?;

    laptop.write("data/archive/f001.jpg", "other")?;
    laptop.ctl_ok(["choose", "with", "data/archive"])?;
    let tree = group.settle()?;
    ensure!(tree.conflict_copies().len() == 1, "{tree:?}");
    ensure!(fs::read_to_string(nas.path("data/archive/f001.jpg"))? == "data/archive/f001.jpg");
    Ok(())
}

#[test]
fn an_exclusion_follows_renames_made_offline_and_here() -> Result<()> {
    let mut group = without_archive()?;
    group[1].stop()?;
    for (from, to) in [("data", "files"), ("files", "media")] {
        fs::rename(group[0].path(from), group[0].path(to))?;
        wait_for_output(&group[0], &["why", &format!("{to}/archive/f001.jpg")], "in sync")?;
    }
    group[1].start()?;
    wait_for(&group[1], "media/report.txt")?;
    group[1].wait_in_sync()?;
    fs::rename(group[1].path("media"), group[1].path("library"))?;
    wait_for(&group[0], "library/archive/f001.jpg")?;
    flush(&group[0], &group[1], "marker")?;
    ensure!(!group[1].path("library/archive").exists() && !group[0].path("media").exists());
    let status = group[1].status()?.0;
    ensure!(
        status["folder"]["left_out"][0]["path"] == "library/archive",
        "{status}"
    );
    Ok(())
}

#[test]
fn a_viewers_own_file_is_reported_as_local_only() -> Result<()> {
    let (owner, viewer) = (Device::started("owner")?, Device::started("viewer")?);
    owner.write("docs/plan", "plan")?;
    let invite = owner.ctl_json(["invite", "create", "--role", "viewer", "--json"])?;
    viewer.join(invite["ticket"].as_str().context("No ticket")?)?;
    wait_for(&viewer, "docs/plan")?;
    viewer.write("docs/new.txt", "mine")?;
    let waited = viewer.ctl(["wait", "--for", "others"])?;
    ensure!(
        waited.code == Some(1) && waited.stderr.contains("docs/new.txt"),
        "{}",
        waited.stderr
    );
    let status = viewer.ctl_ok(["status"])?;
    ensure!(
        status.contains("docs/new.txt") && !status.contains("up to date\n"),
        "{status}"
    );
    let why = viewer.ctl_json(["why", "docs/new.txt", "--json"])?;
    ensure!(why["cause"] == "local_only", "{why}");

    fs::remove_dir_all(owner.path("docs"))?;
    owner.ctl_ok(["wait", "--for", "others"])?;
    ensure!(viewer.path("docs/new.txt").exists() && !viewer.path("docs/plan").exists());
    fs::remove_dir_all(viewer.path("docs"))?;
    viewer.ctl_ok(["wait", "--for", "others"]).map(drop)
}

/// On ext4 the new directory usually gets the inode of the deleted one.
#[test]
fn a_new_directory_does_not_inherit_the_rules_of_a_deleted_one() -> Result<()> {
    let mut group = Group::of(2)?;
    for (old, new, is_stopped) in [("site", "shop", false), ("blog", "wiki", true)] {
        group[0].ctl_ok(["ignore", "add", "--group", &format!("/{old}/.env")])?;
        group[0].write(&format!("{old}/index.html"), old)?;
        settle_as_left(&group, 0)?;
        if is_stopped {
            group[0].stop()?;
        }
        fs::remove_dir_all(group[0].path(old))?;
        for name in ["index.html", ".env"] {
            group[0].write(&format!("{new}/{name}"), new)?;
        }
        if is_stopped {
            group[0].start()?;
        }
        settle_as_left(&group, 0)?;
    }
    Ok(())
}

#[test]
fn a_pattern_applies_when_the_command_returns() -> Result<()> {
    let group = Group::of(2)?;
    for round in 0..5 {
        for pattern in [format!("*.a{round}"), format!("*.k{round}")] {
            group[0].ctl_ok(["ignore", "add", "--group", &pattern])?;
        }
        let secret = format!("x.k{round}");
        group[0].write(&secret, "secret")?;
        flush(&group[0], &group[1], &format!("marker{round}"))?;
        ensure_unpublished(&group[0], &secret)?;
    }
    Ok(())
}

#[test]
fn including_an_ignored_directory_publishes_no_private_file_or_edit() -> Result<()> {
    let group = Group::of(2)?;
    let (nas, laptop) = (&group[0], &group[1]);
    for file in ["new/a", "edited/a", "clean/a"] {
        nas.write(file, "public")?;
    }
    group.settle()?;
    laptop.ctl_ok(["ignore", "add", "/new/", "/edited/", "/clean/", "cache/"])?;
    for file in ["new/deep/diary", "edited/a", "clean/.DS_Store", "clean/cache/b"] {
        laptop.write(file, "secret")?;
    }
    flush(laptop, nas, "first")?;
    for (dir, file) in [("new", "new/deep/diary"), ("edited", "edited/a")] {
        let refusal = laptop.ctl(["include", "clean", dir])?.stderr;
        ensure!(refusal.contains(&format!("would share {file}")), "{refusal}");
    }
    ensure!(laptop.ctl_ok(["ignore", "list"])?.contains("/clean/"));
    nas.write("clean/later", "public")?;
    laptop.ctl_ok(["include", "clean"])?;
    wait_for(laptop, "clean/later")?;
    flush(laptop, nas, "second")?;
    ensure!(!nas.path("new/deep").exists() && !nas.path("clean/cache").exists());
    ensure!(fs::read(nas.path("edited/a"))? == b"public");
    Ok(())
}
