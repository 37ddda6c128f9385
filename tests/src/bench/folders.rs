//! Measures the memory of a daemon with many idle folders.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use super::tiny::step;
use super::{PATIENCE, Row, wait_for_all};
use crate::harness::{Binaries, Device, DeviceOptions};

const FOLDERS: usize = 20;
/// Files in each folder.
const FILES: usize = 200;

/// Returns the directories of a device's folders, starting with the one that it was started with.
fn dirs(device: &Device) -> impl Iterator<Item = PathBuf> + use<> {
    let first = device.folder();
    (0..FOLDERS).map(move |number| match number {
        0 => first.clone(),
        _ => first.with_file_name(format!("folder{number}")),
    })
}

fn files(dir: &Path) -> impl Iterator<Item = PathBuf> {
    (0..FILES).map(move |number| dir.join(number.to_string()))
}

/// Two devices share twenty folders, and then both start again.
pub(super) fn rows(binaries: &Binaries, below: &Path) -> Result<Vec<Row>> {
    let device = |name| Device::with_options(name, DeviceOptions::of(binaries, below));
    let mut devices = [device("first")?, device("second")?];
    let mut bytes = 0;
    for dir in dirs(&devices[0]) {
        fs::create_dir_all(&dir).context("Creating a folder")?;
        for path in files(&dir) {
            let text = path.display().to_string();
            bytes += text.len() as u64;
            fs::write(path, text).context("Writing a file")?;
        }
    }
    let work = |name| (name, bytes, FOLDERS * FILES);
    let shared = step(&mut devices, work("20 folders shared"), |[first, second]| {
        first.start()?;
        second.start()?;
        second.join(&first.invite()?)?;
        for (from, to) in dirs(first).zip(dirs(second)).skip(1) {
            let (from, to_text) = (from.to_string_lossy(), to.to_string_lossy());
            first.ctl_ok(["folder", "add", &from])?;
            let ticket = first.ctl_ok(["--sync-dir", &from, "invite", "create"])?;
            second.ctl_ok(["join", ticket.trim(), "--path", &to_text])?;
        }
        dirs(second).try_for_each(|dir| wait_for_all("the files", files(&dir), PATIENCE))
    })?;
    devices.iter_mut().try_for_each(Device::stop)?;
    let restarted = step(&mut devices, work("20 folders restart"), |devices| {
        devices.iter_mut().try_for_each(Device::start)?;
        for device in devices {
            for dir in dirs(device) {
                device.ctl_ok(["--sync-dir", &dir.to_string_lossy(), "wait", "--for", "in-sync"])?;
            }
        }
        Ok(())
    })?;
    Ok(vec![shared, restarted])
}
