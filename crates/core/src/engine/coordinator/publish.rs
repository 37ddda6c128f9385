//! Publishes the events that the folder drafts: local changes, versions that follow a move, and overrides.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::folder::publish::overriding::{OverrideOutcome, OverrideReport};
use crate::engine::io::{BatchNo, JoinChoice, Notification, Output};
use crate::engine::merge::draft::{Draft, MovedCopy};
use crate::ledger::{EndReason, EventKind, Item, LockEnd, MAX_ITEMS, Put, PutFlags};
use crate::rel_path::RelPath;

/// The maximum number of files of unknown origin that a joiner publishes without asking.
const MAX_UNASKED_IMPORTS: usize = 100;
/// The time between two attempts while versions wait.
const RETRY: Duration = Duration::from_millis(500);
/// The maximum number of passes over the differing paths. Overriding a path can make a conflict copy the file, or rename a copy,
/// which the next pass corrects.
const MAX_PASSES: usize = 4;

impl Parts {
    /// Publishes waiting changes as an event, if one is due.
    pub(super) fn publish_local(&mut self, cx: &mut Context<'_>) {
        self.folder.local.vanished.expire(cx.now.boot);
        self.folder.detect_renames(&self.merge, cx);
        self.peers.release_renames(&self.merge, &mut self.folder, cx);
        self.folder.local.give_up_waiting(cx.now.boot);
        self.folder.release_behind_installs(cx);
        self.folder.release_dates();
        if self.folder.rests()
            || self.folder.phase == Phase::Removed
            || self.folder.local.queue.is_empty()
            || !self.folder.may_publish()
            || cx.now.boot < self.folder.local.next_at()
        {
            return;
        }
        let mut draft = Draft {
            seq: self.merge.replica.own_log().size(),
            wall_ms: cx.now.wall_ms,
            ..Draft::default()
        };
        let counts = self.folder.local.counts;
        self.folder.find_moves(&mut draft, cx.store());
        let (recorded, locked) = self.holding.record_leases(
            &mut draft,
            cx.now,
            &self.merge,
            &mut self.folder,
            &self.peers,
            cx.store(),
        );
        let lapsed = self
            .holding
            .ask_leases(&draft, &self.merge, &mut self.folder, &mut self.peers, cx);
        lapsed.into_iter().for_each(|item| draft.add(item));
        let outdated = self.folder.fill_draft(&mut draft, locked, &self.merge, cx);
        let adopted = std::mem::take(&mut draft.adopted);
        let copies = std::mem::take(&mut draft.moved_copies);
        if !draft.items.is_empty() {
            self.publish_draft(draft, cx);
        }
        self.publish_moved_copies(copies, cx);
        for lock in recorded {
            self.holding.manager.recorded(lock, cx.now.boot);
        }
        for path in adopted {
            self.folder.update_need(&path, &self.merge, cx);
        }
        if counts != self.folder.local.counts {
            self.folder.keep_join_counts(cx);
        }
        self.folder.note_released(cx);
        if !outdated.is_empty() {
            cx.emit_now(Output::Rescan(outdated));
        }
    }

    pub(super) fn publish_draft(&mut self, mut draft: Draft, cx: &mut Context<'_>) {
        draft.sign(&self.joining.name, self.folder.local.utc_offset);
        for item in &draft.items {
            if let Item::Put(Put { path, .. }) | Item::Del { path, .. } = item {
                let removed = matches!(item, Item::Del { .. });
                cx.notify(Notification::PathPublished {
                    path: path.clone(),
                    removed,
                });
            }
        }
        self.publish_annotated(EventKind::Work, draft.items, draft.annotations, cx);
        self.folder.local.published_at = Some(cx.now.boot);
        self.folder.local.published_in = cx.pending.open();
    }

    /// Handles the end of a full scan.
    pub(super) fn scan_finished(&mut self, cx: &mut Context<'_>) {
        let joins_paused = self.folder.rests() && self.folder.phase == (Phase::Scanning { joining: true });
        if joins_paused || !self.folder.takes_changes() {
            // Nothing was compared; the folder is scanned again when it is resumed or the group's events have arrived.
            self.folder.scan_failed();
            return;
        }
        if !self.folder.ignoring_scanned() {
            return;
        }
        self.folder.judge_deletions(&self.merge, cx);
        self.folder.work.retry_given_up();
        let Phase::Scanning { joining } = self.folder.phase else {
            return;
        };
        // The rules for joiners apply to everything that the scan found, so nothing may stay in the queue beyond this phase.
        while joining && !self.folder.local.queue.is_empty() {
            let before = self.folder.local.queue.len();
            self.folder.local.published_at = None;
            self.folder.local.published_in = BatchNo(0);
            self.publish_local(cx);
            if self.folder.local.queue.len() == before {
                break;
            }
        }
        if joining {
            self.folder.forget_joiners_dates(&self.merge.replica, cx.store());
        }
        self.folder.phase = Phase::Running;
        if joining && self.folder.local.held.len() <= MAX_UNASKED_IMPORTS {
            self.joining
                .release_held(JoinChoice::KeepBoth, &self.merge, &mut self.folder, cx);
        }
    }

