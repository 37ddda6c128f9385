//! The stored record of the entries that ignore rules have kept back on this device.
//!
//! An entry is recorded twice: by path, which outlasts a save that replaces the file, and by inode, which outlasts a rename.
//! Both outlast the entry itself, since programs such as `git stash` take files away and bring them back.
//!
//! The settings `kept_back` and `kept_back_1` to `kept_back_255` each hold a page: this CBOR, followed by its BLAKE3 hash.
//!
//! ```text
//! [2, 0, is_incomplete bool,
//!  [[path bstr, is_dir bool, is_withheld bool, verdict uint, kind uint] …],
//!  [[inode uint, path bstr, is_dir bool, kind uint, size uint, mtime_ns int, existed_ns int, names uint] …]]
//! ```
//!
//! Version 1 has one page, with counters of scans in its second field and the last field of each row. It also lists the inodes
//! inside ignored directories.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

use super::table::Table;
use crate::encoding::{self, Decoder, ShapeError, array_len, array_of, infallible};
use crate::engine::context::Context;
use crate::ignore::{OwnVerdict, Sighting};
use crate::ledger::read_path;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

const FORMAT: u64 = 2;
static SETTINGS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let others = (1..=u8::MAX).map(|page| format!("kept_back_{page}"));
    ["kept_back".to_owned()].into_iter().chain(others).collect()
});
/// Ignored files can change all the time. After a burst of saves, the record is saved only once per interval.
const SAVE_BURST: u32 = 10;
const SAVE_INTERVAL: Duration = Duration::from_secs(30);
/// The stored values, by number.
const VERDICTS: [Option<OwnVerdict>; 4] = [
    None,
    Some(OwnVerdict::Ignored),
    Some(OwnVerdict::Unmatched),
    Some(OwnVerdict::Allowed),
];
const KINDS: [Kind; 7] = [
    Kind::Renamed,
    Kind::Matched,
    Kind::Anchor,
    Kind::Contents,
    Kind::Absent,
    Kind::Hidden,
    Kind::Former,
];

#[derive(Debug, Default)]
pub(in crate::engine) struct Record {
    pub(super) paths: Table<RelPath, Kept>,
    pub(super) inodes: Table<u64, Identity>,
    /// Those of `paths` at which the scanner has found something that no rule ignores.
    pub(super) withheld: BTreeSet<RelPath>,
    /// Those of `paths` that are or were [`Kind::Hidden`].
    pub(super) hidden: BTreeSet<RelPath>,
    /// Whether a stored page was damaged, and no full scan has ended since.
    pub(super) is_incomplete: bool,
    /// The earliest time of the next save.
    pub(super) save_at: BootInstant,
    /// The time at which a whole burst of saves is allowed again.
    rested_at: BootInstant,
    /// The saved pages that the shell has yet to copy, if it copies pages. An empty page is removed.
    uncopied: Option<BTreeMap<u8, Vec<u8>>>,
    /// Otherwise the whole record as last saved.
    pub(in crate::engine) written: Option<Vec<u8>>,
}

/// A path that was kept back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kept {
    pub(super) is_dir: bool,
    pub(super) kind: Kind,
    /// The last verdict of this device's own patterns; `None` if the entry only waits for the group's rules.
    pub(super) verdict: Option<OwnVerdict>,
}

/// Why a path or an inode is recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    /// A pattern has ignored it under this name.
    Matched,
    /// It was private under another name, so the patterns for this one say nothing about it.
    Renamed,
    /// A directory on whose path patterns or recorded paths depend. They follow it.
    Anchor,
    /// The path `DIR/*`, which stands for all entries that such a pattern ignores.
    Contents,
    /// A directory that the last full scan did not find, and that no pattern ignores.
    Absent,
    /// A synced file was renamed to this path, which a built-in pattern ignores.
    Hidden,
    /// A path in a directory that seems to have been renamed. It ends with a full scan that finds nothing there.
    Former,
}

/// An inode as it was last seen.
#[derive(Debug, Clone)]
pub(super) struct Identity {
    pub(super) path: RelPath,
    pub(super) is_dir: bool,
    pub(super) kind: Kind,
    pub(super) size: u64,
    pub(super) mtime_ns: i64,
    /// Its creation time or, for an anchor, a later time; 0 if unknown.
    existed_ns: i64,
    /// Two of [`Sighting::names`]; 0 if there are none.
    names: u64,
}

/// Compares only what identifies the inode, so that writes to it do not change the record.
impl PartialEq for Identity {
    fn eq(&self, other: &Self) -> bool {
        let key = |it: &Self| {
            let state = (it.existed_ns == 0 && it.names == 0).then_some((it.size, it.mtime_ns));
            (it.is_dir, it.kind, it.existed_ns, it.names, state)
        };
        self.path == other.path && key(self) == key(other)
    }
}

