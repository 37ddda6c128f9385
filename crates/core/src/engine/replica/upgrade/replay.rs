//! Decides which parts of an event this release applies, and which stored events it replays at startup.
//!
//! The effects of a replay and the new record are written in one batch, so a crash repeats the whole replay or none of it.

use std::collections::{BTreeMap, BTreeSet};

use crate::engine::context::{Context, Store};
use crate::engine::io::Notification;
use crate::engine::replica::Replica;
use crate::engine::replica::upgrade::{conflicts_with_byline, extension_tags, is_critical, understands};
use crate::ids::ShortId;
use crate::ledger::annotation::Capabilities;
use crate::ledger::{LogState, VerifiedEvent};
use crate::rel_path::RelPath;

/// The record is saved after this many bytes of events without annotations, which bounds what a start reads again.
const SAVE_INTERVAL_BYTES: usize = 256 << 10;

/// The progress of a replay.
pub(in crate::engine) struct Replay {
    /// The capabilities of the release that wrote the record.
    reader: Capabilities,
    /// The log sizes that the record covers.
    covered: BTreeMap<ShortId, u64>,
    is_other_release: bool,
    rebuilt: BTreeMap<ShortId, LogState>,
    conflicts: BTreeSet<RelPath>,
    must_save: bool,
}

impl Replay {
    /// Returns the log sizes at which the replay starts.
    pub(in crate::engine) fn start(&self) -> BTreeMap<ShortId, u64> {
        if self.is_other_release {
            BTreeMap::new()
        } else {
            self.covered.clone()
        }
    }

    /// Returns the paths whose conflict copies may have another name now, with whether each is live.
    pub(in crate::engine) fn renamed_conflicts(&self, store: Store<'_>) -> Vec<(RelPath, bool)> {
        let paths = self.conflicts.iter();
        paths.map(|path| (path.clone(), store.is_live(path))).collect()
    }
}

impl Replica {
    /// Starts a replay: of the whole ledger if the capabilities have changed, otherwise of what the record does not cover.
    pub(in crate::engine) fn begin_replay(&mut self) -> Replay {
        let upgrades = &mut self.upgrades;
        let (reader, covered) = (upgrades.record.reader.clone(), upgrades.record.sizes.clone());
        let is_other_release = reader != upgrades.supported;
        if is_other_release {
            upgrades.record.skipped.clear();
        }
        Replay {
            reader,
            covered,
            is_other_release,
            rebuilt: BTreeMap::new(),
            conflicts: BTreeSet::new(),
            must_save: false,
        }
    }

    /// Examines a stored event. If parts of it may have been skipped, returns its log and the capabilities it was read with.
    pub(in crate::engine) fn examine(
        &mut self,
        replay: &mut Replay,
        name: ShortId,
        event: &VerifiedEvent,
        cx: &Context<'_>,
    ) -> Option<(LogState, Capabilities)> {
        let seq = event.header.seq;
        let is_covered = replay.covered.get(&name).is_some_and(|size| seq < *size);
        if replay.is_other_release && !is_covered {
            replay.conflicts.extend(conflicts_with_byline(event, cx.view));
        }
        let is_extended = is_critical(event) || !extension_tags(event).is_empty();
        replay.must_save |= replay.is_other_release || is_extended;
        self.upgrades.unsaved_bytes += event.signed.len();
        if !is_extended {
            return None;
        }
        let log = self.log_after((name, seq), &mut replay.rebuilt, cx.store())?;
        let reader = is_covered.then(|| replay.reader.clone());
        Some((log.clone(), reader.unwrap_or_default()))
    }

    /// Returns the cuts at which locks must be evaluated again: earlier releases did not count a cut as the end of a lock.
    pub(in crate::engine) fn cuts_to_replay(&self, replay: &Replay) -> Option<Vec<(ShortId, u64)>> {
        let group = self.group.as_ref()?;
        replay.is_other_release.then(|| group.log_limits())
    }

    pub(in crate::engine) fn end_replay(&mut self, replay: &Replay, cx: &mut Context<'_>) {
        if replay.must_save {
            self.save_upgrade_record(cx);
        }
    }

    /// Returns whether an event with a critical item or kind is to be applied, and tracks it if this release cannot.
    pub(in crate::engine) fn takes_critical(
        &mut self,
        event: &VerifiedEvent,
        log: &LogState,
        cx: &mut Context<'_>,
    ) -> bool {
        let is_understood = understands(&self.upgrades.supported, event);
        if !is_understood {
            self.track_skipped(log.name, event.header.seq);
        }
        let is_by_owner = self.is_by_owner(log.name, event.header.seq);
        if !is_by_owner {
            let device = event.header.author;
            cx.notify(Notification::Denied { device, path: None });
        }
        is_understood && is_by_owner
    }

    /// Counts an applied event towards the record, and saves the record if that is due.
    pub(in crate::engine) fn note_interpreted(
        &mut self,
        event: &VerifiedEvent,
        is_extended: bool,
        cx: &mut Context<'_>,
    ) {
        self.note_newcomers(event, cx.now.boot);
        self.upgrades.unsaved_bytes += event.signed.len();
        if is_extended || self.upgrades.unsaved_bytes >= SAVE_INTERVAL_BYTES {
            self.save_upgrade_record(cx);
        }
    }
}
