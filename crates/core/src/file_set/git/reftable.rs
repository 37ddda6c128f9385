//! Reads and writes refs in the reftable format (<https://git-scm.com/docs/reftable>).
//!
//! `tables.list` names a stack of immutable tables, oldest first. A record in a later table overrides one with the same key. Every
//! transaction takes the next *update index*, and a record keeps its index when tables are compacted.

#[cfg(any(test, fuzzing))]
pub(super) mod fuzzing;
mod read;
mod write;

use std::collections::BTreeMap;

pub(super) use self::read::Budget;
use crate::ids::ContentHash;

/// The name of the list of tables, in a git directory or that of a linked worktree.
pub const TABLES_LIST: &str = "reftable/tables.list";
const MAGIC: &[u8] = b"REFT";
const REF_BLOCK: u8 = b'r';
const LOG_BLOCK: u8 = b'g';
/// The footer repeats the header, and adds five positions and a checksum.
const FOOTER_EXTRA: usize = 44;
/// The most lists that [`top_index`] tries.
const MAX_GUESSES: usize = 200_000;
/// The most tables in such a list; git keeps their number logarithmic.
const MAX_DEPTH: usize = 64;

/// The value of a ref.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Value {
    /// An object id in hexadecimal, and for an annotated tag that of its target.
    Direct(String, Option<String>),
    Symbolic(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Ref {
    pub(super) index: u64,
    pub(super) value: Value,
}

/// An entry of a reflog.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct LogEntry {
    pub(super) old: String,
    pub(super) new: String,
    pub(super) time: u64,
    /// The encoded name, email address, time, zone and message.
    pub(super) rest: Vec<u8>,
}

/// The refs and reflogs of a whole stack.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Stack {
    pub(super) is_sha256: bool,
    pub(super) top_index: u64,
    pub(super) refs: BTreeMap<String, Ref>,
    /// By ref and update index.
    pub(super) logs: BTreeMap<String, BTreeMap<u64, LogEntry>>,
}

/// Returns the update indexes that a table's name states: `0x<first>-0x<last>-<random>.ref`.
pub(super) fn range_of(name: &str) -> Option<(u64, u64)> {
    let mut parts = name
        .strip_suffix(".ref")
        .filter(|_| !name.contains('/'))?
        .split('-');
    let mut index = || u64::from_str_radix(parts.next()?.strip_prefix("0x")?, 16).ok();
    Some((index()?, index()?))
}

/// Returns the tables that a list names; `None` if it is malformed.
pub(super) fn read_list(list: &[u8]) -> Option<Vec<&str>> {
    let names = std::str::from_utf8(list).ok()?.lines();
    names.map(|name| range_of(name).map(|_| name)).collect()
}

/// Returns the last update index of a list of which only the size and hash are left, given the names of all tables that ever
/// existed. git replaces the list in place, so no device may have its bytes; but its tables cover consecutive ranges.
pub(crate) fn top_index(content: ContentHash, size: u64, tables: &[&str]) -> Option<u64> {
    let mut by_first: BTreeMap<u64, Vec<(&str, u64)>> = BTreeMap::new();
    for name in tables {
        if let Some((first, last)) = range_of(name).filter(|(first, last)| first <= last) {
            by_first.entry(first).or_default().push((name, last));
        }
    }
    let mut open = vec![(String::new(), *by_first.keys().next()?, 0)];
    for _ in 0..MAX_GUESSES {
        let (list, next, depth) = open.pop()?;
        if list.len() as u64 == size && ContentHash::of(list.as_bytes()) == content {
            return next.checked_sub(1);
        }
        if (list.len() as u64) < size && depth < MAX_DEPTH {
            let longer = by_first.get(&next).into_iter().flatten();
            open.extend(
                longer.map(|(name, last)| (format!("{list}{name}\n"), last.saturating_add(1), depth + 1)),
            );
        }
    }
    None
}

/// CRC-32 as in zlib. It covers only the footer.
fn crc32(bytes: &[u8]) -> u32 {
    let step = |crc: u32, _| (crc >> 1) ^ (0xedb8_8320 * (crc & 1));
    !bytes
        .iter()
        .fold(u32::MAX, |crc, byte| (0..8).fold(crc ^ u32::from(*byte), step))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn stack(count: u64, is_sha256: bool) -> Stack {
        let id = |number: u64| format!("{number:0width$x}", width = if is_sha256 { 64 } else { 40 });
        let mut stack = Stack {
            is_sha256,
            top_index: count,
            ..Stack::default()
        };
        for index in 1..=count {
            let value = match index % 3 {
                0 => Value::Direct(id(index), None),
                1 => Value::Symbolic("refs/heads/main".to_owned()),
                _ => Value::Direct(id(index), Some(id(index + 1))),
            };
            stack.refs.insert(format!("refs/x/{index}"), Ref { index, value });
            let entry = LogEntry {
                old: id(index),
                new: id(index + 1),
                time: 7,
                rest: b"\x01a\x01b\x07\0\0\x03msg".to_vec(),
            };
            let log = stack.logs.entry(format!("refs/x/{}", index % 2)).or_default();
            log.insert(index, entry);
        }
        stack
    }

    #[test]
    fn a_written_table_reads_back() {
        for (count, is_sha256) in [(1, false), (2, true), (700, false), (700, true)] {
            let (stack, mut read) = (stack(count, is_sha256), Stack::default());
            read.push(&stack.to_table().unwrap().1, &mut Budget::default())
                .unwrap();
            assert_eq!(read, stack);
        }
    }

    #[test]
    fn a_list_is_rebuilt_from_its_hash() {
        let tables = [
            "0x1-0x1-a.ref",
            "0x1-0x2-b.ref",
            "0x2-0x2-c.ref",
            "0x3-0x3-d.ref",
            "0x3-0x4-e.ref",
        ];
        let top = |list: &str| top_index(ContentHash::of(list.as_bytes()), list.len() as u64, &tables);
        assert_eq!(top("0x1-0x2-b.ref\n0x3-0x3-d.ref\n"), Some(3));
        assert_eq!(top("0x1-0x1-a.ref\n0x2-0x2-c.ref\n0x3-0x4-e.ref\n"), Some(4));
        assert_eq!(top("0x1-0x2-f.ref\n"), None);
        assert_eq!(read_list(b"0x1-0x1-/../../x.ref\n"), None);
    }

    proptest! {
        #[test]
        fn a_damaged_table_causes_no_panic(changes: Vec<(prop::sample::Index, u8)>) {
            let (_, mut table) = stack(9, false).to_table().unwrap();
            for (at, byte) in changes.into_iter().take(3) {
                *at.get_mut(&mut table) = byte;
            }
            let _ = Stack::default().push(&table, &mut Budget::default());
            prop_assert!(Stack::default().push(&table[..table.len() - 1], &mut Budget::default()).is_none());
        }
    }
}
