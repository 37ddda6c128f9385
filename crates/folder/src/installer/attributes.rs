//! Preserves the extended attributes (`user.*`) and the access control list of a file when a new version replaces it.

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::fs::copy_attributes;

use super::Installer;
use crate::vfs::{Handle, is_dir_fingerprint};

impl Installer {
    /// Copies the attributes of the file at the path to the new file that is to replace it. The mode must be set afterwards,
    /// because it limits the access control list. Attributes that are unreadable or that the disk does not accept are omitted.
    pub(super) fn carry_attributes(&self, path: &RelPath, expect: Option<&Fingerprint>, new: &Handle) {
        if expect.is_none_or(is_dir_fingerprint) {
            return;
        }
        let Ok(old) = self.root.open_file(path) else {
            return;
        };
        let both = old.kernel().zip(new.kernel());
        if let Some(Err(error)) = both.map(|(old, new)| copy_attributes(old, new)) {
            tracing::debug!(%path, %error, "Cannot preserve the attributes of a file");
        }
    }
}
