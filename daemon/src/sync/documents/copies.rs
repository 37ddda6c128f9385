//! Recognises lock files that were copied with their directory. Nobody has the copied documents open.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::SystemTime;

use p2p_sync_core::rel_path::RelPath;

use super::lookup::place;

/// Larger lock files are not compared.
const SIZE_MAX: u64 = 64 << 10;
const FILES_MAX: usize = 4096;

#[derive(Debug)]
struct Seen {
    modified: SystemTime,
    is_copy: bool,
}

/// The lock files that have changed in this run, and still exist.
#[derive(Debug, Default)]
pub(crate) struct Copies(Mutex<BTreeMap<RelPath, Seen>>);

impl Copies {
    /// Examines a lock file that may have changed. It is a copy if an earlier one has its name and content, and a document of the
    /// same size. Blocks.
    pub(super) fn note(&self, folder: &Path, lock_file: &RelPath, document: Option<&RelPath>) {
        let stat = |path: &RelPath| {
            fs::symlink_metadata(place(folder, path))
                .ok()
                .filter(fs::Metadata::is_file)
        };
        let describe = |path: &RelPath| {
            stat(path).filter(|file| file.len() <= SIZE_MAX)?;
            let document = stat(&path.with_file_name(document?.file_name()).ok()?)?;
            Some((document.len(), fs::read(place(folder, path)).ok()?))
        };
        let mut seen = self.seen();
        let before = seen.remove(lock_file);
        let Some(modified) = stat(lock_file)
            .and_then(|file| file.modified().ok())
            .filter(|_| seen.len() < FILES_MAX)
        else {
            return;
        };
        let mut originals = seen
            .iter()
            .filter(|(path, file)| !file.is_copy && path.file_name() == lock_file.file_name());
        let is_copy = match before {
            Some(before) if before.modified == modified => before.is_copy,
            _ => originals.any(|(path, _)| describe(path).is_some_and(|it| Some(it) == describe(lock_file))),
        };
        seen.insert(lock_file.clone(), Seen { modified, is_copy });
    }

    pub(super) fn contains(&self, lock_file: &RelPath) -> bool {
        self.seen().get(lock_file).is_some_and(|file| file.is_copy)
    }

    fn seen(&self) -> MutexGuard<'_, BTreeMap<RelPath, Seen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
