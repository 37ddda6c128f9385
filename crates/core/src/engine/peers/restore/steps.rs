//! Advances a restore from one published batch to the next.

use std::collections::{BTreeMap, BTreeSet};

use super::QUIET;
use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::answers::restore_drafts;
use crate::engine::folder::publish::mass::restore::Restoring;
use crate::engine::folder::run_state::Phase;
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::engine::peers::Peers;
use crate::ledger::{EndReason, Item, LockEnd};

/// What a restore needs next.
pub(in crate::engine) enum RestoreStep {
    Publish(Vec<Draft>),
    Wait,
    Done,
}

impl Peers {
    /// Takes the restore in progress, or one that a member with release a19c34f asked for. Fails those that are not allowed.
    pub(in crate::engine) fn next_restore(
        &self,
        merge: &Merge,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> Option<Restoring> {
        while let Some(mut run) = folder
            .mass
            .restoring
            .take()
            .or_else(|| self.requested_restore(cx.now.boot, folder))
        {
            run.wake_at.take_if(|at| *at <= cx.now.boot);
            if let Err(error) = folder.state.check_may_answer(true, merge) {
                folder.release_fetched(&mut run);
                folder.mass.undoing = None;
                if let Some(id) = run.command {
                    cx.reply(id, Err(error));
                }
            } else {
                return Some(run);
            }
        }
        None
    }

    /// Does all work that is possible before the next event.
    pub(in crate::engine) fn step_restore(
        &self,
        run: &mut Restoring,
        merge: &Merge,
        folder: &mut Folder,
        cx: &mut Context<'_>,
    ) -> RestoreStep {
        while folder.state.phase == Phase::Running
            && folder.pace.may_publish()
            && run.fetching.is_empty()
            && run.flushing.is_empty()
            && run.wake_at.is_none()
        {
            if !run.is_planned {
                self.plan_restore(run, merge, folder, cx);
            } else if !run.unflushed.is_empty() {
                run.flushing.extend(run.unflushed.keys());
                folder
                    .work
                    .flush_contents(std::mem::take(&mut run.unflushed).into_iter(), cx);
            } else if !run.batch.is_empty() {
                return RestoreStep::Publish(self.draft_batch(run, merge, folder, cx));
            } else if !run.queue.is_empty() {
                self.fetch_batch(run, merge, folder, cx);
            } else if !run.leased.is_empty() {
                run.queue = std::mem::take(&mut run.leased);
                run.wake_at = Some(cx.now.boot.after(QUIET));
            } else {
                return RestoreStep::Done;
            }
        }
        RestoreStep::Wait
    }

    fn draft_batch(
        &self,
        run: &mut Restoring,
        merge: &Merge,
        folder: &Folder,
        cx: &Context<'_>,
    ) -> Vec<Draft> {
        let (mut puts, mut dirs, mut lapsed) = (BTreeMap::new(), BTreeSet::new(), BTreeSet::new());
        for target in std::mem::take(&mut run.batch) {
            // Events may have arrived during the fetch.
            let Some(put) = self.prepare_put(&target, run, merge, folder, cx) else {
                continue;
            };
            let ((log, path), store) = (target, cx.store());
            match folder
                .missing_content(&put, store)
                .map(|content| run.fetched.get(&content).cloned())
            {
                Some(None) => drop(run.queue.insert((log, path))),
                Some(Some(Err(failure))) => run.fail(path, failure),
                None | Some(Some(Ok(()))) => {
                    if let Some(change) = folder.mass.target().current(log, &path, store) {
                        change.report_restored(&path, &mut run.report);
                    }
                    lapsed.extend(merge.open_lock_of_other(&path, store).map(|lease| lease.place));
                    dirs.extend(path.ancestors().map(|dir| (log, dir)));
                    puts.insert(path, put);
                }
            }
        }
        puts.extend(
            dirs.iter()
                .filter_map(|(log, dir)| folder.directory_put(*log, dir, merge, cx.store())),
        );
        let ends = lapsed.into_iter().map(|grant| {
            Item::LockEnd(LockEnd {
                grant,
                reason: EndReason::Lapsed,
            })
        });
        restore_drafts(ends.chain(puts.into_values().map(Item::Put)), run.answer)
    }
}
