//! Tells a renamed directory from a new one that got the inode of a deleted one, which ext4 hands out again at once.
//!
//! The scanner reports the creation time of a new directory as its `ctime_ns`. Creating a file or moving it into a directory sets
//! the file's change time, so a directory that is younger than all recorded files of another one never held them.

use std::collections::BTreeMap;

use crate::engine::context::Store;
use crate::engine::io::LocalChange;
use crate::engine::replica::dir_moves::is_creation;
use crate::rel_path::RelPath;
use crate::time::Now;

/// The maximum number of directories that are remembered.
const MAX_DIRS: usize = 8_192;
/// The number of recorded entries that are compared with a creation time.
const SAMPLE: usize = 256;
/// Recorded change times can be slightly too early, to force a file to be read again.
const MARGIN_NS: i64 = 1_000_000;
/// How long a connected device takes to create a directory that another one published.
const INSTALLED_WITHIN_MS: u64 = 5_000;

/// The creation times of directories.
#[derive(Debug, Default)]
pub(in crate::engine) struct Births {
    /// Those of recently reported directories, by inode.
    reported: BTreeMap<u64, i64>,
    /// The directories that an install has created again, each with its inode and a time at which it existed. The files that
    /// are recorded in such a directory may be those of its predecessor.
    remade: BTreeMap<RelPath, (u64, i64)>,
}

impl Births {
    /// Takes the creation times out of the scanner's reports.
    pub(super) fn take_from(&mut self, changes: &mut [LocalChange]) {
        if self.reported.len() >= MAX_DIRS {
            self.reported.clear();
        }
        for after in changes.iter_mut().flat_map(|change| &mut change.after) {
            if after.entry.node.is_dir() && after.fingerprint.ctime_ns != 0 {
                let born = std::mem::take(&mut after.fingerprint.ctime_ns);
                self.reported.insert(after.fingerprint.ino, born);
            }
        }
    }

    pub(super) fn note_remade(&mut self, dir: &RelPath, ino: u64, now: Now) {
        if self.remade.len() >= MAX_DIRS {
            self.remade.clear();
        }
        self.remade.insert(dir.clone(), (ino, now_ns(now)));
    }

    /// Returns whether the directory with this inode already existed at a time; `None` if unknown.
    pub(super) fn existed_at(&self, ino: u64, time_ns: i64) -> Option<bool> {
        Some(*self.reported.get(&ino)? <= time_ns.saturating_add(MARGIN_NS))
    }

    /// Returns whether a directory that has the inode of the one recorded at `dir` is that directory; `None` if unknown.
    pub(super) fn is_same(&self, ino: u64, dir: &RelPath, store: Store<'_>) -> Option<bool> {
        self.reported.get(&ino)?;
        let remade = self.remade.get(dir).filter(|(remade, _)| *remade == ino);
        self.existed_at(ino, last_change_ns(dir, store).max(remade.map(|(_, at)| *at))?)
    }

    /// Returns whether the directory with this inode was created well after the one at `dir` was published. That is weaker
    /// than [`Self::is_same`], since a device that was offline installs a directory late.
    pub(super) fn is_younger(&self, ino: u64, dir: &RelPath, store: Store<'_>) -> bool {
        if !self.reported.contains_key(&ino) {
            return false;
        }
        let versions = store.versions_of(dir).into_values();
        let created = versions.filter(is_creation);
        let installed_ms = created
            .map(|version| version.hlc.wall_ms() + INSTALLED_WITHIN_MS)
            .max();
        let installed_ns = installed_ms.and_then(|ms| i64::try_from(ms).ok()?.checked_mul(1_000_000));
        installed_ns.and_then(|ns| self.existed_at(ino, ns)) == Some(false)
    }
}

/// Returns a time at which the recorded directory existed: the newest change time of the files directly in it.
pub(super) fn last_change_ns(dir: &RelPath, store: Store<'_>) -> Option<i64> {
    let paths = store.saved_below(dir).take(SAMPLE);
    let paths = paths.chain(store.installed_below(Some(dir)));
    let children = paths.filter(|path| path.parent().as_ref() == Some(dir));
    let times = children.filter_map(|path| Some(store.installed(&path)?.fingerprint.ctime_ns));
    times.max().filter(|time| *time != 0)
}

/// Returns the present in nanoseconds since 1970.
pub(super) fn now_ns(now: Now) -> i64 {
    i64::try_from(now.wall_ms.saturating_mul(1_000_000)).unwrap_or(i64::MAX)
}
