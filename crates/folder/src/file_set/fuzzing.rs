//! Properties that hold for any SQLite write-ahead log (`fuzz/corpus/wal`).

use std::fs::{self, File};
use std::path::Path;

use p2p_sync_core::rel_path::RelPath;

use super::wal::{HEADER, Wal};
use crate::vfs::{Handle, Root};

const FRAME_HEADER: usize = 24;
const MAX_PAGE: usize = 65_536;
const DATABASE: [u8; 1024] = [0xdb; 1024];

/// Applies a log to a database in the empty directory `dir`: as it is, and with valid salts and checksums.
///
/// # Panics
/// If a property does not hold.
pub fn check(dir: &Path, log: &[u8]) {
    apply(dir, "raw", log);
    if log.len() < HEADER {
        return;
    }
    let page = word(log, 8).min(MAX_PAGE);
    if let Some(database) = apply(dir, "valid", &with_valid_checksums(log, page)) {
        assert_eq!(database, expected(log, page));
    }
}

/// Returns the resulting database; `None` if the log is rejected.
fn apply(dir: &Path, name: &str, log: &[u8]) -> Option<Vec<u8>> {
    fs::write(dir.join(format!("{name}-wal")), log).expect("a writable directory");
    let root = Root::open(dir).expect("a directory");
    let wal = Wal::open(&root, &RelPath::parse(name).expect("a valid name")).expect("a readable log")?;
    let path = dir.join(name);
    fs::write(&path, DATABASE).expect("a writable directory");
    let file = File::options().write(true).open(&path).expect("a writable file");
    let is_applied = wal.apply(&Handle::from(file)).is_ok();
    let database = fs::read(&path).expect("a readable file");
    assert!(database.len() <= DATABASE.len() + log.len() + MAX_PAGE);
    assert!(is_applied || database == DATABASE);
    is_applied.then_some(database)
}

/// A model of a checkpoint: writes the frames in order, up to the last commit.
fn expected(log: &[u8], page: usize) -> Vec<u8> {
    let frames = log[HEADER..].chunks_exact(FRAME_HEADER + page);
    let frames: Vec<&[u8]> = frames.take_while(|frame| word(frame, 0) != 0).collect();
    let mut database = DATABASE.to_vec();
    if let Some(last) = frames.iter().rposition(|frame| word(frame, 4) != 0) {
        database.resize(word(frames[last], 4) * page, 0);
        for frame in &frames[..=last] {
            if let Some(target) = database.chunks_exact_mut(page).nth(word(frame, 0) - 1) {
                target.copy_from_slice(&frame[FRAME_HEADER..]);
            }
        }
    }
    database
}

fn with_valid_checksums(log: &[u8], page: usize) -> Vec<u8> {
    let mut sum = [0_u32; 2];
    let mut add = |bytes: &[u8]| {
        for (index, four) in bytes.as_chunks::<4>().0.iter().enumerate() {
            let value = if log[3] & 1 == 1 {
                u32::from_be_bytes(*four)
            } else {
                u32::from_le_bytes(*four)
            };
            sum[index % 2] = sum[0].wrapping_add(sum[1]).wrapping_add(value);
        }
        sum.map(u32::to_be_bytes).concat()
    };
    let mut valid = log.to_vec();
    valid[24..HEADER].copy_from_slice(&add(&log[..24]));
    for frame in valid[HEADER..].chunks_exact_mut(FRAME_HEADER + page) {
        add(&frame[..8]);
        let checksum = add(&frame[FRAME_HEADER..]);
        frame[8..16].copy_from_slice(&log[16..24]);
        frame[16..FRAME_HEADER].copy_from_slice(&checksum);
    }
    valid
}

fn word(bytes: &[u8], at: usize) -> usize {
    u32::from_be_bytes(std::array::from_fn(|index| bytes[at + index])) as usize
}

#[test]
fn the_corpus_and_its_mutations_pass() {
    crate::fuzz_replay::run("wal", 200, |log| check(tempfile::tempdir().unwrap().path(), log));
}