    /// Carries the versions that are ready, if an event may be published now.
    pub(super) fn publish_followers(&mut self, cx: &mut Context<'_>) {
        self.repeat_deletions(cx);
        self.folder.retry_blocked(&self.merge, cx);
        let due = self
            .folder
            .followers_deadline(self.folder.may_publish() && !self.folder.rests());
        if due.is_none_or(|(at, _)| cx.now.boot < at) {
            return;
        }
        let draft = self.peers.draft_followers(&self.merge, &mut self.folder, cx);
        if draft.items.is_empty() {
            self.folder.local.followers.not_before = cx.now.boot.after(RETRY);
        } else {
            self.folder.local.followers.has_moved = true;
            self.publish_draft(draft, cx);
            self.hold(cx);
        }
    }

    /// Publishes the deletions that follow a move; must run before installs are scheduled.
    fn repeat_deletions(&mut self, cx: &mut Context<'_>) {
        if self.folder.phase != Phase::Running || self.folder.rests() {
            return;
        }
        let mut revived = self.folder.take_revived(&self.merge, cx.store());
        while !revived.is_empty() {
            let mut draft = Draft::default();
            while !draft.is_full()
                && let Some((path, dot)) = revived.pop_first()
            {
                draft.add(Item::Del {
                    path,
                    base: vec![dot],
                    moved_to: None,
                });
            }
            self.publish_draft(draft, cx);
        }
    }

    /// Publishes moved conflict copies as versions of their files. An install then gives each copy its new name.
    fn publish_moved_copies(&mut self, copies: Vec<MovedCopy>, cx: &mut Context<'_>) {
        let author = |copy: &MovedCopy| {
            self.merge
                .replica
                .author_name(*copy.row.dots.first()?, cx.store())
        };
        let mut rest: Vec<_> = copies.into_iter().map(|copy| (author(&copy), copy)).collect();
        while let Some((author, _)) = rest.first() {
            let log = self.merge.replica.own_log();
            let mut draft = Draft {
                seq: log.size(),
                author: author.clone(),
                ..Draft::default()
            };
            let mut paths = Vec::new();
            for (author, mut copy) in std::mem::take(&mut rest) {
                if author != draft.author || draft.is_full() || !draft.written.insert(copy.origin.clone()) {
                    rest.push((author, copy));
                    continue;
                }
                copy.row.dots = vec![draft.next_dot(log.name)];
                draft.add(Item::Put(Put {
                    moved_from: copy.row.copy_of.replace(copy.origin.clone()),
                    path: copy.origin,
                    entry: copy.row.entry.clone(),
                    base: Vec::new(),
                    flags: PutFlags {
                        import: true,
                        metadata: false,
                    },
                }));
                self.folder.record_installed(&copy.path, Some(copy.row), cx);
                paths.push(copy.path);
            }
            self.publish_draft(draft, cx);
            for path in paths {
                self.folder.update_need(&path, &self.merge, cx);
            }
        }
    }

    /// Ends the other devices' leases on these paths, which would fence the override. Waiting would not help: a holder that is
    /// off never ends its lease. A save that the holder makes meanwhile is an ordinary conflict.
    fn end_leases_of_others<'p>(&mut self, paths: impl Iterator<Item = &'p RelPath>, cx: &mut Context<'_>) {
        let grants = paths.filter_map(|path| self.merge.open_lock_of_other(path, cx.store()));
        let leases: BTreeMap<_, _> = grants
            .filter(|grant| !grant.item.durable)
            .map(|grant| (grant.place, grant))
            .collect();
        let mut ends = Vec::new();
        for (grant, lease) in leases {
            self.peers
                .request_release(&lease.holder, lease.item.resources, &self.merge, cx);
            let reason = EndReason::Lapsed;
            ends.push(Item::LockEnd(LockEnd { grant, reason }));
        }
        for some in ends.chunks(MAX_ITEMS) {
            self.publish(EventKind::Work, some.to_vec(), cx);
        }
    }

    /// Overrides every path that is not skipped; returns `false` if nothing was published.
    fn override_pass(&mut self, cx: &mut Context<'_>) -> bool {
        let before = self.merge.replica.own_seq();
        let mut paths = self.folder.differences(&self.merge, cx.store());
        paths.retain(|_, outcome| !matches!(outcome, OverrideOutcome::Skipped(_)));
        self.end_leases_of_others(paths.keys(), cx);
        while !paths.is_empty() {
            let mut draft = Draft {
                seq: self.merge.replica.own_log().size(),
                ..Draft::default()
            };
            while !draft.is_full()
                && let Some((path, _)) = paths.pop_first()
            {
                if self.folder.work.needs(&path) {
                    self.folder.override_path(path, &mut draft, &self.merge, cx);
                }
            }
            if !draft.items.is_empty() {
                self.publish_draft(draft, cx);
            }
        }
        self.merge.replica.own_seq() != before
    }

    pub(in crate::engine) fn override_group(&mut self, cx: &mut Context<'_>) -> OverrideReport {
        let mut report = self.folder.differences(&self.merge, cx.store());
        for _ in 0..MAX_PASSES {
            if !self.override_pass(cx) {
                break;
            }
        }
        for (path, outcome) in self.folder.differences(&self.merge, cx.store()) {
            let skipped = match outcome {
                OverrideOutcome::Skipped(_) => outcome,
                _ => OverrideOutcome::Skipped("it still differs; see syncctl why"),
            };
            report.insert(path, skipped);
        }
        report
    }
}
