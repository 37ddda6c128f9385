//! Applies changes of the [selection](super::selection) to the needs and the installed rows.

use super::Folder;
use super::run_state::Phase;
use super::selection::evict::Eviction;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::io::{Cause, CommandId, ExcludeRequest, FileAt, SelectionError};
use crate::ledger::{LogState, VerifiedEvent};
use crate::rel_path::RelPath;

const OUTDATED: &str = "it is not up to date yet";

/// Downloads a path before all others, even if it is excluded. The exclusions in a directory that is synced are skipped.
pub(in crate::engine) fn fetch_first(
    folder: &mut Folder,
    path: &RelPath,
    global: &GlobalState,
    cx: &mut Context<'_>,
) {
    if folder.selection.rules.lies_in_exclusion(path) {
        folder.selection.latest = Some(path.clone());
    }
    if folder.state.phase == Phase::Running && folder.selection.request([path], cx) {
        let mut paths = cx.store().live_within(path);
        paths.extend(path.ancestors().chain([path.clone()]));
        for path in paths {
            let state = cx.store().path_state(&path).unwrap_or_default();
            for name in state.shown.iter().map(|(copy, _)| copy).chain([&path]) {
                if cx.store().installed(name).is_none() {
                    folder.update_need(name, global, cx);
                }
            }
        }
    }
    folder.work.prioritize_below(path);
}

impl Folder {
    /// Cancels the downloads within the excluded directories.
    pub(in crate::engine) fn cancel_excluded(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        let needed = self
            .work
            .all_needed()
            .filter(|path| self.selection.excludes(path));
        for path in needed.collect::<Vec<_>>() {
            self.update_need(&path, global, cx);
        }
        let mut files = std::mem::take(self.work.temp_files_mut());
        files.discard_unwanted(|content| self.work.is_wanted(content));
        *self.work.temp_files_mut() = files;
    }

    pub(in crate::engine) fn exclude(
        &mut self,
        id: CommandId,
        request: ExcludeRequest,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<(), SelectionError> {
        if self.state.phase != Phase::Running {
            return Err(SelectionError::NotReady);
        }
        let is_inside =
            |path: &&RelPath| request.is_whole_folder || request.dirs.iter().any(|dir| path.is_within(dir));
        let unpublished = self.unpublished_files().filter(is_inside).cloned().collect();
        self.selection
            .begin_eviction(id, request, unpublished, global, cx)?;
        self.cancel_excluded(global, cx);
        Ok(())
    }

    /// Returns the next files of an eviction that members must have, with their sizes; none after the last.
    pub(in crate::engine) fn check_evictable(
        &mut self,
        eviction: &mut Eviction,
        global: &GlobalState,
        cx: &Context<'_>,
    ) -> Vec<(FileAt, u64)> {
        let is_in_sync = |path: &RelPath| self.cause_of(path, cx.now, global, cx.store()) == Cause::InSync;
        let may_trim = |path: &RelPath| self.selection.may_trim(path, global, cx.store()) && is_in_sync(path);
        if let Some(files) = eviction.check_next_cached(may_trim, cx.store()) {
            return files;
        }
        let (files, outdated) = eviction.check_next(is_in_sync, cx);
        for path in outdated {
            self.selection.report.obstacles.entry(path).or_insert(OUTDATED);
        }
        files
    }

    pub(in crate::engine) fn include(
        &mut self,
        dirs: &[RelPath],
        cx: &mut Context<'_>,
    ) -> Result<(), SelectionError> {
        self.selection.check_include(dirs)?;
        // Earlier releases kept rows for evicted files. A new file at such a path would count as an edit of a version that its
        // user could not see. Ignored files keep theirs, or their outdated contents would count as new.
        for dir in dirs {
            let mut after = None;
            while self.selection.excludes(dir)
                && let Some(path) = cx.view.next_installed_below(Some(dir), after.as_ref())
            {
                if cx.store().installed(&path).is_some_and(|have| {
                    have.is_set_aside() && !self.ignoring.is_ignored(&path, None, Some(&have))
                }) {
                    self.record_installed(&path, None, cx);
                }
                after = Some(path);
            }
        }
        if !dirs.is_empty() {
            self.selection.include(dirs, &mut self.ignoring, cx);
        }
        Ok(())
    }

    /// Makes the selection and anchored ignore patterns follow the renames of an event whose items have just been applied.
    pub(super) fn follow_renames(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let moves = global.replica.authorized_moves(event, log);
        self.ignoring.follow_event(event, log.name, &moves, cx);
        let Some(names) = self.selection.follow(event, log, moves, global, cx) else {
            return;
        };
        if names.is_excluded || names.is_included {
            self.cancel_excluded(global, cx);
        }
        // Earlier events may have put files under a newly included name.
        if self.selection.retire_names(log, event.header.seq, cx) || names.is_included {
            self.ignoring.restart_walk(cx);
        }
    }
}
