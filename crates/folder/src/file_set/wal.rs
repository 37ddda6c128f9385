//! Reads the commits in a SQLite write-ahead log (<https://sqlite.org/fileformat.html#the_write_ahead_log>).
//!
//! The SQLite library cannot be used on a user's database: it takes locks that make the user's program fail, creates files
//! beside the database, and follows symbolic links.

use std::collections::BTreeMap;
use std::io;

use p2p_sync_core::file_set::sqlite::Sidecar;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_platform::ext::FileExt as _;

use super::open_sidecar;
use crate::vfs::{Handle, Root};

/// Magic, version, page size, checkpoint number, two salts and two checksums, four bytes each.
pub(crate) const HEADER: usize = 32;
/// Page number, database size in pages (0 unless the frame commits), two salts and two checksums.
const FRAME_HEADER: usize = 24;
const MAX_PAGE: u32 = 65_536;

/// A log with a valid header.
#[derive(Debug)]
pub(crate) struct Wal {
    pub(super) file: Handle,
    /// Changes whenever SQLite restarts the log. Until then, committed frames are immutable.
    pub(super) header: [u8; HEADER],
}

impl Wal {
    /// Opens the log of a database; `None` if there is none, or SQLite would treat it as empty.
    pub(crate) fn open(root: &Root, database: &RelPath) -> io::Result<Option<Self>> {
        let Some(file) = open_sidecar(root, database, Sidecar::Wal)? else {
            return Ok(None);
        };
        let mut header = [0; HEADER];
        if !read_whole(&file, &mut header, 0)? || !Sidecar::Wal.has_magic(&header) {
            return Ok(None);
        }
        let wal = Self { file, header };
        let page = word(&header, 8);
        let is_valid = page.is_power_of_two()
            && (512..=MAX_PAGE).contains(&page)
            && wal.checksum((0, 0), &header[..24]) == (word(&header, 24), word(&header, 28));
        Ok(is_valid.then_some(wal))
    }

    /// Writes all committed pages to a database file, as a checkpoint does. Repeating it after a crash gives the same result.
    pub(crate) fn apply(&self, database: &Handle) -> io::Result<()> {
        let page_size = word(&self.header, 8);
        let (offsets, pages) = self.commits()?;
        if pages == 0 {
            return Ok(());
        }
        let size = u64::from(pages) * u64::from(page_size);
        if size > database.stat()?.size + self.file.stat()?.size + u64::from(MAX_PAGE) {
            return Err(io::Error::other(
                "its write-ahead log belongs to a larger database",
            ));
        }
        let mut page = vec![0; page_size as usize];
        for (number, at) in offsets.range(..=pages) {
            self.file.read_exact_at(&mut page, *at)?;
            database.write_all_at(&page, u64::from(number - 1) * u64::from(page_size))?;
        }
        Ok(database.truncate(size)?)
    }

    /// Returns the offset of the newest committed copy of each page, and the database's size in pages (0 without a commit).
    fn commits(&self) -> io::Result<(BTreeMap<u32, u64>, u32)> {
        let mut frame = vec![0; FRAME_HEADER + word(&self.header, 8) as usize];
        let mut sum = (word(&self.header, 24), word(&self.header, 28));
        let (mut committed, mut uncommitted, mut pages) = (BTreeMap::new(), Vec::new(), 0);
        for at in (HEADER as u64..self.file.stat()?.size).step_by(frame.len()) {
            if !read_whole(&self.file, &mut frame, at)? || frame[8..16] != self.header[16..24] {
                break;
            }
            sum = self.checksum(self.checksum(sum, &frame[..8]), &frame[FRAME_HEADER..]);
            if word(&frame, 0) == 0 || sum != (word(&frame, 16), word(&frame, 20)) {
                break;
            }
            uncommitted.push((word(&frame, 0), at + FRAME_HEADER as u64));
            if word(&frame, 4) != 0 {
                pages = word(&frame, 4);
                committed.extend(uncommitted.drain(..));
            }
        }
        Ok((committed, pages))
    }

    fn checksum(&self, start: (u32, u32), bytes: &[u8]) -> (u32, u32) {
        let is_big_endian = self.header[3] & 1 == 1;
        let ordered = |word: u32| if is_big_endian { word } else { word.swap_bytes() };
        bytes
            .as_chunks::<8>()
            .0
            .iter()
            .fold(start, |(first, second), pair| {
                let first = first.wrapping_add(ordered(word(pair, 0))).wrapping_add(second);
                (
                    first,
                    second.wrapping_add(ordered(word(pair, 4))).wrapping_add(first),
                )
            })
    }
}

const fn word(bytes: &[u8], at: usize) -> u32 {
    u32::from_be_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]])
}

/// Fills a buffer; returns `false` if the file ends first.
fn read_whole(file: &Handle, buffer: &mut [u8], at: u64) -> io::Result<bool> {
    match file.read_exact_at(buffer, at) {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(false),
        other => other.map(|()| true),
    }
}
