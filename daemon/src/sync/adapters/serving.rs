//! The contents that a folder sends to other members.
//!
//! **At an ignored path, nothing that this device wrote and no old version is sent**, even if the ledger recorded it before the
//! rule. A file that came from another member is no secret, and this may be its last copy.

use std::sync::Arc;

use p2p_sync_core::content::Manifest;
use p2p_sync_core::ids::{ContentHash, ShortId};
use p2p_sync_core::ignore::IgnoreRules as _;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Installed;
use p2p_sync_folder::file_set::find_snapshot;
use p2p_sync_folder::ignore_rules::Rules;
use p2p_sync_platform::ext::FileExt;
use tokio::sync::watch;

use super::{MAX_PLACES, SharedStore};
use crate::transfer::ContentIndex;

/// The provider's view of the store.
#[derive(Debug)]
pub(crate) struct Served {
    pub(crate) device: ShortId,
    pub(crate) store: Arc<SharedStore>,
    pub(crate) rules: watch::Receiver<Arc<Rules>>,
}

impl Served {
    fn allows(&self, path: &RelPath) -> bool {
        path.is_own() || !self.rules.borrow().is_ignored(path, false)
    }

    fn allows_row(&self, (path, row): &(RelPath, Installed)) -> bool {
        row.dots.iter().any(|dot| dot.device != self.device)
            || self.allows(row.copy_of.as_ref().filter(|_| path.is_own()).unwrap_or(path))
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
        // The previous snapshot of a busy database has no row.
        let is_shared = || self.store.files(content).is_empty() || !self.files(content).is_empty();
        places.extend(find_snapshot(versions.path(), content).filter(|_| is_shared()));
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
