//! Applies the parts of an event that this release understands, and replays at startup what an earlier release skipped.
//!
//! The effects of a replay and the new record are written in one batch, so a crash repeats the whole replay or none of it.

use std::collections::{BTreeMap, BTreeSet};

use super::Parts;
use crate::engine::context::Context;
use crate::engine::folder::Phase;
use crate::engine::io::Notification;
use crate::engine::replica::upgrade::{
    conflicts_with_byline, extension_tags, is_critical, stored_events, understands,
};
use crate::ledger::annotation::Capabilities;
use crate::ledger::annotation::merge_note::MergeNote;
use crate::ledger::{Annotation, DirMove, EventKind, LogState, VerifiedEvent};

/// The record is saved after this many bytes of events without annotations, which bounds what a start reads again.
const SAVE_INTERVAL_BYTES: usize = 256 << 10;

impl Parts {
    /// Applies an event's annotations of one tag, after its ordinary items. All state that is derived from annotations is
    /// updated here. `log` is the author's log with this event as its last; the handler checks the author's rights.
    /// During a replay, later events are already applied and the folder has not been scanned yet.
    fn apply_annotations(&mut self, tag: u64, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        self.purges
            .apply_purges(tag, event, log.name, cx.now, &self.merge);
        if tag == MergeNote::TAG {
            self.folder.merging.note_event(event, log.name, cx);
        }
        if tag == Capabilities::TAG {
            self.merge.replica.upgrades.note_advertisement(event);
        }
        if tag == DirMove::TAG {
            self.folder.apply_dir_moves(event, log, &self.merge, cx);
        }
    }

    /// Applies a new event to the group and the paths as far as this release understands it; `log` ends with the event.
    pub(super) fn interpret(&mut self, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        let (tags, is_critical) = (extension_tags(event), is_critical(event));
        if !is_critical || self.admit_critical(event, log, cx) {
            self.apply_items(event, log, cx);
            for tag in &tags & &self.merge.replica.upgrades.supported.0 {
                self.apply_annotations(tag, event, log, cx);
            }
        }
        let replica = &mut self.merge.replica;
        replica.note_newcomers(event, cx.now.boot);
        replica.upgrades.unsaved_bytes += event.signed.len();
        if is_critical || !tags.is_empty() || replica.upgrades.unsaved_bytes >= SAVE_INTERVAL_BYTES {
            replica.save_upgrade_record(cx);
        }
        self.folder.update_halt(&self.merge, cx);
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

        let replica = &mut self.merge.replica;
        let is_understood = understands(&replica.upgrades.supported, event);
        if !is_understood {
            replica.track_skipped(log.name, event.header.seq);
        }
        let is_by_owner = replica.is_by_owner(log.name, event.header.seq);
        if !is_by_owner {
            let device = event.header.author;
            cx.notify(Notification::Denied { device, path: None });
        }
        is_understood && is_by_owner
    }

    /// Replays the whole ledger if the capabilities have changed, and otherwise the events that the record does not cover.
    pub(super) fn replay(&mut self, cx: &mut Context<'_>) {
        let upgrades = &mut self.merge.replica.upgrades;
        let (reader, covered) = (upgrades.record.reader.clone(), upgrades.record.sizes.clone());
        let is_other_release = reader != upgrades.supported;
        let mut start = covered.clone();
        if is_other_release {
            start.clear();
            upgrades.record.skipped.clear();
        }
        let no_capabilities = Capabilities::default();
        let (mut rebuilt, mut conflicts, mut must_save) = (BTreeMap::new(), BTreeSet::new(), false);
        for (name, event) in stored_events(cx.view, start) {
            let seq = event.header.seq;
            let is_covered = covered.get(&name).is_some_and(|size| seq < *size);
            if is_other_release && !is_covered {
                conflicts.extend(conflicts_with_byline(&event, cx.view));
            }
            let is_extended = is_critical(&event) || !extension_tags(&event).is_empty();
            must_save |= is_other_release || is_extended;
            let replica = &mut self.merge.replica;
            replica.upgrades.unsaved_bytes += event.signed.len();
            if is_extended && let Some(log) = replica.log_after((name, seq), &mut rebuilt, cx.store()) {
                let reader = if is_covered { &reader } else { &no_capabilities };
                self.replay_event(&event, log, reader, cx);
            }
        }
        let conflicts = conflicts.into_iter().map(|path| {
            let is_live = cx.store().is_live(&path);
            (path, is_live)
        });
        self.folder.refresh_touched(conflicts.collect(), &self.merge, cx);
        if is_other_release && let Some(group) = &self.merge.replica.group {
            // Earlier releases did not count a cut as the end of a lock.
            let cuts = group.log_limits();
            self.judge_locks_at_cuts(&cuts, cx);
        }
        if must_save {
            self.merge.replica.save_upgrade_record(cx);
        }
        self.folder.update_halt(&self.merge, cx);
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
            let moves = self.merge.replica.authorized_moves(event, log);
            self.folder.ignoring.follow_event(event, log.name, &moves, cx);
        }
        for tag in &extension_tags(event) & &self.merge.replica.upgrades.supported.0 {
            if was_skipped || !reader.contains(tag) {
                self.apply_annotations(tag, event, log, cx);
            }
        }
    }

    /// Publishes this release's capabilities unless the ledger has them already.
    pub(super) fn advertise(&mut self, cx: &mut Context<'_>) {
        let newcomers = &mut self.merge.replica.upgrades.newcomers;
        newcomers.retain(|_, until| cx.now.boot < *until);
        let replica = &self.merge.replica;
        let upgrades = &replica.upgrades;
        if upgrades.has_advertised || upgrades.advertised_by(&replica.me) == Some(&upgrades.supported) {
            return;
        }
        // A device restored from a backup first gets its own events back from a member; otherwise this would fork its log.
        let is_current =
            self.peers.connected().any(|(_, peer)| peer.caught_up) && replica.own_events_missing() == 0;
        let is_active = matches!(self.folder.phase, Phase::Scanning { .. } | Phase::Running);
        if !is_current || !is_active || self.folder.stopping || replica.my_role().is_none() {
            return;
        }
        let annotations = upgrades.advertisement();
        self.merge.replica.upgrades.has_advertised = true;
        if !annotations.is_empty() {
            self.publish_annotated(EventKind::Work, Vec::new(), annotations, cx);
        }
    }
}
