//! Measures the overhead per file, with up to a million tiny files.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::{Contender, sum};
use super::{
    Found, Row, SETTLING, Scale, Timed, bring, pair, pass, timed, timed_until_idle, verify, wait_for_all,
};
use crate::harness::{Binaries, Device, DeviceOptions, Usage, wait_closely, wait_evenly, wait_until};

/// A guard, for a million files.
const PATIENCE: Duration = Duration::from_secs(3_600);
/// Files in one directory.
const IN_DIR: usize = 1_000;

fn paths(top: &Path, scale: Scale) -> impl Iterator<Item = PathBuf> {
    (0..scale.tiny_dirs * IN_DIR)
        .map(|number| top.join(format!("{:03}/{}", number / IN_DIR, number % IN_DIR)))
}

/// Writes the files, each with its path in it; returns their bytes.
fn write(top: &Path, scale: Scale) -> Result<u64> {
    let mut bytes = 0;
    for (number, path) in paths(top, scale).enumerate() {
        if let Some(dir) = path.parent().filter(|_| number % IN_DIR == 0) {
            fs::create_dir_all(dir).context("Making a directory of tiny files")?;
        }
        let text = path.display().to_string();
        bytes += text.len() as u64;
        fs::write(path, text).context("Writing a tiny file")?;
    }
    Ok(bytes)
}

/// The files appear by rename in the first folder, until all are in the second.
pub(super) fn moved_in(contender: &mut dyn Contender, folders: &[PathBuf; 2], scale: Scale) -> Result<Row> {
    let staged = contender.staging().join("tiny");
    let bytes = write(&staged, scale)?;
    let timed = timed_until_idle(contender, |contender| {
        fs::rename(&staged, folders[0].join("tiny")).context("Moving the tiny files in")?;
        bring(
            contender,
            "the tiny files",
            paths(&folders[1].join("tiny"), scale),
            PATIENCE,
        )
    })?;
    wait_until("equal trees", PATIENCE, || {
        Ok(verify(folders, contender.keeps_exact_times()).map_err(|error| error.to_string()))
    })?;
    Ok(timed.row(contender.name(), "tiny files", bytes, scale.tiny_dirs * IN_DIR))
}

/// Measures [`moved_in`], and then a rename of that directory until both sides are idle again.
pub(super) fn renamed(
    contender: &mut dyn Contender,
    folders: &[PathBuf; 2],
    scale: Scale,
) -> Result<Vec<Row>> {
    let first = moved_in(contender, folders, scale)?;
    contender.settle()?;
    let timed = timed_until_idle(contender, |contender| {
        fs::rename(folders[0].join("tiny"), folders[0].join("renamed")).context("Renaming the tiny files")?;
        bring(
            contender,
            "the renamed files",
            paths(&folders[1].join("renamed"), scale),
            PATIENCE,
        )?;
        contender.settle()
    })?;
    Ok(vec![
        first,
        timed.row(contender.name(), "tiny renamed", 0, scale.tiny_dirs * IN_DIR),
    ])
}

/// Measures [`moved_in`], then a rewrite of all files, and then their deletion. The times include making those changes.
pub(super) fn life_cycle(found: Found<'_>, scale: Scale) -> Result<Vec<Row>> {
    let (mut contender, folders) = pair(found)?;
    let contender = &mut *contender;
    contender.allow_mass_changes()?;
    let [source, target] = folders.each_ref().map(|folder| folder.join("tiny"));
    let created = moved_in(contender, &folders, scale)?;
    contender.settle()?;
    let mut bytes = 0;
    let rewritten = timed_until_idle(contender, |contender| {
        for (number, path) in paths(&source, scale).enumerate() {
            let text = format!("edit {number}");
            bytes += text.len() as u64;
            fs::write(path, text).context("Rewriting a tiny file")?;
        }
        contender.push()?;
        let mut stale = paths(&target, scale).peekable();
        let is_new = |path: &PathBuf| fs::read(path).is_ok_and(|text| text.starts_with(b"edit"));
        wait_evenly("the rewritten files", PATIENCE, || {
            while stale.next_if(is_new).is_some() {}
            Ok(stale
                .peek()
                .map_or(Ok(()), |path| Err(format!("{} is stale", path.display()))))
        })?;
        contender.settle()
    })?;
    verify(&folders, contender.keeps_exact_times())?;
    let deleted = timed_until_idle(contender, |contender| {
        fs::remove_dir_all(&source).context("Deleting the tiny files")?;
        contender.push()?;
        wait_evenly("the deletion", PATIENCE, || {
            Ok((!target.exists())
                .then_some(())
                .ok_or("the directory remains".to_owned()))
        })?;
        contender.settle()
    })?;
    let (name, files) = (contender.name(), created.files);
    Ok(vec![
        Row {
            work: format!("create {files}"),
            ..created
        },
        rewritten.row(name, &format!("rewrite {files}"), bytes, files),
        deleted.row(name, &format!("delete {files}"), 0, files),
    ])
}

