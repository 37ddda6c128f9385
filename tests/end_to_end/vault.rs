//! Backing up to a vault, and exporting it without any device.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use p2p_sync_tests::harness::{Binaries, Ctl, Device, Group, Item, PATIENCE, Tree, fill_file, wait_until};
use serde_json::Value;
use tempfile::TempDir;

use crate::folders;
use crate::roles::wait_role;

/// The exit codes for a refusal, bad usage, damage and a temporary failure.
pub(crate) const NO: i32 = 1;
pub(crate) const USAGE: i32 = 64;
pub(crate) const DATA: i32 = 65;
pub(crate) const TEMPORARY: i32 = 75;

/// A vault's location, and the exports beside it.
pub(crate) struct Disk {
    pub(crate) home: TempDir,
    pub(crate) location: PathBuf,
    pub(crate) phrase: String,
}

impl Disk {
    /// Reads the founder's phrase; the vault is not added yet.
    pub(crate) fn new(founder: &Device) -> Result<Self> {
        founder.wait_in_sync()?;
        let home = tempfile::tempdir()?;
        let (location, phrase) = (home.path().join("vault"), founder.take_phrase(None)?);
        Ok(Self {
            home,
            location,
            phrase,
        })
    }

    pub(crate) fn add(&self, device: &Device) -> Result<String> {
        device.ctl_ok(["vault", "add", text(&self.location)])
    }

    pub(crate) fn export_to(&self, dir: &Path, phrase: &str, args: &[&str]) -> Result<Ctl> {
        let mut command = Command::new(&Binaries::get()?.daemon);
        command
            .args(["vault", "export"])
            .arg(&self.location)
            .arg(dir)
            .args(args);
        Ctl::with_input(&mut command, phrase)
    }

    pub(crate) fn export(&self, args: &[&str]) -> Result<(Ctl, Tree)> {
        let dir = tempfile::tempdir_in(&self.home)?;
        Ok((
            self.export_to(dir.path(), &self.phrase, args)?,
            Tree::read(dir.path())?,
        ))
    }

    pub(crate) fn exports(&self, args: &[&str], expected: &Tree) -> Result<()> {
        let (ctl, tree) = self.export(args)?;
        let differences = expected.differences(&tree);
        ensure!(
            ctl.code == Some(0) && differences.is_empty(),
            "{args:?}: {ctl:?} {differences:#?}"
        );
        Ok(())
    }

    /// Returns the files whose path contains `kind`, the largest first.
    pub(crate) fn objects(&self, kind: &str) -> Result<Vec<PathBuf>> {
        let mut objects = Vec::new();
        for (path, item) in Tree::read(&self.location)?.items {
            if let Item::File { size, .. } = item
                && text(&path).contains(kind)
            {
                objects.push((size, self.location.join(path)));
            }
        }
        objects.sort();
        Ok(objects.into_iter().rev().map(|(_, path)| path).collect())
    }

    fn hides(&self, secrets: &[Vec<u8>]) -> Result<()> {
        for path in self.objects("")? {
            let bytes = [path.as_os_str().as_bytes(), &fs::read(&path)?].concat();
            for secret in secrets {
                let is_shown = bytes.windows(secret.len()).any(|part| part == secret);
                ensure!(!is_shown, "{} shows {}", path.display(), secret.escape_ascii());
            }
        }
        Ok(())
    }
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().unwrap_or_default()
}

pub(crate) fn back_up(device: &Device) -> Result<()> {
    device
        .ctl_ok(["wait", "--for", "vault", "--timeout", "90s"])
        .map(drop)
}

pub(crate) fn fails(ctl: &Ctl, code: i32, words: &str) -> Result<()> {
    ensure!(
        ctl.code == Some(code) && ctl.stderr.contains(words),
        "Expected {code} and {words:?}: {ctl:?}"
    );
    Ok(())
}

fn wait_for_state(device: &Device, state: &str) -> Result<Value> {
    wait_until(state, PATIENCE, || {
        let vault = device.status()?.0["vault"].take();
        Ok(if vault["state"] == state {
            Ok(vault)
        } else {
            Err(vault.to_string())
        })
    })
}

