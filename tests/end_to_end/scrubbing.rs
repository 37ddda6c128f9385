//! Damage on one device's disk is reported and repaired, and never spreads (I34).

use std::fs::{self, File, FileTimes};
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::time::SystemTime;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group};
use rusqlite::Connection;
use serde_json::Value;

use crate::healing::{IN_SYNC, LOG_NOTICES, wait_for_log, wait_for_status};
use crate::settle_as_left;

/// Returns a pair that shares a file of several chunks, and its bytes. The system's temporary directory may be a tmpfs,
/// where corruption cannot be distinguished from an edit.
pub(crate) fn pair() -> Result<(Group, Vec<u8>)> {
    let options = DeviceOptions {
        below: Some(env!("CARGO_TARGET_TMPDIR").into()),
        ..DeviceOptions::default()
    };
    let group = Group::with_options(2, &options)?;
    let bytes: Vec<u8> = (0..5_000_000_u32).map(|i| (i % 251) as u8).collect();
    group[0].write("photo", &bytes)?;
    settle_as_left(&group, 0)?;
    Ok((group, bytes))
}

/// Changes a byte of the file on a stopped device. The new change time is written into the database, so nothing shows a write.
pub(crate) fn rot(device: &Device) -> Result<Vec<u8>> {
    rot_at(device, "photo")
}

/// Like [`rot`], after the folder's only file was moved.
pub(crate) fn rot_at(device: &Device, name: &str) -> Result<Vec<u8>> {
    let file = File::options().write(true).open(device.path(name))?;
    let ctime = |meta: &fs::Metadata| (meta.ctime() * 1_000_000_000 + meta.ctime_nsec()).to_be_bytes();
    let before = file.metadata()?;
    file.write_all_at(&[255], 3_000_000)?;
    file.set_modified(before.modified()?)?;
    let store = Connection::open(device.state().join("store.sqlite"))?;
    let mut row: Vec<u8> =
        store.query_row("SELECT data FROM installed WHERE content NOT NULL", [], |row| {
            row.get(0)
        })?;
    let at = row.windows(8).rposition(|bytes| bytes == ctime(&before));
    row[at.context("The row has another change time")?..][..8].copy_from_slice(&ctime(&file.metadata()?));
    store.execute("UPDATE installed SET data = ?1 WHERE content NOT NULL", [row])?;
    Ok(fs::read(device.path(name))?)
}

/// Sets both times of a file without opening it for writing. The kernel reports a change of only the modification time as a write.
fn touch(device: &Device, name: &str) -> Result<()> {
    let now = SystemTime::now();
    let times = FileTimes::new().set_accessed(now).set_modified(now);
    Ok(File::open(device.path(name))?.set_times(times)?)
}

#[test]
fn a_file_that_is_dated_while_it_is_open_for_writing_counts_as_edited() -> Result<()> {
    let (mut group, _) = pair()?;
    group[1].stop()?;
    // The new bytes stand in for a write through a memory mapping, which causes no event either.
    rot(&group[1])?;
    group[1].start()?;
    wait_for_status(&mut group[1], &[IN_SYNC])?;
    let _mapped = File::options().write(true).open(group[1].path("photo"))?;
    touch(&group[1], "photo")?;
    group.settle_as(&group[1].tree()?)
}

#[test]
fn an_edit_of_the_same_size_that_is_touched_before_its_scan_is_an_edit() -> Result<()> {
    for is_stopped in [false, true] {
        let (mut group, _) = pair()?;
        if is_stopped {
            group[1].stop()?;
        } else {
            group[1].ctl_ok(["pause"])?;
        }
        let file = File::options().write(true).open(group[1].path("photo"))?;
        file.write_all_at(&[255], 3_000_000)?;
        drop(file);
        touch(&group[1], "photo")?;
        let expected = group[1].tree()?;
        if is_stopped {
            group[1].start()?;
        } else {
            group[1].ctl_ok(["resume"])?;
        }
        group.settle_as(&expected)?;
    }
    Ok(())
}

fn scrub(device: &Device, code: i32) -> Result<Value> {
    let output = device.ctl(["scrub", "--json"])?;
    ensure!(output.code == Some(code), "{output:?}");
    Ok(serde_json::from_str(&output.stdout)?)
}

#[test]
fn rot_is_reported_and_repaired_once_a_peer_is_back() -> Result<()> {
    let (mut group, _) = pair()?;
    let expected = group[0].tree()?;
    group[0].stop()?;
    group[1].stop()?;
    rot(&group[1])?;
    group[1].configure(LOG_NOTICES)?;
    group[1].start()?;
    let report = scrub(&group[1], 1)?;
    let damage = &report["damage"][0];
    ensure!(
        damage["path"] == "photo" && damage["kind"] == "corrupt",
        "{report}"
    );
    ensure!(
        damage["state"] == "awaiting_repair" && report["files"] == 1,
        "{report}"
    );
    ensure!(
        group[1]
            .ctl_ok(["why", "photo"])?
            .contains("damaged on this device")
    );
    wait_for_log(&mut group[1], "notice=DAMAGE_UNREPAIRED")?;
    group[1].restart()?;
    group[0].start()?;
    group.settle_as(&expected)?;
    wait_for_status(&mut group[1], &["DAMAGE_REPAIRED", IN_SYNC])?;
    ensure!(scrub(&group[1], 0)?["damage"][0]["state"] == "repaired");
    ensure!(group[1].ctl_ok(["scrub", "photo"])?.contains("no damage found"));
    ensure!(group[1].ctl(["scrub", "missing"])?.code != Some(0));
    Ok(())
}

