//! The bytes read and the SQL statements per file, for a first sync and for a directory's rename.

use std::fs;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use p2p_sync_tests::harness::{Device, DeviceOptions, Group, PATIENCE, fill_file, wait_closely, wait_until};

const FILES: u64 = 1_000;
const FILE_BYTES: u64 = 50_000;

/// Returns the bytes that the daemon has read, including those of its database, as a multiple of the files' size.
fn times_read(device: &Device) -> Result<f64> {
    let io = fs::read_to_string(format!("/proc/{}/io", device.pid()?))?;
    let bytes = io.lines().find_map(|line| line.strip_prefix("rchar: "));
    Ok(bytes.context("No rchar")?.parse::<f64>()? / (FILES * FILE_BYTES) as f64)
}

/// Stops the daemon, and returns the statements of its run per file.
fn statements(device: &mut Device) -> Result<f64> {
    device.stop()?;
    let log = fs::read_to_string(device.log_path())?;
    let (_, rest) = log
        .rsplit_once("statements=")
        .context("The store was not closed")?;
    let count: f64 = rest.split_whitespace().next().unwrap_or_default().parse()?;
    Ok(count / FILES as f64)
}

/// Waits for the directory, and checks the times read and the statements of the author and the receiver.
fn check(group: &mut Group, dir: &str, limits: [(f64, f64); 2]) -> Result<()> {
    wait_until(dir, PATIENCE, || {
        let count = fs::read_dir(group[1].path(dir)).map_or(0, Iterator::count);
        Ok((count as u64 == FILES)
            .then_some(())
            .ok_or(format!("{count} files")))
    })?;
    group.settle()?;
    for (device, limit) in group.devices.iter_mut().zip(limits) {
        let cost = (times_read(device)?, statements(device)?);
        ensure!(
            cost.0 <= limit.0 && cost.1 <= limit.1,
            "{dir} on {}: {cost:?} exceeds {limit:?}",
            device.name
        );
    }
    Ok(())
}

#[test]
fn a_first_sync_and_a_rename_have_a_bounded_cost_per_file() -> Result<()> {
    let options = DeviceOptions {
        log: Some("info,p2p_sync_daemon_store=debug".to_owned()),
        ..DeviceOptions::default()
    };
    let mut group = Group::with_options(2, &options)?;
    let outside = group[0].folder().with_file_name("incoming");
    fs::create_dir(&outside)?;
    for number in 0..FILES {
        fill_file(&outside.join(number.to_string()), FILE_BYTES, number)?;
    }
    // A file that changed within the last tick of the clock is read twice.
    let written = Instant::now();
    wait_closely("the next tick", PATIENCE, || {
        Ok(written.elapsed() > Duration::from_millis(100))
    })?;
    fs::rename(outside, group[0].path("first"))?;
    // The author reads each file to hash it, to keep a copy, and to send it.
    check(&mut group, "first", [(3.5, 16.0), (0.5, 13.0)])?;

    group.devices.iter_mut().try_for_each(Device::start)?;
    group.settle()?;
    fs::rename(group[0].path("first"), group[0].path("renamed"))?;
    check(&mut group, "renamed", [(0.5, 30.0), (0.5, 26.0)])
}
