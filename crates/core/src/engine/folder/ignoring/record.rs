//! The stored record of the entries that ignore rules have kept back on this device.
//!
//! An entry is recorded twice: by path, which outlasts a save that replaces the file, and by inode, which outlasts a rename.
//! Both outlast the entry itself, since programs such as `git stash` take files away and bring them back.
//!
//! The format is this CBOR, followed by its BLAKE3 hash:
//!
//! ```text
//! [1, scans uint, is_incomplete bool,
//!  [[path bstr, is_dir bool, is_withheld bool, verdict uint, seen uint] …],
//!  [[inode uint, path bstr, is_dir bool, kind uint, size uint, mtime_ns int, existed_ns int, seen uint] …]]
//! ```

use std::collections::{BTreeMap, BTreeSet};

use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, infallible};
use crate::ignore::{OwnVerdict, Sighting};
use crate::ledger::read_path;
use crate::rel_path::RelPath;

const FORMAT: u64 = 1;
/// The number of vanished entries that each table keeps. Those that were seen longest ago give way.
const MAX_VANISHED: usize = 10_000;
/// The stored values, by number.
const VERDICTS: [Option<OwnVerdict>; 4] = [
    None,
    Some(OwnVerdict::Ignored),
    Some(OwnVerdict::Unmatched),
    Some(OwnVerdict::Allowed),
];
const KINDS: [Kind; 3] = [Kind::Private, Kind::Temporary, Kind::Anchor];

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) paths: BTreeMap<RelPath, Kept>,
    /// Those of `paths` at which the scanner has found something that no rule ignores.
    pub(super) withheld: BTreeSet<RelPath>,
    pub(super) inodes: BTreeMap<u64, Identity>,
    /// The number of full scans so far; the clock of `seen`.
    pub(super) scans: u64,
    /// Whether a stored record was damaged, and no full scan has ended since.
    pub(super) is_incomplete: bool,
}

/// A path that was kept back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kept {
    pub(super) is_dir: bool,
    /// The last verdict of this device's own patterns; `None` if the entry only waits for the group's rules.
    pub(super) verdict: Option<OwnVerdict>,
    pub(super) seen: u64,
}

/// What a rename means for an inode.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// It is kept back under any name.
    Private,
    /// A file with a temporary name. It is kept back while its name contains that one, as a backup's does.
    Temporary,
    /// A synced directory on whose path patterns or recorded paths depend. They follow it.
    Anchor,
}

/// An inode as it was last seen.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Identity {
    pub(super) path: RelPath,
    pub(super) is_dir: bool,
    pub(super) kind: Kind,
    pub(super) size: u64,
    pub(super) mtime_ns: i64,
    /// A time at which the inode existed.
    pub(super) existed_ns: i64,
    pub(super) seen: u64,
}

impl Identity {
    /// Returns whether an entry with the same inode number is this one. File systems reuse the numbers at once.
    pub(super) fn is(&self, found: &Sighting) -> bool {
        let looks_same = || {
            self.kind == Kind::Anchor
                || (self.size, self.mtime_ns) == (found.size, found.mtime_ns)
                || self.path.file_name() == found.path.file_name()
        };
        self.is_dir == found.is_dir
            && found
                .born_ns
                .map_or_else(looks_same, |born| born <= self.existed_ns)
    }
}

impl Record {
    /// Adds a stored record to this one. A damaged record is never read as empty: it makes this one incomplete.
    pub(super) fn merge(&mut self, bytes: &[u8]) {
        let Ok(mut stored) = Self::from_bytes(bytes) else {
            self.is_incomplete = true;
            return;
        };
        stored.paths.append(&mut self.paths);
        stored.withheld.append(&mut self.withheld);
        stored.inodes.append(&mut self.inodes);
        stored.scans = self.scans.max(stored.scans + 1);
        stored.is_incomplete |= self.is_incomplete;
        *self = stored;
    }

    /// Returns whether a directory above a path is recorded.
    pub(super) fn covers(&self, path: &RelPath) -> bool {
        let is_kept = |dir: RelPath| self.paths.get(&dir).is_some_and(|kept| kept.is_dir);
        !self.paths.is_empty() && path.ancestors().any(is_kept)
    }

    /// Counts a full scan, and bounds the entries that it did not see. Returns whether any were dropped.
    pub(super) fn end_scan(&mut self) -> bool {
        let paths = drop_oldest(&mut self.paths, self.scans, |kept| kept.seen);
        let inodes = drop_oldest(&mut self.inodes, self.scans, |identity| identity.seen);
        self.scans += 1;
        std::mem::take(&mut self.is_incomplete) || paths || inodes
    }

