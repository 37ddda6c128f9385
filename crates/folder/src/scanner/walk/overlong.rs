//! A file that is moved to a path beyond the limits of [`RelPath`] cannot be sent. Its old path is then not reported as deleted,
//! so the other devices keep the file.

use std::collections::BTreeSet;

use p2p_sync_core::rel_path::RelPath;

use super::Walk;
use crate::vfs::{Handle, lstat_at};

impl Walk<'_> {
    /// Notes a directory that has an entry beyond the limits.
    pub(super) fn note_overlong(&mut self, dir: &RelPath) {
        self.scanner.overlong().insert(dir.clone());
        self.name_problem(
            dir.clone(),
            "A path in it is longer than 4096 bytes or 256 levels",
        );
    }

    /// Drops the deletions of the files that are beyond the limits now, and those of their directories.
    pub(super) fn spare_overlong(&mut self) {
        let mut files = BTreeSet::new();
        self.scanner.overlong().retain(|dir| {
            let Ok(fd) = self.scanner.root.open_dir(Some(dir)) else {
                return false;
            };
            let mut names = fd.names().unwrap_or_default();
            names.retain(|name| dir.join(name).is_err());
            list_files(&fd, &names, &mut files, RelPath::MAX_DEPTH);
            !names.is_empty()
        });
        if files.is_empty() {
            return;
        }
        let paths: Vec<&RelPath> = self.held.iter().collect();
        let rows = self.scanner.index.installed_at(&paths).into_iter().zip(paths);
        let moved = rows.filter_map(|(row, path)| {
            let file = row?.fingerprint;
            files.contains(&(file.ino, file.size)).then_some(path)
        });
        let spared: BTreeSet<RelPath> = moved.flat_map(|it| it.ancestors().chain([it.clone()])).collect();
        self.held.retain(|path| !spared.contains(path));
    }
}

/// Adds the inode and size of each file at or below some names. It descends at most `depth` levels.
fn list_files(dir: &Handle, names: &[Vec<u8>], files: &mut BTreeSet<(u64, u64)>, depth: usize) {
    for name in names {
        match lstat_at(dir, name) {
            Ok(Some(stat)) if !stat.is_dir() => drop(files.insert((stat.ino, stat.size))),
            _ => {
                if depth > 0
                    && let Ok(below) = dir.open_dir(name)
                {
                    list_files(&below, &below.names().unwrap_or_default(), files, depth - 1);
                }
            }
        }
    }
}
