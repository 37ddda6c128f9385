//! A save that the running daemon has scanned is kept until another member holds it, unless status says that it did not fit.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::{FileExt as _, MetadataExt as _, PermissionsExt as _};
use std::path::PathBuf;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, Group, PATIENCE, fill_file, settle, wait_until};

const SAVES: &str = ".p2p-sync/versions/saves";
const NOT_KEPT: &str = "SAVES_NOT_KEPT";

fn configured(name: &str, config: &str) -> Result<Device> {
    let mut device = Device::new(name)?;
    device.configure(config)?;
    device.start()?;
    scanned(&device)?;
    Ok(device)
}

/// Waits until the changes so far are published, also if no member is online.
fn scanned(device: &Device) -> Result<()> {
    device.ctl_ok(["wait", "--for", "in-sync"]).map(drop)
}

/// Writes random bytes in place, and returns them once they are published.
fn save(device: &Device, path: &str, size: u64, seed: u64) -> Result<Vec<u8>> {
    let source = tempfile::tempdir()?;
    fill_file(&source.path().join("bytes"), size, seed)?;
    let bytes = fs::read(source.path().join("bytes"))?;
    device.write(path, &bytes)?;
    scanned(device)?;
    Ok(bytes)
}

fn delete(device: &Device, path: &str) -> Result<()> {
    fs::remove_file(device.path(path))?;
    scanned(device)
}

/// Returns whether the version of a path with these bytes can be restored.
fn can_restore(device: &Device, path: &str, wanted: &[u8]) -> Result<bool> {
    let history = device.ctl_json(["history", path, "--json"])?;
    let hash = blake3::hash(wanted).to_hex();
    let mut versions = history["versions"].as_array().into_iter().flatten();
    let version = versions.find(|it| it["content"] == hash.as_str());
    let id = version
        .and_then(|it| it["id"].as_str())
        .with_context(|| format!("{history}"))?;
    let out = tempfile::tempdir()?;
    let to = out.path().join("old");
    let done = device.ctl(["restore", path, "--version", id, "-o", &to.to_string_lossy()])?;
    Ok(done.code == Some(0) && fs::read(to)? == wanted)
}

fn wait_for_copies(device: &Device, count: u64) -> Result<()> {
    wait_until(&format!("{count} copies on {}", device.name), PATIENCE, || {
        let usage = device.ctl_json(["versions", "--json"])?;
        Ok((usage["own_saves"]["versions"] == count)
            .then_some(())
            .ok_or_else(|| usage.to_string()))
    })
}

fn wait_for_warning(device: &Device, is_shown: bool) -> Result<String> {
    wait_until("the warning to change", PATIENCE, || {
        let status = device.status()?.0.to_string();
        Ok(if status.contains(NOT_KEPT) == is_shown {
            Ok(status)
        } else {
            Err(status)
        })
    })
}

fn files_in(device: &Device) -> Result<Vec<PathBuf>> {
    fs::read_dir(device.path(SAVES))?
        .map(|entry| Ok(entry?.path()))
        .collect()
}

#[test]
fn a_lone_device_restores_what_it_overwrote_or_deleted() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write("there before", "found by the first scan")?;
    device.write(".p2psyncignore", "*.secret\n")?;
    device.start()?;
    scanned(&device)?;
    device.write("key.secret", "ignored")?;
    let saves = [1, 2, 3].map(|seed| save(&device, "sheet.ods", 400_000, seed));
    fs::rename(device.path("sheet.ods"), device.path("renamed.ods"))?;
    scanned(&device)?;
    delete(&device, "renamed.ods")?;
    device.stop()?;
    device.write("while stopped", "new")?;
    device.start()?;
    scanned(&device)?;
    delete(&device, "while stopped")?;
    wait_for_copies(&device, 4)?;
    for bytes in saves {
        ensure!(can_restore(&device, "renamed.ods", &bytes?)?);
    }
    device.ctl_ok(["restore", "while stopped"])?;
    ensure!(fs::read(device.path("while stopped"))? == b"new");
    for path in files_in(&device)?.into_iter().chain([device.path(SAVES)]) {
        ensure!(
            fs::metadata(&path)?.permissions().mode() % 0o100 == 0,
            "{path:?} is not private"
        );
    }
    device.ctl_ok(["purge", "renamed.ods", "--yes"])?;
    wait_for_copies(&device, 1)?;
    device.ctl_ok(["versions", "prune", "--all", "--yes"])?;
    wait_for_copies(&device, 0)?;
    ensure!(
        files_in(&device)?.len() == 2,
        "Only the index and the start time stay"
    );
    Ok(())
}

