//! Collects the paths that a walk finds missing.

use p2p_sync_core::engine::LocalChange;
use p2p_sync_core::rel_path::RelPath;

use super::{Found, PORTION, Walk};
use crate::scanner::ScanError;

impl Walk<'_> {
    /// Records an absent path, and everything that the index contains below it.
    pub(super) fn hold_deletion(&mut self, path: RelPath, known: bool) {
        let mut paths = Vec::new();
        if known {
            paths.push(path.clone());
        }
        self.collect_below(&path, &mut paths);
        self.held.extend(paths);
    }

    pub(super) fn push_deletion(&mut self, path: RelPath) {
        let change = LocalChange {
            path,
            seen_at: self.seen_at,
            after: None,
            found_by: self.found_by,
        };
        self.push(Found::Ready(change), 0);
    }

    /// Reports everything below a former directory as deleted, before the entry that replaced the directory is reported.
    pub(super) fn push_deletions_below(&mut self, path: &RelPath, was_dir: bool) {
        if !was_dir {
            return;
        }
        let mut paths = Vec::new();
        self.collect_below(path, &mut paths);
        for path in paths {
            self.push_deletion(path);
        }
    }

    fn collect_below(&self, path: &RelPath, paths: &mut Vec<RelPath>) {
        if self.is_below_ignored(path, true) {
            return;
        }
        let mut dirs = vec![path.clone()];
        while let Some(dir) = dirs.pop() {
            for (child, installed) in self.scanner.index.children(Some(&dir)) {
                let was_dir = installed.is_none_or(|installed| installed.entry.node.is_dir());
                if self.scanner.rules.matches(&child, was_dir) {
                    continue;
                }
                if was_dir {
                    dirs.push(child.clone());
                }
                paths.push(child);
            }
        }
        paths.sort();
    }

    pub(super) fn release_held(&mut self) -> Result<(), ScanError> {
        if !self.held.is_empty() {
            self.spare_overlong();
        }
        for path in std::mem::take(&mut self.held) {
            self.push_deletion(path);
            if self.found.len() >= 2 * PORTION {
                self.flush()?;
            }
        }
        Ok(())
    }
}
