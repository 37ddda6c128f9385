//! Restores deletions that were held here and never published, and reports which files came back.
//!
//! The files are fetched like any others. One that is reported as failed stays wanted, and arrives when the cause is gone.

use std::time::Duration;

use super::report::{RestoreFailure, RestoreOutcome, RestoreReport};
use crate::engine::{CommandError, CommandId, Context, Folder, Output, StateView, Store, SyncEngine};
use crate::rel_path::RelPath;
use crate::time::{BootInstant, Now};

/// How long nothing must be fetched or installed before the missing files count as failed; covers the first retries.
const GIVE_UP_AFTER: Duration = Duration::from_secs(2);

/// A command that waits for files.
#[derive(Debug)]
pub(super) struct Refetch {
    pub(super) command: CommandId,
    files: Vec<RelPath>,
    /// The number of leading files that need nothing any more.
    settled: usize,
    pub(super) give_up_at: Option<BootInstant>,
}

impl SyncEngine {
    /// Restores the [held deletions](Self::held_deletions). Replies when the files are back or no more can be fetched; the
    /// outcomes are then in [`Self::take_restore_report`].
    pub fn restore_held_deletions(&mut self, id: CommandId, now: Now, view: &dyn StateView) {
        self.with(now, view, |parts, cx| {
            let folder = &mut parts.folder;
            let files = folder.held_files(cx.store());
            let started = folder
                .check_may_restore()
                .and_then(|()| folder.confirm_deletes(true, &parts.merge, cx));
            match started {
                Ok(_) => {
                    files.iter().for_each(|path| folder.work.prioritize(path));
                    folder.mass.refetches.push(Refetch {
                        command: id,
                        files,
                        settled: 0,
                        give_up_at: None,
                    });
                }
                reply => cx.emit(Output::Reply { id, reply }),
            }
        });
    }

    /// Returns the expected result of [`Self::restore_held_deletions`], provided that all contents can be fetched.
    ///
    /// # Errors
    /// [`CommandError::Invalid`] if no deletions are held.
    pub fn preview_held_deletions(&self, view: &dyn StateView) -> Result<RestoreReport, CommandError> {
        if self.held_deletions().is_empty() {
            return Err(CommandError::Invalid("No deletions await confirmation"));
        }
        self.mode().check_receives()?;
        let files = self.parts.folder.held_files(self.store(view)).into_iter();
        Ok(files.map(|path| (path, RestoreOutcome::Undeleted)).collect())
    }
}

impl Folder {
    pub(super) const fn check_may_restore(&self) -> Result<(), CommandError> {
        if self.rests() {
            return Err(CommandError::Invalid(
                "Cannot restore while sync is paused or stopping; run syncctl resume",
            ));
        }
        Ok(())
    }

    fn held_files(&self, store: Store<'_>) -> Vec<RelPath> {
        let is_file = |path: &&RelPath| store.installed(path).is_some_and(|row| !row.entry.node.is_dir());
        self.local
            .held_deletions()
            .iter()
            .filter(is_file)
            .cloned()
            .collect()
    }

    /// Replies to the commands that have nothing left to wait for; must run after fetches are scheduled.
    pub(in crate::engine) fn finish_refetches(&mut self, cx: &mut Context<'_>) {
        for mut run in std::mem::take(&mut self.mass.refetches) {
            run.settled += run.files[run.settled..]
                .iter()
                .take_while(|path| !self.work.needs(path))
                .count();
            let due = run.give_up_at.unwrap_or(cx.now.boot.after(GIVE_UP_AFTER));
            run.give_up_at = self.work.is_idle().then_some(due);
            if run.settled < run.files.len() && run.give_up_at.is_none_or(|at| cx.now.boot < at) {
                self.mass.refetches.push(run);
                continue;
            }
            let outcomes = run
                .files
                .iter()
                .map(|path| (path.clone(), self.refetch_outcome(path, cx.store())));
            let report = outcomes.collect();
            self.mass.reply_with_report(run.command, report, cx);
        }
    }

    fn refetch_outcome(&self, path: &RelPath, store: Store<'_>) -> RestoreOutcome {
        if self.work.needs(path) {
            RestoreOutcome::Failed(self.work.failure(path).unwrap_or(RestoreFailure::Waiting))
        } else if store.installed(path).is_some() {
            RestoreOutcome::Undeleted
        } else {
            RestoreOutcome::Superseded
        }
    }
}
