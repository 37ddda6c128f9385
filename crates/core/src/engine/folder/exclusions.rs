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
        let is_inside = |path: &&RelPath| request.dirs.iter().any(|dir| path.is_below(dir));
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
        for dir in dirs {
            if self.selection.excludes(dir) {
                self.drop_unconfirmed_rows(dir, cx);
            }
        }
        self.selection.remove_exclusions(dirs, &mut self.ignoring, cx);
        self.selection.add_inclusions(dirs, &mut self.ignoring, cx);
        Ok(())
    }

    /// Drops the rows that earlier releases kept for evicted files. A new file at such a path would count as an edit of a
    /// version that its user could not see. Ignored files keep theirs, or their outdated contents would count as new.
    fn drop_unconfirmed_rows(&mut self, dir: &RelPath, cx: &mut Context<'_>) {
        let mut after = None;
        while let Some(path) = cx.view.next_installed_below(Some(dir), after.as_ref()) {
            if cx.store().installed(&path).is_some_and(|have| {
                have.is_set_aside() && !self.ignoring.is_ignored(&path, None, Some(&have))
            }) {
                self.record_installed(&path, None, cx);
            }
            after = Some(path);
        }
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
