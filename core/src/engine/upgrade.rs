//! Groups whose members run different releases (docs/internals/ledger.md, "Extending the ledger").
//!
//! **Each annotation that this release understands is applied exactly once: when its event arrives, or at the first start
//! after an upgrade** (`replay`). An event with a critical item applies only if an owner made it and this release understands
//! the item. While an owner's event cannot be applied, the wanted tree may be wrong, so no file is published or installed.

mod capabilities;
mod record;
mod replay;

use std::collections::{BTreeMap, BTreeSet};

pub use self::capabilities::UpgradeStatus;
use self::record::Record;
use super::merging::MergeNote;
use super::{Context, Notification, Parts, Phase, Replica};
use crate::access::Role;
use crate::ids::{DeviceId, ShortId};
use crate::ledger::annotation::Capabilities;
use crate::ledger::{Annotation, DirMove, EventKind, Item, LogState, VerifiedEvent};
use crate::time::BootInstant;

/// Setting: the [`Record`].
const RECORD: &str = "upgrades";
/// The record is saved after this many bytes of events without annotations, which bounds what a start reads again.
const SAVE_INTERVAL_BYTES: usize = 256 << 10;
/// The maximum number of skipped events that are tracked for each log and role. One is enough to stop the folder.
const MAX_SKIPPED: usize = 16;

/// The capabilities of this release and of the members, and the events that could not be applied.
#[derive(Debug)]
pub(super) struct Upgrades {
    supported: Capabilities,
    record: Record,
    /// Bytes of the events applied since the record was saved.
    unsaved_bytes: usize,
    /// Whether this run has advertised. Two releases that share a cloned key would otherwise correct each other forever.
    has_advertised: bool,
    /// Recently admitted devices, with the time until which they may take to advertise.
    newcomers: BTreeMap<DeviceId, BootInstant>,
}

impl Default for Upgrades {
    fn default() -> Self {
        Self {
            supported: Capabilities::current(),
            record: Record::default(),
            unsaved_bytes: 0,
            has_advertised: false,
            newcomers: BTreeMap::new(),
        }
    }
}

impl Upgrades {
    /// Loads the record. Without a readable one, the whole ledger is replayed.
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let record = settings
            .get(RECORD)
            .and_then(|bytes| Record::from_bytes(bytes).ok());
        Self {
            record: record.unwrap_or_default(),
            ..Self::default()
        }
    }

    /// Drops everything known about the group that this device leaves.
    pub(super) fn forget_group(&mut self) {
        self.record = Record::default();
        self.has_advertised = false;
    }
}

/// Returns the tags of an event's annotations and unknown items.
fn extension_tags(event: &VerifiedEvent) -> BTreeSet<u64> {
    let tags = event.body.items.iter().filter_map(|item| match item {
        Item::Unknown { tag } => Some(*tag),
        _ => None,
    });
    tags.collect()
}

/// Returns whether a release with these capabilities understands everything that is critical in an event.
fn understands(capabilities: &Capabilities, event: &VerifiedEvent) -> bool {
    let mut critical = event.body.items.iter().filter(|item| item.is_unknown_critical());
    !event.header.kind.is_unknown_critical()
        && critical.all(|item| matches!(item, Item::Unknown { tag } if capabilities.contains(*tag)))
}

fn is_critical(event: &VerifiedEvent) -> bool {
    !understands(&Capabilities::default(), event)
}

impl Replica {
    fn is_by_owner(&self, log: ShortId, seq: u64) -> bool {
        self.role_at(log, seq) == Some(Role::Owner)
    }

    /// Returns the owner who made an event that this release cannot apply, if there is one.
    fn upgrade_required_by(&self) -> Option<DeviceId> {
        let mut skipped = self.upgrades.record.skipped.iter();
        let (log, _) = skipped.find(|(log, seq)| self.is_by_owner(*log, *seq))?;
        Some(self.logs.get(log)?.author)
    }

    /// Tracks a skipped event whatever its author's role is, because roles can change retroactively.
    fn track_skipped(&mut self, log: ShortId, seq: u64) {
        let role = self.role_at(log, seq);
        let of_log = self.upgrades.record.skipped.range((log, 0)..=(log, u64::MAX));
        if of_log.filter(|(_, seq)| self.role_at(log, *seq) == role).count() < MAX_SKIPPED {
            self.upgrades.record.skipped.insert((log, seq));
        }
    }

    /// Records that this release has processed all stored events.
    fn save_upgrade_record(&mut self, cx: &mut Context<'_>) {
        let upgrades = &mut self.upgrades;
        upgrades.unsaved_bytes = 0;
        upgrades.record.reader.clone_from(&upgrades.supported);
        upgrades.record.sizes = self.logs.values().map(|log| (log.name, log.size())).collect();
        cx.pending.set_setting(RECORD, Some(upgrades.record.to_bytes()));
    }
}

impl Parts {
    /// Applies an event's annotations of one tag, after its ordinary items. All state that is derived from annotations is
    /// updated here. `log` is the author's log with this event as its last; the handler checks the author's rights.
    /// During a replay, later events are already applied and the folder has not been scanned yet.
    fn apply_annotations(&mut self, tag: u64, event: &VerifiedEvent, log: &LogState, cx: &mut Context<'_>) {
        self.apply_purges(tag, event, log.name, cx.now);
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
        self.update_halt(cx);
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

    /// Stops the folder while an owner's event is skipped, and resumes it when that event has lost its authority.
    fn update_halt(&mut self, cx: &mut Context<'_>) {
        let owner = self.merge.replica.upgrade_required_by();
        if std::mem::replace(&mut self.folder.halted, owner.is_some()) == owner.is_some() {
            return;
        }
        if let Some(device) = owner {
            cx.notify(Notification::UpgradeNeeded { device });
        } else if self.folder.phase == (Phase::Scanning { joining: true }) {
            // The results of the scan were not compared in the meantime.
            self.folder.ask_scan(cx);
        }
    }
}
