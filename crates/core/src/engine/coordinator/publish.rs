//! Publishes the events that the folder drafts: local changes, versions that follow a move, and overrides.

use std::collections::BTreeSet;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::drafts::MAX_OVERRIDE_PASSES;
use crate::engine::folder::leftovers::Answer;
use crate::engine::folder::publish::decisions::Decisions;
use crate::engine::folder::publish::drafting::Drafting;
use crate::engine::folder::publish::{lost, withdrawing};
use crate::engine::folder::run_state::Phase;
use crate::engine::global::draft::{Draft, MovedCopy};
use crate::engine::io::{CommandError, JoinChoice, OverrideReport};
use crate::engine::peers::receipts::{stuck_everywhere, stuck_here_too};
use crate::ledger::annotation::Circumstances;
use crate::ledger::{EventKind, MAX_ITEMS};
use crate::rel_path::RelPath;

/// Marks events that are no user's action, so that no undo takes them back.
fn automatic(mut drafts: Vec<Draft>) -> Vec<Draft> {
    let facts = Circumstances {
        is_automatic: true,
        ..Circumstances::default()
    };
    drafts.iter_mut().for_each(|draft| draft.annotate(&facts));
    drafts
}

impl Parts {
    /// Publishes waiting changes as an event, if one is due.
    pub(super) fn publish_local(&mut self, cx: &mut Context<'_>) {
        if self.folder.state.phase == Phase::Running && self.folder.unpublished.queue().is_empty() {
            self.folder.mass.caught_up();
        }
        if !self.peers.prepare_publishing(&self.global, &mut self.folder, cx) {
            return;
        }
        let (global, folder) = (&self.global, &mut self.folder);
        let (mut drafting, mut draft) = Drafting::start(global, folder, cx);
        let (leases, leased) = self
            .holding
            .add_leases(&mut draft, global, folder, &mut self.peers, cx);
        drafting.fill(&mut draft, leased, global, folder, cx);
        let copies = std::mem::take(&mut draft.moved_copies);
        if let Some(editors) = &self.global.editors {
            editors.attribute(&mut draft, &self.joining.name, cx.store());
        }
        if !draft.items.is_empty() {
            self.publish_draft(draft, cx);
        }
        self.publish_moved_copies(copies, cx);
        self.holding.leases_published(leases, cx.now);
        drafting.finish(&self.global, &mut self.folder, cx);
    }

    pub(super) fn publish_draft(&mut self, mut draft: Draft, cx: &mut Context<'_>) {
        if !self.has_connected_member() && !self.global.replica.has_vault() {
            let (seq, rules) = (self.global.replica.own_seq(), self.folder.ignoring.rules().id());
            self.folder.unsent.add(seq, rules, cx);
        }
        draft.sign(&self.joining.name, self.folder.utc_offset);
        draft.notify_paths(cx);
        self.publish_annotated(EventKind::Work, draft.items, draft.annotations, cx);
        self.folder.pace.published(cx);
    }

    pub(super) fn has_connected_member(&self) -> bool {
        self.peers
            .connected()
            .any(|(device, _)| self.global.replica.is_member(device))
    }

    /// Cancels the unsent changes to ignored paths, at the latest in the step in which a member connects.
    pub(super) fn settle_unsent(&mut self, cx: &mut Context<'_>) {
        if self.folder.unsent.is_empty() {
            return;
        }
        let drafts = withdrawing::draft_unsent(&mut self.folder, &self.global, cx);
        self.publish_drafts(drafts, cx);
        if self.has_connected_member() {
            self.folder.unsent.clear(cx);
        }
    }

    /// Cancels the changes to ignored paths for which all members wait in vain.
    pub(super) fn cancel_stuck(&mut self, cx: &mut Context<'_>) {
        if self.global.replica.has_vault() {
            return;
        }
        let stuck = stuck_everywhere(&mut self.peers, &self.global);
        let drafts = withdrawing::draft_stuck(&mut self.folder, &stuck, &self.global, cx);
        self.publish_drafts(drafts, cx);
    }

    /// Cancels this device's changes for which it waits in vain, like all other members.
    pub(super) fn cancel_lost(&mut self, cx: &mut Context<'_>) {
        let stuck = stuck_here_too(&mut self.peers, &self.folder, &self.global, cx.store());
        if !stuck.is_empty() {
            let drafts = lost::draft(&mut self.folder, &stuck, &self.global, cx);
            self.publish_drafts(drafts, cx);
        }
    }

    /// Handles the end of a full scan.
    pub(super) fn scan_finished(&mut self, cx: &mut Context<'_>) {
        let Some(joining) = self.folder.scan_ended(&self.global, cx) else {
            return;
        };
        // The rules for joiners apply to everything that the scan found, so nothing may stay in the queue beyond this phase.
        while joining && let before @ 1.. = self.folder.unpublished.queue().len() {
            self.folder.pace.hurry();
            self.publish_local(cx);
            if self.folder.unpublished.queue().len() == before {
                break;
            }
        }
        if self.folder.end_first_scan(joining, &self.global, cx.store()) {
            self.joining
                .release_held(JoinChoice::KeepBoth, &self.global, &mut self.folder, cx);
        }
    }

