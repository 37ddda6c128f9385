//! Groups whose members run different releases (docs/internals/ledger.md, "Extending the ledger").
//!
//! **Each annotation that this release understands is applied exactly once: when its event arrives, or at the first start
//! after an upgrade** (`replay`). An event with a critical item applies only if an owner made it and this
//! release understands the item. While an owner's event cannot be applied, the wanted tree may be wrong, so no file is published
//! or installed.

pub(in crate::engine) mod capabilities;
mod record;
pub(in crate::engine) mod replay;

use std::collections::{BTreeMap, BTreeSet};

use self::record::UpgradeRecord;
use super::Replica;
use crate::access::Role;
use crate::engine::context::{Context, Store};
use crate::engine::io::{MAX_PAGE_BYTES, StateView};
use crate::ids::{DeviceId, ShortId};
use crate::ledger::annotation::Capabilities;
use crate::ledger::{Header, Item, LogState, VerifiedEvent};
use crate::rel_path::RelPath;
use crate::time::BootInstant;

/// Setting: the [`UpgradeRecord`].
const RECORD: &str = "upgrades";
/// The maximum number of skipped events that are tracked for each log and role. One is enough to stop the folder.
const MAX_SKIPPED: usize = 16;

/// The capabilities of this release and of the members, and the events that could not be applied.
#[derive(Debug)]
pub(in crate::engine) struct Upgrades {
    pub(in crate::engine) supported: Capabilities,
    pub(in crate::engine) record: UpgradeRecord,
    /// Bytes of the events applied since the record was saved.
    pub(in crate::engine) unsaved_bytes: usize,
    /// Whether this run has advertised. Two releases that share a cloned key would otherwise correct each other forever.
    pub(in crate::engine) has_advertised: bool,
    /// Recently admitted devices, with the time until which they may take to advertise.
    pub(in crate::engine) newcomers: BTreeMap<DeviceId, BootInstant>,
}

impl Default for Upgrades {
    fn default() -> Self {
        Self {
            supported: Capabilities::current(),
            record: UpgradeRecord::default(),
            unsaved_bytes: 0,
            has_advertised: false,
            newcomers: BTreeMap::new(),
        }
    }
}

impl Upgrades {
    /// Loads the record. Without a readable one, the whole ledger is replayed.
    pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Self {
        let record = settings
            .get(RECORD)
            .and_then(|bytes| UpgradeRecord::from_bytes(bytes).ok());
        Self {
            record: record.unwrap_or_default(),
            ..Self::default()
        }
    }

    /// Drops everything known about the group that this device leaves.
    pub(in crate::engine) fn forget_group(&mut self) {
        self.record = UpgradeRecord::default();
        self.has_advertised = false;
    }
}

impl Replica {
    pub(in crate::engine) fn is_by_owner(&self, log: ShortId, seq: u64) -> bool {
        self.role_at(log, seq) == Some(Role::Owner)
    }

    /// Returns the owner who made an event that this release cannot apply, if there is one.
    pub(in crate::engine) fn upgrade_required_by(&self) -> Option<DeviceId> {
        let mut skipped = self.upgrades.record.skipped.iter();
        let (log, _) = skipped.find(|(log, seq)| self.is_by_owner(*log, *seq))?;
        Some(self.logs.get(log)?.author)
    }

    /// Tracks a skipped event whatever its author's role is, because roles can change retroactively.
    pub(in crate::engine) fn track_skipped(&mut self, log: ShortId, seq: u64) {
        let role = self.role_at(log, seq);
        let of_log = self.upgrades.record.skipped.range((log, 0)..=(log, u64::MAX));
        if of_log.filter(|(_, seq)| self.role_at(log, *seq) == role).count() < MAX_SKIPPED {
            self.upgrades.record.skipped.insert((log, seq));
        }
    }

    /// Records that this release has processed all stored events.
    pub(in crate::engine) fn save_upgrade_record(&mut self, cx: &mut Context<'_>) {
        let upgrades = &mut self.upgrades;
        upgrades.unsaved_bytes = 0;
        upgrades.record.reader.clone_from(&upgrades.supported);
        upgrades.record.sizes = self.logs.values().map(|log| (log.name, log.size())).collect();
        cx.pending.set_setting(RECORD, Some(upgrades.record.to_bytes()));
    }

    /// Returns a log as it was after event `seq`. `rebuilt` caches the logs between calls, whose `seq` must not decrease.
    pub(in crate::engine) fn log_after<'a>(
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

/// Returns the tags of an event's annotations and unknown items.
pub(in crate::engine) fn extension_tags(event: &VerifiedEvent) -> BTreeSet<u64> {
    let tags = event.body.items.iter().filter_map(|item| match item {
        Item::Unknown { tag } => Some(*tag),
        _ => None,
    });
    tags.collect()
}

/// Returns whether a release with these capabilities understands everything that is critical in an event.
pub(in crate::engine) fn understands(capabilities: &Capabilities, event: &VerifiedEvent) -> bool {
    let mut critical = event.body.items.iter().filter(|item| item.is_unknown_critical());
    !event.header.kind.is_unknown_critical()
        && critical.all(|item| matches!(item, Item::Unknown { tag } if capabilities.contains(*tag)))
}

pub(in crate::engine) fn is_critical(event: &VerifiedEvent) -> bool {
    !understands(&Capabilities::default(), event)
}

/// Returns the stored events beyond these log sizes with the local names of their logs, in order of arrival.
pub(in crate::engine) fn stored_events(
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
pub(in crate::engine) fn conflicts_with_byline(event: &VerifiedEvent, view: &dyn StateView) -> Vec<RelPath> {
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
