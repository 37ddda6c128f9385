//! A mode reaches exactly the entry that it was set on.

use std::os::unix::fs::MetadataExt as _;

use super::*;

fn mode(device: &Device, path: &str) -> Result<u32> {
    Ok(fs::metadata(device.path(path))?.mode() & 0o777)
}

#[test]
fn a_mode_does_not_spread_through_hard_links() -> Result<()> {
    let mut group = Group::of(2)?;
    shell(
        &group[0].folder(),
        "umask 077; echo key > private; ln private public; ln private draft",
    )?;
    group.settle()?;
    for (script, changed) in [
        ("chmod 666 public", "public"),
        ("mv draft final; chmod 666 final", "final"),
    ] {
        group[0].stop()?;
        shell(&group[1].folder(), script)?;
        group[1].wait_in_sync()?;
        group[0].start()?;
        until("the new mode", || {
            Ok(mode(&group[0], changed).is_ok_and(|mode| mode == 0o666))
        })?;
        group[0].restart()?;
        group.settle()?;
        ensure!(mode(&group[0], "private")? == 0o600, "{script}");
    }
    Ok(())
}

#[test]
fn a_read_only_directory_is_synced_restored_moved_and_deleted() -> Result<()> {
    let mut group = unprivileged_pair()?;
    let mut change = |script: &str| {
        group[0].stop()?;
        shell(&group[0].folder(), script)?;
        group[0].start()?;
        settle_as_left(&group, 0)
    };
    change(
        "mkdir -p archive/2026 old; for n in $(seq 90); do echo $n > archive/2026/$n; done; echo a > item; chmod 555 archive/2026 archive",
    )?;
    change("rm item; mkdir -m 555 item")?;
    change("rmdir item; echo b > item")?;
    change("chmod 755 archive; mv archive old; chmod 555 old/archive")?;
    ensure!(mode(&group[1], "old/archive/2026")? == 0o555);

    shell(
        &group[1].path("old/archive/2026"),
        "chmod 755 .; touch .DS_Store; chmod 555 .",
    )?;
    group[1].wait_in_sync()?;
    group[0].wait_in_sync()?;
    group[0].stop()?;
    shell(&group[0].folder(), "chmod -R u+w old; rm -r old")?;
    group[0].start()?;
    settle_as_left(&group, 0)?;
    for path in ["old/archive", "old/archive/2026", "old/archive/2026/1"] {
        group[1].ctl_ok(["restore", path])?;
    }
    ensure!(group.settle()?.has("old/archive/2026/1"));
    for device in &group.devices {
        ensure!(mode(device, "old/archive/2026")? == 0o555 && mode(device, "old/archive")? == 0o555);
    }
    group
        .devices
        .iter()
        .try_for_each(|device| shell(&device.folder(), "chmod -R u+w old"))
}
