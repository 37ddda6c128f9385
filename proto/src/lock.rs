//! Tells automatic locks from manual ones, and says whom locking depends on.

use crate::v1::{ListLocksResponse, Lock, Voter};

impl Lock {
    /// The note of a lock that a save has taken.
    pub const SAVE_NOTE: &str = "[automatic; ends 30 s after the last save]";

    /// Returns whether a save or an open document has caused the lock, so that it ends by itself.
    #[must_use]
    pub fn is_automatic(&self) -> bool {
        [
            Self::SAVE_NOTE,
            "[open in an office program]",
            "[opened through Samba]",
        ]
        .contains(&self.note.as_str())
            || (self.note.starts_with("[opened through Samba by ") && self.note.ends_with(']'))
    }
}

impl ListLocksResponse {
    /// Returns the voter if there is only one, so that no device can lock without it.
    #[must_use]
    pub fn sole_voter(&self) -> Option<&Voter> {
        self.voters
            .first()
            .filter(|voter| self.voters.len() == 1 && !voter.removed)
    }

    /// Returns whether locking fails now, but works again once offline voters return.
    #[must_use]
    pub fn awaits_voters(&self) -> bool {
        let members = self.voters.iter().filter(|voter| !voter.removed);
        let half = self.voters.len() / 2;
        members.clone().count() > half && members.filter(|voter| voter.reachable).count() <= half
    }
}
