//! A folder or a home directory at another path.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group};

use super::{count, fill, shell, wait_for_status};
use crate::folders::{self, dir, names, text, until};
use crate::monitoring::wait_for;
use crate::{answer_leftovers, settle_as_left};

#[test]
fn files_that_are_moved_to_another_disk_by_hand_stay() -> Result<()> {
    // The other device applies a few deletions, and holds many.
    for (photos, sign) in [(5, "\"files_total\":0"), (150, "MASS_CHANGES")] {
        let group = Group::of(2)?;
        let (anna, ben, disk) = (&group[0], &group[1], dir(&group[1], "disk"));
        fill(anna, "photos", photos, "photo")?;
        shell(
            &ben.folder(),
            "mkdir -m 700 empty; echo note > note; ln -s note link",
        )?;
        let before = group.settle()?;
        // This is what `mv` does between file systems.
        shell(&ben.folder(), "mkdir ../disk; cp -a * ../disk; rm -r *")?;
        wait_for_status(ben, &["\"files_total\":0"])?;
        wait_for_status(anna, &[sign])?;
        shell(&ben.folder(), "cp -a .p2p-sync ../disk; rm -r .p2p-sync")?;
        ben.ctl_ok(["folder", "move", "folder", text(&disk)])?;
        answer_leftovers(ben, "keep")?;
        until("the files on anna", || Ok(anna.tree()? == before))?;
        for device in [anna, ben] {
            device.wait_in_sync()?;
            let status = device.status()?.0["warnings"].to_string();
            ensure!(
                !status.contains("FOLDER_PUT_BACK") && !status.contains("MASS_CHANGES"),
                "{status}"
            );
        }
        ensure!(count(&disk.join("photos")) == photos && count(&disk) == 5);
    }
    Ok(())
}

#[test]
fn files_stay_if_the_new_disk_takes_the_old_path() -> Result<()> {
    let mut group = Group::of(2)?;
    fill(&group[0], "photos", 5, "photo")?;
    let before = group.settle()?;
    shell(&group[1].folder(), "mkdir ../disk; cp -a * ../disk; rm -r *")?;
    wait_for_status(&group[0], &["\"files_total\":0"])?;
    group[1].ctl_ok(["wait", "--for", "others"])?;
    shell(&group[1].folder(), "cp -a .p2p-sync ../disk; rm -r .p2p-sync")?;
    group[1].stop_with_any_code()?;
    fs::rename(dir(&group[1], "disk"), group[1].folder())?;
    group[1].start()?;
    answer_leftovers(&group[1], "keep")?;
    group.settle_as(&before)
}

#[test]
fn joining_again_with_an_old_copy_revives_nothing_and_asks_before_it_removes() -> Result<()> {
    let group = Group::of(2)?;
    fill(&group[0], "docs", 5, "text")?;
    group.settle()?;
    let copy = dir(&group[1], "copy");
    shell(&group[1].folder(), "cp -a . ../copy; rm docs/0 docs/1")?;
    fs::remove_file(group[0].path("docs/2"))?;
    until("the deletions", || {
        Ok(group.devices.iter().all(|it| count(&it.path("docs")) == 2))
    })?;
    let expected = settle_as_left(&group, 0)?;
    group[1].ctl_ok(["folder", "remove", "folder"])?;
    group[1].ctl_ok(["join", &group[0].invite()?, "--path", text(&copy)])?;
    wait_for_status(&group[1], &["LEFTOVERS", "3 files"])?;
    group[1].wait_in_sync()?;
    ensure!(count(&copy.join("docs")) == 5);
    answer_leftovers(&group[1], "discard")?;
    until("the removals", || Ok(count(&copy.join("docs")) == 2))?;
    group[1].wait_in_sync()?;
    ensure!(group[0].tree()? == expected);
    group[1].ctl_ok(["restore", text(&copy.join("docs/0"))])?;
    until("the restored file", || Ok(group[0].path("docs/0").exists()))
}

/// Returns a daemon with the default paths, whose home is the directory in `users`.
fn with_default_paths() -> Result<Device> {
    let script = r#"shift 4; cd -P ../users/*; export HOME="$PWD"; exec "$0" "$@""#;
    let options = DeviceOptions {
        wrapper: ["sh", "-c", script].map(str::to_owned).into(),
        ..DeviceOptions::default()
    };
    let mut device = Device::with_options("ben", options)?;
    fs::create_dir_all(dir(&device, "users/first"))?;
    device.start()?;
    Ok(device)
}

#[test]
fn added_folders_follow_a_renamed_home_or_are_missing() -> Result<()> {
    let (anna, mut ben) = (Device::started("anna")?, with_default_paths()?);
    let (users, clients) = (dir(&ben, "users"), folders::add(&anna, "clients")?);
    let ticket = anna.ctl_ok(["--folder", "clients", "invite", "create"])?;
    ben.ctl_ok([
        "join",
        ticket.trim(),
        "--path",
        text(&users.join("first/clients")),
    ])?;
    let outside = folders::add(&ben, "outside")?;
    fs::write(outside.join("file"), "text")?;
    wait_for(&["1 item"], || ben.ctl_ok(["--folder", "outside", "status"]))?;
    let id = folders::status(&ben, "outside")?["device"]["id"].clone();

    for (script, home) in [
        ("mv first second", "second"),
        ("mv second third", "third"),
        ("mv third ../disk; ln -s ../disk third", "third"),
    ] {
        ben.stop()?;
        shell(&users, script)?;
        ben.start()?;
        ensure!(names(&ben)? == ["sync_folder", "clients", "outside"], "{script}");
        fs::write(users.join(home).join("clients/letter"), script)?;
        wait_for(&[script], || Ok(fs::read_to_string(clients.join("letter"))?))?;
        for name in ["sync_folder", "outside"] {
            ensure!(
                folders::status(&ben, name)?["device"]["id"] == id,
                "{script}: {name}"
            );
        }
    }

    ben.stop()?;
    shell(
        &users,
        "rm third; mv ../disk fourth; mv fourth/clients fourth/customers",
    )?;
    ben.start()?;
    wait_for(&["was moved or deleted"], || {
        Ok(ben.ctl(["--folder", "clients", "status"])?.stdout)
    })?;
    for args in [&["doctor"][..], &["wait", "--for", "in-sync", "--timeout", "3s"]] {
        let ctl = ben.ctl(args.iter().copied())?;
        ensure!(
            ctl.code != Some(0) && format!("{ctl:?}").contains("clients"),
            "{ctl:?}"
        );
    }
    ben.ctl_ok(["folder", "move", "clients", text(&users.join("fourth/customers"))])?;
    fs::write(users.join("fourth/customers/letter"), "found")?;
    wait_for(&["found"], || Ok(fs::read_to_string(clients.join("letter"))?)).map(drop)
}
