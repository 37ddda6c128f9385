//! Selective sync and ignore rules.

use crate::engine::SyncEngine;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::selection::rules::SelectionRules;
use crate::ids::ContentHash;
use crate::ignore::MovedPattern;
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Node};

impl SyncEngine {
    /// Returns what this device excludes and includes.
    #[must_use]
    pub const fn selection(&self) -> &SelectionRules {
        &self.parts.folder.selection.rules
    }

    /// Returns whether the downloads after a join wait for [`Input::HasRoom`](crate::engine::Input::HasRoom), and all needs are known.
    #[must_use]
    pub fn awaits_room(&self) -> bool {
        let folder = &self.parts.folder;
        folder.selection.awaits_room && folder.state.phase == Phase::Running
    }

    /// Returns the size of the cache that was chosen when opt-in mode began.
    #[must_use]
    pub const fn default_cache(&self) -> Option<u64> {
        self.parts.folder.selection.default_cache
    }

    /// Shorthand for [`SelectionRules::excludes`].
    #[must_use]
    pub fn is_excluded(&self, path: &RelPath) -> bool {
        self.parts.folder.selection.excludes(path)
    }

    /// Returns the patterns that apply in addition to the written ones, because directories were renamed.
    #[must_use]
    pub fn moved_patterns(&self) -> &[MovedPattern] {
        self.parts.folder.ignoring.moved_patterns()
    }

    /// Returns the entries that no rule ignores, and that stay unpublished because one has kept them back. The contents of a
    /// withheld directory are left out.
    pub fn withheld(&self) -> impl Iterator<Item = &RelPath> {
        self.parts.folder.ignoring.withheld()
    }

    /// Returns whether an entry is [withheld](Self::withheld), also inside a withheld directory.
    #[must_use]
    pub fn is_withheld(&self, path: &RelPath) -> bool {
        self.parts.folder.ignoring.is_withheld(path)
    }

    /// Returns the ignored and withheld files with which the scanner compares new ones. They change with each
    /// [`Output::KeptBack`](crate::engine::Output::KeptBack).
    pub fn private_files(&self) -> impl Iterator<Item = &RelPath> {
        self.parts.folder.ignoring.private_files()
    }

    /// Returns the paths to which synced files were renamed although a built-in pattern ignores them.
    pub fn hidden_by_built_in(&self) -> impl Iterator<Item = &RelPath> {
        self.parts.folder.ignoring.hidden()
    }

    /// Returns whether this device is joining, and publishes nothing until it has the group's rules.
    #[must_use]
    pub fn waits_for_group_rules(&self) -> bool {
        let folder = &self.parts.folder;
        folder.state.is_joining() && folder.ignoring.lacks_group_rules()
    }

    /// Returns whether superseded versions of the group's ignore file must keep applying: it was deleted, the first scan has yet
    /// to sight what they ignore, or a mass change that awaits an answer may have overwritten it.
    #[must_use]
    pub fn keeps_old_group_rules(&self) -> bool {
        let folder = &self.parts.folder;
        self.is_group_file_deleted()
            || folder.state.phase != Phase::Running
            || !folder.mass.questions(&self.parts.global).is_empty()
    }

    /// Returns whether the group's ignore file existed and has been deleted.
    #[must_use]
    pub const fn is_group_file_deleted(&self) -> bool {
        self.parts.folder.ignoring.is_group_file_deleted()
    }

    /// Returns whether the group's ignore file was recently deleted, and other devices may apply rules that this one never got.
    #[must_use]
    pub fn missed_deleted_group_rules(&self, wall_ms: u64) -> bool {
        self.parts.folder.ignoring.missed_deleted_rules(wall_ms)
    }

    /// Returns the content and size of each current version of the group's ignore file; `None` while the ledger is incomplete.
    #[must_use]
    pub fn group_rule_versions(&self) -> Option<&[(ContentHash, u64)]> {
        let folder = &self.parts.folder;
        folder
            .state
            .takes_changes()
            .then_some(folder.ignoring.group_versions())
    }

    /// Returns the files that the exclusion in progress has removed so far.
    #[must_use]
    pub fn evicted(&self) -> &[(RelPath, Node, Fingerprint)] {
        &self.parts.folder.selection.report.removed
    }
}
