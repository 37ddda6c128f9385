//! A version is called gone only if every member has denied having it, and no device takes a last copy away unannounced.

use std::fs;
use std::os::unix::fs::OpenOptionsExt as _;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, Group, PATIENCE, fill_file, settle, wait_until};
use rustix::fs::OFlags;
use serde_json::Value;

use crate::page::Browser;

/// Saves atomically. A scan during a plain write may publish the empty file as a version of its own.
fn put(device: &Device, path: &str, bytes: impl AsRef<[u8]>) -> Result<()> {
    let outside = device.folder().with_file_name("saving");
    fs::write(&outside, bytes)?;
    Ok(fs::rename(outside, device.path(path))?)
}

/// Saves random bytes, and waits until all devices have them.
fn save(group: &[&Device], path: &str, size: u64, seed: u64) -> Result<()> {
    let source = tempfile::tempdir()?;
    fill_file(&source.path().join("bytes"), size, seed)?;
    put(group[0], path, fs::read(source.path().join("bytes"))?)?;
    settle(group).map(drop)
}

fn versions(device: &Device, path: &str) -> Result<Vec<Value>> {
    let history = device.ctl_json(["history", path, "--json"])?;
    history["versions"].as_array().cloned().context("No versions")
}

/// Waits until the versions of a path, newest first, are in these places.
fn expect_places(device: &Device, path: &str, wanted: &[&str]) -> Result<()> {
    wait_until("the places of the versions", PATIENCE, || {
        let place = |version: &Value| {
            let holders = version["held_by"].as_array().into_iter().flatten();
            let words = std::iter::once(&version["location"]).chain(holders.map(|it| &it["name"]));
            words.filter_map(Value::as_str).collect::<Vec<_>>().join(" ")
        };
        let places: Vec<_> = versions(device, path)?.iter().map(place).collect();
        Ok((places == wanted)
            .then_some(())
            .ok_or_else(|| format!("{places:?}")))
    })
}

/// Returns anna and ben. Of four versions of `doc`, the first is gone, only anna has the next two, and both have the last.
fn late_joiner() -> Result<(Device, Device)> {
    let mut anna = Device::new("anna")?;
    fill_file(&anna.path("doc"), 400_000, 1)?;
    anna.start()?;
    settle(&[&anna])?;
    let mut cleo = Device::started("cleo")?;
    save(&[&anna], "doc", 400_000, 2)?;
    cleo.join(&anna.invite()?)?;
    settle(&[&anna, &cleo])?;
    save(&[&cleo, &anna], "doc", 2_500_000, 3)?;
    save(&[&cleo, &anna], "doc", 400_000, 4)?;
    cleo.ctl_ok(["leave", "--yes"])?;
    cleo.stop()?;
    let ben = Device::started("ben")?;
    ben.join(&anna.invite()?)?;
    settle(&[&anna, &ben])?;
    Ok((anna, ben))
}

#[test]
fn history_says_where_each_version_is() -> Result<()> {
    let (mut anna, ben) = late_joiner()?;
    let online = ["here", "elsewhere anna", "elsewhere anna", "gone"];
    expect_places(&ben, "doc", &online)?;
    expect_places(&anna, "doc", &["here", "here", "here", "gone"])?;
    let text = ben.ctl_ok(["history", "doc"])?;
    ensure!(
        text.matches("on anna").count() == 2 && text.contains("gone"),
        "{text}"
    );
    let browser = Browser::open(&ben)?;
    let page = browser.get("/file?path=doc")?;
    ensure!(
        page.matches("Stored on anna").count() == 2 && page.contains("Gone"),
        "{page}"
    );
    ensure!(page.matches("action=\"/restore").count() == 2, "{page}");

    // A paused member serves nothing, and still has its versions.
    anna.ctl_ok(["pause"])?;
    expect_places(&ben, "doc", &online)?;
    ensure!(ben.ctl_ok(["history", "doc"])?.contains("on anna (paused)"));
    let refused = ben.ctl(["restore", "doc"])?;
    ensure!(refused.stderr.contains("anna (paused)"), "{refused:?}");
    ensure!(
        refused.stderr.contains("No other version is available"),
        "{refused:?}"
    );
    anna.ctl_ok(["resume"])?;

    let unknown = ["here", "unknown", "unknown", "unknown"];
    anna.hold()?;
    expect_places(&ben, "doc", &unknown)?;
    anna.let_go()?;
    anna.stop()?;
    expect_places(&ben, "doc", &unknown)?;
    ensure!(ben.ctl_ok(["history", "doc"])?.contains("anna may have"));
    let page = browser.get("/file?path=doc")?;
    ensure!(
        page.matches("anna may have").count() == 3 && !page.contains("Gone"),
        "{page}"
    );
    Ok(())
}

#[test]
fn a_failed_restore_names_the_newest_version_that_it_can_get() -> Result<()> {
    let (_anna, ben) = late_joiner()?;
    let all = versions(&ben, "doc")?;
    let text = |index: usize, key: &str| all[index][key].as_str().context("A version has this key");
    let (newest, gone, out) = (text(1, "id")?, text(3, "id")?, tempfile::tempdir()?);
    let to = out.path().join("old").to_string_lossy().into_owned();
    for how in [
        &["--version", gone][..],
        &["--version", gone, "-o", &to],
        &["--before", text(2, "time")?],
    ] {
        let failed = ben.ctl(["restore", "doc"].iter().chain(how).copied())?;
        let said = &failed.stderr;
        ensure!(failed.code == Some(1) && said.contains(newest), "{failed:?}");
        ensure!(
            said.contains("is gone") && !said.contains("connect a device"),
            "{said}"
        );
    }
    ben.ctl_ok(["restore", "doc", "--version", newest])?;
    ensure!(fs::metadata(ben.path("doc"))?.len() == 2_500_000);
    Ok(())
}

