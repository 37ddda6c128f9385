//! Measures lock latency, and the delay that an automatic lock adds to an edit.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::report::Row;
use super::{PATIENCE, pause, percentiles};
use crate::harness::{Binaries, Device, DeviceOptions, Group, Random, wait_closely};

/// Measures all of it, `rounds` times each.
pub(super) fn rows(binaries: &Binaries, below: &Path, rounds: usize) -> Result<Vec<Row>> {
    let mut rows = Vec::new();
    for voters in [1, 3] {
        let group = group(binaries, below, 3, rounds, &[])?;
        if voters == 3 {
            let names = group.devices.iter().map(|device| device.name.as_str());
            group[0].ctl_ok(["voters", "set"].into_iter().chain(names))?;
        }
        let name = if voters == 1 {
            "lock, one voter"
        } else {
            "lock, 3 voters"
        };
        rows.push(row("p2p-sync", name, asking(&group, rounds)?));
    }
    for (program, env) in [
        ("p2p-sync", "P2P_SYNC_LOCK__AUTOMATIC=false"),
        ("locks saves", "P2P_SYNC_LOCK__AUTOMATIC=true"),
    ] {
        let group = group(binaries, below, 2, rounds, &["env", env])?;
        rows.push(row(
            program,
            "edit to visible",
            editing(&group[1], &group[0], rounds)?,
        ));
    }
    let group = group(
        binaries,
        below,
        3,
        rounds,
        &["env", "P2P_SYNC_LOCK__AUTOMATIC=true"],
    )?;
    group[1].connect(&group[2])?;
    group.settle()?;
    group[0].hold()?;
    let times = editing(&group[1], &group[2], rounds)?;
    group[0].let_go()?;
    rows.push(row("locks saves", "edit, voter asleep", times));
    Ok(rows)
}

fn group(binaries: &Binaries, below: &Path, count: usize, rounds: usize, wrapper: &[&str]) -> Result<Group> {
    let options = DeviceOptions {
        binaries: Some(binaries.clone()),
        below: Some(below.to_owned()),
        wrapper: wrapper.iter().map(|&word| word.to_owned()).collect(),
        ..DeviceOptions::default()
    };
    let group = Group::with_options(count, &options)?;
    for number in 0..rounds {
        group[0].write(&name(number), "first")?;
    }
    group.settle()?;
    Ok(group)
}

fn name(number: usize) -> String {
    format!("plan-{number}")
}

/// How long `syncctl lock` takes on a device that did not found the group, its own start included.
fn asking(group: &Group, rounds: usize) -> Result<Vec<Duration>> {
    let user = &group[1];
    let (mut times, mut random) = (Vec::new(), Random::new(5));
    for number in 0..rounds {
        // Of too many events at a time some are fetched later.
        pause(&mut random)?;
        let name = name(number);
        let began = Instant::now();
        user.ctl_ok(["lock", &name])?;
        times.push(began.elapsed());
        user.ctl_ok(["unlock", &name])?;
    }
    Ok(times)
}

/// How long an edit of a file takes to the other device's folder.
fn editing(from: &Device, to: &Device, rounds: usize) -> Result<Vec<Duration>> {
    let (mut times, mut random) = (Vec::new(), Random::new(4));
    // Another file each time: one that is saved again and again has to wait.
    for number in 0..rounds {
        pause(&mut random)?;
        let (name, text) = (name(number), format!("edit {number}"));
        let target = to.path(&name);
        let began = Instant::now();
        from.write(&name, &text)?;
        wait_closely("an edit", PATIENCE, || {
            Ok(fs::read_to_string(&target).context("Reading an edit")? == text)
        })?;
        times.push(began.elapsed());
    }
    Ok(times)
}

pub(super) fn row(program: &str, work: &str, times: Vec<Duration>) -> Row {
    let row = Row {
        program: program.to_owned(),
        work: work.to_owned(),
        bytes: 0,
        files: times.len(),
        wall: times.iter().sum(),
        cpu: Duration::ZERO,
        rss_peak_bytes: 0,
        figures: Vec::new(),
        rss_after: Vec::new(),
        traffic_bytes: None,
        latency: None,
    };
    Row {
        latency: Some(percentiles(times)),
        ..row
    }
}
