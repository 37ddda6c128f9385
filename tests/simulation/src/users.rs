//! A record of everything that simulated users wrote.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;

use super::actions::shown_name;
use super::saves::{Save, Saves};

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
    /// Files that a user overwrote or deleted, each with its path; a conflict copy's is that of its file.
    replaced: BTreeSet<(Vec<u8>, RelPath)>,
    /// The old and new paths of all renames of files and directories, in order.
    pub(crate) moves: Vec<(RelPath, RelPath)>,
    /// Contents that a user copied or moved from elsewhere, so that their saves may be one file.
    pub(crate) copied: BTreeSet<ContentHash>,
    /// The contents that each device has published.
    pub(crate) published: BTreeSet<(usize, ContentHash)>,
    /// Whether a power cut has lost writes of users. Only their contents are known, not their paths.
    pub(crate) has_lost_writes: bool,
    /// The content of the last local copy of each device's paths.
    pub(crate) local_copies: BTreeMap<(usize, RelPath), ContentHash>,
    /// The contents of local copies that a later copy of the same path was about to replace.
    pub(crate) earlier_copies: BTreeSet<ContentHash>,
    /// The contents of a removed device's files that a user dropped.
    pub(crate) dropped: BTreeSet<ContentHash>,
    /// The empty files, and those in git directories, that a device had while its role did not cover them.
    pub(crate) forbidden_without_copy: BTreeSet<(usize, ContentHash)>,
    /// The contents at the paths where a folder differed from an old copy of its database, when that was put back.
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

    pub(super) fn give_up(&mut self, device: usize, path: &RelPath, bytes: &[u8]) {
        // A user who replaces a rotten file replaces the version that it was.
        for bytes in std::iter::once(bytes).chain(self.rotten.get(bytes).map(Vec::as_slice)) {
            self.replaced.insert((bytes.to_vec(), shown_name(path)));
            self.given_up.insert(ContentHash::of(bytes));
            self.given_up_on.insert((device, ContentHash::of(bytes)));
        }
    }

    /// Returns the saves that no user has knowingly replaced.
    pub fn outstanding(&self) -> impl Iterator<Item = &Save> {
        self.saves.all().filter(|save| {
            let mut replaced = self.replaced.iter();
            !replaced.any(|(file, path)| save.is_contained_in(file) && !self.is_other_file(save, path))
        })
    }

    /// Returns whether a path belongs to another save of the same bytes, and no rename connects it with this one.
    fn is_other_file(&self, save: &Save, path: &RelPath) -> bool {
        let mut names: BTreeSet<RelPath> = save
            .paths
            .iter()
            .flat_map(|it| [it.clone(), shown_name(it)])
            .collect();
        let moves = &self.moves;
        // An undo takes a rename back.
        for (from, to) in moves.iter().chain(moves.iter().rev()) {
            let moved = names
                .iter()
                .flat_map(|name| [name.rebased(from, to), name.rebased(to, from)]);
            names.extend(moved.flatten().collect::<Vec<_>>());
        }
        let is_copied = self.copied.contains(&ContentHash::of(&save.bytes));
        !is_copied
            && !names.contains(path)
            && (self.saves.all()).any(|it| it.bytes == save.bytes && it.paths.contains(path))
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
