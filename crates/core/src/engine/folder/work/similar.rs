//! Finds a likely delta base for a new file: the file that it is a temporary copy of, yesterday's backup, or one of a similar size.

use crate::content::CHUNK_SIZE;
use crate::engine::context::Store;
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

/// The number of names that are looked up for one file in each search by name.
const MAX_LOOKED_AT: usize = 64;
/// The search by size reads one row for so many bytes of the file, which keeps it much cheaper than the download.
const BYTES_PER_ROW: u64 = 32 << 10;
const MAX_ROWS: u64 = 8_192;

/// Returns the content of an installed file in the same directory. A content of one chunk is sent whole anyway.
pub(in crate::engine::folder) fn similar(path: &RelPath, size: u64, store: Store<'_>) -> Option<ContentHash> {
    if size <= CHUNK_SIZE {
        return None;
    }
    (named_within(path, store))
        .or_else(|| numbered_before(path, store))
        .or_else(|| closest_in_size(path, size, store))
}

/// Returns the size and content of an installed file of more than one chunk.
fn large_file(path: &RelPath, store: Store<'_>) -> Option<(u64, ContentHash)> {
    let node = store.installed(path)?.entry.node;
    Some((node.size(), node.content()?)).filter(|(size, _)| *size > CHUNK_SIZE)
}

/// Finds the file with the longest name that is part of this one, such as `a.db` in `.a.db.tmp`. The part is bounded by punctuation.
fn named_within(path: &RelPath, store: Store<'_>) -> Option<ContentHash> {
    let name = path.file_name();
    let marks = || (0..name.len()).filter(|at| name[*at].is_ascii_punctuation());
    let starts = std::iter::once(0).chain(marks().map(|at| at + 1));
    let parts = starts.flat_map(|start| {
        marks()
            .chain([name.len()])
            .filter_map(move |end| name.get(start..end))
    });
    let mut parts = Vec::from_iter(parts.filter(|part| part.len() < name.len()));
    parts.sort_by_key(|part| std::cmp::Reverse(part.len()));
    let mut siblings = parts
        .into_iter()
        .take(MAX_LOOKED_AT)
        .filter_map(|part| path.with_file_name(part).ok());
    siblings.find_map(|sibling| Some(large_file(&sibling, store)?.1))
}

/// Finds the file whose size is closest, and differs by at most an eighth. Programs also give temporary files random names.
fn closest_in_size(path: &RelPath, size: u64, store: Store<'_>) -> Option<ContentHash> {
    let (dir, mut after, mut files) = (path.parent(), None, Vec::new());
    for _ in 0..(size / BYTES_PER_ROW).min(MAX_ROWS) {
        let Some(next) = store.ask(|view| view.next_installed_below(dir.as_ref(), after.as_ref())) else {
            break;
        };
        let subdirectory = next.ancestors().find(|above| above.parent() == dir);
        files.extend(subdirectory.is_none().then(|| large_file(&next, store)).flatten());
        // Skips the rest of the subdirectory, unless a name there sorts even later.
        after = subdirectory
            .and_then(|it| it.join(&[0xff; 8]).ok())
            .max(Some(next));
    }
    let distances = files
        .into_iter()
        .map(|(other, content)| (other.abs_diff(size), content));
    distances
        .min()
        .filter(|(distance, _)| *distance <= size / 8)
        .map(|(_, content)| content)
}

/// Finds the last file before this one whose name differs only in digits.
fn numbered_before(path: &RelPath, store: Store<'_>) -> Option<ContentHash> {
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
