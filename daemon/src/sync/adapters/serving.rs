//! The contents that a folder sends to other members.
//!
//! **At an ignored path, nothing that this device wrote and no old version is sent**, even if the ledger recorded it before the
//! rule. A file that came from another member is no secret, and this may be its last copy. The copy of an own save is sent only if
//! it was published, was in the folder while that was shared, and has not been ignored since.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use p2p_sync_core::content::Manifest;
use p2p_sync_core::ids::{ContentHash, ShortId};
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Installed, Node};
use p2p_sync_folder::file_set::{find_snapshot, list_snapshots};
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_folder::installer::SavedFiles as _;
use p2p_sync_platform::ext::FileExt;
use tokio::sync::watch;

use super::{MAX_PLACES, Recorded, SharedStore};
use p2p_sync_daemon_transfer::ContentIndex;

/// The provider's view of the store.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) device: ShortId,
    pub(crate) store: Arc<SharedStore>,
    pub(crate) rules: watch::Receiver<Arc<Rules>>,
    pub(crate) older: Mutex<OlderSnapshots>,
    /// Whether it is asked by the vault, which also gets the saves from before the folder was shared.
    pub(crate) is_backup: bool,
}

/// The snapshots that may have been taken before the rules changed, and so may be of a database that is ignored now.
#[derive(Debug, Default)]
pub(crate) struct OlderSnapshots {
    rules: Option<Arc<Rules>>,
    contents: BTreeSet<ContentHash>,
}

impl Served {
    fn allows(&self, path: &RelPath) -> bool {
        path.is_own() || !self.rules.borrow().is_ignored(path, false)
    }

    fn allows_row(&self, (path, row): &(RelPath, Installed)) -> bool {
        row.dots.iter().any(|dot| dot.device != self.device)
            || self.allows(row.copy_of.as_ref().filter(|_| path.is_own()).unwrap_or(path))
    }

    fn allows_snapshot(&self, content: &ContentHash) -> bool {
        if !self.store.files(content).is_empty() {
            return !self.files(content).is_empty();
        }
        // The previous snapshot of a busy database has no row, and neither has that of a withdrawn one.
        let rules = Arc::clone(&self.rules.borrow());
        let mut older = self.older.lock().unwrap_or_else(PoisonError::into_inner);
        if !older.rules.as_ref().is_some_and(|it| Arc::ptr_eq(it, &rules)) {
            older.contents = list_snapshots(self.store.old_versions.path());
            older.rules = Some(rules);
        }
        !older.contents.contains(content)
    }

    fn filter(
        &self,
        content: &ContentHash,
        mut files: Vec<(RelPath, Installed)>,
    ) -> Vec<(RelPath, Installed)> {
        // Ignored copies must not crowd out a shared file.
        if files.len() == MAX_PLACES && !files.iter().any(|file| self.allows_row(file)) {
            files = self
                .store
                .read(|view| view.paths_with_content(content, usize::MAX));
        }
        files
            .into_iter()
            .filter(|file| self.allows_row(file))
            .take(MAX_PLACES)
            .collect()
    }
}

impl ContentIndex for Served {
    fn files(&self, content: &ContentHash) -> Vec<(RelPath, Installed)> {
        self.filter(content, self.store.files(content))
    }

    fn files_of(&self, contents: &[ContentHash]) -> Vec<Vec<(RelPath, Installed)>> {
        let found = contents.iter().zip(self.store.files_of(contents));
        found
            .map(|(content, files)| self.filter(content, files))
            .collect()
    }

    fn kept(&self, content: &ContentHash) -> Vec<RelPath> {
        let versions = &self.store.old_versions;
        let mut places = versions.with_content_if(content, MAX_PLACES, |path| self.allows(path));
        let is_shared = |path: &RelPath, size, is_private: bool| {
            let node = Node::File {
                content: *content,
                size,
            };
            !is_private
                && self.allows(path)
                && self.store.read(|view| Recorded(view).was_published(path, &node))
        };
        places.extend(
            versions
                .saves()
                .and_then(|saves| saves.place_of(content, self.is_backup, is_shared)),
        );
        places.extend(find_snapshot(versions.path(), content).filter(|_| self.allows_snapshot(content)));
        places
    }

    fn open_packed(&self, place: &RelPath) -> std::io::Result<(Box<dyn FileExt + Send + Sync>, u64)> {
        self.store.open_packed(place)
    }

    fn manifest(&self, content: &ContentHash) -> Option<Manifest> {
        self.store.manifest(content)
    }

    fn put_manifest(&self, manifest: Manifest) {
        self.store.put_manifest(manifest);
    }

    fn partial(&self, content: &ContentHash) -> Option<Vec<u8>> {
        self.store.partial(content)
    }

    fn set_partial(&self, content: &ContentHash, bitmap: Vec<u8>) {
        self.store.set_partial(content, bitmap);
    }

    fn clear_partial(&self, content: &ContentHash) {
        self.store.clear_partial(content);
    }
}
