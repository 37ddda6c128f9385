//! Applies, at startup, the events and items that an earlier release stored without understanding them.
//!
//! The effects and the new record are written in one batch, so a crash repeats the whole replay or none of it.

use std::collections::{BTreeMap, BTreeSet};

use super::{extension_tags, is_critical, understands};
use crate::engine::{Context, MAX_PAGE_BYTES, Parts, Replica, StateView, Store};
use crate::ids::ShortId;
use crate::ledger::annotation::Capabilities;
use crate::ledger::{Annotation as _, DirMove, Header, Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;

/// Returns the stored events beyond these log sizes with the local names of their logs, in order of arrival.
fn stored_events(
    view: &dyn StateView,
    mut sizes: BTreeMap<ShortId, u64>,
) -> impl Iterator<Item = (ShortId, VerifiedEvent)> {
    let pages = std::iter::from_fn(move || {
        let (page, _) = view.events_beyond(&sizes, MAX_PAGE_BYTES);
        sizes.extend(page.iter().map(|stored| (stored.log, stored.seq + 1)));
        (!page.is_empty()).then_some(page)
    });
    pages
        .flatten()
        .filter_map(|stored| Some((stored.log, stored.event.read_new(stored.id).ok()?)))
}

/// Returns the paths of an event whose conflict copies may be named after its byline. The first release skipped bylines.
fn conflicts_with_byline(event: &VerifiedEvent, view: &dyn StateView) -> Vec<RelPath> {
    let items = &event.body.items;
    if !items.iter().any(|item| matches!(item, Item::Byline(_))) {
        return Vec::new();
    }
    let has_copies = |path: &&RelPath| view.path_state(path).is_some_and(|state| !state.shown.is_empty());
    items
        .iter()
        .filter_map(Item::path)
        .filter(has_copies)
        .cloned()
        .collect()
}

impl Replica {
    /// Returns a log as it was after event `seq`. `rebuilt` caches the logs between calls, whose `seq` must not decrease.
    fn log_after<'a>(
        &self,
        (name, seq): (ShortId, u64),
        rebuilt: &'a mut BTreeMap<ShortId, LogState>,
        store: Store<'_>,
    ) -> Option<&'a LogState> {
        let current = self.logs.get(&name)?;
        let log = rebuilt.entry(name).or_insert_with(|| {
            let shared = current.left.iter().map(|left| (left.log, left.size));
            LogState {
                name,
                left: current.left,
                seen: self.with_shared(shared.collect()).into_iter().collect(),
                ..LogState::empty(current.author)
            }
        });
        while log.size() <= seq {
            let stored = self.event_at(name, log.size(), store)?;
            let header = Header::from_bytes(&stored.event.header).ok()?;
            log.push(stored.id, &header, &self.local_seen(&header, store));
        }
        Some(log)
    }
}

impl Parts {
    /// Replays the whole ledger if the capabilities have changed, and otherwise the events that the record does not cover.
    pub(in crate::engine) fn replay(&mut self, cx: &mut Context<'_>) {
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
        self.update_halt(cx);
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
}
