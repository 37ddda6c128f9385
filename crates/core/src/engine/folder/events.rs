//! Applies the items of a work event to the paths.

use std::collections::BTreeSet;

use super::Folder;
use super::follow::came_from;
use super::run_state::Phase;
use crate::access::Writable;
use crate::engine::context::Context;
use crate::engine::global::GlobalState;
use crate::ids::Dot;
use crate::ledger::{Item, LogState, VerifiedEvent};
use crate::lock::Resource;
use crate::rel_path::RelPath;

/// The effects of the items of a work event so far.
pub(in crate::engine) struct Applied {
    writable: Writable,
    written: BTreeSet<RelPath>,
    /// The paths whose state changed, with whether each was live.
    pub(in crate::engine) touched: Vec<(RelPath, bool)>,
    /// The first path that the author may not write.
    denied: Option<RelPath>,
}

impl Folder {
    /// Prepares to apply a work event; its author's log already ends with it. Returns `None` without a group.
    pub(in crate::engine) fn begin_event(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<Applied> {
        self.followers
            .note_hidden(event, &self.dir_moves, &global.replica, cx);
        self.followers.note_edits(event, log, &global.replica);
        let group = global.replica.group.as_ref()?;
        Some(Applied {
            writable: group.writable_at(&event.header.author, log.name, event.header.seq),
            written: BTreeSet::new(),
            touched: Vec::new(),
            denied: None,
        })
    }

    /// Applies an item if its author may write the path. Otherwise it is recorded as a mention, since the author's rights can
    /// change retroactively.
    pub(in crate::engine) fn apply_path_item(
        &mut self,
        event: &VerifiedEvent,
        (dot, log): (Dot, &LogState),
        (path, item): (&RelPath, &Item),
        applied: &mut Applied,
        global: &mut GlobalState,
        cx: &mut Context<'_>,
    ) {
        let second = !matches!(item, Item::Discard { .. }) && !applied.written.insert(path.clone());
        let named = global.replica.localize(item, log, event.header.seq, cx.store());
        let Some(item) = named.filter(|_| !second) else {
            return;
        };
        let may = applied.writable.covers(path);
        if !may || matches!(&item, Item::Discard { .. }) {
            cx.pending.set_mention(path, dot, true);
        }
        if !may {
            applied.denied.get_or_insert_with(|| path.clone());
            return;
        }
        let mut state = cx.store().path_state_to_change(path);
        let was_live = state.is_live(path);
        global.apply_item(event, (dot, log), &item, &mut state, cx);
        let (followers, deps) = self.split_followers();
        followers.note_edit(log, &item, path, &state, deps, cx.store());
        cx.pending.set_path_state(path, Some(state));
        applied.touched.push((path.clone(), was_live));
    }

    /// Updates the folder's work after all items of an event were applied.
    pub(in crate::engine) fn end_event(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        applied: Applied,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        if !global.replica.was_applied_before(&event.header) {
            self.follow_renames(event, log, global, cx);
        }
        let is_withdrawal = event.is_withdrawal();
        for (path, _) in applied.touched.iter().filter(|_| is_withdrawal) {
            if let Some(row) = super::taken_back::due_row(path, global, cx.store()) {
                self.record_installed(path, Some(row), cx);
            }
        }
        self.refresh_touched(applied.touched, global, cx);
        let is_new_member = self.state.phase == Phase::CatchingUp && self.installed_count == 0;
        self.mass.track(event, log.name, is_new_member, global, cx);
        self.check_move_sources(event, global, cx);
        if applied.denied.is_some() {
            global
                .replica
                .report_denied(event.header.author, applied.denied, cx);
        }
    }

    /// Reconsiders the needed paths of a lock that has ended: this device's changes there may become the current version.
    pub(in crate::engine) fn update_needs_in(
        &mut self,
        resources: &[Resource],
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        let waiting = resources
            .iter()
            .flat_map(|resource| self.work.needed_in(resource));
        let waiting: Vec<RelPath> = waiting.collect();
        for path in waiting {
            self.update_need(&path, global, cx);
        }
    }

    /// Handles the directory moves of an applied event.
    pub(in crate::engine) fn apply_dir_moves(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) {
        self.reconciler
            .queue_moves(event, log, self.work.installs(), global, cx);
        let dirs = self
            .followers
            .record_moves(event, log, &mut self.dir_moves, &global.replica, cx);
        let (followers, deps) = self.split_followers();
        followers.check_moved_dirs(dirs, event, log, deps, global, cx);
    }

    /// Checks the paths again from which this device's event moved files: their deletion may have been published before.
    fn check_move_sources(&mut self, event: &VerifiedEvent, global: &GlobalState, cx: &mut Context<'_>) {
        if event.header.author != global.replica.me {
            return;
        }
        for item in &event.body.items {
            if let Item::Put(put) = item
                && let Some(from) = came_from(put)
                && cx.store().is_live(from)
            {
                self.followers.expect_edit(from);
                self.update_need(from, global, cx);
            }
        }
    }
}
