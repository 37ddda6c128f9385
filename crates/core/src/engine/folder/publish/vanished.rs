//! Entries that were recently published as deleted or replaced. Each may turn out to have been moved, if the scanner reports
//! the two ends of a rename separately.

use std::collections::BTreeMap;
use std::time::Duration;

use super::renames::Renames;
use crate::engine::context::Context;
use crate::engine::folder::dir_inodes;
use crate::engine::io::Observed;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Installed, Node};

/// Roughly how long a vanished entry may take to appear at another path.
const KEEP: Duration = Duration::from_secs(30);
/// The maximum number of entries.
const MAX_VANISHED: usize = 4_096;
/// Setting: [`Vanished::remade`], encoded by [`dir_inodes`].
const REMADE_DIRS: &str = "remade_dirs";
/// The maximum number of stored directories.
const MAX_REMADE: usize = 256;

/// The vanished entries with their last paths, by inode and node.
#[derive(Debug, Default)]
pub(in crate::engine) struct Vanished {
    entries: BTreeMap<(u64, Node), (RelPath, Installed)>,
    /// The former inodes of directories that an install had to create again. They are stored, since the new directory's row
    /// replaces the only other record by which a scan after a crash could recognize the rename.
    pub(super) remade: BTreeMap<u64, RelPath>,
    expires: Option<BootInstant>,
    /// Whether a full scan is looking for the entries. They do not expire before it ends.
    is_searching: bool,
}

impl Vanished {
    /// Restores the stored directories, which the first scan looks for.
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let stored = dir_inodes::read(settings, REMADE_DIRS);
        Self {
            is_searching: stored.is_some(),
            remade: stored.unwrap_or_default(),
            ..Self::default()
        }
    }

    /// Adds a directory that an install has created again.
    pub(super) fn insert_remade(&mut self, dir: &RelPath, have: &Installed, cx: &mut Context<'_>) {
        self.insert(dir, have);
        if !dir.is_own() && self.remade.len() < MAX_REMADE {
            self.remade.insert(have.fingerprint.ino, dir.clone());
            dir_inodes::write(&self.remade, REMADE_DIRS, cx);
        }
    }

    pub(in crate::engine) fn insert(&mut self, path: &RelPath, have: &Installed) {
        let node = &have.entry.node;
        if (node.size() > 0 || node.is_dir()) && !path.is_own() && self.entries.len() < MAX_VANISHED {
            self.entries
                .insert((have.fingerprint.ino, node.clone()), (path.clone(), have.clone()));
        }
    }

    /// Returns the previous path and row of a file that is now at `path`.
    pub(super) fn file(&self, path: &RelPath, after: &Observed) -> Option<&(RelPath, Installed)> {
        let found = self
            .entries
            .get(&(after.fingerprint.ino, after.entry.node.clone()));
        found.filter(|(from, _)| from != path && !after.entry.node.is_dir())
    }

    /// Returns the previous path and row of a file with this inode, whatever its content was.
    pub(super) fn with_inode(&self, ino: u64) -> Option<&(RelPath, Installed)> {
        // Files sort before directories.
        let ((found, node), file) = self.entries.range(..(ino, Node::Dir)).next_back()?;
        (*found == ino && node.content().is_some()).then_some(file)
    }

    /// Drops the files whose inode has passed to another file.
    pub(in crate::engine) fn note_recorded(&mut self, row: &Installed) {
        let ino = row.fingerprint.ino;
        while let Some((_, old)) = self
            .with_inode(ino)
            .filter(|(_, old)| old.entry.node != row.entry.node)
        {
            self.entries.remove(&(ino, old.entry.node.clone()));
        }
    }

    /// Like [`Self::file`], but removes the entry and returns only its path.
    pub(super) fn take_file(&mut self, path: &RelPath, after: &Observed) -> Option<RelPath> {
        if after.entry.node.is_dir() {
            return None;
        }
        let (from, _) = self
            .entries
            .remove(&(after.fingerprint.ino, after.entry.node.clone()))?;
        (from != *path).then_some(from)
    }

    /// Returns the previous path of the directory with this inode.
    pub(super) fn dir(&self, ino: u64) -> Option<&RelPath> {
        let recent = self.entries.get(&(ino, Node::Dir)).map(|(path, _)| path);
        recent.or_else(|| self.remade.get(&ino))
    }

    pub(super) fn was_remade(&self, dir: &RelPath) -> bool {
        self.remade.values().any(|remade| remade == dir)
    }

    /// Keeps the entries until the end of a full scan; returns whether one must be requested.
    pub(super) const fn start_search(&mut self) -> bool {
        self.expires = None;
        !std::mem::replace(&mut self.is_searching, true)
    }

    pub(super) const fn end_search(&mut self) {
        self.is_searching = false;
    }

    /// Drops the entries that have not appeared elsewhere in time; to be called before each event. They stay while `renames` has
    /// one that is not published yet, which a crash would otherwise make unrecognizable.
    pub(in crate::engine) fn expire(&mut self, renames: &Renames, cx: &mut Context<'_>) {
        if self.is_searching || self.remade.values().any(|dir| renames.is_moving(dir)) {
            return;
        }
        let (now, is_stored) = (cx.now.boot, !self.remade.is_empty());
        if (self.entries.is_empty() && !is_stored) || *self.expires.get_or_insert(now.after(KEEP)) <= now {
            if is_stored {
                cx.pending.set_setting(REMADE_DIRS, None);
            }
            *self = Self::default();
        }
    }
}