    pub(super) fn to_bytes(&self) -> Vec<u8> {
        let mut bytes = encoding::to_vec(|e| {
            infallible(e.array(5));
            infallible(e.u64(FORMAT));
            infallible(e.u64(self.scans));
            infallible(e.bool(self.is_incomplete));
            infallible(e.array(self.paths.len() as u64));
            for (path, kept) in &self.paths {
                infallible(e.array(5));
                infallible(e.bytes(path.as_bytes()));
                infallible(e.bool(kept.is_dir));
                infallible(e.bool(self.withheld.contains(path)));
                infallible(e.u64(number(&VERDICTS, &kept.verdict)));
                infallible(e.u64(kept.seen));
            }
            infallible(e.array(self.inodes.len() as u64));
            for (ino, identity) in &self.inodes {
                infallible(e.array(8));
                infallible(e.u64(*ino));
                infallible(e.bytes(identity.path.as_bytes()));
                infallible(e.bool(identity.is_dir));
                infallible(e.u64(number(&KINDS, &identity.kind)));
                infallible(e.u64(identity.size));
                infallible(e.i64(identity.mtime_ns));
                infallible(e.i64(identity.existed_ns));
                infallible(e.u64(identity.seen));
            }
        });
        let checksum = blake3::hash(&bytes);
        bytes.extend(checksum.as_bytes());
        bytes
    }

    fn from_bytes(bytes: &[u8]) -> Result<Self, ShapeError> {
        let (body, checksum) = bytes.split_last_chunk::<32>().ok_or_else(ShapeError::new)?;
        let d = &mut Decoder::new(body);
        array_of(d, 5)?;
        if blake3::hash(body).as_bytes() != checksum || d.u64()? != FORMAT {
            return Err(ShapeError::new());
        }
        let mut record = Self {
            scans: u64::from(d.u32()?),
            is_incomplete: d.bool()?,
            ..Self::default()
        };
        for _ in 0..array_len(d)? {
            array_of(d, 5)?;
            let (path, is_dir) = (read_path(d)?, d.bool()?);
            record.withheld.extend(d.bool()?.then(|| path.clone()));
            let (verdict, seen) = (numbered(&VERDICTS, d)?, d.u64()?);
            record.paths.insert(
                path,
                Kept {
                    is_dir,
                    verdict,
                    seen,
                },
            );
        }
        for _ in 0..array_len(d)? {
            array_of(d, 8)?;
            let ino = d.u64()?;
            let identity = Identity {
                path: read_path(d)?,
                is_dir: d.bool()?,
                kind: numbered(&KINDS, d)?,
                size: d.u64()?,
                mtime_ns: d.i64()?,
                existed_ns: d.i64()?,
                seen: d.u64()?,
            };
            record.inodes.insert(ino, identity);
        }
        Ok(record)
    }
}

fn number<T: PartialEq>(values: &[T], value: &T) -> u64 {
    values.iter().take_while(|other| *other != value).count() as u64
}

fn numbered<T: Copy>(values: &[T], d: &mut Decoder<'_>) -> Result<T, ShapeError> {
    let value = values.get(usize::from(d.u8()?));
    value.copied().ok_or_else(ShapeError::new)
}

fn drop_oldest<K: Ord + Clone, V>(table: &mut BTreeMap<K, V>, now: u64, seen: impl Fn(&V) -> u64) -> bool {
    let vanished = table.iter().filter(|(_, value)| seen(value) < now);
    let mut vanished: Vec<_> = vanished.map(|(key, value)| (seen(value), key.clone())).collect();
    vanished.sort_unstable();
    vanished.truncate(vanished.len().saturating_sub(MAX_VANISHED));
    for (_, key) in &vanished {
        table.remove(key);
    }
    !vanished.is_empty()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_format_is_stable_and_damage_is_never_read_as_empty() {
        let body = b"\x85\x01\x03\xf4\x81\x85\x41a\xf4\xf5\x02\x03\x81\x88\x07\x41a\xf4\x01\x04\x05\x06\x03";
        let bytes = [&body[..], blake3::hash(body).as_bytes()].concat();
        let record = Record::from_bytes(&bytes).unwrap();
        assert_eq!(
            (record.withheld.len(), record.inodes[&7].kind),
            (1, Kind::Temporary)
        );
        assert_eq!(record.to_bytes(), bytes);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            for damaged in [&flipped[..], &bytes[..at]] {
                let mut record = Record::default();
                record.merge(damaged);
                assert!(record.is_incomplete);
            }
        }
    }

    #[test]
    fn only_vanished_entries_give_way() {
        let mut table: BTreeMap<u64, u64> = (0..30_000).map(|key| (key, key / 10_000)).collect();
        assert!(drop_oldest(&mut table, 2, |seen| *seen));
        assert!(table.keys().copied().eq(10_000..30_000));
    }
}
