//! An undo takes back one whole command of one user, and a rewind fails unless it reaches the state that was asked for.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group};

use super::{after, now, paths, published, rewind, text};
use crate::conflicts::change_apart;

/// Longer than the pause within one command.
pub(super) const PAUSE: Duration = Duration::from_millis(2_100);

fn backdate(path: &std::path::Path) -> Result<()> {
    Ok(fs::File::open(path)?.set_modified(std::time::UNIX_EPOCH + Duration::from_secs(1 << 30))?)
}

#[test]
fn old_files_that_are_copied_in_later_are_no_first_scan() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write("first", "first")?;
    device.start()?;
    let before = published(&device)?;
    let copy = device.folder().with_file_name("copy");
    fs::write(&copy, "old")?;
    backdate(&copy)?;
    fs::rename(copy, device.path("copy"))?;
    device.ctl_ok(["undo", "--yes"])?;
    ensure!(published(&device)? == before);
    Ok(())
}

#[test]
fn a_path_still_names_a_change_after_its_directory_was_renamed() -> Result<()> {
    let group = Group::of(2)?;
    for content in ["good", "bad"] {
        group[0].write("d/x", content)?;
        group.settle()?;
    }
    fs::rename(group[1].path("d"), group[1].path("e"))?;
    group.settle()?;
    group[0].ctl_ok(["undo", "--path", "d/x", "--yes"])?;
    ensure!(text(&group[0], "e/x")? == "good");
    Ok(())
}

#[test]
fn another_devices_edit_survives_in_a_renamed_directory() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("d/old", "old")?;
    group.settle()?;
    let then = now()?;
    anna.write("d/new", "anna")?;
    group.settle()?;
    ben.write("d/new", "ben")?;
    group.settle()?;
    fs::rename(anna.path("d"), anna.path("e"))?;
    group.settle()?;
    let done = rewind(anna, ".", &then, &["--device", "anna"])?;
    group.settle()?;
    ensure!(
        text(ben, "e/new")? == "ben" && text(ben, "d/old")? == "old",
        "{done}"
    );
    Ok(())
}

#[test]
fn undo_takes_back_a_rename_and_not_the_carry_that_followed() -> Result<()> {
    let mut group = Group::of(2)?;
    for name in ["draft/plan.csv", "draft/notes"] {
        group[0].write(name, "old")?;
    }
    group.settle()?;
    group[1].stop()?;
    after(PAUSE)?;
    fs::rename(group[0].path("draft"), group[0].path("final"))?;
    published(&group[0])?;
    group[1].write("draft/plan.csv", "ben")?;
    group[1].start()?;
    crate::folders::until("the carry", || {
        Ok(text(&group[0], "final/plan.csv").is_ok_and(|it| it == "ben"))
    })?;
    group.settle()?;
    let said = group[0].ctl_ok(["undo", "--yes"])?;
    group.settle()?;
    for device in &group.devices {
        ensure!(
            text(device, "draft/plan.csv")? == "ben" && !device.path("final").exists(),
            "{said}"
        );
    }
    Ok(())
}

