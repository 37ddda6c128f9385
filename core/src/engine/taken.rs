//! Reports the log sizes that a stored ledger must have, for external verification.

use super::group::Group;
use super::joining;
use crate::ids::ShortId;

/// The group as described by a store.
#[derive(Debug)]
pub struct Taken(Option<Group>);

impl Taken {
    /// The name of the setting that contains it.
    pub const SETTING: &str = joining::GROUP;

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
