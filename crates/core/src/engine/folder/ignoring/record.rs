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

use super::table::Table;
use crate::encoding::ShapeError;
use crate::engine::codec::Format;
use crate::engine::context::Context;
use crate::engine::{codec, timers};
use crate::ignore::{OwnVerdict, Sighting};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

static SETTINGS: LazyLock<Vec<String>> = LazyLock::new(|| {
    let others = (1..=u8::MAX).map(|page| format!("kept_back_{page}"));
    ["kept_back".to_owned()].into_iter().chain(others).collect()
});
/// Ignored files can change all the time. After a burst of saves, the record is saved only once per
/// [`timers::KEPT_BACK_SAVE`].
const SAVE_BURST: u32 = 10;

/// The verdicts by their stored numbers.
const VERDICTS: [Option<OwnVerdict>; 4] = [
    None,
    Some(OwnVerdict::Ignored),
    Some(OwnVerdict::Unmatched),
    Some(OwnVerdict::Allowed),
];

#[derive(Debug, Default)]
pub(in crate::engine) struct KeptBack {
    pub(super) paths: Table<RelPath, Kept>,
    pub(super) inodes: Table<u64, Identity>,
    /// Those of `paths` at which the scanner has found something that no rule ignores.
    pub(super) withheld: BTreeSet<RelPath>,
    /// Those of `paths` that are or were [`KeptKind::Hidden`].
    pub(super) hidden: BTreeSet<RelPath>,
    /// Whether a stored page was damaged or this device was promoted, and no full scan has ended since.
    pub(super) is_incomplete: bool,
    /// The time of that promotion; entries that were created later are not withheld. It is not stored.
    pub(super) complete_since_ns: Option<i64>,
    /// The earliest time of the next save.
    pub(super) save_at: BootInstant,
    /// The time at which a whole burst of saves is allowed again.
    rested_at: BootInstant,
    /// The saved pages that the shell has yet to copy. An empty page is removed.
    uncopied: BTreeMap<u8, Vec<u8>>,
}

/// A path that was kept back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Kept {
    pub(super) is_dir: bool,
    pub(super) kind: KeptKind,
    /// The last verdict of this device's own patterns; `None` if the entry only waits for the group's rules.
    pub(super) verdict: Option<OwnVerdict>,
}

/// Why a path or an inode is recorded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum KeptKind {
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
    pub(super) kind: KeptKind,
    pub(super) size: u64,
    pub(super) mtime_ns: i64,
    /// Its creation time or, for an anchor, a later time; 0 if unknown.
    existed_ns: i64,
    /// Two of [`Sighting::names`]; 0 if there are none.
    names: u64,
}

type Stored = (Format<2>, u64, bool, Vec<PathRow<KeptKind>>, Vec<(u64, Identity)>);

type StoredV1 = (Format<1>, u64, bool, Vec<PathRow<u64>>, Vec<(u64, Identity)>);
type PathRow<Last> = (RelPath, bool, bool, u32, Last);

codec::numbered! {
    KeptKind {
        Renamed = 0,
        Matched = 1,
        Anchor = 2,
        Contents = 3,
        Absent = 4,
        Hidden = 5,
        Former = 6
    }
}
codec::fields! {
    Identity {
        path: RelPath,
        is_dir: bool,
        kind: KeptKind,
        size: u64,
        mtime_ns: i64,
        existed_ns: i64,
        names: u64
    }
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
    pub(super) fn new(found: &Sighting, kind: KeptKind) -> Self {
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
        let is_anchor = self.kind == KeptKind::Anchor && found.keeps_inodes;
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

impl KeptBack {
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
    pub(super) fn save(&mut self, cx: &mut Context<'_>) {
        if !self.is_changed() {
            return;
        }
        self.paths.dirty.append(&mut self.inodes.dirty);
        let dirty = std::mem::take(&mut self.paths.dirty);
        let mut pages = self.encode(|page| dirty.contains(&page).then_some(page));
        for page in dirty {
            let bytes = pages.remove(&page);
            self.uncopied.insert(page, bytes.clone().unwrap_or_default());
            cx.pending.set_setting(&SETTINGS[usize::from(page)], bytes);
        }
        let (now, limit) = (
            cx.now.boot,
            cx.now.boot.after(timers::KEPT_BACK_SAVE * SAVE_BURST),
        );
        self.rested_at = self.rested_at.max(now).after(timers::KEPT_BACK_SAVE).min(limit);
        self.save_at = if self.rested_at < limit {
            now
        } else {
            now.after(timers::KEPT_BACK_SAVE)
        };
    }

    /// Returns the saved pages that the shell has yet to copy.
    pub(super) fn take_pages(&mut self) -> BTreeMap<u8, Vec<u8>> {
        std::mem::take(&mut self.uncopied)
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
        let paths = paths.iter().map(|&(path, kept)| {
            let verdict = VERDICTS
                .iter()
                .take_while(|other| **other != kept.verdict)
                .count();
            (
                path.clone(),
                kept.is_dir,
                self.withheld.contains(path),
                verdict as u32,
                kept.kind,
            )
        });
        let inodes = inodes.iter().map(|&(ino, identity)| (ino, identity.clone()));
        codec::encode_checked::<Stored>(&(Format, 0, self.is_incomplete, paths.collect(), inodes.collect()))
    }

    fn read(&mut self, page: &[u8]) -> Result<(), ShapeError> {
        let Ok((_, _, is_incomplete, paths, inodes)) = codec::decode_checked::<Stored>(page) else {
            return self.read_version_1(page);
        };
        self.is_incomplete |= is_incomplete;
        paths.into_iter().try_for_each(|row| self.add_path(row))?;
        for (ino, identity) in inodes {
            self.inodes.add(ino, identity);
        }
        Ok(())
    }

    fn read_version_1(&mut self, page: &[u8]) -> Result<(), ShapeError> {
        let (_, _, is_incomplete, paths, inodes) = codec::decode_checked::<StoredV1>(page)?;
        self.is_incomplete |= is_incomplete;
        for (path, is_dir, is_withheld, verdict, _scans) in paths {
            self.add_path((path, is_dir, is_withheld, verdict, KeptKind::Matched))?;
        }
        for (ino, mut identity) in inodes {
            identity.names = 0;
            if identity.kind != KeptKind::Anchor {
                if self.paths.get(&identity.path).is_none() {
                    continue;
                }
                identity.kind = KeptKind::Matched;
            }
            self.inodes.add(ino, identity);
        }
        Ok(())
    }

    fn add_path(
        &mut self,
        (path, is_dir, is_withheld, verdict, kind): PathRow<KeptKind>,
    ) -> Result<(), ShapeError> {
        self.withheld.extend(is_withheld.then(|| path.clone()));
        let verdict = *VERDICTS.get(verdict as usize).ok_or_else(ShapeError::new)?;
        self.hidden
            .extend((kind == KeptKind::Hidden).then(|| path.clone()));
        self.paths.add(
            path,
            Kept {
                is_dir,
                kind,
                verdict,
            },
        );
        Ok(())
    }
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

    fn loaded(page: &[u8]) -> KeptBack {
        KeptBack::recover(&[("kept_back".to_owned(), page.to_vec())].into())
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