impl Identity {
    pub(super) fn new(found: &Sighting, kind: Kind) -> Self {
        let names = found.names.iter().map(|name| u64::from(*name));
        Self {
            path: found.path.clone(),
            is_dir: found.is_dir,
            kind,
            size: found.size,
            mtime_ns: found.mtime_ns,
            existed_ns: found.born_ns.unwrap_or(0),
            names: names.clone().min().unwrap_or(0) << 32 | names.max().unwrap_or(0),
        }
    }

    /// Returns whether an entry with the same inode number is this one. File systems reuse the numbers at once, and some assign
    /// them anew at each mount.
    pub(super) fn is(&self, found: &Sighting) -> bool {
        let is_anchor = self.kind == Kind::Anchor && found.keeps_inodes;
        let names = [self.names >> 32, self.names & u64::from(u32::MAX)];
        let is_same = match found.born_ns.filter(|_| self.existed_ns != 0) {
            Some(born) => born == self.existed_ns || (is_anchor && born < self.existed_ns),
            None => {
                let was_empty = self.is_dir && self.names == 0 && found.keeps_inodes;
                (is_anchor || was_empty)
                    || (self.size, self.mtime_ns) == (found.size, found.mtime_ns)
                    || self.path.file_name() == found.path.file_name()
                    || found.names.iter().any(|name| names.contains(&u64::from(*name)))
            }
        };
        self.is_dir == found.is_dir && is_same
    }
}

impl Record {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let mut record = Self::default();
        SETTINGS
            .iter()
            .filter_map(|name| settings.get(name))
            .for_each(|page| record.merge(page));
        record
    }

    /// Adds the rows of a stored page that this record lacks. A damaged page is never read as empty.
    pub(super) fn merge(&mut self, page: &[u8]) {
        self.is_incomplete |= self.read(page).is_err();
        self.rewrite();
    }

    /// Makes the next save replace all pages.
    pub(super) fn rewrite(&mut self) {
        self.paths.dirty.extend(0..=u8::MAX);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.paths.rows().is_empty() && self.inodes.rows().is_empty()
    }

    pub(super) fn is_changed(&self) -> bool {
        !self.paths.dirty.is_empty() || !self.inodes.dirty.is_empty()
    }

    /// Stores the pages that have changed.
    pub(in crate::engine) fn save(&mut self, cx: &mut Context<'_>) {
        if !self.is_changed() {
            return;
        }
        self.paths.dirty.append(&mut self.inodes.dirty);
        let dirty = std::mem::take(&mut self.paths.dirty);
        let mut pages = self.encode(|page| dirty.contains(&page).then_some(page));
        for page in dirty {
            let bytes = pages.remove(&page);
            if let Some(uncopied) = &mut self.uncopied {
                uncopied.insert(page, bytes.clone().unwrap_or_default());
            }
            cx.pending.set_setting(&SETTINGS[usize::from(page)], bytes);
        }
        if self.uncopied.is_none() {
            self.written = self.encode(|_| Some(0)).remove(&0);
        }
        let (now, limit) = (cx.now.boot, cx.now.boot.after(SAVE_INTERVAL * SAVE_BURST));
        self.rested_at = self.rested_at.max(now).after(SAVE_INTERVAL).min(limit);
        self.save_at = if self.rested_at < limit {
            now
        } else {
            now.after(SAVE_INTERVAL)
        };
    }

    /// Returns the saved pages that the shell has yet to copy.
    pub(in crate::engine) fn take_pages(&mut self) -> BTreeMap<u8, Vec<u8>> {
        if self.written.take().is_some() {
            self.rewrite();
        }
        self.uncopied.replace(BTreeMap::new()).unwrap_or_default()
    }

    /// Encodes each row into the page that `target` returns for its own. The first page exists even without rows.
    fn encode(&self, target: impl Fn(u8) -> Option<u8>) -> BTreeMap<u8, Vec<u8>> {
        let mut pages = BTreeMap::from([(0, (Vec::new(), Vec::new()))]);
        for (path, row) in self.paths.rows() {
            target(row.page).inspect(|page| pages.entry(*page).or_default().0.push((path, &row.value)));
        }
        for (ino, row) in self.inodes.rows() {
            target(row.page).inspect(|page| pages.entry(*page).or_default().1.push((*ino, &row.value)));
        }
        let pages = pages.into_iter();
        pages
            .map(|(page, (paths, inodes))| (page, self.encode_page(&paths, &inodes)))
            .collect()
    }

    fn encode_page(&self, paths: &[(&RelPath, &Kept)], inodes: &[(u64, &Identity)]) -> Vec<u8> {
        let mut bytes = encoding::to_vec(|e| {
            infallible(e.array(5));
            infallible(e.u64(FORMAT));
            infallible(e.u64(0));
            infallible(e.bool(self.is_incomplete));
            infallible(e.array(paths.len() as u64));
            for (path, kept) in paths {
                infallible(e.array(5));
                infallible(e.bytes(path.as_bytes()));
                infallible(e.bool(kept.is_dir));
                infallible(e.bool(self.withheld.contains(*path)));
                infallible(e.u64(number(&VERDICTS, &kept.verdict)));
                infallible(e.u64(number(&KINDS, &kept.kind)));
            }
            infallible(e.array(inodes.len() as u64));
            for (ino, identity) in inodes {
                infallible(e.array(8));
                infallible(e.u64(*ino));
                infallible(e.bytes(identity.path.as_bytes()));
                infallible(e.bool(identity.is_dir));
                infallible(e.u64(number(&KINDS, &identity.kind)));
                infallible(e.u64(identity.size));
                infallible(e.i64(identity.mtime_ns));
                infallible(e.i64(identity.existed_ns));
                infallible(e.u64(identity.names));
            }
        });
        let checksum = blake3::hash(&bytes);
        bytes.extend(checksum.as_bytes());
        bytes
    }

    fn read(&mut self, page: &[u8]) -> Result<(), ShapeError> {
        let (body, checksum) = page.split_last_chunk::<32>().ok_or_else(ShapeError::new)?;
        let d = &mut Decoder::new(body);
        array_of(d, 5)?;
        let (format, _unused) = (d.u64()?, d.u64()?);
        if blake3::hash(body).as_bytes() != checksum || !(1..=FORMAT).contains(&format) {
            return Err(ShapeError::new());
        }
        self.is_incomplete |= d.bool()?;
        for _ in 0..array_len(d)? {
            array_of(d, 5)?;
            let (path, is_dir) = (read_path(d)?, d.bool()?);
            self.withheld.extend(d.bool()?.then(|| path.clone()));
            let verdict = numbered(&VERDICTS, d)?;
            let kind = match format {
                1 => d.u64().map(|_| Kind::Matched)?,
                _ => numbered(&KINDS, d)?,
            };
            self.hidden.extend((kind == Kind::Hidden).then(|| path.clone()));
            self.paths.add(
                path,
                Kept {
                    is_dir,
                    kind,
                    verdict,
                },
            );
        }
        for _ in 0..array_len(d)? {
            array_of(d, 8)?;
            let ino = d.u64()?;
            let mut identity = Identity {
                path: read_path(d)?,
                is_dir: d.bool()?,
                kind: numbered(&KINDS, d)?,
                size: d.u64()?,
                mtime_ns: d.i64()?,
                existed_ns: d.i64()?,
                names: d.u64().map(|names| if format == 1 { 0 } else { names })?,
            };
            if format == 1 && identity.kind != Kind::Anchor {
                if self.paths.get(&identity.path).is_none() {
                    continue;
                }
                identity.kind = Kind::Matched;
            }
            self.inodes.add(ino, identity);
        }
        Ok(())
    }
}

