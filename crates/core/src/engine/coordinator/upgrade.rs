//! Passes the parts of an event that this release understands to every layer, also in the replay after an upgrade.

use super::Parts;
use crate::engine::context::Context;
use crate::engine::replica::upgrade::{extension_tags, is_critical, stored_events, understands};
use crate::ledger::annotation::Capabilities;
use crate::ledger::annotation::merge_note::MergeNote;
use crate::ledger::{Annotation, DirMove, EventKind, LogState, VerifiedEvent};

impl Parts {
    /// Applies an event's annotations of one tag, after its ordinary items. All state that is derived from annotations is
    /// updated here. `log` is the author's log with this event as its last; the handler checks the author's rights.
    /// During a replay, later events are already applied and the folder has not been scanned yet.
    fn apply_annotations(&mut self, tag: u64, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        self.purges
            .apply_purges(tag, event, log.name, cx.now, &self.global);
        if tag == MergeNote::TAG {
            self.folder.auto_merge.note_event(event, log.name, cx);
        }
        if tag == Capabilities::TAG {
            self.global.replica.upgrades.note_advertisement(event);
        }
        if tag == DirMove::TAG {
            self.folder.apply_dir_moves(event, log, &self.global, cx);
        }
    }

    /// Applies a new event to the group and the paths as far as this release understands it; `log` ends with the event.
    pub(super) fn interpret(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        let (tags, is_critical) = (extension_tags(event), is_critical(event));
        if !is_critical || self.admit_critical(event, log, cx) {
            self.apply_items(event, log, cx);
            for tag in &tags & &self.global.replica.upgrades.supported.0 {
                self.apply_annotations(tag, event, log, cx);
            }
        }
        self.global
            .replica
            .note_interpreted(event, is_critical || !tags.is_empty(), cx);
        self.folder.update_halt(&self.global, cx);
    }

    fn apply_items(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        self.apply_to_group(event, log, cx);
        if event.header.kind == EventKind::Work {
            self.apply_work(event, log, cx);
        }
    }

    /// Returns whether an event with a critical item or kind is to be applied, and tracks it if this release cannot.
    fn admit_critical(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) -> bool {
        // The header always counts: a role change takes effect with the first event that has seen it.
        let mut header_only = event.clone();
        header_only.header.kind = EventKind::Work;
        header_only.body.items.clear();
        self.apply_to_group(&header_only, log, cx);
        self.global.replica.takes_critical(event, log, cx)
    }

    /// Replays the whole ledger if the capabilities have changed, and otherwise the events that the record does not cover.
    pub(super) fn replay(&mut self, cx: &mut Context<'_>) {
        let mut replay = self.global.replica.begin_replay();
        for (name, event) in stored_events(cx.view, replay.start()) {
            if let Some((log, reader)) = self.global.replica.examine(&mut replay, name, &event, cx) {
                self.replay_event(&event, &log, &reader, cx);
            }
        }
        self.folder
            .refresh_touched(replay.renamed_conflicts(cx.store()), &self.global, cx);
        if let Some(cuts) = self.global.replica.cuts_to_replay(&replay) {
            self.judge_locks_at_cuts(&cuts, cx);
        }
        self.global.replica.end_replay(&replay, cx);
        self.folder.update_halt(&self.global, cx);
    }

    /// Applies the parts of a stored event that a release with the capabilities `reader` has skipped.
    fn replay_event(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        reader: &Capabilities,
        cx: &mut Context<'_>,
    ) {
        if is_critical(event) && !self.admit_critical(event, log, cx) {
            return;
        }
        let was_skipped = !understands(reader, event);
        if was_skipped {
            self.apply_items(event, log, cx);
            // Later events were applied without the versions of this one.
            self.judge_again(&[(log.name, event.header.seq, log.size())], cx);
        } else if !reader.contains(DirMove::TAG) {
            let moves = self.global.replica.authorized_moves(event, log);
            self.folder.ignoring.follow_event(event, log.name, &moves, cx);
        }
        for tag in &extension_tags(event) & &self.global.replica.upgrades.supported.0 {
            if was_skipped || !reader.contains(tag) {
                self.apply_annotations(tag, event, log, cx);
            }
        }
    }
}