#[test]
fn copies_stay_after_a_member_holds_them_and_are_served() -> Result<()> {
    let laptop = configured("laptop", "")?;
    let mut desk = configured("desk", "[folder]\nignore = ['*.raw']\n")?;
    desk.join(&laptop.invite()?)?;
    settle(&[&laptop, &desk])?;
    let left_out = save(&laptop, "photo.raw", 1000, 1)?;
    save(&laptop, "plan", 1000, 2)?;
    let edit = save(&laptop, "plan", 1000, 3)?;
    laptop.ctl(["wait", "--for", "others"])?;
    desk.stop()?;
    save(&laptop, "plan", 1000, 4)?;
    let on_the_train = save(&laptop, "notes", 400_000, 5)?;
    save(&laptop, "notes", 1000, 6)?;
    delete(&laptop, "photo.raw")?;
    ensure!(can_restore(&laptop, "plan", &edit)? && can_restore(&laptop, "photo.raw", &left_out)?);
    desk.start()?;
    desk.connect(&laptop)?;
    settle(&[&laptop, &desk])?;
    ensure!(can_restore(&desk, "notes", &on_the_train)?);
    wait_for_copies(&laptop, 6)?;
    wait_for_copies(&desk, 0)
}

#[test]
fn a_new_file_that_both_devices_overwrite_can_be_restored() -> Result<()> {
    let mut group = Group::of(2)?;
    let first = save(&group[0], "budget.ods", 1000, 1)?;
    group[0].ctl_ok(["wait", "--for", "others"])?;
    group[1].stop()?;
    save(&group[0], "budget.ods", 1000, 2)?;
    group[1].write("budget.ods", "the other edit")?;
    group[1].start()?;
    group.settle()?;
    ensure!(can_restore(&group[0], "budget.ods", &first)? && can_restore(&group[1], "budget.ods", &first)?);
    Ok(())
}

#[test]
fn new_photos_do_not_push_out_the_only_copy_of_a_text() -> Result<()> {
    let device = configured("lone", "[versions]\nown_saves = '4MiB'\n")?;
    let text = save(&device, "text", 30_000, 1)?;
    save(&device, "text", 30_000, 2)?;
    for photo in 0..12 {
        save(&device, &format!("photo{photo}"), 1 << 19, 10 + photo)?;
    }
    ensure!(can_restore(&device, "text", &text)?);
    Ok(())
}

#[test]
fn an_old_version_does_not_change_through_another_hard_link() -> Result<()> {
    let mut group = Group::of(2)?;
    group[0].configure("[versions]\nown_saves = '0'\n")?;
    group[0].restart()?;
    let first = save(&group[0], "plan", 1000, 1)?;
    let link = group[0].path("../link");
    fs::hard_link(group[0].path("plan"), &link)?;
    group.settle()?;
    save(&group[1], "plan", 1000, 2)?;
    group.settle()?;
    wait_until("the old version to be separate", PATIENCE, || {
        Ok((fs::metadata(&link)?.nlink() == 1)
            .then_some(())
            .ok_or_else(String::new))
    })?;
    fs::write(&link, "edited in place")?;
    ensure!(can_restore(&group[0], "plan", &first)?);
    Ok(())
}

#[test]
fn a_purge_names_the_other_files_that_lose_a_version() -> Result<()> {
    let device = configured("lone", "")?;
    let contract = save(&device, "contract.odt", 1000, 1)?;
    save(&device, "unrelated", 1000, 2)?;
    save(&device, "copy.odt", 1000, 1)?;
    save(&device, "copy.odt", 1000, 3)?;
    let others = || {
        Ok::<_, anyhow::Error>(
            device.ctl_json(["purge", "copy.odt", "--dry-run", "--json"])?["other_paths"].to_string(),
        )
    };
    ensure!(others()? == "[]", "A current file loses nothing");
    for path in ["contract.odt", "copy.odt", "unrelated"] {
        delete(&device, path)?;
    }
    let (others, question) = (others()?, device.ctl(["purge", "copy.odt"])?.stderr);
    ensure!(
        others.contains("contract.odt") && !others.contains("unrelated"),
        "{others}"
    );
    ensure!(question.contains("contract.odt"), "{question}");
    ensure!(can_restore(&device, "contract.odt", &contract)?);
    Ok(())
}

