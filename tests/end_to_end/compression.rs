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
