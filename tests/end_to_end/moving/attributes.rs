//! A rename on another device gives nobody access to a file.

use std::fs::{self, Permissions};
use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};
use std::path::Path;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Group;
use rustix::fs::{XattrFlags, getxattr, setxattr};
use rustix::io::Errno;

use super::{eventually, rename};
use crate::settle_as_left;

const NAMES: [&str; 3] = ["system.posix_acl_access", "system.posix_acl_default", "user.tag"];

/// Shuts a user out of a directory, and sets all other attributes that this user may set. Returns `false` without ACL support.
fn restrict(dir: &Path, user: u32) -> Result<bool> {
    let bits = |shift: u32| Ok::<_, anyhow::Error>((fs::metadata(dir)?.mode() >> shift) & 7);
    let mut list = 2_u32.to_le_bytes().to_vec();
    for (tag, permissions) in [(1, 7), (2, 0), (4, bits(3)?), (0x10, bits(3)?), (0x20, bits(0)?)] {
        list.extend((tag | (permissions << 16)).to_le_bytes());
        list.extend(user.to_le_bytes());
    }
    if rustix::process::geteuid().is_root() {
        chown(dir, Some(1), Some(2))?;
    }
    fs::set_permissions(dir, Permissions::from_mode(fs::metadata(dir)?.mode() | 0o2000))?;
    let set = |name| setxattr(dir, name, &list, XattrFlags::empty());
    match NAMES.into_iter().try_for_each(set) {
        Err(Errno::NOTSUP) => Ok(false),
        result => Ok(result.map(|()| true)?),
    }
}

fn attributes(path: &Path) -> Result<String> {
    let values = NAMES.map(|name| {
        let mut value = [0; 256];
        getxattr(path, name, &mut value[..]).map(|len| value[..len].to_vec())
    });
    let meta = fs::metadata(path)?;
    Ok(format!(
        "{}:{} {:o} {values:?}",
        meta.uid(),
        meta.gid(),
        meta.mode()
    ))
}

fn group_with_staff() -> Result<Group> {
    let group = Group::of(2)?;
    for path in ["staff/pay", "staff/old/pay", "public/menu"] {
        group[0].write(path, path)?;
    }
    settle_as_left(&group, 0)?;
    Ok(group)
}

#[test]
fn a_renamed_directory_keeps_its_local_attributes() -> Result<()> {
    let mut group = group_with_staff()?;
    restrict(&group[1].path("staff"), 4711)?;
    restrict(&group[1].path("staff/old"), 4712)?;
    let of = |group: &Group, dir: &str| {
        let dir = group[1].path(dir);
        Ok::<_, anyhow::Error>([attributes(&dir)?, attributes(&dir.join("old"))?])
    };
    let before = of(&group, "staff")?;
    let check = |group: &Group, dir: &str| {
        settle_as_left(group, 0)?;
        let now = of(group, dir)?;
        ensure!(now == before, "{dir}: {now:?}");
        Ok(())
    };
    rename(&group[0], "staff", "plain")?;
    check(&group, "plain")?;

    rename(&group[0], "plain", "reused")?;
    group[0].write("plain/new", "new")?;
    check(&group, "reused")?;

    group.devices[1].stop()?;
    for (from, to) in [("reused", "between"), ("between", "chained")] {
        rename(&group[0], from, to)?;
        group[0].write(&format!("{from}/new"), from)?;
        eventually("the rename", || {
            Ok(group[0].ctl_ok(["log", "--all"])?.contains(&format!("{to}/")))
        })?;
    }
    group.devices[1].start()?;
    check(&group, "chained")?;

    for (from, to) in [("chained", "x"), ("public", "chained"), ("x", "public")] {
        rename(&group[0], from, to)?;
    }
    check(&group, "public")
}

#[test]
fn a_swap_of_differently_restricted_directories_waits_for_equal_restrictions() -> Result<()> {
    let mut group = group_with_staff()?;
    if !restrict(&group[1].path("staff"), 4711)? || !restrict(&group[1].path("public"), 4712)? {
        return Ok(());
    }
    group.devices[0].stop()?;
    for (from, to) in [("staff", "x"), ("public", "staff"), ("x", "public")] {
        rename(&group[0], from, to)?;
    }
    let swapped = group[0].tree()?;
    group.devices[0].start()?;
    eventually("the warning", || {
        Ok(group[1].ctl_ok(["status"])?.contains("same group and ACL"))
    })?;
    ensure!(group[1].path("staff/pay").exists() && !group[1].path("public/pay").exists());
    restrict(&group[1].path("public"), 4711)?;
    group.settle_as(&swapped)
}

#[test]
fn a_replaced_file_keeps_its_local_attributes() -> Result<()> {
    let group = group_with_staff()?;
    let file = group[1].path("staff/pay");
    if rustix::process::geteuid().is_root() {
        chown(&file, Some(1), Some(2))?;
    }
    let tagged = setxattr(&file, "user.tag", b"red", XattrFlags::empty());
    ensure!(matches!(tagged, Ok(()) | Err(Errno::NOTSUP)));
    let before = attributes(&file)?;
    group[0].write("staff/pay", "more")?;
    settle_as_left(&group, 0)?;
    ensure!(attributes(&file)? == before);
    Ok(())
}

#[test]
fn a_directory_that_replaces_another_and_moves_on_keeps_its_local_attributes() -> Result<()> {
    let mut group = group_with_staff()?;
    restrict(&group[1].path("staff"), 4711)?;
    let before = attributes(&group[1].path("staff"))?;
    group.devices[1].stop()?;
    fs::remove_dir_all(group[0].path("public"))?;
    for (from, to) in [("staff", "public"), ("public", "last")] {
        rename(&group[0], from, to)?;
        eventually("the rename", || {
            Ok(group[0].ctl_ok(["log"])?.contains(&format!(" to {to}/")))
        })?;
    }
    group.devices[1].start()?;
    settle_as_left(&group, 0)?;
    ensure!(attributes(&group[1].path("last"))? == before);
    Ok(())
}
