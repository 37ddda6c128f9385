//! Encodes a stack as one table, without the optional indexes and prefix compression. git adds them at its next compaction.

use std::collections::BTreeMap;

use data_encoding::HEXLOWER;
use miniz_oxide::deflate::compress_to_vec_zlib;

use super::super::names::unescape;
use super::{LOG_BLOCK, MAGIC, REF_BLOCK, Stack, Value, crc32};
use crate::ids::ContentHash;

/// git's default.
const BLOCK_SIZE: usize = 4096;
/// The most that a block needs besides its records: the table's header, its own, one restart point and their count, and the
/// growth of a log block that does not compress.
const OVERHEAD: usize = 128;
const COMPRESSION_LEVEL: u8 = 6;

fn varint(out: &mut Vec<u8>, mut value: u64) {
    let at = out.len();
    out.push(value as u8 & 0x7f);
    while value >= 0x80 {
        value = (value >> 7) - 1;
        out.insert(at, value as u8 | 0x80);
    }
}

fn u24(value: usize) -> Option<[u8; 3]> {
    match u32::try_from(value).ok()?.to_be_bytes() {
        [0, rest @ ..] => Some(rest),
        _ => None,
    }
}

/// Returns records in git's order, with their real names.
fn by_bytes<T>(records: &BTreeMap<String, T>) -> BTreeMap<Vec<u8>, &T> {
    records.iter().map(|(name, it)| (unescape(name), it)).collect()
}

/// Begins a record.
fn record(key: &[u8], kind: u64) -> Vec<u8> {
    let mut record = vec![0];
    varint(&mut record, ((key.len() as u64) << 3) | kind);
    record.extend(key);
    record
}

/// Takes as many records as fit in a block, and returns that block. It begins with `header`.
fn block(header: &[u8], kind: u8, records: &mut &[Vec<u8>], block_size: usize) -> Option<Vec<u8>> {
    let mut block = [header, &[kind, 0, 0, 0]].concat();
    let (restart, mut room) = (u24(block.len())?, block_size - OVERHEAD);
    while let Some((record, rest)) = records.split_first().filter(|(record, _)| record.len() <= room) {
        block.extend(record);
        (room, *records) = (room - record.len(), rest);
    }
    block.extend(restart);
    block.extend(1_u16.to_be_bytes());
    let size = u24(block.len())?;
    block[header.len() + 1..][..3].copy_from_slice(&size);
    Some(block)
}

impl Stack {
    /// Returns the name and the bytes of a table with the whole stack; `None` if it has no ref, or cannot be encoded.
    pub(in crate::file_set::git) fn to_table(&self) -> Option<(String, Vec<u8>)> {
        let first_index = self.refs.values().map(|record| record.index).min()?.min(1);
        let (refs, logs) = (self.ref_records(first_index)?, self.log_records()?);
        let block_size = BLOCK_SIZE.max(refs.iter().chain(&logs).map(Vec::len).max()? + OVERHEAD);
        let (version, hash) = if self.is_sha256 {
            (2, &b"s256"[..])
        } else {
            (1, &b""[..])
        };
        let indexes = [first_index.to_be_bytes(), self.top_index.to_be_bytes()].concat();
        let header = [MAGIC, &[version], &u24(block_size)?, &indexes, hash].concat();

        let mut rest = &refs[..];
        let mut table = block(&header, REF_BLOCK, &mut rest, block_size)?;
        while !rest.is_empty() {
            table.resize(table.len().next_multiple_of(block_size), 0);
            table.extend(block(&[], REF_BLOCK, &mut rest, block_size)?);
        }
        let logs_at = if logs.is_empty() { 0 } else { table.len() as u64 };
        rest = &logs;
        while !rest.is_empty() {
            let block = block(&[], LOG_BLOCK, &mut rest, block_size)?;
            table.extend(&block[..4]);
            table.extend(compress_to_vec_zlib(&block[4..], COMPRESSION_LEVEL));
        }
        let footer = [header, [0, 0, 0, logs_at, 0].map(u64::to_be_bytes).concat()].concat();
        table.extend(&footer);
        table.extend(crc32(&footer).to_be_bytes());

        // Devices that make the same table give it the same name.
        let digest = ContentHash::of(&table).to_hex();
        let name = format!(
            "0x{first_index:012x}-0x{:012x}-{}.ref",
            self.top_index,
            &digest[..8]
        );
        Some((name, table))
    }

    fn id(&self, id: &str) -> Option<Vec<u8>> {
        let id = HEXLOWER.decode(id.as_bytes()).ok()?;
        (id.len() == if self.is_sha256 { 32 } else { 20 }).then_some(id)
    }

    fn ref_records(&self, first_index: u64) -> Option<Vec<Vec<u8>>> {
        let records = by_bytes(&self.refs).into_iter().map(|(name, found)| {
            let (kind, value) = match &found.value {
                Value::Direct(id, None) => (1, self.id(id)?),
                Value::Direct(id, Some(peeled)) => (2, [self.id(id)?, self.id(peeled)?].concat()),
                Value::Symbolic(target) => {
                    let (mut value, target) = (Vec::new(), unescape(target));
                    varint(&mut value, target.len() as u64);
                    value.extend(target);
                    (3, value)
                }
            };
            let mut record = record(&name, kind);
            varint(&mut record, found.index - first_index);
            record.extend(value);
            Some(record)
        });
        records.collect()
    }

    fn log_records(&self) -> Option<Vec<Vec<u8>>> {
        let mut records = Vec::new();
        for (name, log) in by_bytes(&self.logs) {
            for (index, entry) in log.iter().rev() {
                let key = record(&[&name[..], b"\0", &(!index).to_be_bytes()].concat(), 1);
                records.push(
                    [
                        key,
                        self.id(&entry.old)?,
                        self.id(&entry.new)?,
                        entry.rest.clone(),
                    ]
                    .concat(),
                );
            }
        }
        Some(records)
    }
}