fn number<T: PartialEq>(values: &[T], value: &T) -> u64 {
    values.iter().take_while(|other| *other != value).count() as u64
}

fn numbered<T: Copy>(values: &[T], d: &mut Decoder<'_>) -> Result<T, ShapeError> {
    let value = values.get(usize::from(d.u8()?));
    value.copied().ok_or_else(ShapeError::new)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The withheld file `a`, and in version 1 also the inode of `d/x` in an ignored directory.
    const VERSION_1: &[u8] = b"\x85\x01\x03\xf4\x81\x85\x41a\xf4\xf5\x02\x03\
        \x82\x88\x07\x41a\xf4\x00\x04\x05\x06\x03\x88\x08\x43d/x\xf4\x00\x04\x05\x06\x03";
    const VERSION_2: &[u8] =
        b"\x85\x02\x00\xf4\x81\x85\x41a\xf4\xf5\x02\x01\x81\x88\x07\x41a\xf4\x01\x04\x05\x06\x00";

    fn page(body: &[u8]) -> Vec<u8> {
        [body, blake3::hash(body).as_bytes()].concat()
    }

    fn loaded(page: &[u8]) -> Record {
        Record::recover(&[("kept_back".to_owned(), page.to_vec())].into())
    }

    #[test]
    fn the_format_is_stable_and_version_1_loses_only_its_inventory() {
        for body in [VERSION_1, VERSION_2] {
            assert_eq!(loaded(&page(body)).encode(Some), [(0, page(VERSION_2))].into());
        }
    }

    #[test]
    fn damage_is_never_read_as_empty() {
        let bytes = page(VERSION_2);
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert!(loaded(&flipped).is_incomplete && loaded(&bytes[..at]).is_incomplete);
        }
    }
}
