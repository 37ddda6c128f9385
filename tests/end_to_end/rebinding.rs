//! A folder that no longer matches its state: replaced, restored from a backup, or orphaned by a lost state.
//! Missing files are never treated as deletions, and deleted files do not come back.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, SourceTree};

use crate::monitoring::wait_for;
use crate::{settle_as_left, settle_without_conflict};

/// Copies a directory with all times and modes, as a backup does.
fn copy(from: &Path, to: &Path) -> Result<()> {
    let status = Command::new("cp")
        .arg("-a")
        .arg(from)
        .arg(to)
        .status()
        .context("Running cp")?;
    ensure!(status.success(), "cp ended with {status}");
    Ok(())
}

fn read(device: &Device, name: &str) -> Result<String> {
    fs::read_to_string(device.path(name)).with_context(|| format!("{}: {name}", device.name))
}

/// Makes a group of two with some files, and stops the second.
fn two_devices() -> Result<Group> {
    let mut group = Group::of(2)?;
    for name in ["changed", "deleted", "dir/deleted too", "dir/stays", "stays"] {
        group[0].write(name, format!("{name}, first"))?;
    }
    settle_as_left(&group, 0)?;
    group[1].stop()?;
    Ok(group)
}

/// Starts a daemon that must refuse to, and checks that it names the way out and leaves the folder alone.
fn is_refused(device: &Device) -> Result<()> {
    let before = fs::read_dir(device.folder()).map_or(0, Iterator::count);
    let status = device.second_daemon()?;
    ensure!(status.code() == Some(69), "It ended with {status}");
    let log = device.log_tail();
    ensure!(log.contains("--rebind"), "{log}");
    let after = fs::read_dir(device.folder()).map_or(0, Iterator::count);
    ensure!(before == after, "It wrote to the folder");
    Ok(())
}

#[test]
fn an_empty_folder_in_place_of_the_old_is_refused_and_filled_again_when_it_is_bound() -> Result<()> {
    let mut group = two_devices()?;
    fs::rename(group[1].folder(), group[1].state().with_file_name("old"))?;
    is_refused(&group[1])?;
    ensure!(!group[1].folder().exists(), "It made the folder");
    fs::create_dir(group[1].folder())?;
    is_refused(&group[1])?;
    group[1].start_with(&["--rebind"])?;
    settle_as_left(&group, 0)?;
    ensure!(
        read(&group[0], "dir/stays")? == "dir/stays, first",
        "It was deleted"
    );
    group[1].restart()?;
    group[1].write("later", "as ever")?;
    settle_as_left(&group, 1)?;
    Ok(())
}

/// How an old copy of a folder comes to stand in its place.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Backup {
    /// Made while the daemon was stopped, without what it keeps there for itself.
    OfFiles,
    /// Made while the daemon was stopped, of everything.
    Whole,
    /// Made of everything in the daemon's last run.
    OfLastRun,
}

/// Puts an old copy of the second device's folder in its place, after things changed, and starts the daemon.
fn put_back(backup: Backup) -> Result<()> {
    let mut group = two_devices()?;
    let copied = group[1].state().with_file_name("backup");
    if backup == Backup::OfLastRun {
        group[1].start()?;
        settle_as_left(&group, 0)?;
    }
    copy(&group[1].folder(), &copied)?;
    if backup != Backup::OfLastRun {
        group[1].start()?;
    }
    group[0].write("changed", "second")?;
    group[0].write("made since", "new")?;
    fs::remove_file(group[0].path("deleted"))?;
    fs::remove_file(group[0].path("dir/deleted too"))?;
    group[1].wait("the deletions", PATIENCE, |device| {
        Ok((!device.path("deleted").exists())
            .then_some(())
            .ok_or_else(|| "it is there".to_owned()))
    })?;
    settle_as_left(&group, 0)?;
    group[1].stop()?;
    fs::remove_dir_all(group[1].folder())?;
    fs::rename(&copied, group[1].folder())?;
    group[1].write("unknown", "only in the backup")?;
    if backup == Backup::OfFiles {
        fs::remove_dir_all(group[1].path(".p2p-sync"))?;
        is_refused(&group[1])?;
        group[1].start_with(&["--rebind"])?;
    } else {
        group[1].start()?;
        let status = group[1].status()?.0.to_string();
        ensure!(status.contains("FOLDER_PUT_BACK"), "{status}");
    }
    crate::answer_leftovers(&group[1], "discard")?;
    let tree = settle_without_conflict(&group)?;
    for device in &group.devices {
        for gone in ["deleted", "dir/deleted too"] {
            ensure!(!device.path(gone).exists(), "{}: {gone} is back", device.name);
        }
        ensure!(
            read(device, "changed")? == "second",
            "{}: an old copy won",
            device.name
        );
        ensure!(
            read(device, "made since")? == "new",
            "{}: it was deleted",
            device.name
        );
        ensure!(read(device, "unknown")? == "only in the backup", "{tree:?}");
    }
    group[1].restart()?;
    let status = group[1].status()?.0.to_string();
    ensure!(!status.contains("FOLDER_PUT_BACK"), "{status}");
    Ok(())
}