/// Writes every kind of entry.
fn fill(device: &Device) -> Result<()> {
    device.write("shared-notes.txt", "the first draft")?;
    device.write("old-directory/inner/letter", "dear grandmother")?;
    device.write("old-filename", "about to be renamed")?;
    device.write("empty-file", "")?;
    device.write("private/script", "#!/bin/sh")?;
    fs::set_permissions(device.path("private/script"), Permissions::from_mode(0o750))?;
    fs::set_permissions(device.path("private"), Permissions::from_mode(0o700))?;
    fs::create_dir(device.path("empty-directory"))?;
    symlink("shared-notes.txt", device.path("symbolic-link"))?;
    symlink("../nowhere", device.path("private/dangling"))?;
    fs::write(
        device.folder().join(OsStr::from_bytes(b"latin-caf\xe9")),
        "not UTF-8",
    )?;
    fill_file(&device.path("large-file"), (2 << 20) + 17, 1)
}

/// Returns names, contents, content hashes and device ids, the last two both raw and in hexadecimal.
fn secrets(group: &Group) -> Result<Vec<Vec<u8>>> {
    let names = [
        "shared-notes",
        "new-directory",
        "old-filename",
        "dear grandmother",
    ];
    let mut secrets = Vec::from(names.map(Vec::from));
    secrets.push(fs::read(group[0].path("large-file"))?[1000..1032].to_vec());
    let mut ids = vec![blake3::hash(b"dear grandmother")];
    ids.push(blake3::hash(&fs::read(group[0].path("large-file"))?));
    for device in &group.devices {
        let status = device.status()?.0;
        ids.push(status["device"]["id"].as_str().context("An id")?.parse()?);
    }
    for id in ids {
        secrets.extend([id.as_bytes()[..8].to_vec(), id.to_hex().as_bytes()[..16].to_vec()]);
    }
    Ok(secrets)
}

#[test]
fn a_folder_comes_back_whole_after_every_device_is_erased() -> Result<()> {
    let mut group = Group::of(2)?;
    let disk = Disk::new(&group[0])?;
    fill(&group[0])?;
    group[0].wait_in_sync()?;
    let earlier = group.settle()?;
    let added = disk.add(&group[1])?;
    ensure!(added.contains("created on anna"), "{added}");
    back_up(&group[1])?;
    let between = jiff::Timestamp::now().to_string();

    group[1].stop()?;
    group[0].write("shared-notes.txt", "edited by anna")?;
    fs::rename(group[0].path("old-directory"), group[0].path("new-directory"))?;
    group[1].write("shared-notes.txt", "edited by ben, too")?;
    fs::rename(group[1].path("old-filename"), group[1].path("new-filename"))?;
    group[0].ctl_ok(["wait", "--for", "in-sync"])?;
    group[0].stop()?;
    group[1].start()?;
    back_up(&group[1])?;
    group[0].start()?;
    group[1].connect(&group[0])?;
    let latest = group.settle()?;
    ensure!(latest.conflict_copies().len() == 1, "{latest:?}");
    back_up(&group[1])?;
    disk.exports(&["--key-from", text(&group[0].state())], &latest)?;
    disk.hides(&secrets(&group)?)?;
    drop(group);

    disk.exports(&[], &latest)?;
    disk.exports(&["--at", &between], &earlier)?;
    let (dir, other) = (disk.home.path().join("new"), "abandon ".repeat(23) + "art");
    let wrong = disk.export_to(&dir, &other, &[])?;
    ensure!(
        wrong.code != Some(0) && wrong.stderr.contains("opens no vault") && !dir.exists(),
        "{wrong:?}"
    );
    let occupied = disk.export_to(disk.home.path(), &disk.phrase, &[])?;
    ensure!(
        occupied.code != Some(0) && occupied.stderr.contains("not empty"),
        "{occupied:?}"
    );
    Ok(())
}

#[test]
fn folders_share_a_location_and_ignored_files_stay_out() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    anna.ctl_ok(["ignore", "add", "*.secret"])?;
    anna.write("key.secret", "never stored")?;
    anna.write("plain", "stored")?;
    disk.add(&anna)?;
    back_up(&anna)?;
    let mut expected = anna.tree()?;
    expected.items.remove(Path::new("key.secret"));
    let group = anna.status()?.0["group"].take();

    let work = folders::add(&anna, "work")?;
    fs::write(work.join("report"), "of another folder")?;
    anna.ctl_ok(["--folder", "work", "wait", "--for", "in-sync"])?;
    anna.take_phrase(Some("work"))?;
    anna.ctl_ok(["--folder", "work", "vault", "add", text(&disk.location)])?;
    back_up(&anna)?;
    disk.exports(&[], &expected)?;
    let state = anna.state();
    let (both, _) = disk.export(&["--key-from", text(&state)])?;
    ensure!(
        both.code != Some(0) && both.stderr.contains("--group"),
        "{both:?}"
    );
    let id = &group.as_str().context("A group")?[..8];
    disk.exports(&["--key-from", text(&state), "--group", id], &expected)
}

