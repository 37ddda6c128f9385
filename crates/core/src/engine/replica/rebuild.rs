//! Rebuilds the state after the database was damaged (docs/internals/self-healing.md).
//!
//! Invariant I39: a rebuild publishes no deletion and no outdated content. Of the damaged database only events that verify are
//! used; the members supply the rest. The folder is compared as a joiner's, and only when the ledger is as long as it was:
//! otherwise a file that another device wrote would look like this device's own.

pub(in crate::engine) mod backup;

use std::collections::BTreeMap;

use super::group::Group;
use super::{GROUP, Replica};
use crate::engine::codec;
use crate::engine::context::pending::Pending;
use crate::ids::ShortId;
use crate::ledger::Header;

/// Setting: present until the ledger is complete again. The former log sizes, as `[[author bstr8, size uint], …]`.
pub(in crate::engine) const REBUILD: &str = "rebuild";

/// The number of events of each author; of a forked log, that of the longest branch.
pub(in crate::engine) type LogSizes = BTreeMap<ShortId, u64>;

/// The group as described by a store.
#[derive(Debug)]
pub struct Taken(Option<Group>);

impl Taken {
    /// The name of the setting that contains it.
    pub const SETTING: &str = GROUP;

    /// Reads the setting. If it is missing or unreadable, all events are expected to be here.
    #[must_use]
    pub fn read(setting: Option<&[u8]>) -> Self {
        Self(setting.and_then(|bytes| Group::from_bytes(bytes).ok()))
    }

    /// Returns the number of events of a log that must be here, if the log has that many.
    #[must_use]
    pub fn of(&self, log: ShortId) -> u64 {
        self.0.as_ref().map_or(u64::MAX, |group| group.taken(log))
    }
}

impl Replica {
    /// Returns how many events of an author the damaged database had; 0 unless a rebuild is in progress.
    pub(super) fn former_size(&self, author: ShortId) -> u64 {
        self.rebuild
            .as_ref()
            .and_then(|sizes| sizes.get(&author))
            .copied()
            .unwrap_or(0)
    }

    /// Returns whether an event was applied before the rebuild, so that the local settings already reflect it.
    pub(in crate::engine) fn was_applied_before(&self, header: &Header) -> bool {
        header.seq < self.former_size(header.author.short())
    }

    /// Returns whether events of the damaged database are still missing.
    pub(in crate::engine) fn lacks_former_events(&self) -> bool {
        self.rebuild.iter().flatten().any(|(author, size)| {
            let wanted = (*size).min(self.log_limit(*author));
            wanted > 0 && self.logs_of(*author).all(|log| log.size() < wanted)
        })
    }

    pub(in crate::engine) fn end_rebuild(&mut self, pending: &mut Pending) {
        if self.rebuild.take().is_some() {
            pending.set_setting(REBUILD, None);
        }
    }
}

/// Returns the former log sizes if a rebuild is in progress.
pub(in crate::engine) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Option<LogSizes> {
    let bytes = settings.get(REBUILD)?;
    Some(codec::decode(bytes).unwrap_or_default())
}
