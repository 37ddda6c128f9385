//! Devices that sync through a directory without ever running together, and recovery from it. `suite-s3` covers buckets.

use std::fs;
use std::path::PathBuf;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Ctl, Device, Group, PATIENCE, Tree, fill_file, wait_until};

use crate::vault::{DATA, Disk, NO, TEMPORARY, USAGE, back_up, fails, text};

/// Returns two stopped members that share a vault, and have the files that `fill` has written.
fn apart(fill: impl FnOnce(&Device) -> Result<()>) -> Result<(Group, Disk)> {
    let mut group = Group::of(2)?;
    let disk = Disk::new(&group[0])?;
    fill(&group[0])?;
    group[0].wait_in_sync()?;
    group.settle()?;
    for device in &mut group.devices {
        disk.add(device)?;
        back_up(device)?;
        device.stop()?;
    }
    Ok((group, disk))
}

/// Runs a daemon, which exchanges all changes with the vault before and after `work`.
fn alone(device: &mut Device, work: impl FnOnce(&Device) -> Result<()>) -> Result<()> {
    device.start()?;
    back_up(device)?;
    work(device)?;
    back_up(device)?;
    device.stop()
}

fn wait_for_file(device: &Device, name: &str, text: &str) -> Result<()> {
    wait_until(name, PATIENCE, || {
        let found = fs::read_to_string(device.path(name)).unwrap_or_default();
        Ok((found == text).then_some(()).ok_or(found))
    })
}

fn exchange(group: &mut Group) -> Result<Tree> {
    for index in [1, 0, 1] {
        alone(&mut group[index], |_| Ok(()))?;
    }
    let (first, second) = (group[0].tree()?, group[1].tree()?);
    ensure!(
        first.differences(&second).is_empty(),
        "{:#?}",
        first.differences(&second)
    );
    Ok(first)
}

/// Returns the directory of the new folder, which is named `back`.
pub(crate) fn recover(device: &Device, disk: &Disk, phrase: &str, args: &[&str]) -> Result<(Ctl, PathBuf)> {
    let dir = disk.home.path().join("back");
    let command = ["vault", "recover", text(&disk.location), "--path", text(&dir)];
    Ok((
        device.ctl_with_input(command.into_iter().chain(args.iter().copied()), phrase)?,
        dir,
    ))
}

#[test]
fn conflicts_merges_and_renames_cross_the_vault() -> Result<()> {
    let (mut group, _disk) = apart(|anna| {
        anna.write("plan.bin", "\0first")?;
        anna.write("notes.txt", "a\nb\nc\nd\ne\n")?;
        anna.write("old/file", "in a directory")
    })?;
    alone(&mut group[0], |anna| {
        anna.write("plan.bin", "\0anna")?;
        anna.write("notes.txt", "A\nb\nc\nd\ne\n")?;
        fs::rename(anna.path("old"), anna.path("new"))?;
        fill_file(&anna.path("large"), (20 << 20) + 1, 1)
    })?;
    group[1].write("plan.bin", "\0ben")?;
    group[1].write("notes.txt", "a\nb\nc\nd\nE\n")?;
    group[1].write("old/added", "follows the rename")?;
    alone(&mut group[1], |ben| {
        wait_for_file(ben, "notes.txt", "A\nb\nc\nd\nE\n")
    })?;
    let tree = exchange(&mut group)?;
    ensure!(
        tree.conflict_copies().len() == 1 && tree.has("large") && tree.has("new/added") && !tree.has("old"),
        "{tree:?}"
    );
    ensure!(fs::read(group[0].path("notes.txt"))? == b"A\nb\nc\nd\nE\n");
    alone(&mut group[1], |ben| {
        let status = ben.ctl_ok(["status"])?;
        ensure!(
            status.contains("anna last uploaded")
                && !status.contains("No other device")
                && !status.contains("locked"),
            "{status}"
        );
        fails(
            &ben.ctl(["lock", text(&ben.path("large"))])?,
            TEMPORARY,
            "cannot grant locks",
        )
    })
}

