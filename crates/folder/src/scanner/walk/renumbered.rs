//! Detection of files whose inode number changed and nothing else.
//!
//! FAT and many FUSE servers have no persistent inode numbers: the kernel assigns them as it meets the files,
//! and again after each mount. Treating every new number as a new file would make a scan read the whole disk
//! again. Where inode numbers are not persistent, a full scan therefore takes a file of the same length,
//! times and mode for the same file, and reports its new number.
//!
//! On such disks, a file moved over another one also differs only in its inode number, if both have the same length and time. A
//! file that shares these with another file of the folder is therefore read. One case remains undetected: a file from outside the
//! folder with the length and time of the one that it replaces, moved there while nothing was watched. Paths from hints of the
//! watcher are compared with their inode number.

use p2p_sync_core::engine::{FoundBy, LocalChange};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Installed};

use super::super::InstalledIndex;
use super::super::observe::observe;
use super::{Found, Walk};

/// The length and modification time of a file.
type SizeAndTime = (u64, i64);

/// The lengths and times that more than one file in the index has, sorted.
#[derive(Debug)]
pub(super) struct Lookalikes(Vec<SizeAndTime>);

impl Lookalikes {
    /// Reads the whole index; it is needed only by a scan after inode numbers have changed.
    fn find(index: &dyn InstalledIndex) -> Self {
        let mut all = Vec::new();
        let mut dirs = vec![None];
        while let Some(dir) = dirs.pop() {
            for (path, installed) in index.children(dir.as_ref()) {
                match installed {
                    Some(installed) if !installed.entry.node.is_dir() => {
                        all.push(size_and_time(&installed.fingerprint));
                    }
                    Some(_) | None => dirs.push(Some(path)),
                }
            }
        }
        all.sort_unstable();
        let several = all.chunk_by(|a, b| a == b).filter(|same| same.len() > 1);
        Self(several.map(|same| same[0]).collect())
    }

    fn contains(&self, fingerprint: &Fingerprint) -> bool {
        self.0.binary_search(&size_and_time(fingerprint)).is_ok()
    }
}

const fn size_and_time(fingerprint: &Fingerprint) -> SizeAndTime {
    (fingerprint.size, fingerprint.mtime_ns)
}

impl Walk<'_> {
    /// Reports the new inode number of a file that is otherwise unchanged. Returns `false` if it may be a different file.
    pub(super) fn is_renumbered(
        &mut self,
        path: &RelPath,
        fingerprint: Fingerprint,
        installed: Option<&Installed>,
    ) -> bool {
        let scanner = self.scanner;
        if scanner.root.volume().keeps_inodes || self.found_by != FoundBy::Scan {
            return false;
        }
        let is_same = |installed: &&Installed| {
            let ino = fingerprint.ino;
            fingerprint
                == Fingerprint {
                    ino,
                    ..installed.fingerprint
                }
        };
        let Some(installed) = installed.filter(is_same) else {
            return false;
        };
        let lookalikes = self
            .lookalikes
            .get_or_insert_with(|| Lookalikes::find(scanner.index.as_ref()));
        if lookalikes.contains(&fingerprint) {
            return false;
        }
        let node = installed.entry.node.clone();
        let change = LocalChange {
            path: path.clone(),
            seen_at: self.seen_at,
            after: Some(observe(node, fingerprint, Some(installed), scanner.habits())),
            found_by: self.found_by,
        };
        self.push(Found::Ready(change), 0);
        true
    }
}
