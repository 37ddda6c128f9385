//! Measures the time to distribute one new file to several devices, and how much its author uploads.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use super::report::Row;
use super::{PATIENCE, wait_for_all};
use crate::harness::{Binaries, Device, DeviceOptions, Group, fill_file, wait_until};

/// Measures a file of so many bytes for one other device, and for four. On one machine the processors decide that, so once
/// more with a limit on what each device sends, which stands for its line.
pub(super) fn rows(binaries: &Binaries, below: &Path, bytes: u64) -> Result<Vec<Row>> {
    let works = [
        (1, None, "for one other"),
        (4, None, "for four others"),
        (1, Some("40MB/s"), "for one, 40 MB/s"),
        (4, Some("40MB/s"), "for four, 40 MB/s"),
    ];
    let rows = works.map(|(others, limit, work)| row(binaries, below, bytes, others, limit, work));
    rows.into_iter().collect()
}

fn row(
    binaries: &Binaries,
    below: &Path,
    bytes: u64,
    others: usize,
    limit: Option<&str>,
    work: &str,
) -> Result<Row> {
    let options = DeviceOptions::of(binaries, below);
    let group = Group::with_options(others + 1, &options)?;
    for device in &group.devices {
        if let Some(limit) = limit {
            device.ctl_ok(["limit", "--up", limit])?;
        }
        wait_until("the other devices", PATIENCE, || {
            let connected = device.status()?.connected();
            let are_all = connected == others as u64;
            Ok(are_all
                .then_some(())
                .ok_or_else(|| format!("{connected} are connected")))
        })?;
    }
    let author = &group[0];
    let staged = author.folder().with_file_name("staged");
    fill_file(&staged, bytes, 1)?;
    let sent_before = sent(author)?;
    let began = Instant::now();
    fs::rename(&staged, author.path("large.bin")).context("Moving the large file in")?;
    let targets = group.devices.iter().map(|device| device.path("large.bin"));
    wait_for_all("the large file", targets, PATIENCE)?;
    let wall = began.elapsed();
    Ok(Row {
        program: "p2p-sync".to_owned(),
        work: work.to_owned(),
        bytes,
        files: 1,
        wall,
        cpu: Duration::ZERO,
        rss_peak_bytes: 0,
        figures: Vec::new(),
        rss_after: Vec::new(),
        traffic_bytes: Some(sent(author)? - sent_before),
        latency: None,
    })
}

/// Returns the bytes of contents that a device has sent.
fn sent(device: &Device) -> Result<u64> {
    let sent = device.status()?.0["bytes_out"].as_u64();
    sent.context("The status does not say how much was sent")
}