#[test]
fn changes_arrive_without_any_command_and_after_the_disk_returns() -> Result<()> {
    let (mut group, disk) = apart(|_| Ok(()))?;
    alone(&mut group[0], |anna| anna.write("file", "by anna"))?;
    let away = disk.home.path().join("away");
    fs::rename(&disk.location, &away)?;
    group[1].start()?;
    group[1].wait_in_sync()?;
    fs::rename(&away, &disk.location)?;
    wait_for_file(&group[1], "file", "by anna")
}

#[test]
fn a_mass_deletion_is_held_and_can_be_undone() -> Result<()> {
    let (mut group, disk) =
        apart(|anna| (0..150).try_for_each(|n| anna.write(&format!("many/{n}"), n.to_string())))?;
    let before = group[0].tree()?;
    alone(&mut group[1], |ben| Ok(fs::remove_dir_all(ben.path("many"))?))?;
    group[0].start()?;
    wait_until("the question", PATIENCE, || {
        let status = group[0].status()?.0.to_string();
        Ok(status.contains("MASS_CHANGES").then_some(()).ok_or(status))
    })?;
    ensure!(group[0].tree()?.differences(&before).is_empty());
    group[0].ctl_ok(["confirm-deletes", "--restore"])?;
    back_up(&group[0])?;
    group[0].stop()?;
    ensure!(exchange(&mut group)?.has("many/149"));
    let export = disk.export(&[])?.0;
    ensure!(!export.stdout.contains("were deleted"), "{export:?}");
    Ok(())
}

#[test]
fn a_version_that_only_the_vault_has_is_labelled_read_and_restored() -> Result<()> {
    let (mut group, disk) = apart(|_| Ok(()))?;
    let mut between = String::new();
    alone(&mut group[0], |anna| {
        anna.write("file", "first")?;
        back_up(anna)?;
        between = jiff::Timestamp::now().to_string();
        anna.write("file", "second")
    })?;
    alone(&mut group[1], |ben| {
        let (file, away) = (ben.path("file"), disk.home.path().join("away"));
        let oldest = || anyhow::Ok(ben.ctl_json(["history", text(&file), "--json"])?["versions"][1].take());
        fs::rename(&disk.location, &away)?;
        fails(&ben.ctl(["wait", "--for", "vault"])?, TEMPORARY, "offline")?;
        ensure!(
            oldest()?["location"] == "unknown"
                && ben
                    .ctl_ok(["history", text(&file)])?
                    .contains("the vault may have")
        );
        fs::rename(&away, &disk.location)?;
        back_up(ben)?;
        let version = oldest()?;
        ensure!(
            version["location"] == "vault" && ben.ctl_ok(["history", text(&file)])?.contains("in the vault")
        );
        ensure!(ben.ctl_ok(["cat", text(&file), "--at", &between])? == "first");
        ben.ctl_ok(["rewind", text(&file), "--to", &between, "--yes"])?;
        ensure!(fs::read(&file)? == b"first");
        Ok(())
    })
}

#[test]
fn a_removed_member_is_ignored_and_warns() -> Result<()> {
    let (mut group, disk) = apart(|_| Ok(()))?;
    alone(&mut group[0], |anna| {
        anna.ctl_ok(["member", "remove", "ben", "--yes"])?;
        anna.write("after", "not for ben")
    })?;
    let ben = &mut group[1];
    ben.write("late", "by ben")?;
    ben.start()?;
    fails(&ben.ctl(["wait", "--for", "vault"])?, NO, "has no key")?;
    ensure!(ben.status()?.0.to_string().contains("VAULT_UNREADABLE") && !ben.path("after").exists());
    ben.stop()?;
    let (found, _) = recover(&Device::started("carl")?, &disk, &disk.phrase, &[])?;
    ensure!(
        found.stderr.contains("with after") && !found.stderr.contains("late"),
        "{found:?}"
    );
    alone(&mut group[0], |anna| {
        ensure!(!anna.path("late").exists() && !anna.status()?.0.to_string().contains("VAULT_"));
        Ok(())
    })
}

