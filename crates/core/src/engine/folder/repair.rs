//! Carries out the decisions of [`Scrub`](super::scrub::Scrub) about damaged files.

use super::Folder;
use super::scrub::verdict::Remedy;
use super::scrub::{FollowUp, ScrubDeps};
use super::unpublished::WaitsFor;
use super::unpublished::change::Change;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::scrub::{Check, Damage, ScrubError, ScrubJob};
use crate::engine::io::{FoundBy, LocalChange, Output};
use crate::rel_path::RelPath;
use crate::time::Now;

impl Folder {
    /// Handles the results of a scrub's job, in the order of its files.
    pub(in crate::engine) fn scrubbed(
        &mut self,
        job: ScrubJob,
        checks: Vec<Check>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let (mut changes, mut rescan) = (Vec::new(), Vec::new());
        for ((path, row), check) in job.files.into_iter().zip(checks) {
            let (scrub, deps) = self.split_scrub();
            match scrub.checked(job.id, (&path, &row), check, deps, cx) {
                None => {}
                Some(FollowUp::Screen(after)) => changes.push(LocalChange {
                    path,
                    seen_at: cx.now.boot,
                    after: Some(after),
                    found_by: FoundBy::Look,
                }),
                Some(FollowUp::Repair(row)) => self.replace_row(&path, Some(row), global, cx),
                Some(FollowUp::Rescan) => rescan.push(path),
            }
        }
        if !changes.is_empty() {
            self.local_changes(changes, &(), cx);
        }
        if !rescan.is_empty() {
            cx.emit(Output::Rescan(rescan));
        }
    }

    /// Repairs or publishes the suspects whose substitutes have been recorded. Must run before installs are scheduled.
    pub(in crate::engine) fn settle_suspects(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        for (path, suspect) in self.scrub.take_settled(&self.unpublished) {
            match self.scrub.judge(&path, suspect, global, cx) {
                None => {}
                Some(Remedy::Repair(row)) => self.replace_row(&path, Some(row), global, cx),
                Some(Remedy::KeepBoth(found)) => {
                    self.unpublished
                        .insert(WaitsFor::Event, path, Change::import(found));
                }
            }
        }
    }

    /// Publishes the suspect bytes at a path as an edit of the intact version.
    pub(in crate::engine) fn accept_damage(
        &mut self,
        path: &RelPath,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Result<(), ScrubError> {
        let row = self.scrub.accept_damage(path, &self.work, global, cx.store())?;
        self.replace_row(path, Some(row), global, cx);
        cx.emit(Output::Rescan(vec![path.clone()]));
        Ok(())
    }

    pub(in crate::engine) fn damage(&self, now: Now, store: Store<'_>) -> Vec<Damage> {
        let deps = ScrubDeps {
            state: &self.state,
            unpublished: &self.unpublished,
            work: &self.work,
            vanished: &self.vanished,
        };
        self.scrub.damage(now, deps, store)
    }
}
