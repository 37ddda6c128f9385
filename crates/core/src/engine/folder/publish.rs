//! Turns changes on disk into events.
//!
//! Changes wait in a queue, one for each path, until this device's last event is durable and 50 ms old; then as many as fit
//! become one event. A change is interpreted at that moment, against what is recorded as installed, so a report that is outdated
//! by then has no effect. Both ends of a rename go into one event (`moves`).

mod blocked;
mod claim;
mod deletions;
mod hidden;
pub(super) mod joiner;
mod meaning;
pub(in crate::engine) mod moves;
pub(in crate::engine) mod overriding;
mod reject;
mod release;
mod reused;
pub(super) mod screen;

use std::collections::BTreeSet;

use self::moves::moved_from;
use super::Folder;
use super::unpublished::WaitsFor;
use super::unpublished::change::Change;
use crate::engine::context::Context;
use crate::engine::io::LocalChange;
use crate::engine::merge::Merge;
use crate::engine::merge::draft::Draft;
use crate::rel_path::RelPath;

impl Folder {
    /// Handles changes that the scanner found.
    pub(super) fn local_changes(&mut self, mut changes: Vec<LocalChange>, cx: &mut Context<'_>) {
        if !self.state.takes_changes() || self.ignoring.defer_scan(&self.state) {
            // The scan that follows finds them again.
            return;
        }
        self.renames.take_births(&mut changes);
        changes.retain(|change| !self.ignoring.withholds(change, cx));
        for change in changes {
            if self.local_only.note_report(&change) {
                self.work.retry_given_up();
            }
            let LocalChange {
                path,
                seen_at,
                after,
                found_by,
            } = change;
            // A joiner's file that waits to be published is still one when it is reported again.
            let import = self
                .unpublished
                .queue()
                .get(&path)
                .is_some_and(|waiting| waiting.import);
            let seen_at = Some(seen_at);
            let change = Change {
                after,
                seen_at,
                import,
                claims: false,
            };
            if change.is_date() {
                self.unpublished
                    .keep_date(path, change, found_by, &self.work, cx.store());
                continue;
            }
            let is_deletion = change.after.is_none();
            let (unpublished, deps) = self.split_unpublished();
            let Some(change) = unpublished.guarded(&path, change, found_by, &deps, cx.store()) else {
                if is_deletion && let Some(row) = cx.store().installed(&path) {
                    self.renames.note_missing(&path, &row, &mut self.unpublished);
                }
                continue;
            };
            self.unpublished.update_below(&path, &change, &mut self.work, cx);
            let from = moved_from(&self.state, &self.work, &path, &change, cx.store());
            self.unpublished.add(path, change, from, cx.now.boot);
        }
    }

    /// Moves waiting changes into a draft until it is full, those in `locked` first. Returns the paths whose reports are outdated.
    pub(in crate::engine) fn fill_draft(
        &mut self,
        draft: &mut Draft,
        mut locked: BTreeSet<RelPath>,
        merge: &Merge,
        cx: &mut Context<'_>,
    ) -> Vec<RelPath> {
        let mut outdated = Vec::new();
        let mut blocked = self.take_blocked();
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
                    self.work.rescan_after(path);
                } else if change.is_outdated(&path, &self.work, cx.store()) {
                    outdated.push(path);
                } else if !change.claims && self.needs_lock_first(&path, &change, merge, cx.store()) {
                    self.leasing.bar(&path);
                    blocked.insert(path, change);
                } else if change.claims {
                    self.claim(path, draft, merge, cx);
                } else {
                    self.renames.annotate(&path, draft);
                    self.take_change(path, change, draft, merge, cx);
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
