//! The order of transfers on a slow link, and their cancellation. At the limit each film would take longer than any wait here.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, fill_file};

use crate::settle_as_left;

const MIB: u64 = 1 << 20;

fn until(device: &Device, what: &str, is_met: impl Fn(&Device) -> Result<bool>) -> Result<()> {
    p2p_sync_tests::harness::wait_until(what, PATIENCE, || {
        Ok(if is_met(device)? {
            Ok(())
        } else {
            Err("not yet".into())
        })
    })
}

fn bytes(device: &Device, key: &str) -> Result<u64> {
    Ok(device.status()?.0[key].as_u64().unwrap_or_default())
}

/// Moves a complete file into the folder.
fn add(device: &Device, name: &str, size: u64, seed: u64) -> Result<()> {
    let outside = device.folder().with_file_name("incoming");
    fill_file(&outside, size, seed)?;
    Ok(fs::rename(outside, device.path(name))?)
}

/// Waits until a counter stands still for several polls; a running transfer moves it every 20 ms.
fn until_quiet(device: &Device, key: &str) -> Result<u64> {
    let seen = std::cell::Cell::new((u64::MAX, std::time::Instant::now()));
    until(device, "the traffic to stop", |device| {
        let now = bytes(device, key)?;
        if seen.get().0 != now {
            seen.set((now, std::time::Instant::now()));
        }
        Ok(seen.get().1.elapsed().as_millis() > 500)
    })?;
    Ok(seen.get().0)
}

#[test]
fn small_changes_and_requested_files_overtake_a_large_transfer() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.write("scrap", "old")?;
    settle_as_left(&group, 0)?;
    anna.ctl_ok(["limit", "--up", "50kB/s"])?;
    add(anna, "film", 16 * MIB, 1)?;
    until(ben, "the film to start", |ben| {
        Ok(bytes(ben, "bytes_in")? > 10_000)
    })?;

    anna.write("note", "new")?;
    fs::create_dir(anna.path("new"))?;
    fs::remove_file(anna.path("scrap"))?;
    until(ben, "the small changes", |ben| {
        Ok(ben.path("note").exists() && ben.path("new").exists() && !ben.path("scrap").exists())
    })?;
    ensure!(
        bytes(ben, "bytes_in")? < MIB,
        "They waited for a chunk of the film"
    );

    add(anna, "talk", 4 * MIB, 2)?;
    until(ben, "the talk to be known", |ben| {
        Ok(ben.ctl(["fetch", "talk", "--no-wait"])?.code == Some(0))
    })?;
    anna.ctl_ok(["limit", "--up", "4MB/s"])?;
    ben.ctl_ok(["fetch", "talk"])?;
    ensure!(fs::read(ben.path("talk"))? == fs::read(anna.path("talk"))?);
    ensure!(!ben.path("film").exists());
    ensure!(ben.ctl(["fetch", "missing"])?.code == Some(66));
    anna.ctl_ok(["limit", "--up", "none"])?;
    settle_as_left(&group, 0)?;
    Ok(())
}

#[test]
fn requested_files_get_the_whole_link_during_a_backlog_and_delay_no_new_save() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["limit", "--up", "50kB/s"])?;
    let outside = anna.folder().with_file_name("staged");
    for (dir, first) in [("a", 0), ("b", 1_000)] {
        fs::create_dir_all(outside.join(dir))?;
        for number in 0..400 {
            fill_file(&outside.join(format!("{dir}/{number:03}")), 8_000, first + number)?;
        }
    }
    fs::rename(outside, anna.path("tree"))?;
    let count = |dir: &str| fs::read_dir(ben.path("tree").join(dir)).map_or(0, Iterator::count);
    until(ben, "the backlog to start", |ben| {
        Ok(count("a") > 0 && ben.ctl(["fetch", "tree/b/399", "--no-wait"])?.code == Some(0))
    })?;

    // This file is already requested, behind a hundred others.
    ben.ctl_ok(["fetch", "tree/a/120"])?;
    ensure!(count("a") < 100, "It kept its place");

    ben.ctl_ok(["fetch", "tree/b", "--no-wait"])?;
    until(ben, "the directory to start", |_| Ok(count("b") > 5))?;
    let (others, requested) = (count("a"), count("b"));
    anna.write("note", "new")?;
    until(ben, "the note", |ben| Ok(ben.path("note").exists()))?;
    ensure!(count("b") < requested + 100, "The note waited for the directory");
    until(ben, "more of the directory", |_| Ok(count("b") > requested + 20))?;
    ensure!(count("a") < others + 10, "The backlog shared the link");
    anna.ctl_ok(["limit", "--up", "none"])?;
    settle_as_left(&group, 0)?;
    Ok(())
}

#[test]
fn pausing_either_side_stops_the_traffic_and_the_download_continues_from_there() -> Result<()> {
    const FILM: u64 = 32 * MIB;
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    anna.ctl_ok(["limit", "--up", "3MB/s"])?;
    add(anna, "film", FILM, 1)?;
    let mut sent = 0;
    for paused in [ben, anna] {
        until(ben, "more chunks", |ben| {
            Ok(bytes(ben, "bytes_in")? > sent + 3 * MIB)
        })?;
        paused.ctl_ok(["pause", "--for", "2h"])?;
        ensure!(paused.status()?.0["folder"]["paused_until"].is_string());
        ensure!(paused.ctl(["fetch", "film"])?.stderr.contains("syncctl resume"));
        sent = until_quiet(anna, "bytes_out")?;
        ensure!(sent < FILM, "The film was sent whole");
        paused.ctl_ok(["resume"])?;
    }
    anna.ctl_ok(["limit", "--up", "none"])?;
    settle_as_left(&group, 0)?;
    let received = bytes(ben, "bytes_in")?;
    ensure!(received < FILM + 5 * MIB, "It started over: {received} bytes");

    ensure!(ben.ctl(["pause", "--for", "0"])?.code == Some(64));
    ben.ctl_ok(["pause", "--for", "100ms"])?;
    until(ben, "the pause to end", |ben| Ok(ben.status()?.in_sync()))
}

#[test]
fn deleting_or_excluding_a_file_stops_its_transfer() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    fs::create_dir(anna.path("films"))?;
    settle_as_left(&group, 0)?;
    anna.ctl_ok(["limit", "--up", "50kB/s"])?;
    let mut sent = 0;
    for (seed, is_excluded) in [(1, false), (2, true)] {
        add(anna, "films/film", 8 * MIB, seed)?;
        until(anna, "the film to start", |anna| {
            Ok(bytes(anna, "bytes_out")? > sent + 10_000)
        })?;
        if is_excluded {
            ben.ctl_ok(["exclude", "films"])?;
        } else {
            fs::remove_file(anna.path("films/film"))?;
        }
        sent = until_quiet(anna, "bytes_out")?;
        ensure!(sent < 2 * MIB, "{sent} bytes were sent");
        until(ben, "the partial file to be removed", |ben| {
            let mut files = fs::read_dir(ben.path(".p2p-sync/tmp"))?.flatten();
            Ok(!files.any(|file| file.path().extension().is_some_and(|it| it == "part")))
        })?;
    }
    Ok(())
}
