//! A restore plans like a rewind, but compares the past with the disk, and deletes nothing.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, settle};

use super::{now, published, text};

#[test]
fn a_paused_device_restores_over_its_unpublished_changes() -> Result<()> {
    let device = Device::started("lone")?;
    published(&device)?;
    for name in ["private/sub/a", "private/b", "edited", "dir/c", "same"] {
        device.write(name, name)?;
    }
    fs::set_permissions(device.path("private"), fs::Permissions::from_mode(0o700))?;
    let (before, then) = (published(&device)?, now()?);
    device.ctl_ok(["pause"])?;
    for dir in ["private", "dir"] {
        fs::remove_dir_all(device.path(dir))?;
    }
    for name in ["edited", "dir", "new"] {
        device.write(name, "later")?;
    }
    let restore = |path| device.ctl_json(["restore", "--before", &then, path, "--json"]);
    let one = restore("private/sub/a")?;
    ensure!(
        one["restored"] == 1 && !device.path("private/b").exists(),
        "{one}"
    );
    ensure!(device.path("private").metadata()?.permissions().mode() & 0o777 == 0o700);
    // The first file counts again, since its return is not published.
    let all = restore(".")?;
    ensure!(all["restored"] == 5 && all["unchanged"] == 3, "{all}");
    ensure!(text(&device, "new")? == "later");
    fs::remove_file(device.path("new"))?;
    ensure!(device.tree()? == before);
    Ok(())
}

#[test]
fn a_restore_fails_outside_the_devices_scope() -> Result<()> {
    let (anna, guest) = (Device::started("anna")?, Device::started("guest")?);
    guest.join(&crate::roles::ticket(&anna, &["--scope", "guest"])?)?;
    let mut then = String::new();
    for content in ["old", "new"] {
        then = now()?;
        for name in ["guest/file", "other/file"] {
            anna.write(name, content)?;
        }
        settle(&[&anna, &guest])?;
    }
    let done = guest.ctl(["restore", "--before", &then, "."])?;
    ensure!(
        done.code == Some(1) && done.stderr.contains("other/file: this device's role"),
        "{done:?}"
    );
    ensure!(text(&guest, "guest/file")? == "old" && text(&guest, "other/file")? == "new");
    Ok(())
}

#[test]
fn a_failed_restore_creates_no_directory() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write("dir/file", "\0from the first scan")?;
    device.start()?;
    published(&device)?;
    fs::remove_dir_all(device.path("dir"))?;
    let empty = published(&device)?;
    let failed = device.ctl(["restore", "dir/file"])?;
    ensure!(failed.code == Some(1) && device.tree()? == empty, "{failed:?}");
    Ok(())
}
