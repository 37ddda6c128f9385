//! Absence is not deletion: an entry that disappeared while the folder was not being synced is never published as deleted
//! without an answer.
//!
//! A *gap* is such a time. The folder was removed from the daemon, this device was not a member, or the folder or its state was
//! copied. The [guard](super::guard) holds every deletion that the first scan after a gap finds, whatever their number and even if
//! it is disabled. Renames and edits are published as usual. A join is the answer "download them again".
//!
//! The gap is stored until that scan has found nothing to hold, or the user has answered.

use std::collections::BTreeMap;

use crate::engine::context::Context;
use crate::engine::folder::Folder;
use crate::engine::folder::run_state::Phase;
use crate::engine::merge::Merge;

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
}

impl Folder {
    pub(super) fn set_gap(&mut self, gap: Option<Gap>, cx: &mut Context<'_>) {
        if std::mem::replace(&mut self.local.guard.gap, gap) != gap {
            let value = gap.map(|gap| match gap {
                Gap::Ask => Vec::new(),
                Gap::Download => DOWNLOAD.to_vec(),
            });
            cx.pending.set_setting(GAP, value);
        }
    }

    /// Records that the folder has not been synced for some time.
    pub(in crate::engine) fn note_gap(&mut self, cx: &mut Context<'_>) {
        self.set_gap(self.local.guard.gap.or(Some(Gap::Ask)), cx);
    }

    /// Handles that the user has joined the folder's own group again.
    pub(in crate::engine) fn rejoined(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if self.local.guard.gap.is_some() {
            self.set_gap(Some(Gap::Download), cx);
            // Otherwise the first scan may find more, and downloads all of them when it ends.
            if self.state.phase == Phase::Running {
                self.download_after_gap(merge, cx);
            }
        }
    }

    /// Downloads the held entries if the user has asked for that by joining. A send-only folder keeps holding them.
    pub(super) fn download_after_gap(&mut self, merge: &Merge, cx: &mut Context<'_>) {
        if self.local.guard.gap == Some(Gap::Download) {
            let _nothing_to_download = self.confirm_deletes(true, merge, cx);
        }
    }
}
