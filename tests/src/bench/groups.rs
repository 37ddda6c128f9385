//! Measures what a group costs: one edit, idling, and a join after many saves.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::Result;

use super::contender::{Contender, sum};
use super::{PATIENCE, Row, Scale, Timed, pass};
use crate::harness::{Binaries, Device, DeviceOptions, Group, Random, Usage, wait_until};

/// An edit is measured until its automatic lock has ended, which is a further event.
const EDIT: Duration = Duration::from_secs(50);
/// The time that the programs get to become idle.
const CALMING: Duration = Duration::from_secs(90);

/// Measures the forming of a fully connected group, one 1 KiB edit in it, and then the idle group.
pub(super) fn edit_and_idle(
    binaries: &Binaries,
    below: &Path,
    size: usize,
    scale: Scale,
) -> Result<Vec<Row>> {
    let mut group = Group::with_options(1, &DeviceOptions::of(binaries, below))?;
    let usages = |group: &Group| {
        group
            .devices
            .iter()
            .map(Device::usage)
            .collect::<Result<Vec<_>>>()
    };
    let total = |group: &Group| Ok(sum(&usages(group)?));
    let formed = Timed::of(&mut group, total, |group| form(group, binaries, below, size))?;
    save(&group, 1)?;
    pass(CALMING)?;
    let edit = Timed::of(&mut group, total, |group| {
        save(group, 2).and_then(|()| pass(EDIT))
    })?;
    Ok(vec![
        formed.row("p2p-sync", &format!("form, {size} devices"), 0, 0),
        edit.row("p2p-sync", &format!("edit, {size} devices"), 1024, 1),
        idle("p2p-sync", &format!("idle, {size} devices"), scale, || {
            usages(&group)
        })?,
    ])
}

/// Adds devices one by one, and waits until each is connected to every other.
fn form(group: &mut Group, binaries: &Binaries, below: &Path, size: usize) -> Result<()> {
    for number in 1..size {
        let mut device = Device::with_options(&format!("d{number}"), DeviceOptions::of(binaries, below))?;
        device.start()?;
        group.add(device)?;
    }
    for device in &group.devices {
        wait_until("all devices to connect", PATIENCE, || {
            let connected = device.status()?.connected();
            let is_all = connected + 1 == size as u64;
            Ok(is_all.then_some(()).ok_or(format!("{connected} are connected")))
        })?;
    }
    Ok(())
}

/// Saves 1 KiB on the last device, and waits until all have it.
fn save(group: &Group, seed: u64) -> Result<()> {
    let mut bytes = vec![0; 1024];
    Random::new(seed).fill(&mut bytes);
    group[group.devices.len() - 1].write("note", &bytes)?;
    wait_until("the note", PATIENCE, || {
        let mut devices = group.devices.iter();
        let lacking = devices.find(|device| !fs::read(device.path("note")).is_ok_and(|read| read == bytes));
        Ok(lacking.map_or(Ok(()), |device| Err(format!("{} lacks it", device.name))))
    })
}

pub(super) fn idle_pair(contender: &impl Contender, scale: Scale) -> Result<Row> {
    pass(CALMING)?;
    idle(contender.name(), "idle, 2 devices", scale, || {
        Ok(contender.usages()?.to_vec())
    })
}

pub(super) fn idle_alone(binaries: &Binaries, below: &Path, scale: Scale) -> Result<Row> {
    let group = Group::with_options(1, &DeviceOptions::of(binaries, below))?;
    pass(CALMING)?;
    idle("p2p-sync", "idle, alone", scale, || Ok(vec![group[0].usage()?]))
}

/// Measures idle devices. Each byte on loopback counts for its sender and for its receiver.
fn idle(program: &str, work: &str, scale: Scale, usages: impl Fn() -> Result<Vec<Usage>>) -> Result<Row> {
    let before = usages()?;
    let timed = Timed::of(&mut (), |()| Ok(sum(&usages()?)), |()| pass(scale.idle))?;
    let wakeups = sum(&usages()?).wakeups.saturating_sub(sum(&before).wakeups);
    let device_seconds = timed.wall.as_secs_f64() * before.len() as f64;
    let mebibytes = 2.0 * timed.traffic_bytes as f64 / f64::from(1 << 20);
    let mut row = timed.row(program, work, 0, 0);
    row.figures = vec![
        ("mib_per_hour_each", mebibytes * 3600.0 / device_seconds),
        ("wakeups_per_s_each", wakeups as f64 / device_seconds),
    ];
    Ok(row)
}

/// Measures the device that joins after a tenth of the saves of one file, and after all of them. Each save has its own lock.
pub(super) fn joins(binaries: &Binaries, below: &Path, scale: Scale) -> Result<Vec<Row>> {
    let options = DeviceOptions::of(binaries, below);
    let group = Group::with_options(1, &options)?;
    let (founder, mut rows) = (&group[0], Vec::new());
    for number in 1..=scale.saves {
        founder.ctl_ok(["lock", "note"])?;
        founder.write("note", format!("save {number}"))?;
        founder.ctl_ok(["unlock", "note"])?;
        if number != scale.saves / 10 && number != scale.saves {
            continue;
        }
        let mut joiner = Device::with_options(&format!("d{number}"), options.clone())?;
        joiner.start()?;
        let timed = Timed::of(&mut joiner, Device::usage, |joiner| {
            joiner.join(&founder.invite()?)?;
            joiner.wait_in_sync()
        })?;
        let mut row = timed.row("p2p-sync", &format!("join, {number} saves"), 0, 1);
        row.figures = vec![("events", joiner.count_events()? as f64)];
        rows.push(row);
    }
    Ok(rows)
}
