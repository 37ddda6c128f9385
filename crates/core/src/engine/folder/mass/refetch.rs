//! Restores deletions that were held here and never published, and reports which files came back.
//!
//! The files are fetched like any others. One that is reported as failed stays wanted, and arrives when the cause is gone.

use super::{MassChanges, MassDeps};
use crate::engine::context::{Context, Store};
use crate::engine::folder::work::Work;
use crate::engine::global::GlobalState;
use crate::engine::io::{CommandId, RestoreFailure, RestoreOutcome};
use crate::engine::replica::dir_moves::DirMoves;
use crate::engine::timers;
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// A command that waits for files.
#[derive(Debug)]
pub(in crate::engine) struct Refetch {
    command: CommandId,
    files: Vec<RelPath>,
    /// The number of leading files that need nothing any more.
    settled: usize,
    give_up_at: Option<BootInstant>,
}

impl MassChanges {
    /// Replies to the commands that have nothing left to wait for; must run after fetches are scheduled.
    pub(in crate::engine) fn finish_refetches(
        &mut self,
        deps: &MassDeps<'_>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        for mut run in std::mem::take(&mut self.refetches) {
            run.settled += run.files[run.settled..]
                .iter()
                .take_while(|path| {
                    !deps
                        .work
                        .needs(&carried_to(deps.dir_moves, path, global, cx.store()))
                })
                .count();
            let due = run
                .give_up_at
                .unwrap_or(cx.now.boot.after(timers::REFETCH_TIMEOUT));
            run.give_up_at = deps.work.is_idle().then_some(due);
            if run.settled < run.files.len() && run.give_up_at.is_none_or(|at| cx.now.boot < at) {
                self.refetches.push(run);
                continue;
            }
            let outcomes = run
                .files
                .iter()
                .map(|path| carried_to(deps.dir_moves, path, global, cx.store()))
                .map(|path| (path.clone(), refetch_outcome(deps.work, &path, cx.store())));
            let report = outcomes.collect();
            super::restore::reply_with_report(run.command, report, cx);
        }
    }

    /// Replies to a command when these files are back, or no more can be fetched.
    pub(in crate::engine) fn await_files(&mut self, command: CommandId, files: Vec<RelPath>) {
        self.refetches.push(Refetch {
            command,
            files,
            settled: 0,
            give_up_at: None,
        });
    }
}

/// Returns the path of a restored file, which follows a directory that was renamed while the file was missing.
fn carried_to(dir_moves: &DirMoves, path: &RelPath, global: &GlobalState, store: Store<'_>) -> RelPath {
    let route = || dir_moves.route(path, None, &global.replica, store);
    let moved = (!store.is_live(path)).then(route).flatten();
    moved.map_or_else(|| path.clone(), |(to, _)| to)
}

fn refetch_outcome(work: &Work, path: &RelPath, store: Store<'_>) -> RestoreOutcome {
    if work.needs(path) {
        RestoreOutcome::Failed(work.failure(path).unwrap_or(RestoreFailure::Waiting))
    } else if store.installed(path).is_some() {
        RestoreOutcome::Undeleted
    } else {
        RestoreOutcome::Superseded
    }
}

impl Refetch {
    pub(super) const fn command(&self) -> CommandId {
        self.command
    }

    pub(super) const fn deadline(&self) -> Option<BootInstant> {
        self.give_up_at
    }
}
