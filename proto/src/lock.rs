//! Tells automatic locks from manual ones, by their reserved notes.

use crate::v1::Lock;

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
