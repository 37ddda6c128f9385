//! Decodes a table. Its indexes are skipped, since every record is read.

use data_encoding::HEXLOWER;
use miniz_oxide::inflate::TINFLStatus;
use miniz_oxide::inflate::core::inflate_flags::{
    TINFL_FLAG_PARSE_ZLIB_HEADER, TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF,
};
use miniz_oxide::inflate::core::{DecompressorOxide, decompress};

use super::super::names::escape;
use super::{FOOTER_EXTRA, LOG_BLOCK, LogEntry, MAGIC, REF_BLOCK, Ref, Stack, Value, crc32};

/// The memory for all tables of a repository. Keys and logs are compressed, and the tables come from other devices.
const MAX_MEMORY: usize = 256 << 20;
/// The number of copies that a merge makes of a record.
const COPIES: usize = 4;
/// The memory that one copy of a record takes in addition to its bytes.
const RECORD_OVERHEAD: usize = 128;

/// An estimate of the memory that the tables read so far will take.
#[derive(Debug, Default)]
pub(in crate::file_set::git) struct Budget(usize);

impl Budget {
    pub(in crate::file_set::git) const fn is_exceeded(&self) -> bool {
        self.0 > MAX_MEMORY
    }

    fn spend(&mut self, bytes: usize) -> Option<()> {
        self.0 = self.0.saturating_add(bytes.saturating_mul(COPIES));
        (!self.is_exceeded()).then_some(())
    }
}

/// The unread rest of some bytes.
struct Reader<'a>(&'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let taken;
        (taken, self.0) = self.0.split_at_checked(count)?;
        Some(taken)
    }

    fn number(&mut self, bytes: usize) -> Option<u64> {
        let digits = self.take(bytes)?.iter();
        Some(digits.fold(0, |number, byte| (number << 8) | u64::from(*byte)))
    }

    fn length(&mut self, bytes: usize) -> Option<usize> {
        self.number(bytes)?.try_into().ok()
    }

    fn varint(&mut self) -> Option<u64> {
        let mut byte = self.number(1)?;
        let mut value = byte & 0x7f;
        while byte & 0x80 != 0 {
            byte = self.number(1)?;
            value = value.checked_add(1)?.checked_mul(0x80)? | (byte & 0x7f);
        }
        Some(value)
    }

    fn string(&mut self) -> Option<&'a [u8]> {
        let length = self.varint()?.try_into().ok()?;
        self.take(length)
    }

    fn id(&mut self, is_sha256: bool) -> Option<String> {
        Some(HEXLOWER.encode(self.take(if is_sha256 { 32 } else { 20 })?))
    }

    /// Replaces the previous record's key with the next one's; returns the type of its value.
    fn key(&mut self, key: &mut Vec<u8>) -> Option<u64> {
        let (shared, rest) = (usize::try_from(self.varint()?).ok()?, self.varint()?);
        key.truncate(Some(shared).filter(|shared| *shared <= key.len())?);
        key.extend(self.take((rest >> 3).try_into().ok()?)?);
        Some(rest & 7)
    }
}

/// Returns the records of a block's body, which ends with a table of restart points.
fn records(body: &[u8]) -> Option<Reader<'_>> {
    let (rest, count) = body.split_last_chunk()?;
    let restarts = 3 * usize::from(u16::from_be_bytes(*count));
    Some(Reader(&rest[..rest.len().checked_sub(restarts)?]))
}

/// Git allows no control characters or spaces in a ref's name.
fn name(bytes: &[u8], budget: &mut Budget) -> Option<String> {
    let name = bytes.iter().all(|byte| *byte > b' ').then(|| escape(bytes))?;
    budget.spend(name.len() + RECORD_OVERHEAD).map(|()| name)
}