#[test]
fn a_first_scan_is_never_taken_back() -> Result<()> {
    let mut anna = Device::new("anna")?;
    (0..40).try_for_each(|number| anna.write(&format!("old/{number}"), number.to_string()))?;
    anna.start()?;
    let mut group = Group { devices: vec![anna] };
    let mut ben = Device::new("ben")?;
    ben.write("bens", "from before the join")?;
    ben.start()?;
    group.add(ben)?;
    let all = group.settle()?;
    ensure!(group[1].ctl(["undo", "--yes"])?.code == Some(1));
    fs::remove_file(group[1].path("old/7"))?;
    let tree = group.settle()?;
    let refused = group[0].ctl(["undo", "--yes"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("deleted: old/7"),
        "{refused:?}"
    );
    let _either = group[0].ctl(["rewind", ".", "--to", "1d", "--device", "anna", "--yes"])?;
    group.settle_as(&tree)?;
    let id = refused
        .stderr
        .split("syncctl undo ")
        .nth(1)
        .and_then(|it| it.get(..12));
    group[0].ctl_ok(["undo", id.context("No id")?, "--yes"])?;
    group.settle_as(&all)
}

/// Returns the time between the first and the last event that changed files in a directory since a time.
fn span_of_events(device: &Device, dir: &str, since: &str) -> Result<Duration> {
    let log = device.ctl_json(["log", "--since", since, "--json"])?;
    let events = log["events"].as_array().into_iter().flatten();
    let in_dir = events.filter(|it| it["items"].to_string().contains(dir));
    let times: Vec<jiff::Timestamp> = in_dir
        .filter_map(|it| it["time"].as_str()?.parse().ok())
        .collect();
    let (first, last) = times.iter().min().zip(times.iter().max()).context("No events")?;
    Ok(last.duration_since(*first).unsigned_abs())
}

#[test]
fn one_command_is_one_burst() -> Result<()> {
    // An overloaded machine may publish the parts of a command more than two seconds apart. Then they are two bursts.
    for _ in 0..20 {
        let device = Device::started("lone")?;
        published(&device)?;
        (0..30).try_for_each(|number| device.write(&format!("project/{number}"), "good"))?;
        let (before, then) = (published(&device)?, after(PAUSE)?);
        // As `rsync --delete` does. The deletions are published later than the writes.
        (0..20).try_for_each(|number| fs::remove_file(device.path(&format!("project/{number}"))))?;
        (20..35)
            .try_for_each(|number| device.write(&format!("project/{number}"), format!("bad {number}")))?;
        published(&device)?;
        if span_of_events(&device, "project/", &then)? <= Duration::from_secs(2) {
            let said = device.ctl_ok(["undo", "--yes"])?;
            ensure!(published(&device)? == before, "{said}");
            return Ok(());
        }
    }
    anyhow::bail!("No command was published within two seconds")
}

#[test]
fn deleting_new_files_at_once_is_a_second_command() -> Result<()> {
    let device = Device::started("lone")?;
    for name in ["a", "b"] {
        published(&device)?;
        device.write(name, name)?;
    }
    let both = published(&device)?;
    fs::remove_file(device.path("a"))?;
    device.ctl_ok(["undo", "--yes"])?;
    ensure!(published(&device)? == both);
    Ok(())
}

#[test]
fn a_state_file_does_not_hide_an_accident() -> Result<()> {
    let device = Device::started("lone")?;
    published(&device)?;
    for name in ["diary/1", "diary/2", "letters/3", "state.json"] {
        device.write(name, name)?;
    }
    published(&device)?;
    after(PAUSE)?;
    for dir in ["diary", "letters"] {
        fs::remove_dir_all(device.path(dir))?;
    }
    for number in 0..8 {
        published(&device)?;
        device.write("state.json", number.to_string())?;
    }
    let preview = device.ctl_json(["undo", "--dry-run", "--json"])?;
    let mut bursts = preview["earlier_bursts"].as_array().into_iter().flatten();
    let accident = bursts.find(|it| {
        it["summary"]
            .as_str()
            .is_some_and(|it| it.contains("deleted: diary"))
    });
    let id = accident
        .and_then(|it| it["event"].as_str())
        .with_context(|| preview.to_string())?;
    ensure!(device.ctl_ok(["undo", "--dry-run"])?.contains(&id[..12]));
    device.ctl_ok(["undo", "--path", "diary", "--yes"])?;
    ensure!(text(&device, "diary/2")? == "diary/2" && !device.path("letters").exists());
    device.ctl_ok(["undo", id, "--yes"])?;
    ensure!(text(&device, "letters/3")? == "letters/3" && text(&device, "state.json")? == "7");
    Ok(())
}

#[test]
fn a_rewind_keeps_what_was_saved_before_its_time_and_found_later() -> Result<()> {
    let mut device = Device::started("lone")?;
    device.write("text", "first")?;
    device.write("spoilt", "good")?;
    published(&device)?;
    device.stop()?;
    device.write("text", "second")?;
    device.write("figure", "figure")?;
    let then = now()?;
    // File dates come from a coarser clock.
    after(Duration::from_millis(50))?;
    device.write("junk", "junk")?;
    device.write("spoilt", "from an old copy")?;
    backdate(&device.path("spoilt"))?;
    device.start()?;
    published(&device)?;
    device.write("text", "third")?;
    let done = rewind(&device, ".", &then, &[])?;
    ensure!(
        paths(&done, "skip") == ["figure"] && paths(&done, "delete") == ["junk"],
        "{done}"
    );
    ensure!(text(&device, "text")? == "second" && text(&device, "figure")? == "figure");
    ensure!(text(&device, "spoilt")? == "good");
    Ok(())
}

#[test]
fn another_version_than_the_wanted_one_needs_its_own_yes() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.configure("[versions]\nown_saves = \"0\"\n")?;
    device.start()?;
    let mut then = String::new();
    for content in ["", "\0wanted", "\0latest"] {
        then = now()?;
        device.write("file", content)?;
        published(&device)?;
    }
    let refused = device.ctl(["rewind", "file", "--to", &then, "--yes"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("--allow-earlier"),
        "{refused:?}"
    );
    ensure!(text(&device, "file")? == "\0latest");
    rewind(&device, "file", &then, &["--allow-earlier"])?;
    ensure!(text(&device, "file")?.is_empty());
    Ok(())
}

#[test]
fn a_deleted_conflict_copy_returns() -> Result<()> {
    let mut group = Group::of(2)?;
    change_apart(&mut group, &["dir/plan.bin"], "\0anna", "\0ben")?;
    let then = after(PAUSE)?;
    fs::remove_dir_all(group[0].path("dir"))?;
    group.settle()?;
    let said = group[0].ctl_ok(["undo", "--yes"])?;
    group.settle()?;
    let files = fs::read_dir(group[1].path("dir"))?.map(|entry| fs::read_to_string(entry?.path()));
    let mut contents = files.collect::<Result<Vec<_>, _>>()?;
    contents.sort();
    ensure!(contents == ["\0anna", "\0ben"], "{contents:?}: {said}");
    let again = rewind(&group[0], ".", &then, &[])?;
    ensure!(
        paths(&again, "delete").is_empty() && paths(&again, "restore").is_empty(),
        "{again}"
    );
    Ok(())
}

#[test]
fn a_directory_that_only_a_negation_includes_moves_back_whole() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write(".p2psyncignore", "*\n!*/\n!*.tex\n")?;
    device.start()?;
    published(&device)?;
    for name in ["d/paper.tex", "d/paper.aux"] {
        device.write(name, name)?;
    }
    let (before, then) = (published(&device)?, now()?);
    fs::rename(device.path("d"), device.path("e"))?;
    let done = rewind(&device, ".", &then, &[])?;
    ensure!(device.tree()? == before, "{done}");
    Ok(())
}

