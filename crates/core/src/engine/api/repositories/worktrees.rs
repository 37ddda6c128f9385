//! Finds linked worktrees that two devices added under one name. Both then use the same `HEAD` and index.

use std::collections::BTreeSet;

use crate::engine::io::StateView;
use crate::engine::lineage::original;
use crate::file_set::git::GitDir;
use crate::fold::Version;
use crate::rel_path::RelPath;

impl GitDir {
    /// Returns whether several devices have created `worktree`, given as `worktrees/<id>/`, since it was last removed.
    #[must_use]
    pub fn is_worktree_shared(&self, view: &dyn StateView, worktree: &str) -> bool {
        // A file that equals the other device's may never be published, but the indexes always differ.
        let files = ["gitdir", "HEAD", "index"].map(|name| self.file(&format!("{worktree}{name}")));
        files
            .iter()
            .flatten()
            .any(|path| has_several_creators(view, path))
    }
}

fn has_several_creators(view: &dyn StateView, path: &RelPath) -> bool {
    let mut versions = view.versions_of(path);
    versions.sort_by_key(Version::order);
    let (mut creators, mut puts, mut times) = (BTreeSet::new(), BTreeSet::new(), BTreeSet::new());
    for version in &versions {
        let Some(entry) = &version.entry else {
            creators.clear();
            continue;
        };
        // A restore repeats an earlier version with its time, and a joining device may have a copy of the repository.
        let is_new = times.insert(entry.mtime_ns) && !version.import;
        if is_new
            && !version.base.iter().any(|dot| puts.contains(dot))
            && original(view, path, version).0 == *path
        {
            creators.insert(version.dot.device);
        }
        puts.insert(version.dot);
    }
    creators.len() > 1
}
