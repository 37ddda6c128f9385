//! Receipts: a device that lacks only a few paths names them, and so confirms all others.
//!
//! A receipt is a [`Request::Holds`] whose digest is `"p2p-sync/except1" ‖ the first 16 bytes of the digest of the heads`, and whose
//! files are the lacking paths. If no device would send a path's content, its hash is that of the file that the device has there
//! instead, or all ones if there is none. Otherwise it is zero. Older releases answer a receipt as a question, and the answer is dropped.
//!
//! A device that lacks more paths and can fetch none of them sends a partial receipt, whose digest starts with `"p2p-sync/stalled"`. It
//! names the first paths without a source, and confirms nothing.

use std::collections::{BTreeMap, BTreeSet};

use super::Peers;
use crate::engine::context::Store;
use crate::engine::folder::Folder;
use crate::engine::folder::work::NeedStage;
use crate::engine::global::GlobalState;
use crate::engine::io::{FileAt, MAX_FILES_ASKED, Request};
use crate::file_set::git::GitDir;
use crate::ids::ContentHash;
use crate::ignore::IgnoreRules;
use crate::rel_path::RelPath;

const TAG: &[u8; 16] = b"p2p-sync/except1";
const PARTIAL_TAG: &[u8; 16] = b"p2p-sync/stalled";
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
    /// The stuck paths that were ignored here when the receipt arrived. This device may yet send the others.
    ignored: BTreeSet<RelPath>,
    /// Whether the device lacks further paths.
    is_partial: bool,
}

fn tagged(heads: [u8; 32]) -> [u8; 32] {
    let mut digest = heads;
    digest.copy_within(..TAG.len(), TAG.len());
    digest[..TAG.len()].copy_from_slice(TAG);
    digest
}

/// Returns the paths for which no source was found, and that are not being tried again right now.
fn unsourced(folder: &Folder) -> impl Iterator<Item = &RelPath> {
    let work = &folder.work;
    work.unsourced()
        .iter()
        .filter(|path| work.stage(path) == Some(NeedStage::Parked))
}

/// Counts those paths, as far as one receipt can name them.
pub(super) fn count_unsourced(folder: &Folder) -> usize {
    unsourced(folder).take(MAX_FILES_ASKED).count()
}

impl Receipt {
    /// Returns whether the folder's needs are all known, and either fit a receipt or have stalled.
    pub(super) fn is_possible(folder: &Folder) -> bool {
        let is_known = !folder.state.halted && !folder.ignoring.is_walking() && folder.is_all_published();
        let is_stalled = folder.work.is_idle() && !folder.work.unsourced().is_empty();
        is_known && (is_stalled || (1..=MAX_FILES_ASKED).contains(&folder.work.outstanding()))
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
        // Cancelling a file would remove the link or directory that is here instead, unless the file is what a cancellation
        // brings back in its place.
        let is_return = |path: &RelPath| {
            let dot = global.want(path, store).and_then(|want| want.dot);
            dot.is_some_and(|dot| store.is_loss(dot))
        };
        let held = |path: RelPath| match store.installed(&path) {
            Some(row) if row.entry.node.is_dir() && is_return(&path) => Some((path, None)),
            Some(row) => Some((path, Some(row.entry.node.content()?))),
            None => Some((path, None)),
        };
        let is_partial = folder.work.outstanding() > MAX_FILES_ASKED;
        // Git's files are never cancelled, so they must not crowd out the others.
        let fits = |path: &&RelPath| !is_partial || GitDir::member(path, |it| store.is_live(it)).is_none();
        let stuck = unsourced(folder)
            .filter(fits)
            .cloned()
            .map(origin)
            .filter_map(held);
        // A vault may have the contents that no member has.
        let limit = if global.replica.has_vault() {
            0
        } else {
            MAX_FILES_ASKED
        };
        let stuck: Stuck = stuck.take(limit).collect();
        let paths: BTreeSet<_> = match is_partial {
            true => stuck.keys().cloned().collect(),
            false => folder.work.all_needed().map(origin).collect(),
        };
        (paths.len() <= MAX_FILES_ASKED).then(|| Self {
            digest: tagged(heads),
            stuck,
            paths,
            ignored: BTreeSet::new(),
            is_partial,
        })
    }

    /// Returns whether this receipt states everything that another does.
    pub(super) fn implies(&self, other: &Self) -> bool {
        (self.digest, self.is_partial, &self.paths) == (other.digest, other.is_partial, &other.paths)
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
        let mut digest = self.digest;
        if self.is_partial {
            digest[..TAG.len()].copy_from_slice(PARTIAL_TAG);
        }
        Request::Holds {
            digest,
            files: self.paths.iter().cloned().map(file).collect(),
        }
    }

