//! Detects whether this device's own log is complete.
//!
//! If an old copy of the store was restored, only the peers have the newest events of this device. A new event would reuse the
//! number of one of these, and the peers would refuse it and all that follow. So the device publishes nothing, and fetches its
//! own events from its peers, until its log is as long as the folder's journal requires. Events that no other member and no vault
//! has were never sent, and are given up: their numbers are free.
//!
//! The copy may be older than the admission of some members. They know this device and connect to it; until as many members are
//! known as there were, not all of them have been asked.
//!
//! A device that grants locks may have granted some since the copy was made without publishing an event, so the journal also
//! records how often it voted.

use super::Replica;
use crate::ids::{GroupId, ShortId};

/// The name of a device's log, by group and device. The device has another name if its state was lost and a new key was made.
pub type OwnLogName = (GroupId, ShortId);

impl Replica {
    /// Returns the name of this device's log; `None` without a group.
    pub(in crate::engine) fn own_log_name(&self) -> Option<OwnLogName> {
        self.group.as_ref().map(|group| (group.id, self.me.short()))
    }

    pub(in crate::engine) fn members_count(&self) -> u64 {
        self.group
            .as_ref()
            .map_or(0, |group| group.members().count() as u64)
    }

    /// Returns the number of this device's own events that it lacks; 0 as well if it has always been the only member and has no
    /// vault, since nothing could return them.
    pub(in crate::engine) fn own_events_missing(&self) -> u64 {
        let expected = self.expected_log.events.max(self.former_size(self.me.short()));
        let missing = expected.saturating_sub(self.own_seq());
        // This is called at every step, and members are counted one by one.
        if missing == 0 || (self.was_always_alone() && !self.has_vault()) {
            return 0;
        }
        missing
    }

    /// Returns whether this device has always been the only member of the group.
    pub(in crate::engine) fn was_always_alone(&self) -> bool {
        self.members_count().max(self.expected_log.members) < 2
    }
}
