//! Folders as they are on a NAS: with deduplicated files, and with files of other users.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, DeviceOptions, Group};

use crate::folders::until;

#[test]
fn a_receive_only_folder_rests_with_hard_linked_duplicates() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].configure("[folder]\nmode = 'receive-only'\n")?;
    group[1].restart()?;
    for (year, path) in [(40, "all/1.jpg"), (50, "best/1.jpg")] {
        group[0].write(path, "photo")?;
        File::open(group[0].path(path))?.set_modified(UNIX_EPOCH + Duration::from_hours(year * 8766))?;
    }
    group[0].write("list", "original")?;
    group.settle()?;
    let (nas, link) = (&group[1], group[1].folder().with_file_name("link"));
    fs::hard_link(nas.path("all/1.jpg"), &link)?;
    fs::rename(link, nas.path("best/1.jpg"))?;
    let state = || fs::metadata(nas.path("best/1.jpg")).map(|it| (it.nlink(), it.ctime(), it.ctime_nsec()));
    let linked = state()?;
    nas.write("list", "edited")?;
    until("the revert", || Ok(fs::read(nas.path("list"))? == b"original"))?;
    for _ in 0..2 {
        nas.ctl_ok(["rescan"])?;
        nas.wait_in_sync()?;
    }
    ensure!(state()? == linked);
    let mode_of = |path| fs::metadata(nas.path(path)).map(|it| it.mode() & 0o777);
    for (path, mode, other) in [
        ("best/1.jpg", 0o600, "all/1.jpg"),
        ("all/1.jpg", 0o755, "best/1.jpg"),
    ] {
        let before = mode_of(other)?;
        fs::set_permissions(group[0].path(path), Permissions::from_mode(mode))?;
        until("the new mode", || {
            nas.ctl_ok(["rescan"])?;
            Ok(mode_of(path)? == mode)
        })?;
        ensure!(mode_of(other)? == before);
    }
    until("the warning to end", || {
        Ok(!nas.status()?.0.to_string().contains("CHANGES_REJECTED"))
    })
}

#[test]
fn a_hard_linked_duplicate_is_deleted_while_its_mode_changes() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].configure("[folder]\nmode = 'receive-only'\n")?;
    group[1].restart()?;
    group[0].write("a", "photo")?;
    group[0].write("b", "photo")?;
    group.settle()?;
    let (nas, link) = (&group[1], group[1].folder().with_file_name("link"));
    fs::hard_link(nas.path("a"), &link)?;
    fs::rename(link, nas.path("b"))?;
    nas.ctl_ok(["rescan"])?;
    nas.wait_in_sync()?;
    group[0].ctl_ok(["pause"])?;
    fs::set_permissions(group[0].path("a"), Permissions::from_mode(0o600))?;
    fs::remove_file(group[0].path("b"))?;
    group[0].ctl_ok(["resume"])?;
    until("the deletion", || Ok(!nas.path("b").exists()))
}

#[test]
fn a_mode_reaches_another_users_file_and_is_named_for_a_directory() -> Result<()> {
    if !rustix::process::geteuid().is_root() {
        return Ok(());
    }
    // The build directory may be closed to other users.
    let (mut binaries, programs) = (Binaries::get()?.clone(), tempfile::tempdir()?);
    let copy = programs.path().join("daemon");
    ensure!(
        std::process::Command::new("install")
            .args([&binaries.daemon, &copy])
            .status()?
            .success()
    );
    binaries.daemon = copy;
    let options = DeviceOptions {
        binaries: Some(binaries),
        wrapper: ["setpriv", "--reuid=1234", "--regid=100", "--clear-groups"]
            .map(str::to_owned)
            .into(),
        ..DeviceOptions::default()
    };
    let (anna, mut nas) = (Device::started("anna")?, Device::with_options("nas", options)?);
    for dir in [
        programs.path(),
        &nas.path(".."),
        &nas.path("../home"),
        &nas.folder(),
        &nas.state(),
    ] {
        chown(dir, Some(1234), Some(100))?;
    }
    let chmod =
        |device: &Device, path, mode| fs::set_permissions(device.path(path), Permissions::from_mode(mode));
    anna.write("music/tool", "script")?;
    chmod(&anna, "music/tool", 0o664)?;
    chmod(&anna, "music", 0o775)?;
    nas.start()?;
    nas.join(&anna.invite()?)?;
    p2p_sync_tests::harness::settle(&[&anna, &nas])?;
    for path in ["music", "music/tool"] {
        chown(nas.path(path), Some(1000), None)?;
    }
    nas.wait_in_sync()?;
    chmod(&anna, "music/tool", 0o775)?;
    until("the mode", || {
        Ok(fs::metadata(nas.path("music/tool"))?.mode() & 0o777 == 0o775)
    })?;
    chmod(&anna, "music", 0o770)?;
    until("the report", || Ok(nas.ctl_ok(["status"])?.contains("chmod 770")))?;
    chmod(&nas, "music", 0o770)?;
    ensure!(p2p_sync_tests::harness::settle(&[&anna, &nas])?.file_count() == 1);
    Ok(())
}