    /// Returns `None` for a question about copies.
    pub(in crate::engine) fn read(
        mut digest: [u8; 32],
        files: &[FileAt],
        rules: &dyn IgnoreRules,
    ) -> Option<Self> {
        let is_partial = digest.starts_with(PARTIAL_TAG);
        if is_partial {
            digest[..TAG.len()].copy_from_slice(TAG);
        }
        let stuck = files.iter().filter(|it| it.content != UNSTATED);
        digest.starts_with(TAG).then(|| Self {
            digest,
            is_partial,
            ignored: stuck
                .clone()
                .map(|it| it.path.clone())
                .filter(|path| rules.is_ignored(path, false))
                .collect(),
            stuck: stuck
                .map(|it| (it.path.clone(), Some(it.content).filter(|it| *it != NO_FILE)))
                .collect(),
            paths: files.iter().map(|file| file.path.clone()).collect(),
        })
    }

    /// Returns the lacking paths, if the receipt is for these heads and names them all.
    pub(in crate::engine) fn paths_at(&self, heads: [u8; 32]) -> Option<&BTreeSet<RelPath>> {
        (self.digest == tagged(heads) && !self.is_partial).then_some(&self.paths)
    }
}

/// Returns the receipts of all other members for the current heads; none unless each has sent one.
fn of_all_others<'a>(peers: &'a mut Peers, global: &GlobalState) -> Vec<&'a Receipt> {
    let digest = tagged(peers.digest(global));
    let peers = &*peers;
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
    all.unwrap_or_default()
}

/// Returns the ignored paths at which every other member is stuck with the same content.
pub(in crate::engine) fn stuck_everywhere(peers: &mut Peers, global: &GlobalState) -> Stuck {
    let all = of_all_others(peers, global);
    let mut stuck = all.first().map(|it| it.stuck.clone()).unwrap_or_default();
    stuck.retain(|path, held| {
        all.iter()
            .all(|it| it.ignored.contains(path) && it.stuck.get(path) == Some(held))
    });
    stuck
}

/// Returns the paths at which this device and every other member are stuck, with the content that each has there.
pub(in crate::engine) fn stuck_here_too(
    peers: &mut Peers,
    folder: &Folder,
    global: &GlobalState,
    store: Store<'_>,
) -> BTreeMap<RelPath, Vec<Option<ContentHash>>> {
    if folder.work.unsourced().is_empty() {
        return BTreeMap::new();
    }
    let heads = peers.digest(global);
    let others = of_all_others(peers, global);
    let own = (!others.is_empty()).then(|| Receipt::of(heads, folder, global, store));
    let with_others = |(path, held): (RelPath, _)| {
        let theirs = others.iter().map(|it| it.stuck.get(&path).copied());
        let all = theirs.chain([Some(held)]).collect::<Option<_>>()?;
        Some((path, all))
    };
    let stuck = own.flatten().into_iter().flat_map(|it| it.stuck);
    stuck.filter_map(with_others).collect()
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
    fn a_partial_receipt_has_its_own_tag_and_confirms_nothing() {
        let digest = *b"p2p-sync/stalled0123456789abcdef";
        let files = [FileAt {
            path: RelPath::parse("new").unwrap(),
            content: NO_FILE,
        }];
        let receipt = Receipt::read(digest, &files, &crate::ignore::IgnoreNothing).unwrap();
        assert_eq!(receipt.paths_at(*b"0123456789abcdefghijklmnopqrstuv"), None);
        assert_eq!(receipt.stuck.len(), 1);
        assert!(matches!(receipt.request(), Request::Holds { digest: sent, .. } if sent == digest));
    }

    #[test]
    fn version_1_states_what_a_device_has_where_it_is_stuck() {
        let [busy, edited, new] = ["busy", "edited", "new"].map(|name| RelPath::parse(name).unwrap());
        let receipt = Receipt {
            digest: tagged([1; 32]),
            paths: [busy, edited.clone(), new.clone()].into(),
            stuck: [(edited, Some(ContentHash::new([7; 32]))), (new, None)].into(),
            is_partial: false,
            ignored: BTreeSet::new(),
        };
        let Request::Holds { files, .. } = receipt.request() else {
            panic!("a receipt is a question about copies")
        };
        let hashes: Vec<_> = files.iter().map(|it| it.content).collect();
        assert_eq!(hashes, [0, 7, 0xff].map(|byte| ContentHash::new([byte; 32])));
    }
}
