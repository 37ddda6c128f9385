//! Measures a transfer of 300 MiB at 1 MB/s: how long a note takes meanwhile, and how much is sent after a pause.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::Contender;
use super::{PATIENCE, Row, pass, timed, traffic, wait_for_all};
use crate::harness::{fill_file, wait_until};

const SIZE: u64 = 300 << 20;
/// The traffic that shows that the transfer has begun.
const BEGUN: u64 = 2 << 20;
/// How long traffic is counted after the pause. A transfer that continued would send 10 MB.
const AFTER_PAUSE: Duration = Duration::from_secs(10);

/// Starts the transfer, and returns once it is under way.
fn begin(contender: &dyn Contender, folders: &[PathBuf; 2]) -> Result<()> {
    contender.limit_upload()?;
    let staged = contender.staging().join("large");
    fill_file(&staged, SIZE, 1)?;
    let before = traffic()?;
    fs::rename(&staged, folders[0].join("large.bin")).context("Moving the large file in")?;
    wait_until("the transfer to begin", PATIENCE, || {
        let sent = traffic()?.saturating_sub(before);
        Ok((sent >= BEGUN)
            .then_some(())
            .ok_or(format!("{sent} bytes were sent")))
    })
}

pub(super) fn note(contender: &mut dyn Contender, folders: &[PathBuf; 2]) -> Result<Row> {
    begin(contender, folders)?;
    let note = timed(contender, |_| {
        fs::write(folders[0].join("notes"), [b'x'; 1024]).context("Saving the note")?;
        wait_for_all("the note", [folders[1].join("notes")], PATIENCE)
    })?;
    Ok(note.row(contender.name(), "note in a transfer", 1024, 1))
}

pub(super) fn pause(contender: &mut dyn Contender, folders: &[PathBuf; 2]) -> Result<Row> {
    begin(contender, folders)?;
    let paused = timed(contender, |contender| {
        contender.pause()?;
        pass(AFTER_PAUSE)
    })?;
    Ok(paused.row(contender.name(), "after a pause", 0, 0))
}
