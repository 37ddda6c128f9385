//! Properties that hold for any reftable or list of tables.

use super::{Budget, FOOTER_EXTRA, Stack, crc32, read_list};

pub(crate) fn check(bytes: &[u8]) {
    // The names are opened as files.
    assert!(read_list(bytes).is_none_or(|names| names.iter().all(|name| !name.contains('/'))));
    check_table(bytes);
    if let Some(table) = with_valid_footer(bytes) {
        check_table(&table);
    }
}

/// Repairs the footer's copy of the header and its checksum, which mutations rarely keep valid.
fn with_valid_footer(bytes: &[u8]) -> Option<Vec<u8>> {
    let header = bytes.get(..if *bytes.get(4)? == 2 { 28 } else { 24 })?;
    let start = bytes.len().checked_sub(header.len() + FOOTER_EXTRA)?;
    let mut table = bytes[..bytes.len() - 4].to_vec();
    table[start..start + header.len()].copy_from_slice(header);
    let checksum = crc32(&table[start..]);
    table.extend(checksum.to_be_bytes());
    Some(table)
}

fn check_table(table: &[u8]) {
    let mut stack = Stack::default();
    let read = stack.push(table, &mut Budget::default());
    let Some((name, written)) = read.and_then(|()| stack.to_table()) else {
        return;
    };
    assert_eq!(read_list(name.as_bytes()), Some(vec![name.as_str()]));
    // Deletions are not written.
    stack.logs.retain(|_, log| !log.is_empty());
    let (mut again, mut budget) = (Stack::default(), Budget::default());
    match again.push(&written, &mut budget) {
        Some(()) => assert_eq!(again, stack),
        None => assert!(budget.is_exceeded()),
    }
}
