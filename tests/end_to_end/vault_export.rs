//! An export or recovery gets whatever the vault has, also after losses and interruptions.

use std::fs;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::{Device, Group, Tree, fill_file};

use crate::folders::until;
use crate::vault::{DATA, Disk, NO, back_up, fails};
use crate::vault_sync::recover;

fn started() -> Result<(Device, Disk)> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    anna.write("first", "first")?;
    disk.add(&anna)?;
    back_up(&anna)?;
    Ok((anna, disk))
}

/// Backs up a file, and returns the log objects that this added.
fn save(anna: &Device, disk: &Disk, name: &str) -> Result<Vec<std::path::PathBuf>> {
    let before = disk.objects("log/")?;
    anna.write(name, name)?;
    back_up(anna)?;
    Ok(disk
        .objects("log/")?
        .into_iter()
        .filter(|it| !before.contains(it))
        .collect())
}

#[test]
fn a_lost_update_hides_no_later_one_and_a_lost_last_one_is_noticed() -> Result<()> {
    let (mut anna, disk) = started()?;
    let lost = save(&anna, &disk, "lost")?;
    let last = [save(&anna, &disk, "dir/later")?, save(&anna, &disk, "last")?].concat();
    let mut expected = anna.tree()?;
    anna.stop()?;
    lost.iter().try_for_each(fs::remove_file)?;
    let (exported, tree) = disk.export(&[])?;
    fails(
        &exported,
        DATA,
        "dir/later: was saved after a change that is lost",
    )?;
    expected.items.remove(std::path::Path::new("lost"));
    ensure!(tree.items.keys().eq(expected.items.keys()), "{tree:?}");
    last.iter().try_for_each(fs::remove_file)?;
    fails(&disk.export(&[])?.0, DATA, "that no change refers to")
}

#[test]
fn an_export_continues_and_replaces_only_its_own_files() -> Result<()> {
    let (anna, disk) = started()?;
    fill_file(&anna.path("large"), 13 << 20, 1)?;
    save(&anna, &disk, "dir/file")?;
    let out = disk.home.path().join("out");
    ensure!(disk.export_to(&out, &disk.phrase, &[])?.code == Some(0));
    anna.write("first", "edited")?;
    save(&anna, &disk, "new")?;
    // What is there already is not read again.
    fs::remove_file(&disk.objects("packs/")?[0])?;
    fs::create_dir(out.join(".export-in-progress-left"))?;
    let again = disk.export_to(&out, &disk.phrase, &[])?;
    ensure!(
        again.code == Some(0) && anna.tree()?.differences(&Tree::read(&out)?).is_empty(),
        "{again:?}"
    );

    fs::write(out.join("first"), "the user's own")?;
    fails(
        &disk.export_to(&out, &disk.phrase, &[])?,
        NO,
        "first is not from an earlier export",
    )?;
    ensure!(fs::read(out.join("first"))? == b"the user's own");
    Ok(())
}

#[test]
fn an_export_continues_after_deletions_and_keeps_a_file_that_it_cannot_replace() -> Result<()> {
    let (mut anna, disk) = started()?;
    save(&anna, &disk, "dir/deleted")?;
    save(&anna, &disk, "cut short")?;
    let out = disk.home.path().join("out");
    ensure!(disk.export_to(&out, &disk.phrase, &[])?.code == Some(0));
    fs::write(out.join("cut short"), "")?;
    fs::remove_dir_all(anna.path("dir"))?;
    back_up(&anna)?;
    let again = disk.export_to(&out, &disk.phrase, &[])?;
    fails(&again, 0, "dir/deleted: is kept from an earlier export")?;
    ensure!(fs::read(out.join("cut short"))? == b"cut short" && out.join("dir/deleted").exists());

    anna.write("first", "edited")?;
    back_up(&anna)?;
    anna.stop()?;
    disk.objects("packs/")?.iter().try_for_each(fs::remove_file)?;
    fails(&disk.export_to(&out, &disk.phrase, &[])?, DATA, "first: ")?;
    ensure!(fs::read(out.join("first"))? == b"first");
    Ok(())
}

#[test]
fn an_export_skips_an_object_whose_read_fails() -> Result<()> {
    let (mut anna, disk) = started()?;
    let pack = disk.objects("packs/")?.remove(0);
    save(&anna, &disk, "second")?;
    anna.stop()?;
    // Even root cannot read this.
    fs::remove_file(&pack)?;
    fs::create_dir(&pack)?;
    let (exported, tree) = disk.export(&[])?;
    fails(&exported, DATA, "Is a directory")?;
    ensure!(tree.has("second") && !tree.has("first"), "{tree:?}");
    Ok(())
}