    /// Publishes the deletions and versions that follow a move or a withdrawal; must run before installs are scheduled.
    pub(super) fn publish_followers(&mut self, cx: &mut Context<'_>) {
        let may_publish = |_: &mut u64| withdrawing::check(&self.folder.state, &self.global).is_ok();
        if let Some(lost_ms) = self.folder.lost_at_ms.take_if(may_publish) {
            let drafts =
                lost::emptied::draft(lost_ms, &*self.folder.ignoring.rules(), &self.global, cx.store());
            self.publish_drafts(drafts, cx);
        }
        let discards = withdrawing::draft_overtaken(&mut self.folder, &self.global, cx.store());
        self.publish_drafts(automatic(discards), cx);
        let (followers, deps) = self.folder.split_followers();
        let deletions = followers.repeated_deletions(deps, &self.global, cx.store());
        self.publish_drafts(automatic(deletions), cx);
        let unmerged = self.folder.auto_merge.take_unmerged();
        let (followers, deps) = self.folder.split_followers();
        unmerged.iter().for_each(|path| followers.note_conflict(path));
        let late_saves = followers.yield_late_saves(deps, &self.global, cx.store());
        self.publish_drafts(automatic(late_saves), cx);
        let (followers, deps) = self.folder.split_followers();
        if let Some(draft) = followers.draft_due(&self.peers, deps, &self.global, cx) {
            self.publish_drafts(automatic(vec![draft]), cx);
            self.hold(cx);
        }
    }

    pub(in crate::engine) fn publish_drafts(&mut self, drafts: Vec<Draft>, cx: &mut Context<'_>) {
        for draft in drafts {
            self.publish_draft(draft, cx);
        }
    }

    /// Publishes moved conflict copies as versions of their files. An install then gives each copy its new name.
    fn publish_moved_copies(&mut self, copies: Vec<MovedCopy>, cx: &mut Context<'_>) {
        let author = |copy: &MovedCopy| {
            self.global
                .replica
                .author_name(*copy.row.dots.first()?, cx.store())
        };
        let mut rest: Vec<_> = copies.into_iter().map(|copy| (author(&copy), copy)).collect();
        while let Some((draft, paths)) = self.folder.draft_moved_copies(&mut rest, &self.global, cx) {
            self.publish_draft(draft, cx);
            for path in paths {
                self.folder.update_need(&path, &self.global, cx);
            }
        }
    }

    /// Accepts or drops the held entries at and below a path; returns the paths of their versions.
    pub(in crate::engine) fn decide_held(
        &mut self,
        within: Option<&RelPath>,
        accept: bool,
        cx: &mut Context<'_>,
    ) -> Result<Vec<RelPath>, CommandError> {
        let mut paths =
            Decisions::new(&mut self.folder, &self.global).held_within(within, accept, cx.store())?;
        let origin = |path: &RelPath| cx.store().installed(path).and_then(|row| row.copy_of);
        let origins: BTreeSet<RelPath> = paths
            .iter()
            .map(|path| origin(path).unwrap_or_else(|| path.clone()))
            .collect();
        while accept && !paths.is_empty() {
            let mut draft = Decisions::new(&mut self.folder, &self.global).draft_accepted(&mut paths, cx);
            let published = std::mem::take(&mut draft.adopted);
            self.publish_draft(draft, cx);
            for path in published {
                self.folder.update_need(&path, &self.global, cx);
            }
        }
        for path in paths {
            Decisions::new(&mut self.folder, &self.global).drop_held(&path, cx);
        }
        Ok(origins.into_iter().collect())
    }

    /// Keeps or discards the leftovers; returns the number of files that this has settled.
    pub(in crate::engine) fn resolve_leftovers(
        &mut self,
        keep: bool,
        cx: &mut Context<'_>,
    ) -> Result<u64, CommandError> {
        let before = self.folder.leftovers.files.len();
        let (folder, global) = (&mut self.folder, &self.global);
        let mut answer = Answer { folder, global };
        let mut paths = answer.paths(keep, &self.purges, cx.store())?;
        paths
            .extract_if(.., |_| !keep)
            .for_each(|path| answer.discard(&path, cx));
        while !paths.is_empty() {
            let (folder, global) = (&mut self.folder, &self.global);
            let draft = Answer { folder, global }.draft(&mut paths, cx);
            self.publish_draft(draft, cx);
        }
        Ok(before.saturating_sub(self.folder.leftovers.files.len()) as u64)
    }

    /// Publishes the deletions that the first scan found, or asks about them if this device's log is not current.
    pub(super) fn log_checked(&mut self, is_current: bool, cx: &mut Context<'_>) {
        let released = (self.folder.unpublished).log_checked(is_current, &self.folder.state, cx);
        if !released.is_empty() {
            self.folder.pace.hurry();
        }
        for path in released {
            self.folder.update_need(&path, &self.global, cx);
        }
    }

    /// Overrides every path that is not skipped; returns `false` if nothing was published.
    fn override_pass(&mut self, cx: &mut Context<'_>) -> bool {
        let before = self.global.replica.own_seq();
        let mut paths = self
            .folder
            .paths_to_override(&self.purges, &self.global, cx.store());
        let ends = self.peers.end_leases_of_others(paths.keys(), &self.global, cx);
        self.publish_chunks(&ends, MAX_ITEMS, cx);
        while let Some(draft) = self.folder.draft_override(&mut paths, &self.global, cx) {
            self.publish_draft(draft, cx);
        }
        self.global.replica.own_seq() != before
    }

    pub(in crate::engine) fn override_group(&mut self, cx: &mut Context<'_>) -> OverrideReport {
        let mut report = self.folder.differences(&self.purges, &self.global, cx.store());
        for _ in 0..MAX_OVERRIDE_PASSES {
            if !self.override_pass(cx) {
                break;
            }
        }
        self.folder
            .report_remaining(&mut report, &self.purges, &self.global, cx.store());
        report
    }
}