#[test]
fn a_text_that_only_the_merge_cache_has_is_here() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.configure("[versions]\nown_saves = \"0\"\n")?;
    device.start()?;
    settle(&[&device])?;
    put(&device, "notes.txt", "first\n")?;
    settle(&[&device])?;
    wait_until("the cache", PATIENCE, || {
        let mut files = fs::read_dir(device.path(".p2p-sync/texts"))
            .into_iter()
            .flatten()
            .flatten();
        let has_text = |bytes: Vec<u8>| bytes.windows(6).any(|it| it == b"first\n");
        let has_cache = files.any(|file| fs::read(file.path()).is_ok_and(has_text));
        Ok(has_cache.then_some(()).ok_or_else(String::new))
    })?;
    put(&device, "notes.txt", "second\n")?;
    settle(&[&device])?;
    expect_places(&device, "notes.txt", &["here", "here"])?;
    ensure!(versions(&device, "notes.txt")?[1]["at_hand"] == "versions");
    Ok(())
}

#[test]
fn a_file_that_was_overwritten_while_paused_is_not_here() -> Result<()> {
    let group = Group::of(2)?;
    save(&[&group[0], &group[1]], "doc", 1000, 1)?;
    group[1].ctl_ok(["pause"])?;
    group[1].write("doc", "overwritten")?;
    let synced = versions(&group[1], "doc")?.pop().context("A version")?;
    ensure!(
        synced["location"] == "elsewhere" && synced["at_hand"] == "no",
        "{synced}"
    );
    Ok(())
}

/// Returns a group whose second device alone has the deleted `only-here`. All have the deleted `everywhere`.
fn last_copy() -> Result<Group> {
    let mut group = Group::of(2)?;
    put(&group[0], "only-here", [1, 0, 1])?;
    put(&group[0], "renamed", [2, 0, 2])?;
    group.settle()?;
    fs::remove_file(group[0].path("only-here"))?;
    fs::rename(group[0].path("renamed"), group[0].path("new name"))?;
    group.settle()?;
    group[0].ctl_ok(["versions", "prune", "--all", "--yes"])?;
    group.add(Device::started("late")?)?;
    put(&group[0], "everywhere", [3, 0, 3])?;
    group.settle()?;
    fs::remove_file(group[0].path("everywhere"))?;
    group.settle()?;
    // A member that is not connected cannot confirm its copy.
    group[2].connect(&group[1])?;
    for index in 0..3 {
        wait_until("all connections", PATIENCE, || {
            let count = group[index].status()?.connected();
            Ok((count == 2).then_some(()).ok_or_else(|| count.to_string()))
        })?;
    }
    Ok(group)
}

fn names_the_last_copy(text: &str) -> bool {
    text.contains("only-here") && !text.contains("everywhere") && !text.contains("renamed")
}

#[test]
fn leave_lists_the_last_copies_of_deleted_files() -> Result<()> {
    let group = last_copy()?;
    let asked = group[1].ctl(["leave"])?;
    ensure!(
        asked.code != Some(0) && names_the_last_copy(&asked.stderr),
        "{asked:?}"
    );
    let page = Browser::open(&group[1])?.get("/leave-group")?;
    ensure!(names_the_last_copy(&page), "{page}");
    let browser = Browser::open(&group[2])?;
    ensure!(!browser.get("/leave-group")?.contains("deleted file"));
    let restore_buttons =
        || Ok::<_, anyhow::Error>(browser.get("/deleted")?.matches("action=\"/restore").count());
    ensure!(restore_buttons()? == 2);

    let left = group[1].ctl_json(["leave", "--yes", "--json"])?;
    let listed = &left["last_copies"];
    ensure!(
        listed["total"] == 1 && listed["files"][0]["path"] == "only-here",
        "{left}"
    );
    group[2].connect(&group[0])?;
    expect_places(&group[2], "only-here", &["", "gone"])?;
    ensure!(restore_buttons()? == 1);

    // The way out that the warning names.
    let out = tempfile::tempdir()?;
    let mut extract = Command::new(&Binaries::get()?.daemon);
    extract
        .arg("versions")
        .arg(group[1].folder())
        .arg("only-here")
        .arg("--extract")
        .arg(out.path().join("x"));
    ensure!(extract.output()?.status.success());
    ensure!(fs::read(out.path().join("x/only-here"))? == [1, 0, 1]);
    Ok(())
}

#[test]
fn folder_remove_lists_them_and_still_works_in_scripts() -> Result<()> {
    let group = last_copy()?;
    let page = Browser::open(&group[1])?.get("/remove")?;
    ensure!(names_the_last_copy(&page), "{page}");
    // A terminal on which nothing can be read, so the question fails.
    let mut terminal = fs::OpenOptions::new();
    terminal
        .read(true)
        .custom_flags(OFlags::NONBLOCK.bits().cast_signed());
    let mut asking = Command::new(&Binaries::get()?.syncctl);
    asking
        .arg("--socket")
        .arg(group[1].socket())
        .args(["folder", "remove", "folder"]);
    let asked = asking.stdin(terminal.open("/dev/ptmx")?).output()?;
    ensure!(!asked.status.success() && String::from_utf8(asked.stderr)?.contains("[y/N]"));
    let removed = group[1].ctl(["folder", "remove", "folder"])?;
    ensure!(
        removed.code == Some(0) && names_the_last_copy(&removed.stderr),
        "{removed:?}"
    );
    let removed = group[0].ctl(["folder", "remove", "folder"])?;
    ensure!(
        removed.code == Some(0) && removed.stderr.is_empty(),
        "{removed:?}"
    );
    Ok(())
}
