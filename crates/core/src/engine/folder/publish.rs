//! Turns changes on disk into events.
//!
//! [`Folder::local_changes`] decides what each report waits for, and [`release`] ends the waits. When the [pace](super::pace)
//! allows an event, [`Folder::fill_draft`] takes as many queued changes as fit, both ends of a move together. A change is
//! [interpreted](interpret) only then, against what is recorded as installed, so an outdated report has no effect.

pub(in crate::engine) mod absent;
mod blocked;
mod claim;
pub(in crate::engine) mod decisions;
mod deletions;
pub(in crate::engine) mod drafting;
mod hidden;
mod interpret;
mod joiner;
pub(in crate::engine) mod lost;
pub(in crate::engine) mod move_sources;
pub(in crate::engine) mod overriding;
mod reject;
mod release;
mod reused;
pub(in crate::engine) mod withdrawing;

use std::collections::BTreeSet;

use self::move_sources::moved_from;
use super::Folder;
use super::leases::awaiting_lock::needs_lock_first;
use super::own_events::renamed_copies;
use super::run_state::Phase;
use super::unpublished::WaitsFor;
use super::unpublished::change::Change;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::engine::global::draft::Draft;
use crate::engine::io::{LocalChange, WriteEvidence};
use crate::rel_path::RelPath;

impl Folder {
    /// Takes the scanner's reports to the queue from which [`Self::fill_draft`] publishes them. Ignore rules and roles can change
    /// while a report waits, so [`Self::take_change`] checks them at that point.
    pub(in crate::engine) fn local_changes(
        &mut self,
        mut reports: Vec<LocalChange>,
        evidence: &dyn WriteEvidence,
        cx: &mut Context<'_>,
    ) {
        // Reports that are too early or outdated are dropped. A later scan finds them again.
        if !self.state.takes_changes() {
            return;
        }
        reports.retain(|report| !self.work.installs().rename_outdates(report));

        // Damaged: bytes that changed with no sign of a write are replaced with the recorded content.
        let (scrub, deps) = self.split_scrub();
        scrub.screen(&mut reports, evidence, deps, cx);

        // Ignored: the report of an entry that a rule has kept back is dropped, and so are all until a joiner has the rules.
        if self.ignoring.defer_scan(&self.state) {
            return;
        }
        self.renames.take_births(&mut reports);
        reports.retain(|report| !self.ignoring.withholds(report, cx));

        // Saved in steps: on a file server, a file that has appeared or vanished waits for the next step.
        if self.state.phase == Phase::Running && self.is_shared {
            self.unpublished.note_save_steps(&reports, cx);
        }

        for report in reports {
            if self.local_only.note_report(&report) {
                self.work.retry_given_up();
            }
            let (path, found_by, is_deletion) = (report.path, report.found_by, report.after.is_none());
            let mut change = Change::seen(report.after, Some(report.seen_at));
            // A joiner's file that waits to be published is still one when it is reported again.
            change.import = self.unpublished.queue().get(&path).is_some_and(Change::is_import);

            // Held: a directory's date waits for the changes below it, and an unobserved deletion for the end of its scan.
            let (unpublished, deps) = self.split_unpublished();
            if change.is_date() {
                unpublished.keep_date(path, change, found_by, deps.work, cx.store());
                continue;
            }
            let Some(change) = unpublished.guarded(&path, change, found_by, &deps, cx.store()) else {
                if is_deletion && let Some(row) = cx.store().installed(&path) {
                    self.renames.note_missing(&path, &row, &mut self.unpublished);
                }
                continue;
            };
            unpublished.update_below(&path, &change, deps.work, cx);

            // Moved: a file waits until its old path is reported. `release_renames` then gathers the files of a directory.
            let from = moved_from(&self.state, &self.work, &path, &change, cx.store());

            // Published: any other change is queued for the next event.
            self.unpublished.add(path, change, from, cx.now.boot);
        }
    }