#[test]
fn a_file_that_was_deleted_before_the_folder_was_shared_is_not_served() -> Result<()> {
    let mut owner = configured("owner", "")?;
    let diary = save(&owner, "diary", 1000, 1)?;
    let draft = save(&owner, "letter", 1000, 2)?;
    save(&owner, "letter", 1000, 3)?;
    delete(&owner, "diary")?;
    let guest = configured("guest", "")?;
    guest.join(&owner.invite()?)?;
    for _ in 0..2 {
        settle(&[&owner, &guest])?;
        for (path, bytes) in [("diary", &diary), ("letter", &draft)] {
            ensure!(!can_restore(&guest, path, bytes)?, "{path} was served");
        }
        owner.restart()?;
        owner.connect(&guest)?;
    }
    ensure!(can_restore(&owner, "diary", &diary)?);
    Ok(())
}

#[test]
fn status_names_the_saves_that_did_not_fit_until_a_member_holds_them() -> Result<()> {
    let mut device = configured("small", "[versions]\nown_saves = '1MiB'\n")?;
    let first = save(&device, "first", 400_000, 1)?;
    let second = save(&device, "second", 400_000, 2)?;
    save(&device, "video", 2 << 20, 3)?;
    ensure!(wait_for_warning(&device, true)?.contains("1 save that no other device has confirmed (video)"));
    // A file that cannot fit costs no copy.
    wait_for_copies(&device, 2)?;
    delete(&device, "video")?;
    wait_for_warning(&device, false)?;
    save(&device, "third", 400_000, 4)?;
    device.restart()?;
    ensure!(wait_for_warning(&device, true)?.contains("(first)"));
    delete(&device, "second")?;
    ensure!(can_restore(&device, "second", &second)?);
    let other = configured("other", "")?;
    other.join(&device.invite()?)?;
    settle(&[&device, &other])?;
    ensure!(fs::read(other.path("first"))? == first);
    wait_for_warning(&device, false).map(drop)
}

#[test]
fn copies_leave_the_reserve_free_and_can_be_turned_off() -> Result<()> {
    let mut device = configured("full", "")?;
    save(&device, "kept", 1000, 1)?;
    device.configure("[folder]\nmin_free = '1000TiB'\n")?;
    device.restart()?;
    save(&device, "unkept", 1000, 2)?;
    wait_for_copies(&device, 0)?;
    wait_for_warning(&device, true)?;
    device.configure("")?;
    device.restart()?;
    wait_for_copies(&device, 2)?;
    wait_for_warning(&device, false)?;
    device.configure("[versions]\nown_saves = '0'\n")?;
    device.restart()?;
    save(&device, "unwanted", 1000, 3)?;
    wait_for_copies(&device, 0)?;
    wait_for_warning(&device, false).map(drop)
}

#[test]
fn a_copy_that_a_power_cut_interrupts_is_made_again() -> Result<()> {
    let mut group = Group::of(2)?;
    // The member is connected, so the save is published first; but it never gets the content.
    group[1].ctl_ok(["pause"])?;
    let (device, outside) = (&mut group[0], tempfile::tempdir()?);
    fill_file(&outside.path().join("video"), 32 << 20, 1)?;
    let bytes = fs::read(outside.path().join("video"))?;
    let copy = device.path(SAVES).join(blake3::hash(&bytes).to_hex().as_str());
    let unfinished = copy.with_extension("new");
    fs::rename(outside.path().join("video"), device.path("video"))?;
    wait_until("the copy to start", PATIENCE, || {
        Ok((unfinished.exists() || copy.exists())
            .then_some(())
            .ok_or_else(String::new))
    })?;
    device.kill()?;
    // A power cut also loses what was not synced yet: the copy's name and data, and the end of the index.
    if copy.exists() {
        fs::rename(&copy, &unfinished)?;
    }
    File::options().write(true).open(&unfinished)?.set_len(1000)?;
    File::options()
        .append(true)
        .open(device.path(SAVES).join("index"))?
        .write_all(&[7; 11])?;
    device.start()?;
    wait_for_copies(device, 1)?;
    ensure!(!unfinished.exists());
    group[1].stop()?;
    delete(&group[0], "video")?;
    ensure!(can_restore(&group[0], "video", &bytes)?);
    Ok(())
}

#[test]
fn wait_returns_only_after_a_large_save_is_copied() -> Result<()> {
    let group = Group::of(2)?;
    // The member is connected, so the copy is made beside the scanner.
    group[1].ctl_ok(["pause"])?;
    let device = &group[0];
    fill_file(&device.path("../video"), 64 << 20, 1)?;
    let hash = blake3::hash(&fs::read(device.path("../video"))?).to_hex();
    fs::rename(device.path("../video"), device.path("video"))?;
    scanned(device)?;
    ensure!(device.path(SAVES).join(hash.as_str()).exists());
    Ok(())
}

