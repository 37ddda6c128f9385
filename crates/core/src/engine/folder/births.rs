//! Tells a renamed directory from a new one that got the inode of a deleted one, which ext4 hands out again at once.
//!
//! The scanner reports the creation time of a new directory as its `ctime_ns`. Creating a file or moving it into a directory sets
//! the file's change time, so a directory that is younger than all recorded files of another one never held them.

use std::collections::BTreeMap;

use crate::engine::context::{Context, Store};
use crate::engine::io::LocalChange;
use crate::engine::replica::dir_moves::is_creation;
use crate::rel_path::RelPath;
use crate::time::Now;

/// Setting: when a directory was last recorded. The byte 1, then nanoseconds since 1970 as a big-endian `i64`.
const DIRS_RECORDED: &str = "dirs_recorded";
const FORMAT: u8 = 1;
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
    /// When directories were recorded, by path.
    recorded: BTreeMap<RelPath, i64>,
    /// A time at which all other recorded directories existed. Earlier releases stored none.
    others_ns: Option<i64>,
}

impl Births {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let time = |bytes: &Vec<u8>| bytes.strip_prefix(&[FORMAT])?.try_into().ok();
        Self {
            others_ns: settings.get(DIRS_RECORDED).and_then(time).map(i64::from_be_bytes),
            ..Self::default()
        }
    }

    /// Notes that another directory is recorded at a path from now on.
    pub(super) fn note_recorded(&mut self, dir: &RelPath, cx: &mut Context<'_>) {
        let now = now_ns(cx.now);
        if self.recorded.len() >= MAX_DIRS {
            self.recorded.clear();
            self.others_ns = Some(now);
        }
        self.recorded.insert(dir.clone(), now);
        cx.pending
            .set_setting(DIRS_RECORDED, Some([&[FORMAT][..], &now.to_be_bytes()].concat()));
    }

    pub(super) fn is_known(&self, ino: u64) -> bool {
        self.reported.contains_key(&ino)
    }

    /// Takes the creation times out of the scanner's reports.
    pub(super) fn take_from(&mut self, changes: &mut [LocalChange]) {
        if self.reported.len() >= MAX_DIRS {
            self.reported.clear();
        }
        for after in changes.iter_mut().flat_map(|change| &mut change.after) {
            if after.entry.node.is_dir()
                && let Some(born) = after.fingerprint.take_ctime()
            {
                self.reported.insert(after.fingerprint.ino, born);
            }
        }
    }

    /// Returns whether the directory with this inode already existed at a time; `None` if unknown.
    fn existed_at(&self, ino: u64, time_ns: i64) -> Option<bool> {
        Some(*self.reported.get(&ino)? <= time_ns.saturating_add(MARGIN_NS))
    }

    /// Returns whether a directory that has the inode of the one recorded at `dir` is that directory; `None` if unknown.
    pub(super) fn is_same(&self, ino: u64, dir: &RelPath, store: Store<'_>) -> Option<bool> {
        self.reported.get(&ino)?;
        self.existed_at(ino, last_change_ns(dir, store)?)
    }

    /// Returns whether the directory with this inode was created after the one at `dir` was recorded or, if that time is unknown,
    /// well after it was published.
    pub(super) fn is_younger(&self, ino: u64, dir: &RelPath, store: Store<'_>) -> bool {
        if !self.is_known(ino) {
            return false;
        }
        if let Some(recorded_ns) = self.recorded.get(dir).copied().or(self.others_ns) {
            return self.existed_at(ino, recorded_ns) == Some(false);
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
    let times = children.filter_map(|path| store.installed(&path)?.fingerprint.stat().ctime_ns);
    times.max()
}

/// Returns the present in nanoseconds since 1970.
pub(super) fn now_ns(now: Now) -> i64 {
    i64::try_from(now.wall_ms.saturating_mul(1_000_000)).unwrap_or(i64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_format_is_stable() {
        let settings = [(DIRS_RECORDED.to_owned(), vec![1, 0, 0, 0, 0, 0, 0, 1, 2])];
        assert_eq!(Births::recover(&settings.into()).others_ns, Some(258));
    }
}
