//! A private file does not reach another device by accident.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::withholding::{expect_withheld, rename};
use super::{exchange, wait_for, wait_warned};

fn copy(device: &Device, from: &str, to: &str) -> Result<()> {
    device.write(to, fs::read(device.path(from))?)
}

#[test]
fn a_new_ending_a_copy_and_a_trash_publish_nothing() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "*.key", ".env", "Private/"])?;
    for name in ["id.key", "z/.env", "Private/diary.md"] {
        group[0].write(name, format!("the secret of {name}"))?;
    }
    group[0].write("note.md", "public")?;
    fs::create_dir(group[0].path(".trash"))?;
    exchange(&mut group, 0, 1, "first")?;
    rename(&group[0], "id.key", "id.old")?;
    copy(&group[0], "z/.env", ".env.bak")?;
    group[0].write("z/.env", "changed right after it was copied")?;
    rename(&group[0], "Private/diary.md", ".trash/diary.md")?;
    rename(&group[0], "note.md", ".trash/note.md")?;
    expect_withheld(&mut group, 0, &[".env.bak", ".trash/diary.md", "id.old"])?;
    wait_for(&mut group[1], ".trash/note.md", true)?;

    // Copies of withheld files, and those that are made while the daemon is stopped.
    copy(&group[0], "id.old", "id.older")?;
    group[0].stop()?;
    group[0].write("z/.env", "a secret of another length")?;
    copy(&group[0], "z/.env", "a/env")?;
    (0..1_100).try_for_each(|number| group[0].write(&format!("m/{number}"), ""))?;
    group[0].start()?;
    let all = [".env.bak", ".trash/diary.md", "a/env", "id.old", "id.older"];
    expect_withheld(&mut group, 0, &all)?;
    group[0].ctl_ok(["ignore", "release", "--all"])?;
    all.iter()
        .try_for_each(|name| wait_for(&mut group[1], name, true))
}

#[test]
fn a_folder_that_is_moved_into_another_is_withheld_and_keeps_its_rules() -> Result<()> {
    let mut group = Group::of(2)?;
    let mut notes = Device::started("notes")?;
    notes.ctl_ok(["ignore", "add", "/Private/"])?;
    notes.write("Private/diary", "secret")?;
    notes.write("list", "public")?;
    notes.stop()?;
    exchange(&mut group, 0, 1, "first")?;
    fs::rename(notes.folder(), group[0].path("Notes"))?;
    expect_withheld(&mut group, 0, &["Notes"])?;
    group[0].ctl_ok(["ignore", "release", "Notes"])?;
    wait_for(&mut group[1], "Notes/list", true)?;
    rename(&group[0], "Notes", "Jottings")?;
    wait_for(&mut group[1], "Jottings/list", true)?;
    expect_withheld(&mut group, 0, &["Nothing is withheld"])?;
    ensure!(!group[1].ctl_ok(["log", "--json"])?.contains("Private"));
    Ok(())
}

#[test]
fn only_its_author_can_restore_a_file_that_left_before_any_member_had_it() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].ctl_ok(["ignore", "add", "Private/"])?;
    exchange(&mut group, 0, 1, "first")?;
    group[1].stop()?;
    let publish = |device: &Device| device.ctl_ok(["rescan"]).and_then(|_| device.wait_in_sync());
    for name in ["passwords.txt", "pin.txt"] {
        group[0].write(name, format!("the secret of {name}"))?;
    }
    publish(&group[0])?;
    fs::create_dir(group[0].path("Private"))?;
    rename(&group[0], "passwords.txt", "Private/passwords.txt")?;
    fs::remove_file(group[0].path("pin.txt"))?;
    publish(&group[0])?;
    group[0].write("pin.txt", "public")?;
    publish(&group[0])?;
    group[1].start()?;
    exchange(&mut group, 0, 1, "second")?;
    let out = group[1].folder().with_extension("out").display().to_string();
    let oldest = |device: &Device, name| -> Result<String> {
        let history = device.ctl_json(["history", name, "--json"])?;
        let versions = history["versions"].as_array().cloned().unwrap_or_default();
        Ok(versions
            .last()
            .and_then(|it| it["id"].as_str())
            .unwrap_or_default()
            .to_owned())
    };
    for name in ["passwords.txt", "pin.txt"] {
        let version = oldest(&group[1], name)?;
        let restored = group[1].ctl(["restore", name, "--version", &version, "--output", &out])?;
        ensure!(restored.code != Some(0) && !fs::exists(&out)?, "{restored:?}");
        group[0].ctl_ok(["restore", name, "--version", &version, "--output", &out])?;
        ensure!(fs::read_to_string(&out)?.ends_with(name));
        fs::remove_file(&out)?;
    }
    Ok(())
}

#[test]
fn a_promotion_withholds_the_files_that_were_local_only() -> Result<()> {
    for is_running in [true, false] {
        let mut group = Group::of(2)?;
        group[0].ctl_ok(["member", "role", "ben", "viewer"])?;
        exchange(&mut group, 0, 1, "first")?;
        group[1].write("notes.txt", "private")?;
        wait_warned(&mut group[1], "LOCAL_ONLY", "notes.txt")?;
        if !is_running {
            group[1].stop()?;
        }
        group[0].ctl_ok(["member", "role", "ben", "editor"])?;
        if !is_running {
            group[1].start()?;
        }
        expect_withheld(&mut group, 1, &["notes.txt"])?;
        group[1].ctl_ok(["ignore", "release", "notes.txt"])?;
        wait_for(&mut group[0], "notes.txt", true)?;
    }
    Ok(())
}