#[test]
fn a_member_is_asked_again_when_its_download_ends() -> Result<()> {
    let group = Group::of(2)?;
    group[1].ctl_ok(["limit", "--down", "500kB/s"])?;
    // It takes long enough for the member to report that it lacks only this file.
    fill_file(&group[0].path("../video"), 4 << 20, 1)?;
    // Moved into place, because a scan during the write would make the save an edit, which has other flags.
    fs::rename(group[0].path("../video"), group[0].path("video"))?;
    wait_until("the save to be recorded as held", PATIENCE, || {
        let index = fs::read(group[0].path(SAVES).join("index"))?;
        let is_held = index.windows(3).any(|flags| flags == b"1 h");
        Ok(is_held.then_some(()).ok_or_else(String::new))
    })
}

#[test]
fn small_changes_of_a_large_file_take_little_space() -> Result<()> {
    const SIZE: u64 = 16 << 20;
    let device = configured("host", "")?;
    // Moved into place, because a scan during the write would add a version.
    fill_file(&device.path("../disk.img"), SIZE, 1)?;
    let mut saves = vec![fs::read(device.path("../disk.img"))?];
    fs::rename(device.path("../disk.img"), device.path("disk.img"))?;
    scanned(&device)?;
    for number in 1..=8 {
        File::options()
            .write(true)
            .open(device.path("disk.img"))?
            .write_all_at(b"sector", number << 20)?;
        scanned(&device)?;
        saves.push(fs::read(device.path("disk.img"))?);
    }
    wait_for_copies(&device, 9)?;
    let usage = device.ctl_json(["versions", "--json"])?;
    ensure!(
        usage["own_saves"]["disk_bytes"].as_u64() < Some(SIZE * 5 / 2),
        "{usage}"
    );
    for bytes in [&saves[0], &saves[1], &saves[7]] {
        ensure!(can_restore(&device, "disk.img", bytes)?);
    }
    Ok(())
}

#[test]
fn a_withheld_file_is_not_served_from_a_copy_that_was_made_after_its_rule_ended() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].stop()?;
    group[0].restart()?;
    let diary = save(&group[0], "diary", 1000, 1)?;
    group[0].ctl_ok(["ignore", "add", "--group", "diary"])?;
    scanned(&group[0])?;
    group[0].ctl_ok(["versions", "prune", "--all", "--yes"])?;
    group[1].start()?;
    group[1].connect(&group[0])?;
    wait_until("the rule to arrive", PATIENCE, || {
        Ok(group[1]
            .path(".p2psyncignore")
            .exists()
            .then_some(())
            .ok_or_else(String::new))
    })?;
    scanned(&group[1])?;
    group[1].ctl_ok(["ignore", "remove", "--group", "diary"])?;
    let copy = group[0].path(SAVES).join(blake3::hash(&diary).to_hex().as_str());
    wait_until("the file to be withheld and copied", PATIENCE, || {
        let status = group[0].status()?.0.to_string();
        Ok((status.contains("FILES_WITHHELD") && copy.exists())
            .then_some(())
            .ok_or(status))
    })?;
    ensure!(!can_restore(&group[1], "diary", &diary)?);
    Ok(())
}

#[test]
fn a_rule_covers_the_saves_under_a_former_name() -> Result<()> {
    let mut group = Group::of(2)?;
    group[1].stop()?;
    let secret = save(&group[0], "notes", 1000, 1)?;
    save(&group[0], "notes", 1000, 2)?;
    fs::rename(group[0].path("notes"), group[0].path("notes.key"))?;
    scanned(&group[0])?;
    group[0].ctl_ok(["ignore", "add", "*.key"])?;
    group[0].write("marker", "")?;
    scanned(&group[0])?;
    group[1].start()?;
    group[1].connect(&group[0])?;
    wait_until("the marker", PATIENCE, || {
        Ok(group[1]
            .path("marker")
            .exists()
            .then_some(())
            .ok_or_else(String::new))
    })?;
    ensure!(!can_restore(&group[1], "notes", &secret)? && can_restore(&group[0], "notes", &secret)?);
    Ok(())
}

#[test]
fn a_duplicate_of_a_file_without_a_copy_is_a_save_and_a_rename_is_not() -> Result<()> {
    let mut device = Device::new("lone")?;
    device.write("original", "first scan")?;
    device.write("other", "only renamed")?;
    device.start()?;
    scanned(&device)?;
    fs::rename(device.path("other"), device.path("renamed"))?;
    fs::copy(device.path("original"), device.path("duplicate"))?;
    scanned(&device)?;
    delete(&device, "original")?;
    delete(&device, "duplicate")?;
    ensure!(can_restore(&device, "duplicate", b"first scan")?);
    wait_for_copies(&device, 1)
}
