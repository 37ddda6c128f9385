//! Requests full scans, and updates all paths when the ignore rules have changed.

use super::Folder;
use super::run_state::Phase;
use super::unpublished::WaitsFor;
use crate::engine::context::{Context, Store};
use crate::engine::global::GlobalState;
use crate::engine::io::{LookNo, Output};
use crate::rel_path::RelPath;
use crate::tree::Installed;

/// The maximum number of files of unknown origin that a joiner publishes without asking.
const MAX_UNASKED_IMPORTS: usize = 100;

impl Folder {
    /// Requests a full scan. From now on the ends of earlier scans are ignored.
    pub(in crate::engine) fn ask_scan(&mut self, cx: &mut Context<'_>) {
        self.scan_no.0 += 1;
        self.awaits_scan = true;
        self.local_only.expect_reports();
        cx.emit(Output::Scan(self.scan_no));
    }

    pub(in crate::engine) fn scan(&mut self, joining: bool, global: &GlobalState, cx: &mut Context<'_>) {
        self.state.phase = Phase::Scanning { joining };
        if joining {
            self.unpublished.begin_first_sync(global.replica.own_seq(), cx);
        }
        self.ignoring.load_group_versions(global, cx.store());
        if self.ignoring.allows_scan(&self.state) {
            self.ask_scan(cx);
        }
    }

    /// Handles the end of a full scan. If it was the first one, returns whether it was a joiner's; the folder is running once
    /// [`Self::end_first_scan`] has been called.
    pub(in crate::engine) fn scan_ended(
        &mut self,
        global: &GlobalState,
        cx: &mut Context<'_>,
    ) -> Option<bool> {
        self.awaits_scan = false;
        let joins_paused = self.state.is_suspended() && self.state.is_joining();
        if joins_paused || !self.state.takes_changes() {
            // Nothing was compared; the folder is scanned again when it is resumed or the group's events have arrived.
            self.unpublished.scan_failed();
            return None;
        }
        if !self.ignoring.allows_scan(&self.state) {
            // Another scan follows, with newer rules.
            return None;
        }
        self.local_only.prune();
        if self.ignoring.scan_ended(cx) {
            self.work.wake();
        }
        let (unpublished, mut deps) = self.split_unpublished();
        for path in unpublished.judge_deletions(&mut deps, global, cx) {
            self.update_need(&path, global, cx);
        }
        self.download_after_gap(global, cx);
        self.work.retry_given_up();
        match self.state.phase {
            Phase::Scanning { joining } => Some(joining),
            _ => None,
        }
    }

    /// Passes the end of a look to the parts that request looks.
    pub(in crate::engine) fn looked(&mut self, no: LookNo) {
        self.renames.looked(no);
        self.followers.looked(no);
        self.mass.looked(no);
    }

    /// Starts normal operation; returns whether a joiner's files of unknown origin are few enough to publish without asking.
    pub(in crate::engine) fn end_first_scan(
        &mut self,
        joining: bool,
        global: &GlobalState,
        store: Store<'_>,
    ) -> bool {
        if joining {
            self.unpublished.forget_joiners_dates(&global.replica, store);
        }
        self.state.phase = Phase::Running;
        self.followers
            .find_late_changes(&self.unpublished, &self.dir_moves);
        joining && self.unpublished.waiting(WaitsFor::JoinChoice).len() <= MAX_UNASKED_IMPORTS
    }

    /// Applies new ignore rules to the next batch of paths.
    pub(in crate::engine) fn apply_ignore_rules(&mut self, global: &GlobalState, cx: &mut Context<'_>) {
        self.ignoring.save_if_due(cx);
        if !self.state.takes_changes() {
            return;
        }
        for path in self.ignoring.take_stale() {
            if cx.store().is_live(&path) || cx.store().installed(&path).is_some() {
                self.update_need(&path, global, cx);
                // After a crash, only the record shows that the path lacks a need.
                self.ignoring.save(cx);
            }
        }
        let Some(paths) = self.ignoring.next_batch(cx) else {
            return;
        };
        for path in paths {
            self.apply_rules_to(&path, global, cx);
        }
        if self.ignoring.allows_scan(&self.state) {
            self.ask_scan(cx);
        }
    }

    /// Updates the needs of a path and its conflict copies by the current rules.
    fn apply_rules_to(&mut self, path: &RelPath, global: &GlobalState, cx: &mut Context<'_>) {
        let state = cx.store().path_state(path).unwrap_or_default();
        let copies = state.shown.iter().map(|(name, _)| name.clone());
        for name in std::iter::once(path.clone()).chain(copies) {
            let needed = self.work.needs(&name);
            self.update_need(&name, global, cx);
            let have = cx.store().installed(&name);
            let unseen = have.as_ref().map_or(!needed, Installed::is_set_aside);
            if unseen && self.work.needs(&name) {
                self.ignoring.note_unscanned(name);
            }
        }
    }
}
