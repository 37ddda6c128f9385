//! Finds the old paths that must be reported together with the new ones, although a scan reports deletions last.
//!
//! The engine recognises a move by content. A moved file whose content changed, though its size and time did not, would be
//! published as a new one.

use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use p2p_sync_core::engine::{FoundBy, LocalChange, Observed};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::{Fingerprint, Installed, Node};

use super::Walk;

/// The recorded entries that may have been moved.
#[derive(Debug, Default)]
pub(super) struct Sources {
    /// The paths that the scan was asked for.
    pub(super) named: Vec<RelPath>,
    /// Hashes of each file's identity and content, sorted; filled on first use. Paths would take too much memory.
    digests: Option<Vec<(u64, u64)>>,
}

fn digest(fingerprint: &Fingerprint, node: &Node) -> (u64, u64) {
    let (mut identity, mut content) = (DefaultHasher::new(), DefaultHasher::new());
    (fingerprint.ino, fingerprint.size, fingerprint.mtime_ns).hash(&mut identity);
    node.content()
        .as_ref()
        .map(|hash| hash.as_bytes())
        .hash(&mut content);
    (identity.finish(), content.finish())
}

impl Walk<'_> {
    /// Sets the paths that the scan was asked for; files may have been moved from them.
    pub(in crate::scanner) fn set_named(&mut self, paths: &[RelPath]) {
        self.sources.named = paths.to_vec();
    }

    /// Returns the deletion of the path where a file was recorded with another content.
    pub(super) fn damaged_source(&mut self, after: &Observed) -> Option<LocalChange> {
        if after.fingerprint.ctime_ns == 0 || after.fingerprint.size == 0 {
            return None;
        }
        if self.sources.digests.is_none() {
            self.sources.named.extend(self.scanner.watch.moved_away());
            let mut digests = Vec::new();
            self.visit_sources(&mut |_, row| digests.push(digest(&row.fingerprint, &row.entry.node)));
            digests.sort_unstable();
            self.sources.digests = Some(digests);
        }
        let (digests, found) = (
            self.sources.digests.as_ref()?,
            digest(&after.fingerprint, &after.entry.node),
        );
        let first = digests.get(digests.partition_point(|known| known.0 < found.0))?;
        if first.0 != found.0 || digests.binary_search(&found).is_ok() {
            return None;
        }
        let (seen_at, mut source) = (self.scanner.now(), None);
        self.visit_sources(&mut |path, row| {
            if digest(&row.fingerprint, &row.entry.node).0 == found.0 && self.scanner.is_gone(&path) {
                source = Some(path);
            }
        });
        Some(LocalChange {
            path: source.filter(|path| !self.is_below_ignored(path, false))?,
            seen_at,
            after: None,
            found_by: self.found_by,
        })
    }

    /// Visits all recorded entries in a full scan; otherwise the named files, and the named directories that are gone with all
    /// below them.
    fn visit_sources(&self, visit: &mut dyn FnMut(RelPath, &Installed)) {
        let index = &self.scanner.index;
        let mut entries = if self.found_by == FoundBy::Scan {
            index.children(None)
        } else {
            let paths: Vec<&RelPath> = self.sources.named.iter().collect();
            let rows = index.installed_at(&paths);
            let named = paths.into_iter().zip(rows).filter(|(path, row)| {
                row.as_ref()
                    .is_some_and(|row| !row.entry.node.is_dir() || self.scanner.is_gone(path))
            });
            named.map(|(path, row)| (path.clone(), row)).collect()
        };
        while let Some((path, row)) = entries.pop() {
            if row.as_ref().is_none_or(|row| row.entry.node.is_dir()) {
                entries.extend(index.children(Some(&path)));
            }
            if let Some(row) = row {
                visit(path, &row);
            }
        }
    }
}
