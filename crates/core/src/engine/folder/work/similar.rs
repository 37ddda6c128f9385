//! Finds a likely delta base for a new file, such as yesterday's backup or an earlier numbered version.

use crate::content::CHUNK_SIZE;
use crate::engine::context::Store;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// Names that are looked at for one file.
const MAX_LOOKED_AT: usize = 64;

/// Returns the content of an installed file in the same directory whose name differs from that of `path` only in digits: the last
/// one before it. A content of one chunk is sent whole anyway.
pub(in crate::engine::folder) fn similar(path: &RelPath, size: u64, store: Store<'_>) -> Option<ContentHash> {
    if size <= CHUNK_SIZE {
        return None;
    }
    let name = path.file_name();
    let dir = path.parent();
    let mut end = name.len();
    let mut looked_at = 0;
    let mut found = None;
    // Names that agree up to the last digit come first, so a long row of files is not read from its beginning.
    while let Some(digit) = name[..end].iter().rposition(u8::is_ascii_digit)
        && found.is_none()
    {
        end = digit;
        let mut after = match end {
            0 => dir.clone(),
            _ => path.with_file_name(&name[..end]).ok(),
        };
        while looked_at < MAX_LOOKED_AT
            && let Some(next) = store.ask(|view| view.next_installed_below(dir.as_ref(), after.as_ref()))
            && next < *path
        {
            looked_at += 1;
            if next.parent() == dir && without_digits(next.file_name()).eq(without_digits(name)) {
                found = store.installed(&next).and_then(|file| file.entry.node.content());
            }
            after = Some(next);
        }
    }
    found
}

fn without_digits(name: &[u8]) -> impl Iterator<Item = &u8> {
    name.iter().filter(|byte| !byte.is_ascii_digit())
}
