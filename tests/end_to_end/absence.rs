//! Every way back into a folder works, and none deletes the files that disappeared meanwhile.

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions};

use crate::folders::{add, arrives, dir, names, share, status, text, until};

const FILES: usize = 60;

/// Anna and Ben with the further folder `work`.
struct Pair {
    anna: Device,
    ben: Device,
    /// Ben's directory.
    work: PathBuf,
    round: u32,
}

impl Pair {
    fn new(ben: Device) -> Result<Self> {
        let anna = Device::started("anna")?;
        let files = add(&anna, "work")?.join("files");
        fs::create_dir(&files)?;
        for number in 0..FILES {
            fs::write(files.join(number.to_string()), format!("file {number}"))?;
        }
        let work = dir(&ben, "work");
        Ok(Self {
            anna,
            ben,
            work,
            round: 0,
        })
    }

    fn shared() -> Result<Self> {
        let mut pair = Self::new(Device::started("ben")?)?;
        // Offers travel over the connection of a common folder.
        share(&pair.anna, &pair.ben, "folder")?;
        pair.join()?;
        Ok(pair)
    }

    fn count(device: &Device) -> usize {
        fs::read_dir(dir(device, "work").join("files")).map_or(0, Iterator::count)
    }

    /// Frees the space, and writes a file that must be published.
    fn empty(&mut self) -> Result<()> {
        self.round += 1;
        fs::write(
            self.work.join(format!("new{}", self.round)),
            self.round.to_string(),
        )?;
        Ok(fs::remove_dir_all(self.work.join("files"))?)
    }

    fn remove_and_empty(&mut self) -> Result<()> {
        self.ben.ctl_ok(["folder", "remove", "work"])?;
        self.empty()
    }

    fn remove_member(&self) -> Result<()> {
        let remove = ["--folder", "work", "member", "remove", "ben", "--yes"];
        self.anna.ctl_ok(remove).map(drop)
    }

    fn wait_removed(&self) -> Result<()> {
        until("the removal", || {
            Ok(status(&self.ben, "work")?["folder"]["state"] == "removed")
        })
    }

    fn join(&mut self) -> Result<()> {
        share(&self.anna, &self.ben, "work")?;
        self.is_whole().context("after a join")
    }

    fn accept(&mut self) -> Result<()> {
        until("the offer", || {
            Ok(self.anna.ctl(["folder", "share", "work", "ben"])?.code == Some(0))
        })?;
        let accept = ["folder", "accept", "work", "--path", text(&self.work)];
        let said = self.ben.ctl_ok(accept)?;
        ensure!(said.contains("Joined"), "{said}");
        self.is_whole().context("after accepting")
    }

    /// Checks that the missing files are held, and restores them.
    fn restore_held(&self) -> Result<()> {
        until("the deletions to be held", || {
            Ok(status(&self.ben, "work")?["folder"]["deletions_held"] == FILES + 1)
        })?;
        arrives(&self.ben, &self.anna, "work", &format!("held{}", self.round))?;
        ensure!(Self::count(&self.anna) == FILES);
        self.ben
            .ctl_ok(["--folder", "work", "confirm-deletes", "--restore"])?;
        self.is_whole()
    }

    fn is_whole(&self) -> Result<()> {
        let (anna, ben) = (&self.anna, &self.ben);
        let new = dir(anna, "work").join(format!("new{}", self.round));
        until("all files on both devices", || {
            Ok(Self::count(ben) == FILES && (self.round == 0 || new.exists()))
        })
        .with_context(|| format!("{:?}\n{}", status(ben, "work"), ben.log_tail()))?;
        arrives(ben, anna, "work", &format!("after{}", self.round))?;
        ben.ctl_ok(["--folder", "work", "wait", "--for", "in-sync"])?;
        ensure!(Self::count(anna) == FILES && Self::count(ben) == FILES);
        let status = status(anna, "work")?;
        ensure!(
            status["folder"]["conflicts"] == 0 && !status.to_string().contains("FORKED"),
            "{status}"
        );
        Ok(())
    }
}

#[test]
fn a_removed_folder_comes_back_by_join_add_and_accept() -> Result<()> {
    let mut pair = Pair::shared()?;
    pair.remove_and_empty()?;
    pair.join()?;
    pair.remove_and_empty()?;
    pair.ben.ctl_ok(["folder", "add", text(&pair.work)])?;
    pair.restore_held()?;
    pair.remove_and_empty()?;
    pair.accept()?;
    // Afterwards a deletion is one again, also while the daemon is stopped.
    pair.ben.stop()?;
    fs::remove_file(pair.work.join("files/0"))?;
    pair.ben.start()?;
    until("the deletion", || Ok(Pair::count(&pair.anna) == FILES - 1))
}

