//! Selective sync and ignore rules.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::engine::SyncEngine;
use crate::engine::folder::run_state::Phase;
use crate::engine::folder::selection::evict::{EvictionReport, ExcludeRequest};
use crate::engine::folder::selection::{Selection, SelectionError};
use crate::engine::io::{CommandId, StateView};
use crate::ids::ContentHash;
use crate::ignore::{IgnoreRules, MovedPattern, Sighting};
use crate::rel_path::RelPath;
use crate::time::Now;

/// Commands and facts for selective sync and ignore rules.
#[derive(Debug)]
pub enum SelectionInput<'a> {
    /// See [`SyncEngine::set_opt_in`].
    OptIn { is_opt_in: bool },
    /// See [`SyncEngine::include`].
    Include {
        dirs: &'a [RelPath],
        result: &'a mut Result<(), SelectionError>,
    },
    /// See [`SyncEngine::exclude`].
    Exclude {
        id: CommandId,
        request: ExcludeRequest,
        result: &'a mut Result<(), SelectionError>,
    },
    /// See [`SyncEngine::migrate_exclusions`].
    Migrate { dirs: &'a mut Vec<RelPath> },
    /// See [`SyncEngine::drop_moved_patterns`].
    DropMovedPatterns { texts: &'a [String] },
    /// Entries that the scanner has seen. They must precede the reports about them.
    Sightings { sightings: &'a [Sighting] },
    /// See [`SyncEngine::release_withheld`].
    Release {
        paths: &'a BTreeSet<RelPath>,
        count: &'a mut usize,
    },
    /// See [`SyncEngine::waive_pattern`].
    Waive { pattern: Arc<dyn IgnoreRules> },
}

impl SelectionInput<'_> {
    pub(super) fn apply(self, engine: &mut SyncEngine, now: Now, view: &dyn StateView) {
        match self {
            Self::OptIn { is_opt_in } => engine.with(now, view, |parts, cx| {
                let folder = &mut parts.folder;
                if folder.selection.set_opt_in(is_opt_in, &mut folder.ignoring, cx) {
                    folder.cancel_excluded(&parts.global, cx);
                }
            }),
            Self::Include { dirs, result } => {
                engine.with(now, view, |parts, cx| *result = parts.folder.include(dirs, cx));
            }
            Self::Exclude { id, request, result } => engine.with(now, view, |parts, cx| {
                *result = parts.folder.exclude(id, request, &parts.global, cx);
            }),
            Self::Migrate { dirs } => {
                if engine.parts.folder.selection.is_stored {
                    return dirs.clear();
                }
                engine.with(now, view, |parts, cx| {
                    dirs.retain(|dir| parts.global.wants_dir(dir, cx.store()));
                    parts.folder.selection.add_exclusions(dirs, cx);
                    parts.folder.cancel_excluded(&parts.global, cx);
                });
            }
            Self::DropMovedPatterns { texts } => engine.with(now, view, |parts, cx| {
                parts.folder.ignoring.drop_moved_patterns(texts, cx);
            }),
            Self::Sightings { sightings } => engine.with(now, view, |parts, cx| {
                for found in sightings {
                    parts.folder.ignoring.sighted(found, cx);
                }
            }),
            Self::Release { paths, count } => engine.with(now, view, |parts, cx| {
                *count = parts.folder.ignoring.release(paths, cx);
            }),
            Self::Waive { pattern } => {
                engine.with(now, view, |parts, cx| parts.folder.ignoring.waive(pattern, cx));
            }
        }
    }
}

impl SyncEngine {
    /// Returns the directories whose files this device does not download.
    #[must_use]
    pub const fn excluded_dirs(&self) -> &BTreeSet<RelPath> {
        &self.parts.folder.selection.excluded.dirs
    }

    /// Returns the only directories that this device downloads; `None` unless it is in opt-in mode.
    #[must_use]
    pub fn included_dirs(&self) -> Option<&BTreeSet<RelPath>> {
        self.parts.folder.selection.included.as_ref().map(|set| &set.dirs)
    }

    /// Starts opt-in mode, in which only [included](Self::include) directories are downloaded, or ends it. Files that are present
    /// stay and keep syncing.
    pub fn set_opt_in(&mut self, is_opt_in: bool, now: Now, view: &dyn StateView) {
        self.handle(SelectionInput::OptIn { is_opt_in }, now, view);
    }

    /// Returns whether a path is within an excluded directory or, in opt-in mode, neither within nor above an included one.
    #[must_use]
    pub fn is_excluded(&self, path: &RelPath) -> bool {
        self.parts.folder.selection.excludes(path)
    }

    /// Ends the exclusion of directories, also that by opt-in mode, so that their files are downloaded. Exclusions below them stay.
    ///
    /// # Errors
    /// [`SelectionError`]; nothing has changed then.
    pub fn include(
        &mut self,
        dirs: &[RelPath],
        now: Now,
        view: &dyn StateView,
    ) -> Result<(), SelectionError> {
        let mut result = Ok(());
        let input = SelectionInput::Include {
            dirs,
            result: &mut result,
        };
        self.handle(input, now, view);
        result
    }

    /// Takes over the directories that an earlier release excluded by ignore patterns, and returns those of them that the group
    /// has. Only the first call for a store has an effect.
    pub fn migrate_exclusions(
        &mut self,
        mut dirs: Vec<RelPath>,
        now: Now,
        view: &dyn StateView,
    ) -> Vec<RelPath> {
        self.handle(SelectionInput::Migrate { dirs: &mut dirs }, now, view);
        dirs
    }

    /// Excludes directories and removes their files from this device, provided that connected members have all of them. An
    /// [`Output::Reply`](crate::engine::Output::Reply) with `id` follows when
    /// [`take_eviction_report`](Self::take_eviction_report) has the result.
    ///
    /// # Errors
    /// [`SelectionError`]; nothing has changed then, and no reply follows.
    pub fn exclude(
        &mut self,
        id: CommandId,
        request: ExcludeRequest,
        now: Now,
        view: &dyn StateView,
    ) -> Result<(), SelectionError> {
        let mut result = Ok(());
        let input = SelectionInput::Exclude {
            id,
            request,
            result: &mut result,
        };
        self.handle(input, now, view);
        result
    }

    /// Returns the files that were evicted since the last call and, once the eviction has ended, its obstacles.
    pub fn take_eviction_report(&mut self) -> EvictionReport {
        let Selection { eviction, report, .. } = &mut self.parts.folder.selection;
        match eviction {
            Some(_) => EvictionReport {
                removed: std::mem::take(&mut report.removed),
                obstacles: BTreeMap::new(),
            },
            None => std::mem::take(report),
        }
    }

    /// Returns the patterns that apply in addition to the written ones, because directories were renamed.
    #[must_use]
    pub fn moved_patterns(&self) -> &[MovedPattern] {
        self.parts.folder.ignoring.moved_patterns()
    }

    /// Stops applying the moved patterns with these texts.
    pub fn drop_moved_patterns(&mut self, texts: &[String], now: Now, view: &dyn StateView) {
        self.handle(SelectionInput::DropMovedPatterns { texts }, now, view);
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

    /// Publishes the withheld entries at and below these paths; returns their number.
    pub fn release_withheld(&mut self, paths: &BTreeSet<RelPath>, now: Now, view: &dyn StateView) -> usize {
        let mut count = 0;
        let input = SelectionInput::Release {
            paths,
            count: &mut count,
        };
        self.handle(input, now, view);
        count
    }

    /// Reports that this device's user has removed a pattern from the group's rules, so that its entries are not withheld. Call
    /// it after the new rules.
    pub fn waive_pattern(&mut self, pattern: Arc<dyn IgnoreRules>, now: Now, view: &dyn StateView) {
        self.handle(SelectionInput::Waive { pattern }, now, view);
    }

    /// Returns the changed pages of the record of kept-back entries, for a copy that outlasts the store; an empty one is to be
    /// removed.
    pub fn poll_kept_back_pages(&mut self) -> BTreeMap<u8, Vec<u8>> {
        self.parts.folder.ignoring.take_saved_pages()
    }

    /// Returns the ignored and withheld files with which the scanner compares new ones. They change with the pages.
    pub fn private_files(&self) -> impl Iterator<Item = &RelPath> {
        self.parts.folder.ignoring.private_files()
    }

    /// Returns the paths to which synced files were renamed although a built-in pattern ignores them.
    pub fn hidden_by_built_in(&self) -> impl Iterator<Item = &RelPath> {
        self.parts.folder.ignoring.hidden()
    }

    /// Adds a copy to the record of kept-back entries. Call it before the first ignore rules.
    pub fn restore_kept_back(&mut self, copy: &[u8]) {
        self.parts.folder.ignoring.restore_record(copy);
    }

    /// Declares that the caller compiles [`group_rule_versions`](Self::group_rule_versions) into the ignore rules, so that the
    /// engine waits for them where necessary. Call it before [`Input::Start`](crate::engine::Input::Start).
    pub const fn track_group_rules(&mut self) {
        self.parts.folder.ignoring.track_group_rules();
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
}
