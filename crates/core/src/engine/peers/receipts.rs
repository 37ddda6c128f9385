//! Receipts: a device that lacks only a few paths names them, and so confirms all others. No automatic decision depends on them.
//!
//! A receipt is a [`Request::Holds`] whose digest is `"p2p-sync/except1" ‖ the first 16 bytes of the digest of the heads`, and whose
//! files are the lacking paths with zero hashes. Older releases answer it as a question, and the answer is dropped.

use std::collections::BTreeSet;

use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::global::GlobalState;
use crate::engine::io::{FileAt, MAX_FILES_ASKED, Request};
use crate::ids::ContentHash;
use crate::rel_path::RelPath;

const TAG: &[u8; 16] = b"p2p-sync/except1";

/// A device has everything that some heads name, except these paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Receipt {
    digest: [u8; 32],
    paths: BTreeSet<RelPath>,
}

fn tagged(heads: [u8; 32]) -> [u8; 32] {
    let mut digest = heads;
    digest.copy_within(..TAG.len(), TAG.len());
    digest[..TAG.len()].copy_from_slice(TAG);
    digest
}

impl Receipt {
    /// Returns whether the folder's needs are all known, and fit a receipt.
    pub(super) fn is_possible(folder: &Folder) -> bool {
        let is_known = !folder.state.halted && !folder.ignoring.is_walking() && folder.is_all_published();
        is_known && (1..=MAX_FILES_ASKED).contains(&folder.work.outstanding())
    }

    pub(super) fn of(
        heads: [u8; 32],
        folder: &Folder,
        global: &GlobalState,
        store: Store<'_>,
    ) -> Option<Self> {
        if !Self::is_possible(folder) {
            return None;
        }
        // A conflict copy is a version of its origin.
        let origin = |path| {
            global
                .want(&path, store)
                .and_then(|want| want.copy_of)
                .unwrap_or(path)
        };
        let paths: BTreeSet<_> = folder.work.all_needed().map(origin).collect();
        (paths.len() <= MAX_FILES_ASKED).then(|| Self {
            digest: tagged(heads),
            paths,
        })
    }

    pub(super) fn request(&self) -> Request {
        let file = |path| FileAt {
            path,
            content: ContentHash::new([0; 32]),
        };
        Request::Holds {
            digest: self.digest,
            files: self.paths.iter().cloned().map(file).collect(),
        }
    }

    /// Returns `None` for a question about copies.
    pub(in crate::engine) fn read(digest: [u8; 32], files: &[FileAt]) -> Option<Self> {
        digest.starts_with(TAG).then(|| Self {
            digest,
            paths: files.iter().map(|file| file.path.clone()).collect(),
        })
    }

    /// Returns the lacking paths, if the receipt is for these heads.
    pub(in crate::engine) fn paths_at(&self, heads: [u8; 32]) -> Option<&BTreeSet<RelPath>> {
        (self.digest == tagged(heads)).then_some(&self.paths)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_digest_is_the_tag_and_the_start_of_the_heads() {
        assert_eq!(
            &tagged(*b"0123456789abcdefghijklmnopqrstuv"),
            b"p2p-sync/except10123456789abcdef"
        );
    }
}
