//! Measures a transfer of 300 MiB at 1 MB/s: how long a note takes meanwhile, and how much is sent after a pause.

use std::fs;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::sum;
use super::{PATIENCE, Row, Timed, pass, traffic, wait_for_all};
use crate::harness::{Binaries, DeviceOptions, Group, fill_file, wait_until};

const SIZE: u64 = 300 << 20;
/// The traffic that shows that the transfer has begun.
const BEGUN: u64 = 2 << 20;
/// How long traffic is counted after the pause. A transfer that continued would send 10 MB.
const AFTER_PAUSE: Duration = Duration::from_secs(10);

pub(super) fn rows(binaries: &Binaries, below: &Path) -> Result<Vec<Row>> {
    let mut group = Group::with_options(2, &DeviceOptions::of(binaries, below))?;
    group[0].ctl_ok(["limit", "--up", "1MB/s"])?;
    let staged = group[0].folder().with_file_name("staged");
    fill_file(&staged, SIZE, 1)?;
    let before = traffic()?;
    fs::rename(&staged, group[0].path("large.bin")).context("Moving the large file in")?;
    wait_until("the transfer to begin", PATIENCE, || {
        let sent = traffic()?.saturating_sub(before);
        Ok((sent >= BEGUN)
            .then_some(())
            .ok_or(format!("{sent} bytes were sent")))
    })?;
    let usage = |group: &Group| Ok(sum(&[group[0].usage()?, group[1].usage()?]));
    let note = Timed::of(&mut group, usage, |group| {
        group[0].write("note", [b'x'; 1024])?;
        wait_for_all("the note", [group[1].path("note")], PATIENCE)
    })?;
    let paused = Timed::of(&mut group, usage, |group| {
        group[1].ctl_ok(["pause"])?;
        pass(AFTER_PAUSE)
    })?;
    Ok(vec![
        note.row("p2p-sync", "note in a transfer", 1024, 1),
        paused.row("p2p-sync", "after a pause", 0, 0),
    ])
}
