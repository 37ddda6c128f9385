//! Bundles: the copies of many small saves in one file. A file for each would cost more than their bytes do.
//!
//! A bundle starts with a table of 64-byte slots. The first has [`MAGIC`] and the number of the others. Each of those has a hash,
//! and the offset and length of that content. Numbers are little-endian `u32`, and the rest of a slot is zero.
//!
//! To remove a copy, its slot is zeroed and made durable, and then a hole is punched over its bytes. A slot never spans two
//! sectors, so a crash leaves it whole or empty.

use std::collections::BTreeSet;
use std::io::{self, Write as _};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_platform::ext::FileExt;
use p2p_sync_platform::fs::{OFlags, evict, punch_hole};

use super::store::{NEW, Writer};
use super::table::Form;
use crate::installer::versions::chunks::damaged;
use crate::installer::versions::inventory::if_present;
use crate::vfs::Handle;

/// The format and its version.
const MAGIC: &[u8; 16] = b"p2p-sync saves 1";
const SUFFIX: &str = ".bundle";
const SLOT: usize = 64;
const WRITE_BYTES: usize = 128 << 10;
/// The maximum number of copies in a bundle. None exceeds a chunk, so the offsets fit.
pub(super) const MAX_COPIES: usize = 512;

/// The place of a copy in a bundle.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Span {
    pub(super) bundle: u64,
    at: u32,
    pub(super) len: u32,
}

/// One copy of an open bundle.
pub(super) struct BundledFile(pub(super) Handle, pub(super) Span);

pub(super) fn name(bundle: u64) -> String {
    format!("{bundle:016x}{SUFFIX}")
}

pub(super) fn parse_name(name: &[u8]) -> Option<u64> {
    u64::from_str_radix(str::from_utf8(name).ok()?.strip_suffix(SUFFIX)?, 16).ok()
}

/// Reads the slots of a bundle, including the empty ones.
pub(super) fn slots(file: &Handle, bundle: u64) -> io::Result<Vec<Option<(ContentHash, Span)>>> {
    let number = |slot: &[u8; SLOT], at: usize| u32::from_le_bytes(slot.as_chunks().0[at / 4]);
    let mut first = [0; SLOT];
    file.read_exact_at(&mut first, 0)?;
    let count = number(&first, MAGIC.len()) as usize;
    if !first.starts_with(MAGIC) || count > MAX_COPIES {
        return Err(damaged());
    }
    let mut slots = vec![[0; SLOT]; count];
    file.read_exact_at(slots.as_flattened_mut(), SLOT as u64)?;
    let read = |slot: &[u8; SLOT]| {
        let (at, len) = (number(slot, 32), number(slot, 36));
        (len > 0).then_some((ContentHash::new(*slot.first_chunk()?), Span { bundle, at, len }))
    };
    Ok(slots.iter().map(read).collect())
}

fn encode(slots: &[Option<(ContentHash, Span)>]) -> Vec<u8> {
    let mut bytes = [&MAGIC[..], &(slots.len() as u32).to_le_bytes()].concat();
    for (slot, number) in slots.iter().zip(1..) {
        bytes.resize(number * SLOT, 0);
        if let Some((content, span)) = slot {
            bytes.extend(content.as_bytes());
            bytes.extend([span.at, span.len].map(u32::to_le_bytes).as_flattened());
        }
    }
    bytes.resize((slots.len() + 1) * SLOT, 0);
    bytes
}

