//! Detection of unwatched writes that leave a fingerprint unchanged.
//!
//! On a file system without change times, such as FAT, a write of equal size is invisible if it happens at the modification time
//! that the file already has. That time may have been in the future when the file was installed. A full scan therefore reads
//! every file whose time has come since the previous one, whose start is the modification time of `.p2p-sync/scanned`.

use std::ops::RangeInclusive;

use p2p_sync_core::rel_path::OWN_DIR;
use p2p_sync_core::tree::Fingerprint;
use p2p_sync_platform::Errno;
use p2p_sync_platform::fs::OFlags;

use crate::vfs::Root;
use crate::vfs::times::{SECOND, now_ns};

const MARKER: &[u8] = b"scanned";
/// More than the coarsest step of file times.
const SLACK_NS: i64 = 3 * SECOND;

/// The period between the previous full scan and this one.
#[derive(Debug)]
pub(super) struct Unwatched {
    times: RangeInclusive<i64>,
    /// Whether the marker is worth a write to the disk.
    is_outdated: bool,
}

impl Unwatched {
    /// Returns the period that ends now; `None` if change times reveal every write.
    pub(super) fn until_now(root: &Root) -> Option<Self> {
        if root.volume().notes_changes {
            return None;
        }
        let now = now_ns(root);
        let marker = root
            .own_parent()
            .open_dir(OWN_DIR)
            .and_then(|own| own.stat_at(MARKER));
        let since = marker
            .ok()
            .map(|stat| stat.mtime_ns)
            .filter(|since| *since <= now);
        Some(Self {
            times: since.unwrap_or(now).saturating_sub(SLACK_NS)..=now,
            is_outdated: since.is_none(),
        })
    }

    /// Returns whether a file must be read even if it looks unchanged.
    pub(super) fn must_read(&mut self, file: &Fingerprint) -> bool {
        let is_inside = self.times.contains(&file.mtime_ns);
        self.is_outdated |= is_inside;
        is_inside
    }

    /// Records that the period hides no write.
    pub(super) fn close(&self, root: &Root) {
        let write = || -> Result<(), Errno> {
            let own = root.own_parent().open_dir(OWN_DIR)?;
            let marker = own.open(MARKER, OFlags::RDWR | OFlags::CREATE)?;
            marker.set_time(*self.times.end())?;
            marker.sync_if_it_can()?;
            own.sync_if_it_can()
        };
        if self.is_outdated
            && let Err(error) = write()
        {
            tracing::debug!(%error, "Cannot record the time of a scan");
        }
    }
}
