//! Makes the daemons' wall clocks jump by hours and years. libfaketime reads the offset from a file in the
//! daemon's home; monotonic clocks are unaffected.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result};

use super::known::Known;
use crate::harness::{Device, Random};

/// Below the daemon's home, where it is started.
const FILE: &str = "clock";
/// As libfaketime writes how far a clock is off.
const OFFSETS: [&str; 7] = ["+0d", "+0d", "+40s", "-40s", "+5h", "-3650d", "+3650d"];

/// Returns the variables with which a daemon has such a clock.
pub(super) fn variables(library: &Path) -> Vec<String> {
    let preload = format!("LD_PRELOAD={}", library.display());
    let file = format!("FAKETIME_TIMESTAMP_FILE={FILE}");
    let others = [
        "FAKETIME_NO_CACHE=1",
        "FAKETIME_DONT_FAKE_MONOTONIC=1",
        "DONT_FAKE_MONOTONIC=1",
        "NO_FAKE_STAT=1",
    ];
    let others = others.into_iter().map(str::to_owned);
    [preload, file].into_iter().chain(others).collect()
}

/// Sets a device's clock to another time.
pub(super) fn leap(device: &Device, known: &Known, random: &mut Random) -> Result<()> {
    let offset = OFFSETS[random.below(OFFSETS.len() as u64) as usize];
    known.note(&device.name, &format!("has its clock at {offset}"));
    let home = device.state().with_file_name("home");
    // As a whole, since it is read at any time.
    let new = home.join("clock.new");
    fs::write(&new, offset).context("Setting a clock")?;
    fs::rename(&new, home.join(FILE)).context("Setting a clock")
}
