//! A restore is a rewind that deletes and moves nothing. It compares the past with the disk, not with the ledger, so it also replaces
//! unpublished edits and brings back missing ignored files.

use super::changes::{PathTarget, Reversal};
use super::{Reason, is_dir};
use crate::engine::io::StateView;
use crate::file_set::git::GitDir;
use crate::fold::Version;
use crate::ignore::GROUP_FILE;
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// The folder on this device.
pub trait Disk {
    /// Returns the entry at a path. A file that was not scanned has a content that no version has.
    fn entry(&self, path: &RelPath) -> Option<Entry>;
    /// Returns whether a rule ignores a path.
    fn is_ignored(&self, path: &RelPath, is_dir: bool) -> bool;
}

impl Reversal {
    /// Begins a restore of a file or directory; `None` is the whole folder.
    #[must_use]
    pub fn restoring(path: Option<RelPath>) -> Self {
        let mut this = Self::default();
        (this.request.path, this.is_restore) = (path, true);
        this
    }

    /// Adds an entry to a restore; returns `false` if the plan need not mention it. Only the paths below the requested one get
    /// exceptions, so that a user can restore any file by its name.
    pub fn restore(&mut self, view: &dyn StateView, disk: &dyn Disk, path: RelPath, entry: Entry) -> bool {
        let (top, is_file) = (self.request.path.as_ref(), !is_dir(Some(&entry)));
        let mut change = PathTarget {
            wanted: Some(entry),
            ..PathTarget::none(disk.entry(&path))
        };
        // Older refs would drop the later commits of an existing repository.
        let stays = |(dir, _): (GitDir, _)| {
            top.is_none_or(|top| dir.path().is_some_and(|dir| dir.is_below(top)))
                && dir.file("HEAD").is_some_and(|head| disk.entry(&head).is_some())
        };
        if !change.differs() || GitDir::member(&path, |it| view.has_history(it)).is_some_and(stays) {
            return false;
        }
        // The ledger lacks the edits of an ignored file, so its state at that time is unknown.
        if change.now.is_some()
            && disk.is_ignored(&path, !is_file)
            && top.is_none_or(|top| *top != path && !disk.is_ignored(top, true))
        {
            if !is_file {
                return false;
            }
            change.left = Some(Reason::Ignored);
        } else if top.is_none() && path.as_bytes() == GROUP_FILE.as_bytes() {
            // A deleted file comes back with the rules that still apply.
            let mut versions = view.versions_of(&path);
            versions.retain(|version| version.entry.is_some() && !version.standing.fenced);
            match versions.into_iter().max_by_key(Version::order) {
                Some(last) if change.now.is_none() => change.wanted = last.entry,
                _ => change.left = Some(Reason::IgnoreRules),
            }
        }
        for dir in path.ancestors() {
            let unchanged = |dir: &RelPath| PathTarget::none(disk.entry(dir));
            self.paths.entry(dir).or_insert_with_key(unchanged);
        }
        self.paths.insert(path, change);
        true
    }
}
