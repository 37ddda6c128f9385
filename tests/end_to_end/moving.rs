//! Directory moves and locks with real daemons. `simulation/moving.rs` has more combinations.

mod attributes;

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::MetadataExt as _;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_core::file_set::IN_USE;
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use crate::locks::locks;
use crate::{settle_as_left, settle_without_conflict};

fn group_with_draft() -> Result<Group> {
    let group = Group::of(2)?;
    group[0].write("draft/plan.docx", "first")?;
    group[0].write("draft/notes", "notes")?;
    settle_as_left(&group, 0)?;
    Ok(group)
}

fn rename(device: &Device, from: &str, to: &str) -> Result<()> {
    Ok(fs::rename(device.path(from), device.path(to))?)
}

fn eventually(what: &str, holds: impl Fn() -> Result<bool>) -> Result<()> {
    wait_until(what, PATIENCE, || {
        Ok(holds()?.then_some(()).ok_or_else(String::new))
    })
}

fn is_read_only(device: &Device, path: &str) -> bool {
    fs::metadata(device.path(path)).is_ok_and(|meta| meta.permissions().readonly())
}

#[test]
fn new_and_ignored_files_follow_a_directory() -> Result<()> {
    let mut group = group_with_draft()?;
    group[1].ctl_ok(["ignore", "add", ".env"])?;
    group[1].write("draft/.env", "secret")?;
    group.devices[1].stop()?;
    rename(&group[0], "draft", "final")?;
    group[1].write("draft/figure.png", "new")?;
    group.devices[1].start()?;
    eventually("the move", || {
        let has_moved =
            |device: &Device| device.path("final/figure.png").exists() && !device.path("draft").exists();
        Ok(group.devices.iter().all(has_moved))
    })?;
    ensure!(fs::read(group[1].path("final/.env"))? == b"secret");
    group[0].ctl_ok(["wait", "--for", "others"])?;
    ensure!(!group[0].path("final/.env").exists());
    Ok(())
}

#[test]
fn a_move_of_an_open_document_waits_and_keeps_the_save() -> Result<()> {
    let group = group_with_draft()?;
    let [anna, ben] = [&group[0], &group[1]];
    anna.write("draft/~$plan.docx", "")?;
    eventually("the lock", || Ok(is_read_only(ben, "draft/plan.docx")))?;
    rename(ben, "draft", "final")?;
    eventually("the warning", || {
        Ok(ben.ctl_ok(["status"])?.contains("has locked draft/plan.docx"))
    })?;
    ensure!(anna.path("draft/notes").exists() && !anna.path("final").exists());
    anna.write("draft/plan.docx", "second")?;
    fs::remove_file(anna.path("draft/~$plan.docx"))?;
    eventually("the move", || Ok(!anna.path("draft").exists()))?;
    ensure!(settle_without_conflict(&group)?.file_count() == 2);
    ensure!(fs::read(ben.path("final/plan.docx"))? == b"second");
    ensure!(!is_read_only(anna, "final/plan.docx") && !is_read_only(ben, "final/plan.docx"));
    Ok(())
}

#[test]
fn a_lock_follows_its_holders_rename() -> Result<()> {
    let group = group_with_draft()?;
    let [anna, ben] = [&group[0], &group[1]];
    ben.ctl_ok(["lock", "draft/plan.docx"])?;
    rename(ben, "draft/plan.docx", "plan-2.docx")?;
    let moved = [("plan-2.docx".to_owned(), ben.name.clone())];
    eventually("the lock", || {
        Ok(locks(anna)? == moved && is_read_only(anna, "plan-2.docx"))
    })?;
    ben.ctl_ok(["unlock", "plan-2.docx"])?;
    eventually("its end", || Ok(!is_read_only(anna, "plan-2.docx")))
}

