//! Measures the traffic and time for changes to a large file.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};

use super::contender::Contender;
use super::{PATIENCE, Row, pass, timed, verify};
use crate::harness::{Random, fill_file, wait_evenly};

/// Bytes of the file.
const SIZE: u64 = 256 << 20;

/// How a file is changed.
enum Edit {
    /// By writing to it.
    InPlace(fn(&mut File) -> io::Result<()>),
    /// As editors save: a new file takes the place of the old one. Writing that is not timed.
    Anew(fn(&mut Vec<u8>)),
}

/// The edits, by their names in the report.
const EDITS: [(&str, Edit); 4] = [
    (
        "1 byte changed",
        Edit::InPlace(|file| file.write_all_at(b"x", SIZE / 3)),
    ),
    (
        "1 MiB appended",
        Edit::InPlace(|file| file.write_all_at(&random_bytes(99, 1 << 20), SIZE)),
    ),
    ("1 byte in front", Edit::Anew(|bytes| bytes.insert(0, b'x'))),
    (
        "10 x 100 inserted",
        Edit::Anew(|bytes| {
            for number in 0..10 {
                let at = bytes.len() / 10 * number + 12_345;
                bytes.splice(at..at, random_bytes(5 + number as u64, 100));
            }
        }),
    ),
];

/// Edits a file that both sides have, in several ways, and waits each time until the other side has it, too.
pub(super) fn rows(contender: &mut dyn Contender, folders: &[PathBuf; 2]) -> Result<Vec<Row>> {
    let files = folders.each_ref().map(|folder| folder.join("changing.bin"));
    let staged = contender.staging().join("changing");
    fill_file(&staged, SIZE, 4)?;
    fs::rename(&staged, &files[0]).context("Moving the file in")?;
    contender.push()?;
    wait_equal(&files)?;
    let mut rows = Vec::new();
    for (name, edit) in EDITS {
        // rsync takes a file of the same length and the same second for unchanged.
        pass(Duration::from_secs(1))?;
        if let Edit::Anew(edit) = edit {
            let mut bytes = fs::read(&files[0])?;
            edit(&mut bytes);
            fs::write(&staged, bytes)?;
        }
        let timed = timed(contender, |contender| {
            let edited = match edit {
                Edit::InPlace(edit) => edit(&mut File::options().write(true).open(&files[0])?),
                Edit::Anew(_) => fs::rename(&staged, &files[0]),
            };
            edited.context(name)?;
            contender.push()?;
            wait_equal(&files)
        })?;
        verify(folders, contender.keeps_exact_times())?;
        rows.push(timed.row(contender.name(), name, fs::metadata(&files[0])?.len(), 1));
    }
    Ok(rows)
}

fn random_bytes(seed: u64, len: usize) -> Vec<u8> {
    let mut bytes = vec![0; len];
    Random::new(seed).fill(&mut bytes);
    bytes
}

/// All programs here set a file's time before they put it in its place.
fn wait_equal(files: &[PathBuf; 2]) -> Result<()> {
    wait_evenly("the changed file", PATIENCE, || {
        let [here, there] = files.each_ref().map(|file| {
            let meta = fs::metadata(file);
            meta.and_then(|meta| Ok((meta.len(), meta.modified()?)))
        });
        Ok(match (here, there) {
            (Ok(here), Ok(there)) if here == there => Ok(()),
            (_, there) => Err(format!("{there:?}")),
        })
    })
}
