//! Entries that were recently published as deleted or replaced. Each may turn out to have been moved, if the scanner reports
//! the two ends of a rename separately.

use std::collections::BTreeMap;

use crate::engine::io::Observed;
use crate::engine::timers;
use crate::rel_path::RelPath;
use crate::time::BootInstant;
use crate::tree::{Installed, Node};

/// The maximum number of entries.
const MAX_VANISHED: usize = 4_096;

/// The vanished entries with their last paths, by inode and node.
#[derive(Debug, Default)]
pub(in crate::engine) struct Vanished {
    entries: BTreeMap<(u64, Node), (RelPath, Installed)>,
    expires: Option<BootInstant>,
}

impl Vanished {
    pub(super) fn insert(&mut self, path: &RelPath, have: &Installed) {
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
    pub(super) fn note_recorded(&mut self, row: &Installed) {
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
        self.entries.get(&(ino, Node::Dir)).map(|(path, _)| path)
    }

    /// Returns the previous row of the directory with this inode.
    pub(super) fn dir_row(&self, ino: u64) -> Option<&Installed> {
        self.entries.get(&(ino, Node::Dir)).map(|(_, row)| row)
    }

    /// Drops the entries that have not appeared elsewhere in time; to be called before each event.
    pub(super) fn expire(&mut self, now: BootInstant) {
        if self.entries.is_empty() || *self.expires.get_or_insert(now.after(timers::VANISHED_EXPIRY)) <= now {
            *self = Self::default();
        }
    }
}