#[test]
fn history_restore_and_purge_follow_a_directory() -> Result<()> {
    let group = group_with_draft()?;
    let [anna, ben] = [&group[0], &group[1]];
    let first = ben.ctl_json(["history", "draft/plan.docx", "--json"])?["versions"][0].clone();
    anna.write("draft/plan.docx", "second")?;
    settle_as_left(&group, 0)?;
    let history = ben.ctl_json(["history", "draft/plan.docx", "--json"])?;
    let before = history["versions"][0]["time"].as_str().context("A time")?;
    fs::remove_file(anna.path("draft/notes"))?;
    settle_as_left(&group, 0)?;
    rename(anna, "draft", "final")?;
    settle_as_left(&group, 0)?;
    let id = first["id"].as_str().context("A version id")?;
    for arguments in [
        &["final/plan.docx"][..],
        &["final/plan.docx", "--version", id],
        &["--before", before, "final"],
        &["--before", before, "."],
    ] {
        ben.ctl_ok([&["restore"], arguments].concat())?;
        ensure!(
            fs::read(ben.path("final/plan.docx"))? == b"first",
            "{arguments:?}"
        );
        ensure!(!ben.path("draft").exists(), "{arguments:?}");
        ben.write("final/plan.docx", "second")?;
        settle_as_left(&group, 1)?;
    }
    ensure!(fs::read(anna.path("final/notes"))? == b"notes");
    let purged = anna.ctl_ok(["purge", "final/plan.docx", "--yes"])?;
    ensure!(purged.contains("draft/plan.docx: "), "{purged}");
    Ok(())
}

#[test]
fn edits_of_equal_files_are_merged_across_renames() -> Result<()> {
    let text = |first: &str, last: &str| format!("{first}\n2\n3\n4\n5\n{last}\n");
    let mut group = Group::of(2)?;
    for dir in ["a", "m", "n"] {
        group[0].write(&format!("{dir}/t.txt"), text("1", "6"))?;
    }
    // It identifies the renamed directory even if the scan finds t.txt half written.
    group[0].write("m/unchanged", "unchanged")?;
    settle_as_left(&group, 0)?;
    group.devices[1].stop()?;
    rename(&group[0], "m", "m2")?;
    group[0].write("m2/t.txt", text("anna", "6"))?;
    rename(&group[0], "n", "n2")?;
    wait_until("the renames", PATIENCE, || {
        let log = group[0].ctl_ok(["log"])?;
        Ok((log.contains("move m/") && log.contains("move n/"))
            .then_some(())
            .ok_or(log))
    })?;
    group[0].write("n2/t.txt", text("anna", "6"))?;
    for path in ["m/t.txt", "n/t.txt"] {
        group[1].write(path, text("1", "ben"))?;
    }
    group.devices[1].start()?;
    eventually("the merges", || {
        let is_merged =
            |path| fs::read_to_string(group[1].path(path)).is_ok_and(|it| it == text("anna", "ben"));
        Ok(is_merged("m2/t.txt") && is_merged("n2/t.txt"))
    })
}

#[test]
fn a_rename_directly_after_a_swap_leaves_one_name() -> Result<()> {
    let group = group_with_draft()?;
    let anna = &group[0];
    anna.write("p/s/t/a.dat", "a")?;
    fs::create_dir(anna.path("p/empty"))?;
    for (one, other, from, to) in [
        ("draft", "p/s", "draft/t", "p/t"),
        ("p/t", "p/empty", "p/t", "p/u"),
    ] {
        settle_as_left(&group, 0)?;
        for (from, to) in [(one, "x"), (other, one), ("x", other)] {
            rename(anna, from, to)?;
        }
        anna.ctl_ok(["rescan"])?;
        rename(anna, from, to)?;
    }
    settle_as_left(&group, 0).map(drop)
}

#[test]
fn new_files_follow_an_empty_directory_that_was_renamed_offline() -> Result<()> {
    let mut group = Group::of(2)?;
    fs::create_dir(group[0].path("d0"))?;
    for (round, order) in [[0, 1], [1, 0]].into_iter().enumerate() {
        settle_as_left(&group, 0)?;
        group.devices.iter_mut().try_for_each(Device::stop)?;
        let (from, to) = (format!("d{round}"), format!("d{}", round + 1));
        group[0].write(&format!("{from}/new"), &from)?;
        rename(&group[1], &from, &to)?;
        order
            .into_iter()
            .try_for_each(|device| group.devices[device].start())?;
        let has_moved =
            |device: &Device| device.path(&to).join("new").exists() && !device.path(&from).exists();
        eventually("the move", || Ok(group.devices.iter().all(has_moved)))?;
        fs::remove_file(group[0].path(&to).join("new"))?;
    }
    Ok(())
}

