//! Measures the web UI's file browser in a directory of 50,000 files.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::Row;
use super::locks::row;
use crate::harness::{Binaries, Device, DeviceOptions};

const FILES: usize = 50_000;
const ROUNDS: usize = 20;

/// Each view's name, its query, and a file that it must show.
const VIEWS: [(&str, &str, &str); 5] = [
    ("web: open", "", "IMG_1.txt"),
    ("web: last page", "&skip=49900", "IMG_49999.txt"),
    ("web: sort by date", "&sort=-modified", "IMG_"),
    ("web: search", "&q=4711", "IMG_14711.txt"),
    ("web: search all", "&q=img", "IMG_1.txt"),
];

pub(super) fn rows(binaries: &Binaries, below: &Path) -> Result<Vec<Row>> {
    let mut device = Device::with_options("first", DeviceOptions::of(binaries, below))?;
    let dir = device.path("large");
    fs::create_dir_all(&dir).context("Creating the directory")?;
    for number in 0..FILES {
        fs::write(dir.join(format!("IMG_{number}.txt")), number.to_string()).context("Writing a file")?;
    }
    device.start()?;
    device.ctl_ok(["wait", "--for", "in-sync", "--timeout", "10m"])?;
    let url = device.ctl_ok(["open", "--print"])?;
    let url = url.trim().trim_start_matches("http://");
    let (host, path) = url.split_at(url.find('/').context("The link has no path")?);
    let signed_in = get(host, "", path)?;
    let cookie = signed_in
        .lines()
        .find_map(|line| line.strip_prefix("set-cookie: "));
    let cookie = cookie
        .and_then(|line| line.split(';').next())
        .context("No session")?;
    let measure = |(name, query, shown): (&str, &str, &str)| {
        let (mut times, before) = (Vec::new(), device.usage()?);
        for _ in 0..ROUNDS {
            let began = Instant::now();
            let page = get(host, cookie, &format!("/files?path=large{query}"))?;
            times.push(began.elapsed());
            ensure!(page.contains(shown) && page.contains("Synced"), "{name}: {page}");
        }
        let after = device.usage()?;
        Ok(Row {
            cpu: after.cpu.saturating_sub(before.cpu),
            rss_peak_bytes: after.rss_peak_bytes,
            ..row("p2p-sync", name, times)
        })
    };
    VIEWS.into_iter().map(measure).collect()
}

fn get(host: &str, cookie: &str, path: &str) -> Result<String> {
    let request =
        format!("GET {path} HTTP/1.1\r\nHost: {host}\r\nCookie: {cookie}\r\nConnection: close\r\n\r\n");
    let mut stream = TcpStream::connect(host)?;
    stream.write_all(request.as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response)?;
    Ok(response)
}
