//! Receipts: a device that lacks only a few paths names them, and so confirms all others.
//!
//! A receipt is a [`Request::Holds`] whose digest is `"p2p-sync/except1" ‖ the first 16 bytes of the digest of the heads`, and whose
//! files are the lacking paths. If no device would send a path's content, its hash is that of the file that the device has there
//! instead, or all ones if there is none. Otherwise it is zero. Older releases answer a receipt as a question, and the answer is dropped.

use std::collections::{BTreeMap, BTreeSet};

use super::Peers;
use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::folder::work::NeedStage;
use crate::engine::global::GlobalState;
use crate::engine::io::{FileAt, MAX_FILES_ASKED, Request};
use crate::ids::ContentHash;
use crate::ignore::IgnoreRules;
use crate::rel_path::RelPath;

const TAG: &[u8; 16] = b"p2p-sync/except1";
const UNSTATED: ContentHash = ContentHash::new([0; 32]);
const NO_FILE: ContentHash = ContentHash::new([0xff; 32]);

/// The paths for which a device found no source, each with the content that it has there instead.
pub(in crate::engine) type Stuck = BTreeMap<RelPath, Option<ContentHash>>;

/// A device has everything that some heads name, except these paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(in crate::engine) struct Receipt {
    digest: [u8; 32],
    paths: BTreeSet<RelPath>,
    stuck: Stuck,
}

fn tagged(heads: [u8; 32]) -> [u8; 32] {
    let mut digest = heads;
    digest.copy_within(..TAG.len(), TAG.len());
    digest[..TAG.len()].copy_from_slice(TAG);
    digest
}

/// Returns the paths for which no source was found, and that are not being tried again right now.
pub(super) fn unsourced(folder: &Folder) -> impl Iterator<Item = &RelPath> {
    let work = &folder.work;
    work.unsourced
        .iter()
        .filter(|path| work.stage(path) == Some(NeedStage::Parked))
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
        let held = |path: &RelPath| match store.installed(path) {
            Some(row) => Some((path.clone(), Some(row.entry.node.content()?))),
            None => Some((path.clone(), None)),
        };
        (paths.len() <= MAX_FILES_ASKED).then(|| Self {
            digest: tagged(heads),
            stuck: unsourced(folder)
                .filter(|path| paths.contains(path))
                .filter_map(held)
                .collect(),
            paths,
        })
    }

    /// Returns whether this receipt states everything that another does.
    pub(super) fn implies(&self, other: &Self) -> bool {
        (self.digest, &self.paths) == (other.digest, &other.paths)
            && other
                .stuck
                .iter()
                .all(|(path, held)| self.stuck.get(path) == Some(held))
    }

    pub(super) fn request(&self) -> Request {
        let file = |path| FileAt {
            content: self
                .stuck
                .get(&path)
                .map_or(UNSTATED, |held| held.unwrap_or(NO_FILE)),
            path,
        };
        Request::Holds {
            digest: self.digest,
            files: self.paths.iter().cloned().map(file).collect(),
        }
    }

    /// Returns `None` for a question about copies. Only ignored paths count as stuck, because this device may yet send the others.
    pub(in crate::engine) fn read(
        digest: [u8; 32],
        files: &[FileAt],
        rules: &dyn IgnoreRules,
    ) -> Option<Self> {
        let stuck = files
            .iter()
            .filter(|it| it.content != UNSTATED && rules.is_ignored(&it.path, false));
        digest.starts_with(TAG).then(|| Self {
            digest,
            stuck: stuck
                .map(|it| (it.path.clone(), Some(it.content).filter(|it| *it != NO_FILE)))
                .collect(),
            paths: files.iter().map(|file| file.path.clone()).collect(),
        })
    }

    /// Returns the lacking paths, if the receipt is for these heads.
    pub(in crate::engine) fn paths_at(&self, heads: [u8; 32]) -> Option<&BTreeSet<RelPath>> {
        (self.digest == tagged(heads)).then_some(&self.paths)
    }
}

/// Returns the ignored paths at which every other member is stuck with the same content, by receipts for the current heads.
pub(in crate::engine) fn stuck_everywhere(peers: &mut Peers, global: &GlobalState) -> Stuck {
    let digest = tagged(peers.digest(global));
    let members = global.replica.group.iter().flat_map(|group| group.members());
    let receipt = |device| {
        peers
            .get(device)?
            .receipt
            .as_ref()
            .filter(|it| it.digest == digest)
    };
    let all: Option<Vec<_>> = members
        .map(|(device, ..)| device)
        .filter(|device| **device != global.replica.me)
        .map(receipt)
        .collect();
    let Some([first, rest @ ..]) = all.as_deref() else {
        return Stuck::new();
    };
    let mut stuck = first.stuck.clone();
    stuck.retain(|path, held| rest.iter().all(|it| it.stuck.get(path) == Some(held)));
    stuck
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

    #[test]
    fn version_1_states_what_a_device_has_where_it_is_stuck() {
        let [busy, edited, new] = ["busy", "edited", "new"].map(|name| RelPath::parse(name).unwrap());
        let receipt = Receipt {
            digest: tagged([1; 32]),
            paths: [busy, edited.clone(), new.clone()].into(),
            stuck: [(edited, Some(ContentHash::new([7; 32]))), (new, None)].into(),
        };
        let Request::Holds { files, .. } = receipt.request() else {
            panic!("a receipt is a question about copies")
        };
        let hashes: Vec<_> = files.iter().map(|it| it.content).collect();
        assert_eq!(hashes, [0, 7, 0xff].map(|byte| ContentHash::new([byte; 32])));
    }
}
