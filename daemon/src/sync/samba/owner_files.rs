//! The lock files of programs that keep their documents open, such as Word's owner files.
//!
//! One alone shows nothing, since a crashed client leaves it behind. With a reader that denies writing, it shows an editor.

use std::collections::{BTreeSet, HashMap};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::lock_files::Conventions;
use p2p_sync_platform::ext::OsStrExt as _;

use super::OpenFile;

/// The number of changed directories from which all readers are checked again.
const CHANGED_MAX: usize = 1_024;

#[derive(Debug)]
pub(super) struct OwnerFiles {
    folder: PathBuf,
    conventions: Conventions,
    /// Whether each file with a reader has an owner file.
    known: Mutex<HashMap<RelPath, bool>>,
    /// The directories in which a lock file has changed since the last report.
    changed: Mutex<BTreeSet<Option<RelPath>>>,
}

impl OwnerFiles {
    pub(super) fn new(folder: &Path, conventions: Conventions) -> Self {
        Self {
            folder: folder.to_owned(),
            conventions,
            known: Mutex::default(),
            changed: Mutex::default(),
        }
    }

    /// Returns the possible owner files of a document.
    pub(super) fn of(&self, document: &RelPath) -> impl Iterator<Item = RelPath> {
        let all = self.conventions.lock_files_of(document, Vec::new).into_iter();
        all.filter_map(|(path, keeps_open)| keeps_open.then_some(path))
    }

    pub(super) fn changed(&self, lock_files: &[RelPath]) {
        let mut changed = self.changed.lock().unwrap_or_else(PoisonError::into_inner);
        for path in lock_files {
            if changed.len() < CHANGED_MAX {
                changed.insert(path.parent());
            }
        }
    }

    /// Makes the readers of documents with an owner file count as writers. Blocks.
    pub(super) fn promote_readers(&self, files: &mut [OpenFile]) {
        let changed = std::mem::take(&mut *self.changed.lock().unwrap_or_else(PoisonError::into_inner));
        let mut known = self.known.lock().unwrap_or_else(PoisonError::into_inner);
        let mut earlier = std::mem::take(&mut *known);
        let is_stale = |path: &RelPath| {
            !changed.is_empty() && (changed.len() == CHANGED_MAX || changed.contains(&path.parent()))
        };
        let exists = |path: RelPath| self.folder.join(OsStr::from_bytes(path.as_bytes())).exists();
        for file in files.iter_mut().filter(|file| !file.is_for_writing) {
            let earlier = earlier.remove(&file.path).filter(|_| !is_stale(&file.path));
            let look = || earlier.unwrap_or_else(|| self.of(&file.path).any(exists));
            file.is_for_writing = *known.entry(file.path.clone()).or_insert_with(look);
        }
    }
}