#[test]
fn a_restored_folder_gets_what_is_newer_and_brings_back_nothing_that_was_deleted() -> Result<()> {
    put_back(Backup::OfFiles)
}

#[test]
fn a_folder_that_is_put_back_whole_is_recognised_and_undoes_nothing() -> Result<()> {
    put_back(Backup::Whole)
}

#[test]
fn a_snapshot_of_the_last_run_is_recognised_too() -> Result<()> {
    put_back(Backup::OfLastRun)
}

#[test]
fn a_folder_without_the_daemons_own_directory_mends_itself() -> Result<()> {
    let mut group = two_devices()?;
    group[1].start()?;
    settle_as_left(&group, 0)?;
    fs::remove_dir_all(group[1].path(".p2p-sync"))?;
    group[1].ctl_ok(["rescan"])?;
    group[1].wait("the reason", PATIENCE, |device| {
        let status = device.status()?.0.to_string();
        Ok(status
            .contains(".p2p-sync was deleted")
            .then_some(())
            .ok_or(status))
    })?;
    group[0].write("changed", "second")?;
    fs::remove_file(group[0].path("deleted"))?;
    group[1].stop_with_any_code()?;
    group[1].start()?;
    // The file is a leftover only if its deletion arrives before the comparison.
    crate::folders::until("The deleted file is removed", || {
        group[1].ctl(["leftovers", "discard"])?;
        Ok(!group[1].path("deleted").exists())
    })?;
    let tree = settle_without_conflict(&group)?;
    ensure!(
        read(&group[0], "changed")? == "second",
        "An old copy won: {tree:?}"
    );
    ensure!(!group[1].path("deleted").exists(), "It is back: {tree:?}");
    let status = group[1].status()?.0.to_string();
    ensure!(status.contains("FOLDER_RESET"), "{status}");
    Ok(())
}

#[test]
fn a_file_of_unknown_descent_in_a_restored_folder_becomes_a_conflict_copy() -> Result<()> {
    let mut group = two_devices()?;
    let moved = group[1].state().with_file_name("moved");
    copy(&group[1].folder(), &moved)?;
    fs::remove_dir_all(group[1].folder())?;
    fs::rename(&moved, group[1].folder())?;
    fs::remove_dir_all(group[1].path(".p2p-sync"))?;
    group[1].write("changed", "by its user, who knows when")?;
    group[1].start_with(&["--rebind"])?;
    let tree = group.settle()?;
    ensure!(tree.conflict_copies().len() == 1, "{:?}", tree.conflict_copies());
    let mut texts = Vec::new();
    for entry in fs::read_dir(group[0].folder())? {
        let path = entry?.path();
        if path.is_file() {
            texts.push(fs::read_to_string(path)?);
        }
    }
    for text in ["changed, first", "by its user, who knows when"] {
        ensure!(
            texts.iter().any(|found| found == text),
            "{text} is lost: {texts:?}"
        );
    }
    Ok(())
}

#[test]
fn a_device_that_lost_its_state_joins_as_a_new_one_and_brings_nothing_back() -> Result<()> {
    let mut group = two_devices()?;
    group[0].write("changed", "second")?;
    fs::remove_file(group[0].path("deleted"))?;
    group[0].wait("its changes to be published", PATIENCE, |device| {
        let status = device.status()?;
        Ok(if status.in_sync() && status.folder("files_total") == Some(5) {
            Ok(())
        } else {
            Err(status.0.to_string())
        })
    })?;
    fs::remove_dir_all(group[1].state())?;
    fs::create_dir(group[1].state())?;
    group[1].start()?;
    group[1].wait_in_sync()?;
    let says_so =
        |device: &Device| Ok::<_, anyhow::Error>(device.status()?.0.to_string().contains("STATE_LOST"));
    ensure!(says_so(&group[1])?, "{}", group[1].status()?.0);
    let ticket = group[0].invite()?;
    group[1].join(&ticket)?;
    ensure!(!says_so(&group[1])?, "{}", group[1].status()?.0);
    crate::answer_leftovers(&group[1], "discard")?;
    let tree = settle_without_conflict(&group)?;
    for device in &group.devices {
        ensure!(!device.path("deleted").exists(), "It is back: {tree:?}");
        ensure!(read(device, "changed")? == "second", "An old copy won");
        ensure!(read(device, "dir/stays")? == "dir/stays, first", "It was deleted");
    }
    Ok(())
}

