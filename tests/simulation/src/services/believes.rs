//! The store's records, as the scanner, the installer and the own saves read them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};
use p2p_sync_folder::installer::{Believed, SavedFiles};
use p2p_sync_folder::scanner::InstalledIndex;

/// What the store says to stand in the folder.
#[derive(Debug, Default)]
pub(super) struct Believes {
    pub(super) installed: Mutex<BTreeMap<RelPath, Installed>>,
    pub(super) copies: Mutex<BTreeMap<RelPath, RelPath>>,
}

impl Believes {
    pub(super) fn rows(&self) -> MutexGuard<'_, BTreeMap<RelPath, Installed>> {
        self.installed.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn copies(&self) -> MutexGuard<'_, BTreeMap<RelPath, RelPath>> {
        self.copies.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The same for the installer.
pub(super) struct Replaced(pub(super) Arc<Believes>);

impl Believed for Replaced {
    fn content(&self, path: &RelPath, fingerprint: &Fingerprint) -> Option<ContentHash> {
        let rows = self.0.rows();
        rows.get(path)
            .filter(|row| row.fingerprint == *fingerprint)?
            .entry
            .node
            .content()
    }
}

impl InstalledIndex for Believes {
    fn installed(&self, path: &RelPath) -> Option<Installed> {
        self.rows().get(path).cloned()
    }

    fn children(&self, dir: Option<&RelPath>) -> Vec<(RelPath, Option<Installed>)> {
        let rows = self.rows();
        let below = rows
            .keys()
            .filter(|path| dir.is_none_or(|dir| path.is_below(dir)));
        let depth = dir.map_or(0, |dir| dir.components().count());
        let child = |path: &RelPath| {
            let above = path
                .ancestors()
                .find(|above| above.components().count() == depth + 1);
            above.unwrap_or_else(|| path.clone())
        };
        let children: BTreeSet<RelPath> = below.map(child).collect();
        children
            .into_iter()
            .map(|path| {
                let row = rows.get(&path).cloned();
                (path, row)
            })
            .collect()
    }

    fn below(&self, dir: &RelPath) -> Vec<(RelPath, Installed)> {
        let rows = self.rows();
        let below = rows.iter().filter(|(path, _)| path.is_below(dir));
        below.map(|(path, row)| (path.clone(), row.clone())).collect()
    }

    fn same_file(&self, installed: &Installed) -> Vec<RelPath> {
        let is_it = |row: &Installed| {
            row.fingerprint.ino == installed.fingerprint.ino
                && row.entry.node.content() == installed.entry.node.content()
        };
        let rows = self.rows();
        let same = rows.iter().filter(|(_, row)| is_it(row));
        same.map(|(path, _)| path.clone()).collect()
    }

    fn is_hidden_copy(&self, path: &RelPath) -> bool {
        self.copies().contains_key(path)
    }

    fn content_with(&self, fingerprint: &Fingerprint) -> Option<ContentHash> {
        let rows = self.rows();
        let mut files = rows.values().filter(|row| row.file_inode().is_some());
        files
            .find(|row| row.fingerprint == *fingerprint)?
            .entry
            .node
            .content()
    }
}

impl SavedFiles for Believes {
    fn content_at(&self, path: &RelPath) -> Option<ContentHash> {
        self.installed(path)?.entry.node.content()
    }

    fn has_file(&self, content: &ContentHash, ino: u64) -> bool {
        (self.rows().values())
            .any(|row| row.fingerprint.ino == ino && row.entry.node.content() == Some(*content))
    }

    /// Only serving depends on this, and the simulated devices serve whatever is on their disks.
    fn was_published(&self, _: &RelPath, _: &Node) -> bool {
        false
    }
}