    /// Moves waiting changes into a draft until it is full, those in `locked` first. Returns the paths whose reports are outdated.
    fn fill_draft(
        &mut self,
        draft: &mut Draft,
        mut locked: BTreeSet<RelPath>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Vec<RelPath> {
        let copies = (self.copies_count > 0).then(|| renamed_copies(&self.unpublished, cx.store()));
        let mut outdated = Vec::new();
        let mut blocked = self.take_blocked();
        for (copy, to) in copies.into_iter().flatten() {
            outdated.extend(self.join_copy_to_new_end(copy, to, &mut locked, global, cx));
        }
        while !draft.is_full() {
            // The changes that a lock was granted for belong in the event that records the lock.
            let next = locked
                .pop_first()
                .and_then(|path| self.unpublished.remove(WaitsFor::Event, &path));
            let Some((path, change)) = next.or_else(|| self.unpublished.pop()) else {
                break;
            };
            self.leasing.published(&path, cx.now.boot);
            let other = self.unpublished.take_other_end(&path, &change, draft);
            for (path, change) in std::iter::once((path, change)).chain(other) {
                if self.work.is_busy(&path) && change.import {
                    // A rescan would report the file as an edit.
                    self.unpublished.insert(WaitsFor::Install, path, change);
                } else if self.work.is_busy(&path)
                    || change.may_be_made_by_install(&path, &self.work, cx.store())
                {
                    self.work.installs_mut().rescan_after(path);
                } else if change.is_outdated(&path, &self.work, cx.store()) {
                    outdated.push(path);
                } else if !change.claims && needs_lock_first(&self.work, &path, &change, global, cx.store()) {
                    self.leasing.bar(&path);
                    blocked.insert(path, change);
                } else if change.claims {
                    self.claim(path, draft, global, cx);
                } else {
                    self.renames.annotate(&path, draft);
                    self.take_change(path, change, draft, global, cx);
                }
            }
        }
        // A file that was moved over another one may wait for a lease; it must still be published as moved.
        for (from, row) in &draft.moved_rows {
            if draft.moved.get(from).is_some_and(|to| blocked.contains_key(to)) {
                self.vanished.insert(from, row);
            }
        }
        for (path, change) in blocked {
            self.unpublished.requeue(path, change);
        }
        draft.finish();
        // Without items there is no event, and the number goes to a later one.
        if !draft.items.is_empty() {
            self.dir_moves.note_late(&draft.unapplied, draft.seq);
            self.followers.note_draft(draft);
        }
        outdated
    }

    /// Gives the deletion of a renamed conflict copy the fate of its new end. If both can be published, they are added to
    /// `first`. Returns the copy if it must be scanned again.
    fn join_copy_to_new_end(
        &mut self,
        copy: RelPath,
        to: RelPath,
        first: &mut BTreeSet<RelPath>,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<RelPath> {
        let origin = cx.store().installed(&copy)?.copy_of?;
        if !global.replica.may_write(&origin) || self.work.is_busy(&copy) {
            return None;
        }
        let (copy, deletion) = self.unpublished.remove(WaitsFor::Event, &copy)?;
        let is_outdated = |path, change: &Change| change.is_outdated(path, &self.work, cx.store());
        match self.unpublished.queue().get(&to) {
            _ if is_outdated(&copy, &deletion) => return Some(copy),
            // The copy is restored.
            _ if !global.replica.may_write(&to) => {
                self.unaccepted.note_refused_deletion(&copy, cx.store());
                self.replace_row(&copy, None, global, cx);
            }
            Some(_) if self.work.is_busy(&to) => self.work.installs_mut().rescan_after(copy),
            Some(end) if is_outdated(&to, end) => return Some(copy),
            Some(end) if !needs_lock_first(&self.work, &to, end, global, cx.store()) => {
                if self.unpublished.pairs().other_end(&to).is_none() {
                    first.extend([copy.clone(), to]);
                }
                self.unpublished.requeue(copy, deletion);
            }
            _ => self.unpublished.insert(WaitsFor::MoveTarget, copy, deletion),
        }
        None
    }

    /// Returns the files whose changes wait to be published, or for the user's choice.
    pub(in crate::engine) fn unpublished_files(&self) -> impl Iterator<Item = &RelPath> {
        let files = self
            .unpublished
            .reports()
            .filter(|(path, change)| !change.is_dir() && !self.local_only.contains(path));
        files
            .map(|(path, _)| path)
            .chain(self.unpublished.waiting(WaitsFor::JoinChoice).keys())
    }

    /// Returns whether this device has no local change, rename or carried version left to publish.
    pub(in crate::engine) fn is_all_published(&self) -> bool {
        self.unpublished.is_empty() && self.renames.is_empty() && self.followers.is_idle()
    }
}
