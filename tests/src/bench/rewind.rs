//! Measures the preview of a rewind, for 100 changed files among 100,000.

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::{Result, ensure};

use super::Row;
use super::locks::row;
use crate::harness::{Binaries, Device, DeviceOptions};

const DIRS: usize = 100;
const FILES_PER_DIR: usize = 1_000;
const ROUNDS: usize = 10;

pub(super) fn rows(binaries: &Binaries, below: &Path) -> Result<Vec<Row>> {
    let mut device = Device::with_options("first", DeviceOptions::of(binaries, below))?;
    for dir in 0..DIRS {
        fs::create_dir_all(device.path(&dir.to_string()))?;
        for file in 0..FILES_PER_DIR {
            fs::write(device.path(&format!("{dir}/{file}.dat")), format!("{dir} {file}"))?;
        }
    }
    device.start()?;
    let publish = || device.ctl_ok(["wait", "--for", "in-sync", "--timeout", "10m"]);
    // The files of a first scan have no copy to return to, and a first edit has.
    let edit = |text: &str| {
        (0..DIRS).try_for_each(|dir| device.write(&format!("{dir}/0.dat"), format!("{text} {dir}")))
    };
    publish()?;
    edit("good")?;
    publish()?;
    let then = jiff::Timestamp::now().to_string();
    edit("bad")?;
    publish()?;
    let mut times = Vec::new();
    for _ in 0..ROUNDS {
        let began = Instant::now();
        let preview = device.ctl_ok(["rewind", ".", "--to", &then, "--dry-run"])?;
        times.push(began.elapsed());
        ensure!(preview.contains("100 to revert"), "{preview}");
    }
    let first = row("p2p-sync", "rewind: first preview", vec![times.remove(0)]);
    Ok(vec![first, row("p2p-sync", "rewind: preview", times)])
}