#[test]
fn a_vault_needs_a_place_outside_all_folders() -> Result<()> {
    let (anna, ben) = (Device::started("anna")?, Device::started("ben")?);
    let add = |path: &Path| anna.ctl(["vault", "add", text(path)]);
    anna.wait_in_sync()?;
    ben.wait_in_sync()?;
    for command in ["vault status", "vault check", "vault remove", "wait --for vault"] {
        fails(&anna.ctl(command.split(' '))?, NO, "syncctl vault add DIR")?;
    }
    let early = tempfile::tempdir()?;
    let disk = Disk::new(&anna)?;
    symlink(anna.folder(), disk.home.path().join("link"))?;
    for inside in [anna.path("v"), ben.path("v"), disk.home.path().join("link/v")] {
        fails(&add(&inside)?, USAGE, "inside the synced folder")?;
        ensure!(!inside.exists());
    }
    fails(&add(&disk.location.join("below"))?, USAGE, "is the disk mounted")?;
    ensure!(anna.status()?.0.get("vault").is_none());

    let relative = anna.ctl_in(disk.home.path(), ["vault", "add", "vault"])?;
    fails(&relative, 0, "same disk")?;
    fails(&add(early.path())?, NO, "syncctl vault remove")?;
    back_up(&anna)?;
    let removed = anna.ctl_ok(["vault", "remove"])?;
    ensure!(removed.contains(text(&disk.location)), "{removed}");
    fails(&anna.ctl(["vault", "status"])?, NO, "no vault")?;
    disk.exports(&[], &anna.tree()?)
}

#[test]
fn backups_run_but_are_incomplete_until_the_latest_phrase_is_written_down() -> Result<()> {
    let mut group = Group::of(2)?;
    let home = tempfile::tempdir()?;
    let mut disk = Disk {
        location: home.path().join("vault"),
        home,
        phrase: String::new(),
    };
    group[0].write("file", "saved")?;
    let tree = group.settle()?;
    for (index, words) in [(1, "anna has not recorded"), (0, "not written down; back it up")] {
        fails(
            &group[index].ctl(["vault", "add", text(&disk.location)])?,
            0,
            words,
        )?;
        fails(&group[index].ctl(["wait", "--for", "vault"])?, NO, words)?;
    }
    disk.exports(&["--key-from", text(&group[1].state())], &tree)?;

    // The record reaches the other device through the vault.
    group[1].stop()?;
    disk.phrase = group[0].take_phrase(None)?;
    back_up(&group[0])?;
    group[0].stop()?;
    group[1].start()?;
    back_up(&group[1])?;
    disk.exports(&[], &tree)?;

    group[0].start()?;
    back_up(&group[0])?;
    group[0].ctl_ok(["recovery", "new"])?;
    fails(&group[0].ctl(["wait", "--for", "vault"])?, NO, "not written down")?;
    group[0].take_phrase(None)?;
    back_up(&group[0])?;
    back_up(&group[1])
}

#[test]
fn a_vault_prevents_a_reset_of_the_ledger() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    disk.add(&anna)?;
    anna.write("notes", "a password")?;
    anna.wait_in_sync()?;
    anna.ctl_ok(["ignore", "add", "notes"])?;
    anna.wait_in_sync()?;
    fails(&anna.ctl(["ignore", "forget", "--yes"])?, NO, "has a vault")
}

