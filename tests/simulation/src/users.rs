//! A record of everything that simulated users wrote.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::saves::Saves;

/// All users' memory: what was written, and what somebody replaced or deleted having it before his eyes.
#[derive(Debug, Default)]
pub struct Users {
    /// Every save.
    pub saves: Saves,
    pub(super) written: Vec<Vec<u8>>,
    /// Contents, with the device on which each was written first.
    pub authors: BTreeMap<ContentHash, usize>,
    /// Contents that some user replaced or deleted; they may be gone.
    pub given_up: BTreeSet<ContentHash>,
    /// The same, with the device on which that happened.
    pub(crate) given_up_on: BTreeSet<(usize, ContentHash)>,
    /// The contents that a device had at a path while its role did not cover that.
    pub(crate) forbidden: BTreeSet<(usize, ContentHash)>,
    /// The contents of a folder at the moment at which an old copy of its database was put back.
    pub(crate) in_restored_folder: BTreeSet<ContentHash>,
    /// Contents that went into a merge; the intent check looks for their lines.
    pub merged: BTreeSet<ContentHash>,
    /// What was written into the daemon's own directory, where nothing is synced and copies come and go.
    pub unsynced: BTreeSet<ContentHash>,
    /// Contents that a mass change wrote and a restore replaced.
    pub undone: BTreeSet<ContentHash>,
    /// Whether a program went on writing to a file that had been replaced or removed: the old version is no longer what it was.
    pub wrote_on: bool,
    /// The intact bytes of files that have rotted, by their damaged bytes.
    pub(super) rotten: BTreeMap<Vec<u8>, Vec<u8>>,
    /// Renames of files: of which content, on which device, from where and to where; a copy's name is that of its file.
    pub(super) renames: BTreeSet<(ContentHash, usize, RelPath, RelPath)>,
}

impl Users {
    pub(super) fn remember(&mut self, bytes: &[u8], device: usize, path: RelPath) {
        self.saves.saved(device, path, bytes);
        self.authors.entry(ContentHash::of(bytes)).or_insert(device);
        self.written.push(bytes.to_vec());
    }

    pub(super) fn give_up(&mut self, device: usize, bytes: &[u8]) {
        // A user who replaces a rotten file replaces the version that it was.
        for bytes in std::iter::once(bytes).chain(self.rotten.get(bytes).map(Vec::as_slice)) {
            self.saves.replaced(bytes);
            self.given_up.insert(ContentHash::of(bytes));
            self.given_up_on.insert((device, ContentHash::of(bytes)));
        }
    }

    /// Says whether two users renamed a file at a time, each to the name that the other took from it, be it in several steps:
    /// both names are gone, and it is among the old versions.
    #[must_use]
    pub fn crossed(&self, content: &ContentHash) -> bool {
        let of_it = || self.renames.iter().filter(|(of, ..)| of == content);
        of_it().any(|(_, here, from, to)| {
            of_it().any(|(_, there, other, back)| here != there && other == to && back == from)
        })
    }
}
