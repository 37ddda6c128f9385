//! Purging a vault, and giving up its objects. `suite-vault` covers prunes, for which time must pass.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, wait_until};

use crate::vault::{DATA, Disk, NO, USAGE, back_up, fails, text};

/// Backs up two versions of a file, and returns a time between them.
fn save_secret(device: &Device, name: &str) -> Result<String> {
    device.write(name, format!("the password of {name}"))?;
    back_up(device)?;
    let between = jiff::Timestamp::now().to_string();
    device.write(name, "no password")?;
    back_up(device).map(|()| between)
}

fn wait_for_purges(device: &Device, is_wanted: impl Fn(&str) -> bool) -> Result<()> {
    wait_until("the purges", PATIENCE, || {
        let list = device.ctl_ok(["purge"])?;
        Ok(is_wanted(&list).then_some(()).ok_or(list))
    })
}

#[test]
fn a_purge_is_confirmed_only_after_it_has_reached_the_vault() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    anna.write("other", "stays")?;
    disk.add(&anna)?;
    let between = save_secret(&anna, "notes")?;
    fails(&disk.export(&["--at", &between])?.0, 0, "")?;

    let away = disk.home.path().join("away");
    fs::rename(&disk.location, &away)?;
    let purged = anna.ctl(["purge", "notes", "--yes"])?;
    fails(&purged, 0, "offline")?;
    ensure!(purged.stdout.contains("waiting for anna"), "{purged:?}");
    fs::rename(&away, &disk.location)?;
    wait_for_purges(&anna, |list| list.contains("confirmed   anna"))?;

    anna.ctl_ok(["vault", "check", "--read-data"])?;
    let (export, tree) = disk.export(&["--at", &between])?;
    fails(&export, DATA, "notes: was never backed up")?;
    ensure!(tree.has("other") && !tree.has("notes"), "{tree:?}");
    fails(&disk.export(&[])?.0, 0, "")
}

/// The second device has no old versions of its own.
#[test]
fn the_versions_in_a_vault_count_towards_the_weekly_limit_of_purges() -> Result<()> {
    let group = Group::of(2)?;
    let (anna, ben) = (&group[0], &group[1]);
    let (disk, names) = (Disk::new(anna)?, Vec::from_iter((0..11).map(|n| n.to_string())));
    disk.add(ben)?;
    let mut between = String::new();
    for version in ["secret", "public"] {
        between = jiff::Timestamp::now().to_string();
        names
            .iter()
            .try_for_each(|name| anna.write(name, format!("{version} {name}")))?;
        anna.wait_in_sync()?;
        group.settle()?;
        back_up(ben)?;
    }
    ben.ctl_ok(["versions", "prune", "--all", "--yes"])?;
    names
        .iter()
        .try_for_each(|name| anna.ctl_ok(["purge", name, "--yes"]).map(drop))?;
    wait_for_purges(ben, |list| {
        list.matches("confirmed   ben").count() == 10 && list.contains("held on this device")
    })?;
    ensure!(disk.export(&["--at", &between])?.1.has("10"));
    ben.ctl_ok(["purge", "--approve", "--yes"])?;
    wait_for_purges(ben, |list| !list.contains("waiting for ben"))?;
    ensure!(!disk.export(&["--at", &between])?.1.has("10"));
    Ok(())
}

#[test]
fn a_lost_object_can_be_forgotten_and_a_vault_can_keep_everything() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    disk.add(&anna)?;
    anna.write("notes", "lost")?;
    back_up(&anna)?;
    let lost = disk.objects("/packs/")?.remove(0);
    anna.write("notes", "current")?;
    back_up(&anna)?;
    anna.ctl_ok(["versions", "prune", "--all", "--yes"])?;
    fs::remove_file(&lost)?;
    ensure!(anna.ctl(["vault", "check"])?.stdout.contains("--forget"));
    fails(
        &anna.ctl(["vault", "check", "--forget", "packs"])?,
        NO,
        "No damaged",
    )?;
    fails(
        &anna.ctl(["vault", "check", "--forget", text(&lost)])?,
        USAGE,
        "loses 1 version",
    )?;
    fails(
        &anna.ctl(["vault", "check", "--forget", text(&lost), "--yes"])?,
        0,
        "  notes",
    )?;
    ensure!(anna.ctl_ok(["vault", "check"])?.contains("no damage"));

    ensure!(anna.ctl_ok(["vault", "prune"])? == "Nothing to prune\n");
    anna.ctl_ok(["vault", "prune", "--keep", "all"])?;
    ensure!(anna.ctl_ok(["vault", "status"])?.contains("keeps everything"));
    // The setting is in the vault, not in this device's index.
    disk.add(&anna)?;
    anna.restart()?;
    fails(&anna.ctl(["vault", "prune"])?, NO, "keeps everything")?;
    anna.ctl_ok(["vault", "prune", "--keep", "default"])?;
    ensure!(anna.ctl_json(["vault", "prune", "--dry-run", "--json"])?["retired"] == 0);
    Ok(())
}