#[test]
fn a_scheduled_scrub_repairs_rot() -> Result<()> {
    let (mut group, _) = pair()?;
    let expected = group[0].tree()?;
    group[1].stop()?;
    rot(&group[1])?;
    group[1].configure("[folder]\nscrub_interval = '1s'\n")?;
    group[1].start()?;
    wait_for_status(&mut group[1], &["DAMAGE_REPAIRED"])?;
    group.settle_as(&expected)
}

#[test]
fn edits_that_keep_the_date_while_the_daemon_is_off_are_synced_unless_a_link_explains_them() -> Result<()> {
    let (mut group, bytes) = pair()?;
    let tracks: Vec<String> = (0..12).map(|number| format!("album/{number}.mp3")).collect();
    for track in &tracks {
        group[0].write(track, format!("old tag of {track}"))?;
    }
    settle_as_left(&group, 0)?;
    group[1].stop()?;
    for name in tracks.iter().map(String::as_str).chain(["photo"]) {
        let file = File::options().write(true).open(group[1].path(name))?;
        let date = file.metadata()?.modified()?;
        file.write_all_at(b"new", 0)?;
        file.set_modified(date)?;
    }
    let backup = group[1].state().with_file_name("backup");
    fs::hard_link(group[1].path("photo"), backup)?;
    group[1].start()?;
    wait_for_status(
        &mut group[1],
        &["EDIT_ASSUMED", "Possible disk damage in photo", IN_SYNC],
    )?;
    group.settle()?;
    ensure!(fs::read_dir(group[0].path("album"))?.count() == tracks.len());
    for track in &tracks {
        ensure!(fs::read(group[0].path(track))?.starts_with(b"new tag"), "{track}");
    }
    ensure!(fs::read(group[0].path("photo"))? == bytes);
    let listed = group[1].ctl_ok(["scrub", "album"])?;
    ensure!(listed.contains("synced as an edit"), "{listed}");
    ensure!(!group[1].ctl_ok(["status", "--json"])?.contains("EDIT_ASSUMED"));
    group[1].ctl_ok(["restore", &tracks[0]])?;
    ensure!(fs::read(group[1].path(&tracks[0]))?.starts_with(b"old tag"));
    Ok(())
}

#[test]
fn rot_does_not_spread_with_a_mode_change_a_move_or_a_rebuild() -> Result<()> {
    for (case, name) in [
        ("chmod", "photo"),
        ("touch", "photo"),
        ("move", "new/photo"),
        ("rebuild", "photo"),
    ] {
        let (mut group, bytes) = pair()?;
        group[1].stop()?;
        let rotten = rot(&group[1])?;
        if case == "rebuild" {
            fs::remove_file(group[1].state().join("store.sqlite"))?;
        }
        group[1].start()?;
        wait_for_status(&mut group[1], &[IN_SYNC])?;
        if case == "chmod" {
            fs::set_permissions(group[1].path(name), fs::Permissions::from_mode(0o600))?;
        } else if case == "touch" {
            touch(&group[1], name)?;
        } else if case == "move" {
            fs::create_dir(group[1].path("new"))?;
            fs::rename(group[1].path("photo"), group[1].path(name))?;
        }
        wait_for_status(&mut group[1], &["DAMAGE_SUSPECTED", "CONFLICTS", IN_SYNC]).context(case)?;
        group.settle()?;
        let path = group[0].path(name);
        ensure!(fs::read(&path)? == bytes, "{case}: the damage spread");
        let mut beside = fs::read_dir(path.parent().context("No parent")?)?.flatten();
        ensure!(
            beside.any(|entry| fs::read(entry.path()).is_ok_and(|copy| copy == rotten)),
            "{case}"
        );
        ensure!(
            scrub(&group[1], 1)?["damage"][0]["state"] == "kept_both",
            "{case}"
        );
    }
    Ok(())
}

#[test]
fn rot_does_not_spread_by_a_detour_or_when_its_name_is_reused_and_its_warning_follows() -> Result<()> {
    for is_detour in [true, false] {
        let (mut group, bytes) = pair()?;
        fs::create_dir(group[0].path("album"))?;
        settle_as_left(&group, 0)?;
        group[1].stop()?;
        rot(&group[1])?;
        group[1].start()?;
        wait_for_status(&mut group[1], &[IN_SYNC])?;
        let (old, new) = (group[1].path("photo"), group[1].path("album/photo"));
        if is_detour {
            let outside = group[1].folder().with_file_name("outside");
            fs::rename(old, &outside)?;
            fs::rename(outside, new)?;
        } else {
            fs::rename(&old, new)?;
            fs::write(old, "another photo")?;
        }
        wait_for_status(&mut group[1], &["DAMAGE_SUSPECTED", "CONFLICTS", IN_SYNC])?;
        group.settle()?;
        fs::rename(group[1].path("album"), group[1].path("2019"))?;
        wait_for_status(&mut group[1], &["Possible disk damage in 2019/photo", IN_SYNC])?;
        group.settle()?;
        ensure!(
            fs::read(group[0].path("2019/photo"))? == bytes,
            "The damage spread"
        );
    }
    Ok(())
}

#[test]
fn rot_in_an_ignored_file_is_repaired_when_its_rule_ends() -> Result<()> {
    let (mut group, _) = pair()?;
    let expected = group[0].tree()?;
    group[1].ctl_ok(["ignore", "add", "photo"])?;
    group[1].wait_in_sync()?;
    group[1].stop()?;
    rot(&group[1])?;
    group[1].start()?;
    group[1].ctl_ok(["ignore", "remove", "photo"])?;
    wait_for_status(&mut group[1], &["DAMAGE_REPAIRED"])?;
    group.settle_as(&expected)
}
