//! Purges: an admin's order to erase the past versions of one file on every device.
//!
//! **A purge never touches a current file, and a device confirms it only after erasing. Without its own user's approval, a device
//! erases the versions of at most [`MAX_FILES`] files a week, and none while a mass change is held.** Each device enforces this
//! by its own clock, so a compromised admin cannot lift the bound.
//!
//! The caller carries out one [`PurgeJob`] at a time. Erasing is idempotent, and is repeated after a crash.

use std::collections::BTreeSet;

use crate::ids::{ContentHash, DeviceId, EventId};
use crate::rel_path::RelPath;

/// The number of files whose versions a device erases in a week without approval.
pub const MAX_FILES: u64 = 10;

/// The progress of a purge on this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PurgeStage {
    /// It runs once the past versions have left the folder.
    Pending = 0,
    /// The guard holds it until this device's user answers.
    Held = 1,
    /// The user has exempted it from the guard.
    Approved = 2,
    /// The user keeps the versions.
    Rejected = 3,
    /// The versions are gone.
    Erased = 4,
}

/// The bytes to erase from old versions and caches.
#[derive(Debug, Clone)]
pub struct PurgeJob {
    /// The past contents of the file.
    pub contents: BTreeSet<ContentHash>,
    /// Nothing may be erased if the covered old versions belong to more files than this.
    pub max_files: u64,
    pub(in crate::engine) id: EventId,
    pub(in crate::engine) path: RelPath,
    pub(in crate::engine) before_ms: u64,
    pub(in crate::engine) exempt: BTreeSet<ContentHash>,
}

impl PurgeJob {
    /// Returns whether an old version is to be erased: a past content under any name, or an unpublished version of the file.
    #[must_use]
    pub fn covers(&self, path: Option<&RelPath>, content: Option<ContentHash>, kept_at_ms: u64) -> bool {
        let is_earlier = path == Some(&self.path) && kept_at_ms <= self.before_ms;
        content.map_or(is_earlier, |content| {
            self.contents.contains(&content) || is_earlier && !self.exempt.contains(&content)
        })
    }
}

/// The result of a [`PurgeJob`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PurgeOutcome {
    /// The bytes are durably gone.
    Erased {
        /// The number of files that lost old versions.
        files: u64,
    },
    /// Nothing was erased, because of [`PurgeJob::max_files`].
    OverLimit,
    /// The job must be repeated.
    Failed,
}

/// What a purge of a file would do.
#[derive(Debug, Clone)]
pub struct PurgePreview {
    /// The number of distinct past contents.
    pub versions: u64,
    /// Current files that stay: the file, its conflict copies, and files with one of its past contents.
    pub remaining: BTreeSet<RelPath>,
    /// Former names of the file, whose versions are purged too.
    pub former_paths: BTreeSet<RelPath>,
    /// Former names that another file has used as well. Their versions stay unless they are purged by name.
    pub shared_paths: BTreeSet<RelPath>,
}

/// A purge and who has confirmed it.
#[derive(Debug, Clone)]
pub struct PurgeReport {
    /// The event that ordered it.
    pub id: EventId,
    /// The purged file.
    pub path: RelPath,
    /// The admin who ordered it.
    pub author: DeviceId,
    /// When it was ordered, in milliseconds since 1970.
    pub time_ms: u64,
    /// Its progress on this device.
    pub stage: PurgeStage,
    /// The members that have erased the versions.
    pub confirmed: Vec<DeviceId>,
    /// The other members.
    pub waiting: Vec<DeviceId>,
}
