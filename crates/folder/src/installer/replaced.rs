//! Keeps the content of a replaced file available during its install.
//!
//! The file moves from its path to the slot, and from there to the old versions. **Each place is listed before the file arrives
//! there**, so a reader that tries them in this order finds it. Readers verify the bytes.

use p2p_sync_core::ids::ContentHash;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::fs::FileType;

use super::Installer;
use crate::journal::Intent;

impl Installer {
    /// Lists the slot of an install under the content that it is about to replace, and returns that content.
    pub(super) fn hold_slot(&self, intent: &Intent) -> Option<ContentHash> {
        let content = self
            .believed
            .get()?
            .content(&intent.path, intent.expect.as_ref()?)?;
        self.own.kept.hold_slot(intent.tx, content);
        Some(content)
    }

    /// Returns the content from [`hold_slot`](Self::hold_slot) if the expected file was replaced, and otherwise unlists the slot.
    pub(super) fn settle_slot(
        &self,
        intent: &Intent,
        content: Option<ContentHash>,
        displaced: Option<Fingerprint>,
    ) -> Option<ContentHash> {
        let is_expected = displaced.zip(intent.expect).is_some_and(|(file, expect)| {
            FileType::from_raw_mode(file.mode) == FileType::RegularFile && file.ino == expect.ino
        });
        if !is_expected {
            self.own.kept.release_slot(intent.tx, content?);
        }
        content.filter(|_| is_expected)
    }
}
