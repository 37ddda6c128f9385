//! Restores deletions that were held here and never published, and reports which files came back.
//!
//! The files are fetched like any others. One that is reported as failed stays wanted, and arrives when the cause is gone.

use std::time::Duration;

use crate::engine::context::{Context, Store};
use crate::engine::folder::Folder;
use crate::engine::io::{CommandId, RestoreFailure, RestoreOutcome};
use crate::engine::merge::Merge;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// How long nothing must be fetched or installed before the missing files count as failed; covers the first retries.
const GIVE_UP_AFTER: Duration = Duration::from_secs(2);

/// A command that waits for files.
#[derive(Debug)]
pub(in crate::engine) struct Refetch {
    pub(in crate::engine) command: CommandId,
    pub(in crate::engine) files: Vec<RelPath>,
    /// The number of leading files that need nothing any more.
    pub(in crate::engine) settled: usize,
    pub(in crate::engine) give_up_at: Option<BootInstant>,
}

impl Folder {
    pub(in crate::engine) fn held_files(&self, store: Store<'_>) -> Vec<RelPath> {
        let is_file = |path: &&RelPath| store.installed(path).is_some_and(|row| !row.entry.node.is_dir());
        self.unpublished
            .guard()
            .held()
            .iter()
            .filter(is_file)
            .cloned()
            .collect()
    }

    /// Replies to the commands that have nothing left to wait for; must run after fetches are scheduled.
    pub(in crate::engine) fn finish_refetches(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        for mut run in std::mem::take(&mut self.mass.refetches) {
            run.settled += run.files[run.settled..]
                .iter()
                .take_while(|path| !self.work.needs(&self.carried_to(path, merge, cx.store())))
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
                .map(|path| self.carried_to(path, merge, cx.store()))
                .map(|path| (path.clone(), self.refetch_outcome(&path, cx.store())));
            let report = outcomes.collect();
            self.mass.reply_with_report(run.command, report, cx);
        }
    }

    /// Returns the path of a restored file, which follows a directory that was renamed while the file was missing.
    fn carried_to(&self, path: &RelPath, merge: &Merge, store: Store<'_>) -> RelPath {
        let route = || self.dir_moves.route(path, None, &merge.replica, store);
        let moved = (!store.is_live(path)).then(route).flatten();
        moved.map_or_else(|| path.clone(), |(to, _)| to)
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
