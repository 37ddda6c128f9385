//! Detects whether this device's own log is complete.
//!
//! If an old copy of the store was restored, only the peers have the newest events of this device. A new event would reuse the
//! number of one of these, and the peers would refuse it and all that follow. So the device publishes nothing, and fetches its
//! own events from its peers, until its log is as long as the folder's journal requires. Events that no other member has were
//! never sent, and are given up: their numbers are free.
//!
//! The copy may be older than the admission of some members. They know this device and connect to it; until as many members are
//! known as there were, not all of them have been asked.
//!
//! A device that grants locks may have granted some since the copy was made without publishing an event, so the journal also
//! records how often it voted.

use crate::engine::Peers;
use crate::engine::voting::Voting;
use crate::ids::{GroupId, ShortId};

use super::{BatchNo, Merge, Replica, SyncEngine};

/// The size of this device's log, and of the group whose members may have parts of it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct OwnLogSize {
    /// The number of events that this device made.
    pub events: u64,
    /// The number of members of the group, including this device.
    pub members: u64,
    /// How often this device changed the state that it must retain as a voter.
    pub votes: u64,
}

/// Decides what the folder's journal records about this device's own log: its durable size. Events that are not durable are lost
/// if the machine stops now.
#[derive(Debug, Default)]
pub struct OwnLogNotes {
    /// The log whose expected size the engine has.
    expected: Option<OwnLogName>,
    /// The log and its size after each batch that is not durable yet.
    issued: Vec<(BatchNo, Option<OwnLogName>, OwnLogSize)>,
    noted: Option<(OwnLogName, OwnLogSize)>,
}

/// The name of a device's log, by group and device. The device has another name if its state was lost and a new key was made.
pub type OwnLogName = (GroupId, ShortId);

impl OwnLogNotes {
    /// Creates the notes; `expected` is the log whose expected size was passed to the engine before its start.
    #[must_use]
    pub const fn new(expected: Option<OwnLogName>) -> Self {
        Self {
            expected,
            issued: Vec::new(),
            noted: None,
        }
    }

    /// Records that a batch was passed to the store.
    pub fn issued(&mut self, no: BatchNo, engine: &SyncEngine) {
        self.issued
            .push((no, engine.own_log_name(), engine.own_log_size()));
    }

    /// Returns what the journal has to record now that all batches up to `no` are durable; `None` if that is nothing new. `known`
    /// returns the size of a log in the journal; it is called when the device has entered a group, in which it may have been
    /// before.
    pub fn durable(
        &mut self,
        no: BatchNo,
        engine: &mut SyncEngine,
        known: impl FnOnce(&OwnLogName) -> OwnLogSize,
    ) -> Option<(OwnLogName, OwnLogSize)> {
        let durable = self
            .issued
            .iter()
            .take_while(|(issued, ..)| *issued <= no)
            .count();
        let (_, log_then, size) = self.issued.drain(..durable).next_back()?;
        let log = engine.own_log_name();
        if log != self.expected {
            self.expected = log;
            engine.expect_own_log(log.as_ref().map(known).unwrap_or_default());
        }
        // A batch of the group that was left is no evidence about the log in the group that was joined.
        let log = log.filter(|log| log_then.as_ref() == Some(log))?;
        let note = (log, size);
        if self.noted == Some(note) || engine.own_events_missing() > 0 {
            return None;
        }
        self.noted = Some(note);
        Some(note)
    }
}

impl Replica {
    /// Returns the name of this device's log; `None` without a group.
    pub(super) fn own_log_name(&self) -> Option<OwnLogName> {
        self.group.as_ref().map(|group| (group.id, self.me.short()))
    }

    fn members_count(&self) -> u64 {
        self.group
            .as_ref()
            .map_or(0, |group| group.members().count() as u64)
    }

    /// Returns the number of this device's own events that it lacks; 0 as well if it has always been the only member, since no
    /// peer could return them.
    pub(super) fn own_events_missing(&self) -> u64 {
        let expected = self.expected_log.events.max(self.former_size(self.me.short()));
        let missing = expected.saturating_sub(self.own_seq());
        // This is called at every step, and members are counted one by one.
        if missing == 0 || self.was_always_alone() {
            return 0;
        }
        missing
    }

    /// Returns whether this device has always been the only member of the group.
    fn was_always_alone(&self) -> bool {
        self.members_count().max(self.expected_log.members) < 2
    }
}

impl Voting {
    /// Returns the size of this device's log, including events that are not durable yet.
    pub(super) fn own_log_size(&self, merge: &Merge) -> OwnLogSize {
        OwnLogSize {
            events: merge.replica.own_seq(),
            members: merge.replica.members_count(),
            votes: self.votes(),
        }
    }

    /// Returns whether this device voted more often than its state records; `false` if it has always been the only member, since
    /// no other device can have a lock then.
    pub(super) fn own_votes_missing(&self, merge: &Merge) -> bool {
        merge.replica.expected_log.votes > self.votes() && !merge.replica.was_always_alone()
    }
}

impl Peers {
    /// Returns whether own events, or those of a damaged database, are missing and not all members have been asked.
    pub(super) fn awaits_lost_events(&self, merge: &Merge) -> bool {
        let everybody = || {
            let mut members = merge.replica.group.iter().flat_map(|group| group.members());
            let asked = members.all(|(device, ..)| *device == merge.replica.me || self.has_caught_up(device));
            asked && merge.replica.members_count() >= merge.replica.expected_log.members
        };
        (merge.replica.own_events_missing() > 0 || merge.replica.lacks_former_events()) && !everybody()
    }
}