#[test]
fn a_save_over_a_file_that_was_moved_in_keeps_the_conflict_copy() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["a.dat", "b.dat"] {
        group[0].write(name, name)?;
    }
    settle_as_left(&group, 0)?;
    group.devices[1].stop()?;
    let events = |device: &Device| device.ctl_ok(["log"]);
    for name in ["a.dat", "b.dat"] {
        let before = events(&group[0])?;
        group[0].write(name, format!("first {name}"))?;
        eventually("the save", || Ok(events(&group[0])? != before))?;
    }
    for (from, to) in [("a.dat", "x"), ("b.dat", "a.dat"), ("x", "b.dat")] {
        rename(&group[1], from, to)?;
    }
    group.devices[1].start()?;
    eventually("the conflicts", || {
        Ok(group[0].status()?.folder("conflicts") == Some(2))
    })?;
    for (name, other) in [("a.dat", "b.dat"), ("b.dat", "a.dat")] {
        eventually("the swap", || {
            Ok(fs::read(group[0].path(name)).is_ok_and(|it| it == other.as_bytes()))
        })?;
        for save in ["second", "third"] {
            let text = format!("{save} {name}");
            group[0].write(name, &text)?;
            eventually("the save", || {
                Ok(fs::read(group[1].path(name)).is_ok_and(|it| it == text.as_bytes()))
            })?;
        }
    }
    ensure!(group.settle()?.conflict_copies().len() == 2);
    Ok(())
}

#[test]
fn a_move_that_fills_several_events_is_one_rename() -> Result<()> {
    let group = group_with_draft()?;
    let [anna, ben] = [&group[0], &group[1]];
    for number in 0..2_200 {
        anna.write(&format!("draft/{}/{number}", number % 7), number.to_string())?;
    }
    settle_as_left(&group, 0)?;
    let open = fs::File::open(ben.path("draft"))?;
    // Changes are published in the order of their paths.
    for (from, to) in [("draft", "later"), ("later", "earlier")] {
        rename(anna, from, to)?;
        settle_as_left(&group, 0)?;
        ensure!(
            fs::metadata(ben.path(to))?.ino() == open.metadata()?.ino(),
            "{to}"
        );
    }
    ben.write("earlier/3/3", "still watched")?;
    settle_as_left(&group, 1).map(drop)
}

#[test]
fn the_undo_of_a_move_that_fills_several_events_is_one_rename() -> Result<()> {
    let group = group_with_draft()?;
    let [anna, ben] = [&group[0], &group[1]];
    for number in 0..2_200 {
        ben.write(&format!("draft/{}/{number}", number % 7), number.to_string())?;
    }
    settle_as_left(&group, 1)?;
    anna.write("draft/0/.DS_Store", "ignored")?;
    let open = [anna, ben].map(|device| fs::File::open(device.path("draft")));
    // The new directories come last in the order of paths, after the event with the first files in them.
    rename(anna, "draft", "later")?;
    crate::monitoring::wait_for(&["later"], || anna.ctl_ok(["log"]))?;
    for device in [anna, ben] {
        device.ctl_ok(["wait", "--for", "in-sync"])?;
    }
    anna.ctl_ok(["undo", "--yes"])?;
    ensure!(anna.path("draft/0/.DS_Store").exists() && !anna.path("later").exists());
    fs::remove_file(anna.path("draft/0/.DS_Store"))?;
    settle_as_left(&group, 0)?;
    for (device, open) in [anna, ben].into_iter().zip(open) {
        ensure!(
            fs::metadata(device.path("draft"))?.ino() == open?.metadata()?.ino(),
            "{}",
            device.name
        );
    }
    Ok(())
}

#[test]
fn a_program_that_keeps_writing_to_an_open_file_loses_nothing_to_a_rename() -> Result<()> {
    let group = group_with_draft()?;
    let (anna, ben) = (&group[0], &group[1]);
    ben.ctl_ok(["pause"])?;
    let mut log = fs::File::options().append(true).open(ben.path("draft/notes"))?;
    log.write_all(b" 1")?;
    rename(anna, "draft", "final")?;
    crate::monitoring::wait_for(&["final"], || anna.ctl_ok(["log"]))?;
    ben.ctl_ok(["resume"])?;
    let has = |device: &Device, text: &str| {
        fs::read(device.path("final/notes")).is_ok_and(|it| it == text.as_bytes())
    };
    eventually("the first write", || {
        Ok(has(anna, "notes 1") && has(ben, "notes 1"))
    })?;
    eventually("the old name to go, or to be reported", || {
        Ok(!ben.path("draft/notes").exists() || ben.ctl(["status"])?.stdout.contains(IN_USE))
    })?;
    log.write_all(b" 2")?;
    drop(log);
    eventually("the last write", || {
        Ok(has(anna, "notes 1 2") && has(ben, "notes 1 2"))
    })?;
    settle_without_conflict(&group)?;
    ensure!(!anna.path("draft").exists() && !ben.path("draft").exists());
    Ok(())
}