#[test]
fn an_earlier_save_is_not_uploaded_if_it_was_ignored_withdrawn_or_purged() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    let (names, mut between) = (["ignored", "withdrawn", "purged", "kept"], String::new());
    for content in ["a password", "none"] {
        between = jiff::Timestamp::now().to_string();
        names
            .iter()
            .try_for_each(|name| anna.write(name, format!("{content} in {name}")))?;
        anna.ctl_ok(["wait", "--for", "in-sync"])?;
    }
    anna.ctl_ok(["ignore", "add", "ignored", "withdrawn"])?;
    anna.ctl_ok(["ignore", "withdraw", "withdrawn", "--yes"])?;
    anna.ctl_ok(["purge", "purged", "--yes"])?;
    disk.add(&anna)?;
    // The group still has the ignored file.
    fails(&anna.ctl(["wait", "--for", "vault"])?, NO, "supply: ignored")?;
    let (exported, tree) = disk.export(&["--at", &between])?;
    ensure!(
        names.map(|name| tree.has(name)) == [false, false, false, true],
        "{exported:?}"
    );
    Ok(())
}

#[test]
fn a_recovered_owner_is_asked_about_a_pending_purge() -> Result<()> {
    let mut group = Group::of(2)?;
    let disk = Disk::new(&group[0])?;
    disk.add(&group[0])?;
    for content in ["a password", "none"] {
        group[0].write("notes", content)?;
        group.settle()?;
    }
    group[1].stop()?;
    group[0].ctl_ok(["purge", "notes", "--yes"])?;
    back_up(&group[0])?;
    group[0].stop()?;
    let new = Device::started("new")?;
    ensure!(recover(&new, &disk, &disk.phrase, &["--yes"])?.0.code == Some(0));
    until("the question", || {
        let list = new.ctl(["--folder", "back", "purge"])?.stdout;
        Ok(list.contains("notes") && list.contains("held"))
    })
}

#[test]
fn an_emptied_vault_does_not_blame_the_phrase() -> Result<()> {
    let (mut anna, disk) = started()?;
    anna.stop()?;
    disk.objects("")?.iter().try_for_each(fs::remove_file)?;
    fails(&disk.export(&[])?.0, NO, "delete markers")
}

#[test]
fn the_wait_after_a_recovery_fails_without_the_files() -> Result<()> {
    let (mut anna, disk) = started()?;
    fill_file(&anna.path("large"), 2 << 20, 1)?;
    back_up(&anna)?;
    anna.stop()?;
    let pack = &disk.objects("packs/")?[0];
    let mut bytes = fs::read(pack)?;
    bytes[1000] ^= 1;
    fs::write(pack, bytes)?;
    let new = Device::started("new")?;
    let (recovered, dir) = recover(&new, &disk, &disk.phrase, &["--yes"])?;
    ensure!(recovered.code == Some(0), "{recovered:?}");
    fails(
        &new.ctl(["--folder", "back", "wait", "--for", "vault"])?,
        NO,
        "large",
    )?;
    ensure!(dir.join("first").exists() && new.ctl_ok(["--folder", "back", "status"])?.contains("damaged"));
    Ok(())
}

#[test]
fn a_recovery_needs_no_write_to_the_vault() -> Result<()> {
    let (mut anna, disk) = started()?;
    anna.stop()?;
    // Every write begins in this directory.
    for group in fs::read_dir(&disk.location)? {
        let temporary = group?.path().join("tmp");
        fs::remove_dir_all(&temporary)?;
        fs::write(temporary, "")?;
    }
    let new = Device::started("new")?;
    let (recovered, dir) = recover(&new, &disk, &disk.phrase, &["--yes"])?;
    ensure!(recovered.code == Some(0), "{recovered:?}");
    fails(
        &new.ctl(["--folder", "back", "wait", "--for", "vault"])?,
        NO,
        "Cannot write",
    )?;
    ensure!(fs::read(dir.join("first"))? == b"first");
    Ok(())
}

#[test]
fn adding_a_vault_again_keeps_its_index_and_an_invite_mentions_it() -> Result<()> {
    let (anna, disk) = started()?;
    let before = anna.status()?.0["vault"].take();
    disk.add(&anna)?;
    let after = anna.status()?.0["vault"].take();
    ensure!(
        before["added_at"] == after["added_at"] && after["complete_at"].is_string(),
        "{after}"
    );
    back_up(&anna)?;
    fails(
        &anna.ctl(["invite", "create", "--role", "editor"])?,
        0,
        "every version in the vault",
    )
}