#[test]
fn a_lone_device_with_an_old_or_lost_database_continues_its_log_from_the_vault() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let (disk, store) = (Disk::new(&anna)?, anna.state().join("store.sqlite"));
    disk.add(&anna)?;
    anna.stop()?;
    let old = fs::read(&store)?;
    for (number, replacement) in [&old[..], b"not a database"].into_iter().enumerate() {
        alone(&mut anna, |anna| anna.write("file", format!("version {number}")))?;
        fs::write(&store, replacement)?;
        alone(&mut anna, |anna| {
            let history = anna.ctl_json(["history", text(&anna.path("file")), "--json"])?;
            ensure!(
                history["versions"].as_array().map(Vec::len) == Some(number + 1),
                "{history}"
            );
            anna.write(&format!("later {number}"), "no fork")
        })?;
    }
    alone(&mut anna, |anna| anna.ctl_ok(["ledger", "verify"]).map(drop))
}

#[test]
fn a_survivor_accepts_a_recovered_owner_with_its_history() -> Result<()> {
    let (mut group, disk) = apart(|anna| anna.write("file", "first"))?;
    alone(&mut group[0], |anna| anna.write("file", "second"))?;
    let carl = Device::started("carl")?;
    fails(&recover(&carl, &disk, &disk.phrase, &[])?.0, USAGE, "--yes")?;
    fails(
        &recover(&carl, &disk, &("abandon ".repeat(23) + "art"), &["--yes"])?.0,
        DATA,
        "opens no vault",
    )?;
    fails(
        &recover(&carl, &disk, &disk.phrase, &["--yes", "--group", "x"])?.0,
        USAGE,
        "founded by anna",
    )?;
    let in_the_way = disk.home.path().join("back/file");
    fs::create_dir(disk.home.path().join("back"))?;
    fs::write(&in_the_way, "unrelated")?;
    fails(
        &recover(&carl, &disk, &disk.phrase, &["--yes"])?.0,
        NO,
        "not empty",
    )?;
    fs::remove_file(in_the_way)?;
    let (recovered, dir) = recover(&carl, &disk, &disk.phrase, &["--yes"])?;
    ensure!(
        recovered.code == Some(0) && recovered.stdout.contains("voters set --force"),
        "{recovered:?}"
    );
    let ctl = |args: &[&str]| carl.ctl_ok(["--folder", "back"].iter().chain(args).copied());
    ctl(&["wait", "--for", "vault"])?;
    ensure!(
        fs::read(dir.join("file"))? == b"second"
            && ctl(&["history", text(&dir.join("file"))])?.contains("in the vault")
    );
    fails(&recover(&carl, &disk, &disk.phrase, &["--yes"])?.0, NO, "already")?;
    ctl(&["member", "remove", "anna", "--yes"])?;
    fs::write(dir.join("file"), "third")?;
    ctl(&["wait", "--for", "vault"])?;
    alone(&mut group[1], |ben| {
        ensure!(fs::read(ben.path("file"))? == b"third");
        crate::roles::wait_role(ben, "carl", Some("owner"))?;
        ben.write("answer", "by ben")
    })?;
    ctl(&["wait", "--for", "vault"])?;
    ensure!(dir.join("answer").exists());
    Ok(())
}

#[test]
fn a_former_member_recovers_under_a_new_key_and_a_replaced_phrase_gets_a_warning() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    anna.write("file", "kept")?;
    disk.add(&anna)?;
    let mut phrases = Vec::new();
    for _ in 0..2 {
        anna.ctl_ok(["recovery", "new"])?;
        phrases.push(anna.take_phrase(None)?);
        back_up(&anna)?;
    }
    fails(
        &recover(&anna, &disk, &phrases[1], &["--yes"])?.0,
        NO,
        "already syncs",
    )?;
    let (status, folders) = (anna.status()?.0, anna.ctl_json(["folder", "list", "--json"])?);
    anna.ctl_ok([
        "folder",
        "remove",
        folders["folders"][0]["name"].as_str().context("A name")?,
        "--yes",
    ])?;
    fails(
        &recover(&anna, &disk, &phrases[0], &[])?.0,
        USAGE,
        "If it was replaced",
    )?;
    let (recovered, dir) = recover(&anna, &disk, &phrases[1], &["--yes"])?;
    fails(&recovered, 0, "Found group")?;
    back_up(&anna)?;
    let after = anna.status()?.0;
    ensure!(
        after["group"] == status["group"] && after["device"]["id"] != status["device"]["id"],
        "{after}"
    );
    ensure!(fs::read(dir.join("file"))? == b"kept");
    Ok(())
}