#[test]
fn one_of_several_folders_is_not_recreated_if_it_had_files_although_it_was_never_shared() -> Result<()> {
    let mut device = Device::started("anna")?;
    let [photos, away] = ["photos", "away"].map(|name| device.folder().with_file_name(name));
    device.ctl_ok(["folder", "add", &photos.to_string_lossy()])?;
    fs::write(photos.join("one.jpg"), "photo")?;
    crate::monitoring::wait_for(&["one.jpg"], || device.ctl_ok(["--folder", "photos", "log"]))?;
    device.stop()?;
    fs::rename(&photos, &away)?;
    fs::remove_dir_all(device.folder())?;
    device.start()?;
    let status = |name| Ok(device.ctl(["--folder", name, "status"])?.stdout);
    crate::monitoring::wait_for(&["was moved or deleted"], || status("photos"))?;
    ensure!(!photos.exists() && device.folder().exists());
    fs::rename(&away, &photos)?;
    crate::monitoring::wait_for(&["not shared yet", "1 item"], || status("photos"))?;
    Ok(())
}

#[test]
fn a_device_that_was_always_alone_takes_another_folder_without_a_word() -> Result<()> {
    let mut device = Device::started("anna")?;
    SourceTree { seed: 23, files: 150 }.write_to(&device.folder())?;
    device.wait("its files", PATIENCE, |device| {
        let status = device.status()?;
        let all = status.folder("files_total").is_some_and(|files| files >= 150) && status.in_sync();
        Ok(all.then_some(()).ok_or_else(|| status.0.to_string()))
    })?;
    let ticket = device.invite()?;
    device.stop()?;
    fs::rename(device.folder(), device.state().with_file_name("old"))?;
    fs::create_dir(device.folder())?;
    device.write("other", "in the other folder")?;
    device.start()?;
    device.wait_in_sync()?;
    let status = device.status()?;
    ensure!(
        status.folder("files_total") == Some(1) && status.folder("deletions_held") == Some(0),
        "{}",
        status.0
    );
    // Tickets that were given out before are good.
    let other = Device::started("ben")?;
    other.join(&ticket)?;
    other.wait_in_sync()?;
    ensure!(read(&other, "other")? == "in the other folder");
    Ok(())
}

#[test]
fn a_backup_that_is_copied_over_a_running_folder_undoes_and_leaks_nothing() -> Result<()> {
    let copy = |flags: &str, from: &std::path::Path, to: &std::path::Path| -> Result<()> {
        ensure!(
            std::process::Command::new("cp")
                .args(flags.split(' '))
                .args([from, to])
                .status()?
                .success()
        );
        Ok(())
    };
    for (flags, is_resumed) in [("-aT", true), ("-aT --remove-destination", true), ("-aT", false)] {
        let mut group = Group::of(2)?;
        let (folder, backup) = (group[0].folder(), group[0].folder().with_extension("backup"));
        group[0].ctl_ok(["ignore", "add", "*.iso"])?;
        group[0].write("report", "old")?;
        group.settle()?;
        copy("-aT", &folder, &backup)?;
        group[1].write("report", "newer")?;
        group[1].write("later", "added")?;
        group.settle()?;
        group[0].ctl_ok(["ignore", "add", "private"])?;
        group[0].write("private", "secret")?;
        group[0].ctl_ok(["wait", "--for", "in-sync"])?;
        group[0].ctl_ok(["pause"])?;
        std::fs::remove_file(group[0].path("later"))?;
        // These changes are queued before the restore reaches the journal.
        copy("-a", &backup.join("report"), &folder)?;
        wait_for(&["unpublished\":2"], || group[0].ctl_ok(["progress", "--json"]))?;
        copy(flags, &backup, &folder)?;
        if is_resumed {
            ensure!(group[0].ctl_ok(["resume"]).is_err());
            wait_for(&["A backup was restored"], || group[0].ctl_ok(["status"]))?;
            group[0].ctl_ok(["folder", "move", "folder", &folder.to_string_lossy()])?;
        } else {
            group[0].restart()?;
        }
        group[0].ctl_ok(["resume"])?;
        wait_for(&["private"], || group[0].ctl_ok(["ignore", "list"]))?;
        for (name, text) in [("report", "newer"), ("later", "added")] {
            wait_for(&[text], || Ok(std::fs::read_to_string(group[0].path(name))?))?;
            ensure!(std::fs::read_to_string(group[1].path(name))? == text);
        }
        ensure!(!group[1].path("private").exists());
    }
    Ok(())
}

#[test]
fn a_restore_is_detected_if_only_the_ignore_patterns_are_newer() -> Result<()> {
    let anna = Device::started("anna")?;
    anna.wait_in_sync()?;
    let journal = anna.path(".p2p-sync/journal");
    let (backup, stamp) = (fs::read(&journal)?, anna.state().join("folder-stamp"));
    let before = fs::read(&stamp)?;
    anna.ctl_ok(["ignore", "add", "*.key"])?;
    crate::folders::until("a new stamp", || Ok(fs::read(&stamp)? != before))?;
    fs::write(journal, backup)?;
    anna.write(".p2p-sync/ignore", "")?;
    anna.write("file", "restored")?;
    wait_for(&["A backup was restored"], || anna.ctl_ok(["status"]))?;
    anna.ctl_ok(["folder", "move", "folder", &anna.folder().to_string_lossy()])?;
    wait_for(&["*.key"], || anna.ctl_ok(["ignore", "list"])).map(drop)
}
