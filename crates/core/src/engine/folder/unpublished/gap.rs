//! Absence is not deletion: an entry that disappeared while the folder was not being synced is never published as deleted
//! without an answer.
//!
//! A *gap* is such a time. The folder was removed from the daemon, this device was not a member, or the folder or its state was
//! copied. The [guard](super::guard) holds every deletion that the first scan after a gap finds, whatever their number and even if
//! it is disabled. Renames and edits are published as usual. A join is the answer "download them again".
//!
//! The gap is stored until that scan has found nothing to hold, or the user has answered.

use std::collections::BTreeMap;

/// Setting: present after a gap, until its missing entries are dealt with. The shell writes it with an empty value before a
/// start, if the folder was not being synced.
pub const GAP: &str = "gap";
/// The value of [`GAP`] after a join.
const DOWNLOAD: &[u8] = b"download";

/// What happens to the entries that disappeared during a gap.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Gap {
    Ask,
    Download,
}

impl Gap {
    pub(super) fn recover(settings: &BTreeMap<String, Vec<u8>>) -> Option<Self> {
        let is_download = settings.get(GAP)? == DOWNLOAD;
        Some(if is_download { Self::Download } else { Self::Ask })
    }

    pub(super) fn encode(self) -> Vec<u8> {
        match self {
            Self::Ask => Vec::new(),
            Self::Download => DOWNLOAD.to_vec(),
        }
    }
}