#[test]
fn a_removed_member_comes_back_by_join_and_accept() -> Result<()> {
    let mut pair = Pair::shared()?;
    for way_back in [Pair::join, Pair::accept] {
        pair.remove_member()?;
        pair.wait_removed()?;
        pair.empty()?;
        way_back(&mut pair)?;
    }
    Ok(())
}

#[test]
fn a_removed_folder_comes_back_after_its_member_was_removed_too() -> Result<()> {
    let mut pair = Pair::shared()?;
    for way_back in [Pair::join, Pair::accept] {
        pair.remove_and_empty()?;
        pair.remove_member()?;
        way_back(&mut pair)?;
    }
    pair.remove_and_empty()?;
    pair.remove_member()?;
    pair.ben.ctl_ok(["folder", "add", text(&pair.work)])?;
    pair.wait_removed()?;
    pair.join()
}

#[test]
fn a_device_that_left_comes_back() -> Result<()> {
    let mut pair = Pair::shared()?;
    pair.ben.ctl_ok(["--folder", "work", "leave", "--yes"])?;
    pair.remove_and_empty()?;
    pair.accept()
}

#[test]
fn an_offer_to_a_member_does_not_admit_it_after_a_removal() -> Result<()> {
    let mut pair = Pair::shared()?;
    pair.remove_and_empty()?;
    until("the offer", || {
        Ok(pair.anna.ctl(["folder", "share", "work", "ben"])?.code == Some(0))
    })?;
    pair.remove_member()?;
    let accepted = pair
        .ben
        .ctl(["folder", "accept", "work", "--path", text(&pair.work)])?;
    ensure!(
        accepted.code != Some(0) && accepted.stderr.contains("expired"),
        "{accepted:?}"
    );
    Ok(())
}

#[test]
fn a_folder_that_is_declared_again_or_copied_holds_what_is_missing() -> Result<()> {
    let config = tempfile::NamedTempFile::new()?;
    let args = ["--config", text(config.path())].map(str::to_owned).to_vec();
    let options = DeviceOptions {
        args,
        ..DeviceOptions::default()
    };
    let mut pair = Pair::new(Device::with_options("ben", options)?)?;
    let state = dir(&pair.ben, "work-state");
    let declared = format!("[folders.work]\npath = {:?}\nstate_dir = {state:?}\n", pair.work);
    fs::write(config.path(), &declared)?;
    pair.ben.start()?;
    pair.join()?;

    fs::write(config.path(), "")?;
    pair.ben.restart()?;
    pair.empty()?;
    fs::write(config.path(), &declared)?;
    pair.ben.reload()?;
    until("the reload", || Ok(names(&pair.ben)?.len() == 2))?;
    pair.restore_held()?;

    // Without birth times a copy cannot be recognised.
    if state.metadata()?.created().is_err() {
        return Ok(());
    }
    for restored in [state, pair.work.clone()] {
        pair.ben.stop()?;
        let backup = dir(&pair.ben, "backup");
        fs::rename(&restored, &backup)?;
        ensure!(
            Command::new("cp")
                .arg("-a")
                .args([&backup, &restored])
                .status()?
                .success()
        );
        fs::remove_dir_all(backup)?;
        pair.empty()?;
        pair.ben.start()?;
        pair.restore_held()?;
    }
    Ok(())
}

#[test]
fn a_missing_file_stays_held_when_its_directory_is_renamed() -> Result<()> {
    let pair = Pair::shared()?;
    let (anna, ben) = (&pair.anna, &pair.ben);
    ben.ctl_ok(["folder", "remove", "work"])?;
    fs::remove_file(pair.work.join("files/0"))?;
    ben.ctl_ok(["folder", "add", text(&pair.work)])?;
    until("the deletion to be held", || {
        Ok(status(ben, "work")?["folder"]["deletions_held"] == 1)
    })?;
    fs::rename(pair.work.join("files"), pair.work.join("moved"))?;
    let has = |device, names: &[&str]| names.iter().any(|name| dir(device, "work").join(name).exists());
    until("the rename", || Ok(has(anna, &["moved/1"])))?;
    arrives(ben, anna, "work", "later")?;
    ensure!(has(anna, &["files/0", "moved/0"]), "{}", status(ben, "work")?);
    ben.ctl_ok(["--folder", "work", "confirm-deletes", "--restore"])?;
    until("the file", || Ok(has(ben, &["files/0", "moved/0"])))
}
