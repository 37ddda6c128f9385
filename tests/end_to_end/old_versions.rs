//! Packed old versions are served, restored, salvaged and pruned; a purge leaves no bytes behind.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Device, Group, PATIENCE, fill_file, wait_until};
use serde_json::Value;

fn wait_for(device: &Device, command: &str, is_done: impl Fn(&Value) -> bool) -> Result<()> {
    wait_until(&format!("{command} on {}", device.name), PATIENCE, || {
        let answer = device.ctl_json([command, "--json"])?;
        Ok(is_done(&answer)
            .then_some(())
            .ok_or_else(|| format!("{answer}\n{}", device.log_tail())))
    })
}

fn files_containing(dir: &Path, needle: &[u8]) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for path in fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|entry| entry.path())
    {
        found.extend(files_containing(&path, needle));
        if fs::read(&path).is_ok_and(|bytes| bytes.windows(needle.len()).any(|window| window == needle)) {
            found.push(path);
        }
    }
    found
}

#[test]
fn packed_versions_are_served_restored_and_salvaged() -> Result<()> {
    let (mut group, out) = (Group::of(2)?, tempfile::tempdir()?);
    fill_file(&out.path().join("seed"), 3 << 20, 1)?;
    let mut bytes = fs::read(out.path().join("seed"))?;
    for save in 0..3 {
        bytes[0] = save;
        group.devices[0].write("image", &bytes)?;
        group.settle()?;
    }
    fs::remove_file(group.devices[0].path("image"))?;
    group.settle()?;
    wait_for(&group.devices[1], "versions", |usage| {
        usage["original_bytes"].as_u64() >= Some(9 << 20) && usage["disk_bytes"].as_u64() < Some(4 << 20)
    })?;
    for device in &group.devices {
        let to = out.path().join(&device.name);
        device.ctl_ok(["restore", "image", "-o", to.to_str().context("A UTF-8 path")?])?;
        ensure!(fs::read(to)? == bytes, "{} restored other bytes", device.name);
    }
    let nas = &mut group.devices[1];
    ensure!(
        nas.ctl(["versions", "prune"])?.code == Some(64),
        "Pruning needs confirmation"
    );
    nas.ctl_ok(["versions", "prune", "--yes"])?;
    let usage = nas.ctl_json(["versions", "--json"])?;
    ensure!(
        usage["versions"] == 1 && usage["last_copies"]["versions"] == 1,
        "{usage}"
    );
    nas.stop()?;
    fs::remove_dir_all(nas.state())?;
    let mut salvage = Command::new(&Binaries::get()?.daemon);
    salvage
        .arg("versions")
        .arg(nas.folder())
        .arg("--extract")
        .arg(out.path().join("all"));
    let output = salvage.output()?;
    ensure!(output.status.success(), "{output:?}");
    ensure!(!salvage.output()?.status.success(), "Nothing is overwritten");
    ensure!(fs::read(out.path().join("all/image"))? == bytes);
    Ok(())
}

#[test]
fn a_purge_reaches_caches_and_a_device_that_was_offline() -> Result<()> {
    const SECRET: &str = "password = correct horse";
    let mut group = Group::of(2)?;
    let traces = |device: &Device| {
        [device.folder(), device.state()]
            .map(|dir| files_containing(&dir, SECRET.as_bytes()))
            .concat()
    };
    let is_cached =
        |device: &Device| crate::conflicts::has_ancestor(device, &format!("{SECRET}\n").repeat(2001));
    for save in 0..3 {
        group.devices[0].write("secret.txt", format!("{SECRET}\n").repeat(1 + save * 1000))?;
        group.devices[0].write("other.txt", format!("save {save}\n"))?;
        group.settle()?;
    }
    wait_until("the secret to be packed and cached", PATIENCE, || {
        let found = format!("{:?}", traces(&group.devices[1]));
        Ok(
            (found.contains("/chunks/") && is_cached(&group.devices[1]).unwrap_or(false))
                .then_some(())
                .ok_or(found),
        )
    })?;
    ensure!(
        group.devices[1].ctl(["purge", "secret.txt", "--yes"])?.code == Some(77),
        "Editors cannot purge"
    );
    group.devices[1].stop()?;
    let admin = &group.devices[0];
    fs::remove_file(admin.path("secret.txt"))?;
    ensure!(
        admin.ctl(["purge", "secret.txt"])?.code == Some(64),
        "A purge needs confirmation"
    );
    let answer = admin.ctl_json(["purge", "secret.txt", "--yes", "--json"])?;
    ensure!(
        answer["purges"][0]["waiting"]
            .to_string()
            .contains(&group.devices[1].name),
        "{answer}"
    );
    group.devices[1].start()?;
    group.devices[1].connect(&group.devices[0])?;
    for device in &group.devices {
        wait_for(device, "purge", |answer| {
            answer["purges"][0]["confirmed"][1].is_object()
        })?;
        ensure!(traces(device).is_empty(), "{:?}", traces(device));
        ensure!(!is_cached(device)?);
        ensure!(device.ctl(["restore", "secret.txt"])?.code != Some(0));
        ensure!(device.ctl_ok(["log"])?.contains("purge"));
        device.ctl_ok(["ledger", "verify"])?;
    }
    group.devices[0].ctl_ok(["restore", "other.txt"])?;
    Ok(())
}

#[test]
fn one_purge_that_covers_many_files_needs_approval() -> Result<()> {
    let group = Group::of(2)?;
    let (admin, nas) = (&group.devices[0], &group.devices[1]);
    for text in ["shared", "edited"] {
        (0..11).try_for_each(|number| admin.write(&format!("f{number}"), text))?;
        group.settle()?;
    }
    admin.ctl_ok(["purge", "f0", "--yes"])?;
    wait_for(nas, "status", |status| status.to_string().contains("PURGES_HELD"))?;
    let copies = || files_containing(&nas.path(".p2p-sync/versions"), b"shared").len();
    ensure!(copies() == 11);
    nas.ctl_ok(["purge", "--approve", "--yes"])?;
    wait_for(admin, "purge", |answer| {
        answer["purges"][0]["confirmed"][1].is_object()
    })?;
    ensure!(copies() == 0);
    Ok(())
}