impl Writer<'_> {
    /// Stores up to `count` contents durably in a new bundle. `read` appends the bytes of the one with an index, and returns their
    /// verified hash, or `None` to leave it out. Fails on a file system that cannot punch holes.
    pub(super) fn write_bundle(
        &self,
        count: usize,
        mut read: impl FnMut(usize, &mut Vec<u8>) -> Option<ContentHash>,
    ) -> io::Result<()> {
        let mut id = [0; 8];
        self.dir.random(&mut id).map_err(io::Error::other)?;
        let (bundle, mut slots) = (u64::from_le_bytes(id), vec![None; count]);
        let new = name(bundle) + NEW;
        let file = self
            .dir
            .open(&new, OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL)?;
        let mut write = || -> io::Result<()> {
            punch(&file, 0, 1)?;
            let (mut buffer, mut written) = (encode(&slots), 0);
            for (index, slot) in slots.iter_mut().enumerate() {
                let start = buffer.len();
                let content = read(index, &mut buffer);
                let (at, len) = ((written + start) as u32, (buffer.len() - start) as u32);
                *slot = content.map(|content| (content, Span { bundle, at, len }));
                buffer.truncate(content.map_or(start, |_| buffer.len()));
                if buffer.len() >= WRITE_BYTES || index + 1 == count {
                    (&file).write_all(&buffer)?;
                    written += buffer.drain(..).len();
                }
            }
            slots.iter().flatten().next().ok_or(io::ErrorKind::NotFound)?;
            file.write_all_at(&encode(&slots), 0)?;
            file.sync_if_it_can()?;
            Ok(self.dir.rename(&new, &self.dir, name(bundle))?)
        };
        // The next start removes what remains.
        write().inspect_err(|_| self.dir.remove(&new).unwrap_or_default())?;
        // Copies are rarely read, and would push the user's files out of the page cache.
        let _ = file.kernel().map(|file| evict(file, 0, None));
        let mut table = self.saves.table();
        for (content, span) in slots.into_iter().flatten() {
            table.update(&content, |save| save.form = Form::Bundled(span));
        }
        drop(table);
        Ok(self.dir.sync_if_it_can()?)
    }

    /// Erases the copies that were removed from bundles, and those that are stored elsewhere too.
    pub(super) fn thin_bundles(&mut self) -> io::Result<()> {
        while let Some((bundle, removed)) = self.store.thinned.first_key_value() {
            self.thin(*bundle, removed)?;
            self.store.thinned.pop_first();
        }
        Ok(())
    }

    fn thin(&self, bundle: u64, removed: &BTreeSet<ContentHash>) -> io::Result<()> {
        let Some(file) = if_present(self.dir.open(name(bundle), OFlags::RDWR))? else {
            return Ok(());
        };
        let mut slots = match slots(&file, bundle) {
            // Nothing can be found in it again, not even by a purge.
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::InvalidData | io::ErrorKind::UnexpectedEof
                ) =>
            {
                Vec::new()
            }
            slots => slots?,
        };
        let table = self.saves.table();
        for slot in &mut slots {
            slot.take_if(|(content, span)| {
                let form = table.get(content).map(|save| save.form);
                removed.contains(content)
                    || form.is_some_and(|it| it.is_stored() && it != Form::Bundled(*span))
            });
        }
        drop(table);
        if slots.iter().all(Option::is_none) {
            return Ok(self.dir.remove(name(bundle))?);
        }
        let head = encode(&slots);
        file.write_all_at(&head, 0)?;
        file.sync_if_it_can()?;
        let size = file.stat()?.size;
        let kept = slots
            .iter()
            .flatten()
            .map(|(_, span)| (size.min(span.at.into()), span.len.into()));
        let mut end = head.len() as u64;
        for (at, len) in kept.chain([(size, 0_u64)]) {
            if at > end {
                // The folder may have been copied to another file system.
                punch(&file, end, at - end)
                    .or_else(|_| file.write_all_at(&vec![0; (at - end) as usize], end))?;
            }
            end = end.max(at + len);
        }
        Ok(file.sync_if_it_can()?)
    }
}

fn punch(file: &Handle, at: u64, len: u64) -> io::Result<()> {
    Ok(punch_hole(
        file.kernel().ok_or(io::ErrorKind::Unsupported)?,
        at,
        len,
    )?)
}

impl FileExt for BundledFile {
    fn read_at(&self, buffer: &mut [u8], at: u64) -> io::Result<usize> {
        let Self(file, span) = self;
        let at = at.min(span.len.into());
        let count = buffer.len().min((u64::from(span.len) - at) as usize);
        file.read_at(&mut buffer[..count], u64::from(span.at) + at)
    }

    fn write_at(&self, _: &[u8], _: u64) -> io::Result<usize> {
        Err(io::ErrorKind::Unsupported.into())
    }
}