#[test]
fn a_first_scan_with_dates_in_the_future_is_not_taken_back() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write("file", "from a device whose clock is ahead")?;
    fs::File::open(device.path("file"))?
        .set_modified(std::time::SystemTime::now() + Duration::from_hours(24))?;
    device.start()?;
    let before = published(&device)?;
    let refused = device.ctl(["undo", "--yes"])?;
    ensure!(refused.code == Some(1) && device.tree()? == before, "{refused:?}");
    Ok(())
}

#[test]
fn a_pause_does_not_turn_an_undo_against_earlier_work() -> Result<()> {
    let device = Device::started("lone")?;
    for name in ["diary", "work"] {
        published(&device)?;
        device.write(name, name)?;
    }
    let before = published(&device)?;
    device.ctl_ok(["pause"])?;
    fs::remove_file(device.path("diary"))?;
    crate::folders::until("the scan", || {
        Ok(device.ctl(["why", "diary"])?.stdout.contains("a local change"))
    })?;
    let refused = device.ctl(["undo", "--yes"])?;
    ensure!(
        refused.code == Some(1) && refused.stderr.contains("paused"),
        "{refused:?}"
    );
    device.ctl_ok(["undo", "--path", "work", "--dry-run"])?;
    device.ctl_ok(["resume"])?;
    device.ctl_ok(["undo", "--path", "diary", "--yes"])?;
    ensure!(published(&device)? == before);
    Ok(())
}

#[test]
fn the_hint_of_a_failed_undo_works_in_a_subdirectory() -> Result<()> {
    let group = Group::of(2)?;
    for content in ["good", "bad"] {
        group[0].write("d/x", content)?;
        group.settle()?;
    }
    group[1].ctl_ok(["lock", "d/x"])?;
    crate::folders::until("the lock", || {
        Ok(group[0].path("d/x").metadata()?.permissions().readonly())
    })?;
    let path = group[0].path("d/x").display().to_string();
    let failed = group[0].ctl(["undo", "--path", &path, "--yes"])?;
    ensure!(failed.stderr.contains(&format!("--path {path}")), "{failed:?}");
    Ok(())
}

#[test]
fn a_chosen_conflict_copy_returns_once() -> Result<()> {
    let mut group = Group::of(2)?;
    change_apart(&mut group, &["dir/plan.bin"], "\0anna", "\0ben")?;
    let conflict = group[0].ctl_json(["conflict", "show", "dir/plan.bin", "--json"])?;
    let (copy, then) = (
        conflict["versions"][1]["copy"]["path"]
            .as_str()
            .context("No copy")?,
        now()?,
    );
    let (file, other) = (text(&group[0], "dir/plan.bin")?, text(&group[0], copy)?);
    group[0].ctl_ok(["conflict", "keep", copy])?;
    group.settle()?;
    for _ in 0..2 {
        let done = rewind(&group[0], ".", &then, &[])?;
        group.settle()?;
        ensure!(
            text(&group[1], "dir/plan.bin")? == file && text(&group[1], copy)? == other,
            "{done}"
        );
    }
    Ok(())
}

#[test]
fn a_rewind_fails_while_a_database_is_open() -> Result<()> {
    let device = Device::started("lone")?;
    published(&device)?;
    let open = || rusqlite::Connection::open(device.path("data.db"));
    open()?.execute_batch("PRAGMA journal_mode = WAL; CREATE TABLE t (n)")?;
    let (before, then) = (published(&device)?, now()?);
    open()?.execute_batch("INSERT INTO t VALUES (1)")?;
    published(&device)?;
    let program = open()?;
    program.execute_batch("INSERT INTO t VALUES (2)")?;
    let refused = device.ctl(["rewind", ".", "--to", &then, "--yes"])?;
    ensure!(
        refused.code == Some(1) && refused.stdout.contains("close that"),
        "{refused:?}"
    );
    drop(program);
    let done = rewind(&device, ".", &then, &[])?;
    ensure!(device.tree()? == before, "{done}");
    Ok(())
}