impl Stack {
    /// Applies the next table of the stack; `None` if it is malformed or exceeds the budget.
    pub(in crate::file_set::git) fn push(&mut self, table: &[u8], budget: &mut Budget) -> Option<()> {
        let mut header = Reader(table.strip_prefix(MAGIC)?);
        let (version, _block_size) = (header.number(1)?, header.number(3)?);
        let (first_index, last_index) = (header.number(8)?, header.number(8)?);
        self.is_sha256 = match version {
            1 => false,
            2 => match header.take(4)? {
                b"sha1" => false,
                b"s256" => true,
                _ => return None,
            },
            _ => return None,
        };
        self.top_index = self.top_index.max(last_index);
        let header_size = table.len() - header.0.len();
        let (blocks, footer) = table.split_at(table.len().checked_sub(header_size + FOOTER_EXTRA)?);
        let (footer, checksum) = footer.split_last_chunk()?;
        if !footer.starts_with(&table[..header_size]) || crc32(footer) != u32::from_be_bytes(*checksum) {
            return None;
        }
        let logs_at = Reader(&footer[header_size + 24..]).length(8)?;

        // The first block includes the table's header.
        let type_at = |start: usize| if start == 0 { header_size } else { start };
        let mut start = 0;
        while let Some([REF_BLOCK, rest @ ..]) = blocks.get(type_at(start)..) {
            let end = start + Reader(rest).length(3)?;
            self.read_refs(
                records(blocks.get(type_at(start) + 4..end)?)?,
                first_index,
                budget,
            )?;
            start = end + blocks[end..].iter().take_while(|byte| **byte == 0).count();
        }
        start = logs_at;
        while let Some([LOG_BLOCK, rest @ ..]) = blocks.get(type_at(start)..) {
            let (mut rest, body_at) = (Reader(rest), type_at(start) + 4);
            let size = rest.length(3)?.checked_sub(body_at - start)?;
            budget.spend(size)?;
            let mut body = vec![0; size];
            let flags = TINFL_FLAG_PARSE_ZLIB_HEADER | TINFL_FLAG_USING_NON_WRAPPING_OUTPUT_BUF;
            let (status, read, written) =
                decompress(&mut DecompressorOxide::new(), rest.0, &mut body, 0, flags);
            if status != TINFLStatus::Done || written != size {
                return None;
            }
            self.read_logs(records(&body)?, budget)?;
            start = body_at + read;
        }
        Some(())
    }

    fn read_refs(&mut self, mut records: Reader<'_>, first_index: u64, budget: &mut Budget) -> Option<()> {
        let mut key = Vec::new();
        while !records.0.is_empty() {
            let kind = records.key(&mut key)?;
            let index = first_index.checked_add(records.varint()?)?;
            let value = match kind {
                0 => {
                    self.refs.remove(&name(&key, budget)?);
                    continue;
                }
                1 => Value::Direct(records.id(self.is_sha256)?, None),
                2 => Value::Direct(records.id(self.is_sha256)?, Some(records.id(self.is_sha256)?)),
                3 => Value::Symbolic(name(records.string()?, budget)?),
                _ => return None,
            };
            self.refs.insert(name(&key, budget)?, Ref { index, value });
        }
        Some(())
    }

    fn read_logs(&mut self, mut records: Reader<'_>, budget: &mut Budget) -> Option<()> {
        let mut key = Vec::new();
        while !records.0.is_empty() {
            let kind = records.key(&mut key)?;
            let (owner, inverted) = key.split_last_chunk()?;
            let index = !u64::from_be_bytes(*inverted);
            let log = self
                .logs
                .entry(name(owner.strip_suffix(b"\0")?, budget)?)
                .or_default();
            match kind {
                0 => drop(log.remove(&index)),
                1 => {
                    let (old, new) = (records.id(self.is_sha256)?, records.id(self.is_sha256)?);
                    let rest = records.0;
                    let (_name, _email, time) = (records.string()?, records.string()?, records.varint()?);
                    let (_zone, _message) = (records.take(2)?, records.string()?);
                    let rest = rest[..rest.len() - records.0.len()].to_vec();
                    log.insert(index, LogEntry { old, new, time, rest });
                }
                _ => return None,
            }
        }
        Some(())
    }
}
