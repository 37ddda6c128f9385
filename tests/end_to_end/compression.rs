//! Compression of small files, chunks and deltas on a slow link.

use std::fmt::Write as _;

use anyhow::{Result, ensure};
use p2p_sync_tests::harness::Group;

use crate::settle_as_left;

fn text(lines: std::ops::Range<u32>) -> String {
    lines.fold(String::new(), |mut text, line| {
        let _ = writeln!(
            text,
            "{line} GET /index.html HTTP/1.1 200 Mozilla/5.0 (X11; Linux x86_64)"
        );
        text
    })
}

#[test]
fn text_takes_a_fraction_of_its_size_on_the_wire() -> Result<()> {
    let group = Group::of(2)?;
    group[0].ctl_ok(["limit", "--up", "1MB/s"])?;
    let small = (0..50).map(|n| (format!("small{n}"), text(n * 100..n * 100 + 100)));
    let large = vec![("log".to_owned(), text(0..50_000))];
    let mut edited = text(0..50_000);
    edited.insert_str(1_000, &text(60_000..68_000));
    let delta = (vec![("log".to_owned(), edited)], text(60_000..68_000).len());
    let mut before = 0;
    for (files, new_bytes) in [
        (small.collect(), text(0..5_000).len()),
        (large, text(0..50_000).len()),
        delta,
    ] {
        for (name, text) in &files {
            let outside = group[0].folder().with_file_name("incoming");
            std::fs::write(&outside, text)?;
            std::fs::rename(outside, group[0].path(name))?;
        }
        settle_as_left(&group, 0)?;
        let received = group[1].status()?.0["bytes_in"].as_u64().unwrap_or_default();
        let wire = received - std::mem::replace(&mut before, received);
        ensure!(
            wire > 0 && wire < new_bytes as u64 / 4,
            "{wire} bytes for {new_bytes}"
        );
    }
    Ok(())
}

#[test]
fn an_edit_under_a_temporary_name_is_sent_as_a_delta() -> Result<()> {
    let group = Group::of(2)?;
    let mut bytes = vec![0; 8 << 20];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    let save = |name: &str, bytes: &[u8]| -> Result<u64> {
        let outside = group[0].folder().with_file_name("incoming");
        std::fs::write(&outside, bytes)?;
        std::fs::rename(outside, group[0].path(name))?;
        settle_as_left(&group, 0)?;
        Ok(group[1].status()?.0["bytes_in"].as_u64().unwrap_or_default())
    };
    let mut before = save("disk.img", &bytes)?;
    ensure!(before >= bytes.len() as u64, "{before}");
    for (number, name) in ["disk.img.tmp", ".disk.img.Xk3a9Z", "tmpq8w7e"]
        .into_iter()
        .enumerate()
    {
        bytes[number * (3 << 20)] ^= 1;
        // The other device has the whole file before its rename.
        let received = save(name, &bytes)?;
        ensure!(
            std::fs::read(group[1].path(name))? == bytes,
            "{name} was not synced"
        );
        let wire = received - std::mem::replace(&mut before, received);
        ensure!(wire < 256 << 10, "{wire} bytes for {name}");
        std::fs::rename(group[0].path(name), group[0].path("disk.img"))?;
        settle_as_left(&group, 0)?;
    }
    Ok(())
}