/// Measures a device that joins one that has the files. `from_the_start` has the same row for p2p-sync.
pub(super) fn join(contender: &mut dyn Contender, scale: Scale) -> Result<Row> {
    let staged = contender.staging().join("tiny");
    let bytes = write(&staged, scale)?;
    fs::rename(&staged, contender.folders()[0].join("tiny")).context("Moving the tiny files in")?;
    // The watcher needs a moment to start the scan that `settle` waits for.
    pass(SETTLING)?;
    contender.settle()?;
    let timed = timed(contender, |contender| {
        contender.join()?;
        let top = contender.folders()[1].join("tiny");
        bring(contender, "the tiny files", paths(&top, scale), PATIENCE)
    })?;
    Ok(timed.row(contender.name(), "another joins", bytes, scale.tiny_dirs * IN_DIR))
}

/// A daemon starts in a folder that has the files, another one joins, both start again, and one file is edited.
pub(super) fn from_the_start(binaries: &Binaries, below: &Path, scale: Scale) -> Result<Vec<Row>> {
    let device = |name| Device::with_options(name, DeviceOptions::of(binaries, below));
    let mut devices = [device("first")?, device("second")?];
    let (bytes, files) = (write(&devices[0].folder(), scale)?, scale.tiny_dirs * IN_DIR);
    let mut ticket = String::new();
    let scanned = step(&mut devices, ("first scan", bytes, files), |[first, _]| {
        first.start()?;
        ticket = first.invite()?;
        wait_in_sync(first)
    })?;
    let joined = step(&mut devices, ("another joins", bytes, files), |[_, second]| {
        second.start()?;
        second.ctl_ok(["join", &ticket, "--timeout", "1h"])?;
        wait_for_all("the tiny files", paths(&second.folder(), scale), PATIENCE)?;
        wait_in_sync(second)
    })?;
    devices.iter_mut().try_for_each(Device::stop)?;
    let restarted = step(&mut devices, ("both restart", bytes, files), |devices| {
        devices.iter_mut().try_for_each(Device::start)?;
        devices.iter().try_for_each(wait_in_sync)
    })?;
    let edited = step(&mut devices, ("one edit", 6, 1), |[first, second]| {
        first.write("050/500", "edited")?;
        wait_closely("the edit", PATIENCE, || {
            Ok(fs::read(second.path("050/500"))? == b"edited")
        })
    })?;
    verify(&devices.each_ref().map(Device::folder), true)?;
    Ok(vec![scanned, joined, restarted, edited])
}

fn wait_in_sync(device: &Device) -> Result<()> {
    device
        .ctl_ok(["wait", "--for", "in-sync", "--timeout", "1h"])
        .map(drop)
}

/// Measures work during which daemons may start.
pub(super) fn step(
    devices: &mut [Device; 2],
    (name, bytes, files): (&str, u64, usize),
    work: impl FnOnce(&mut [Device; 2]) -> Result<()>,
) -> Result<Row> {
    let usages = |devices: &[Device; 2]| -> Vec<Usage> { devices.iter().flat_map(Device::usage).collect() };
    let timed =
        Timed::of(devices, |devices| Ok(sum(&usages(devices))), work).with_context(|| name.to_owned())?;
    pass(SETTLING)?;
    Ok(Row {
        figures: Vec::new(),
        rss_after: usages(devices).iter().map(|usage| usage.rss_bytes).collect(),
        ..timed.row("p2p-sync", name, bytes, files)
    })
}