#[test]
fn an_unplugged_vault_is_caught_up_in_the_background() -> Result<()> {
    let mut anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    anna.write("first", "before")?;
    anna.wait_in_sync()?;
    disk.add(&anna)?;
    wait_for_state(&anna, "complete")?;
    disk.exports(&[], &anna.tree()?)?;

    let away = disk.home.path().join("away");
    fs::rename(&disk.location, &away)?;
    fs::create_dir(&disk.location)?;
    anna.write("second", "while unplugged")?;
    fails(&anna.ctl(["wait", "--for", "vault"])?, TEMPORARY, "offline")?;
    let waited = anna.ctl(["wait", "--for", "vault", "--timeout", "1s"])?;
    fails(&waited, TEMPORARY, "still not complete")?;
    let before = wait_for_state(&anna, "offline")?;
    anna.restart()?;
    let after = wait_for_state(&anna, "offline")?;
    for key in ["offline_since", "complete_at"] {
        ensure!(
            before[key].is_string() && before[key] == after[key],
            "{before} {after}"
        );
    }
    ensure!(anna.ctl_ok(["status"])?.contains("offline since"));

    // This fails if anything was created at the mount point.
    fs::remove_dir(&disk.location)?;
    fs::rename(&away, &disk.location)?;
    wait_for_state(&anna, "complete")?;
    disk.exports(&[], &anna.tree()?)
}

#[test]
fn the_wait_names_a_file_that_is_not_on_this_device() -> Result<()> {
    let mut group = Group::of(2)?;
    let disk = Disk::new(&group[0])?;
    group[0].write("films/old.mkv", "an old film")?;
    group.settle()?;
    group[1].ctl_ok(["exclude", "films"])?;
    group[0].write("films/new.mkv", "a new film")?;
    group[0].wait_in_sync()?;
    disk.add(&group[1])?;
    fails(&group[1].ctl(["wait", "--for", "vault"])?, NO, "films/new.mkv")?;
    let status = group[1].ctl_ok(["vault", "status"])?;
    ensure!(
        status.contains("films/new.mkv") && status.contains("never"),
        "{status}"
    );
    fails(&group[1].ctl(["vault", "check"])?, NO, "syncctl why FILE")?;

    // The download cannot proceed, and must not hold up the other files.
    group[0].stop()?;
    group[1].ctl_ok(["include", "films"])?;
    group[1].write("own", "of ben")?;
    fails(
        &group[1].ctl(["wait", "--for", "vault", "--timeout", "90s"])?,
        NO,
        "films/new.mkv",
    )?;
    let (export, tree) = disk.export(&[])?;
    fails(&export, DATA, "films/new.mkv")?;
    ensure!(tree.has("own"));

    group[0].start()?;
    group[1].connect(&group[0])?;
    back_up(&group[1])?;
    disk.exports(&[], &group.settle()?)
}

#[test]
fn flipped_bits_are_reported_and_repaired() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    fill(&anna)?;
    disk.add(&anna)?;
    back_up(&anna)?;
    for kind in ["/packs/", "/log/"] {
        let object = disk.objects(kind)?.remove(0);
        let mut bytes = fs::read(&object)?;
        let middle = bytes.len() / 2;
        bytes[middle] ^= 4;
        fs::set_permissions(&object, Permissions::from_mode(0o600))?;
        fs::write(&object, bytes)?;
        let name = text(Path::new(object.file_name().context("A name")?));
        fails(&disk.export(&[])?.0, DATA, name)?;

        let check = anna.ctl(["vault", "check", "--read-data"])?;
        fails(&check, NO, "repaired")?;
        ensure!(
            check.stdout.contains(name) && check.stdout.contains("replaced"),
            "{check:?}"
        );
        ensure!(anna.ctl_json(["vault", "check", "--read-data", "--json"])?["ok"] == true);
        disk.exports(&[], &anna.tree()?)?;
    }
    Ok(())
}

#[test]
fn a_removed_device_reads_no_later_change_and_a_new_phrase_reads_all() -> Result<()> {
    let mut group = Group::of(2)?;
    let mut disk = Disk::new(&group[0])?;
    group[0].write("before", "known to ben")?;
    group.settle()?;
    disk.add(&group[0])?;
    back_up(&group[0])?;
    group[1].stop()?;
    let anna = &group[0];
    anna.ctl_ok(["member", "remove", "ben", "--yes"])?;
    wait_role(anna, "ben", None)?;
    anna.write("after", "not for ben")?;
    back_up(anna)?;
    let (export, tree) = disk.export(&["--key-from", text(&group[1].state())])?;
    fails(&export, DATA, "cannot be opened with this key")?;
    ensure!(tree.has("before") && !tree.has("after"), "{tree:?}");

    anna.ctl_ok(["recovery", "new"])?;
    disk.phrase = anna.take_phrase(None)?;
    back_up(anna)?;
    disk.exports(&[], &anna.tree()?)
}

