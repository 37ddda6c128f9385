//! The text formats of refs, `packed-refs` and reflogs.

use std::collections::{BTreeMap, BTreeSet};

use super::names::unescape;

/// Returns the object id that some bytes spell, in SHA-1 or SHA-256; `None` for the null id and any other text.
pub(super) fn object_id(bytes: &[u8]) -> Option<&str> {
    let id = bytes.trim_ascii_end();
    let is_id = matches!(id.len(), 40 | 64)
        && id.iter().all(u8::is_ascii_hexdigit)
        && id.iter().any(|digit| *digit != b'0');
    std::str::from_utf8(id).ok().filter(|_| is_id)
}

/// Returns the target of a symbolic ref.
pub(super) fn symbolic(bytes: &[u8]) -> Option<&str> {
    std::str::from_utf8(bytes.strip_prefix(b"ref:")?.trim_ascii()).ok()
}

/// Returns the ids in a `packed-refs` file by ref name; `None` if it is malformed.
pub(super) fn read_table(bytes: &[u8]) -> Option<BTreeMap<&str, &str>> {
    let lines = std::str::from_utf8(bytes).ok()?.lines();
    let entries = lines.filter(|line| !line.starts_with(['#', '^'])).map(|line| {
        let (id, name) = line
            .split_once(' ')
            .filter(|(_, name)| name.starts_with("refs/"))?;
        Some((name, object_id(id.as_bytes())?))
    });
    entries.collect()
}

/// Writes a `packed-refs` file. Its header does not claim peeled tags, so git peels them itself.
pub(super) fn write_table(refs: &BTreeMap<&str, &str>) -> Vec<u8> {
    let mut refs: Vec<_> = refs.iter().collect();
    refs.sort_by_cached_key(|(name, _)| unescape(name));
    let lines = refs.into_iter().flat_map(|(name, id)| [*id, " ", *name, "\n"]);
    ["# pack-refs with: sorted \n"]
        .into_iter()
        .chain(lines)
        .collect::<String>()
        .into_bytes()
}

/// A line of a reflog: `<old> <new> <name> <email> <time> <zone>\t<message>`.
#[derive(Debug, Clone, Copy)]
pub(super) struct LogEntry<'a> {
    pub(super) old: &'a [u8],
    pub(super) new: &'a [u8],
    rest: &'a [u8],
}

impl LogEntry<'_> {
    fn time(&self) -> Option<u64> {
        let signature = self.rest.split(|byte| *byte == b'\t').next()?;
        std::str::from_utf8(signature.rsplit(|byte| *byte == b' ').nth(1)?)
            .ok()?
            .parse()
            .ok()
    }
}

pub(super) fn read_log(bytes: &[u8]) -> impl Iterator<Item = LogEntry<'_>> {
    bytes.split(|byte| *byte == b'\n').filter_map(|line| {
        let mut fields = line.splitn(3, |byte| *byte == b' ');
        Some(LogEntry {
            old: fields.next()?,
            new: fields.next()?,
            rest: fields.next()?,
        })
    })
}

/// Combines reflogs in order of time. The entry of the ref's `current` id comes last, where `git stash` expects it.
pub(super) fn merge_logs<'a>(logs: impl Iterator<Item = &'a [u8]>, current: Option<&str>) -> Vec<u8> {
    let mut seen = BTreeSet::new();
    let mut entries: Vec<_> = logs
        .flat_map(read_log)
        .filter(|entry| seen.insert((entry.new, entry.rest)))
        .collect();
    entries.sort_by_key(LogEntry::time);
    if let Some(at) = entries
        .iter()
        .rposition(|entry| Some(entry.new) == current.map(str::as_bytes))
    {
        entries[at..].rotate_left(1);
    }
    let (mut merged, mut previous) = (Vec::new(), None);
    for LogEntry { old, new, rest } in entries {
        merged.extend([previous.replace(new).unwrap_or(old), b" ", new, b" ", rest, b"\n"].concat());
    }
    merged
}