#[test]
fn a_new_file_that_is_still_being_written_keeps_the_backup_incomplete() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    disk.add(&anna)?;
    back_up(&anna)?;
    let mut log = fs::File::create(anna.path("new.log"))?;
    log.write_all(b"a line\n")?;
    let (running, ended) = mpsc::channel::<()>();
    let writer = std::thread::spawn(move || {
        while ended.recv_timeout(Duration::from_millis(200)) == Err(RecvTimeoutError::Timeout) {
            log.write_all(b"a line\n")?;
        }
        anyhow::Ok(())
    });
    anna.write("closed", "finished")?;
    fails(
        &anna.ctl(["wait", "--for", "vault", "--timeout", "90s"])?,
        NO,
        "new.log is still being written",
    )?;
    ensure!(anna.status()?.0["vault"]["state"] != "complete" && disk.export(&[])?.1.has("closed"));
    drop(running);
    writer.join().ok().context("The writer panicked")??;
    back_up(&anna)?;
    disk.exports(&[], &anna.tree()?)
}

#[test]
fn earlier_saves_are_backed_up_from_their_copies_unless_their_file_is_gone() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    let mut times = Vec::new();
    for (name, text) in [("file", "first"), ("secret", "a secret"), ("file", "as scanned")] {
        anna.write(name, text)?;
        anna.wait_in_sync()?;
        times.push(jiff::Timestamp::now().to_string());
    }
    fs::remove_file(anna.path("secret"))?;
    anna.ctl_ok(["wait", "--for", "in-sync"])?;
    anna.ctl_ok(["pause"])?;
    anna.write("file", "changed since")?;
    disk.add(&anna)?;
    fails(&anna.ctl(["vault", "check"])?, NO, "paused")?;
    let out = disk.home.path().join("out");
    ensure!(disk.export_to(&out, &disk.phrase, &[])?.code == Some(0));
    ensure!(fs::read(out.join("file"))? == b"as scanned");
    ensure!(disk.export(&["--at", &times[0]])?.0.code == Some(0));
    fails(
        &disk.export(&["--at", &times[1]])?.0,
        DATA,
        "secret: was never backed up",
    )
}

#[test]
fn a_renamed_directory_is_no_deletion_and_has_a_log() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    anna.write("unrelated", "")?;
    disk.add(&anna)?;
    (0..150).try_for_each(|n| anna.write(&format!("draft/{n}/text"), n.to_string()))?;
    back_up(&anna)?;
    fs::rename(anna.path("draft"), anna.path("final"))?;
    back_up(&anna)?;
    let export = disk.export(&[])?.0;
    ensure!(!export.stdout.contains("were deleted"), "{export:?}");
    anna.write("final/7/text", "edited")?;
    back_up(&anna)?;
    let log = anna.ctl_ok(["log", "final"])?;
    ensure!(
        log.contains("draft") && log.contains("final/7/text") && !log.contains("unrelated"),
        "{log}"
    );
    Ok(())
}

#[test]
fn an_export_points_out_a_mass_deletion_and_a_loss_fails_only_one_check() -> Result<()> {
    let anna = Device::started("anna")?;
    let disk = Disk::new(&anna)?;
    (0..150).try_for_each(|n| anna.write(&format!("many/{n}"), n.to_string()))?;
    anna.wait_in_sync()?;
    disk.add(&anna)?;
    back_up(&anna)?;
    fails(
        &disk.export_to(&disk.location.join("out"), &disk.phrase, &[])?,
        NO,
        "into the vault",
    )?;
    fs::remove_dir_all(anna.path("many"))?;
    back_up(&anna)?;
    let (export, tree) = disk.export(&[])?;
    ensure!(
        export.stdout.contains("were deleted") && !tree.has("many"),
        "{export:?}"
    );

    disk.objects("/packs/")?.iter().try_for_each(fs::remove_file)?;
    fails(&anna.ctl(["vault", "check"])?, NO, "old versions are lost")?;
    ensure!(anna.ctl_ok(["vault", "check"])?.contains("chunks lost"));
    Ok(())
}
