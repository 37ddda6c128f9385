//! The state of the folder's vault, as `status`, `doctor`, the metrics and the web UI show it.

use std::time::{Duration, SystemTime};

use p2p_sync_core::ids::DeviceId;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_vault::Location;

/// A backup older than this causes a warning, and so does a change that has lacked one for the shorter time.
const STALE_AFTER: Duration = Duration::from_hours(7 * 24);
const BEHIND_AFTER: Duration = Duration::from_hours(24);

/// What a vault is doing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum VaultState {
    Complete,
    /// An upload will start shortly. The text says which files it will lack.
    Pending(Option<String>),
    /// With the bytes that are done, and their total.
    Uploading(u64, u64),
    Checking(u64, u64),
    /// Everything possible is uploaded. The text says why the ledger may lack files.
    Incomplete(Option<String>),
    Offline(SystemTime),
    Failed(String),
    /// The folder is paused or not ready.
    Waiting(String),
}

#[derive(Debug, Clone)]
pub(crate) struct VaultReport {
    pub(crate) location: Location,
    pub(crate) state: VaultState,
    pub(crate) added_at: SystemTime,
    /// When the vault last held every current file.
    pub(crate) complete_at: Option<SystemTime>,
    /// Since when it has lacked a change.
    pub(crate) behind_since: Option<SystemTime>,
    /// The storage's error, if some current files did not fit.
    pub(crate) lack_of_space: Option<String>,
    /// The first of the files with an old version that did not fit.
    pub(crate) skipped: Vec<RelPath>,
    /// Whether contents are being read from it, and why the last read failed.
    pub(crate) downloads: (bool, Option<String>),
    /// The size of its objects; 0 until it has been online in this run.
    pub(crate) size: u64,
    /// The number of current files that it lacks, and the first of them.
    pub(crate) missing: (u64, Vec<RelPath>),
    /// The damaged or missing objects that no check has reported yet.
    pub(crate) damaged: u64,
    /// When it was last read or found unchanged in this run.
    pub(crate) read_at: Option<SystemTime>,
    /// The other members that write to it, with their names and last uploads.
    pub(crate) writers: Vec<(DeviceId, String, SystemTime)>,
    /// Its events that lack an earlier one, and its log objects that this device has no key for.
    pub(crate) waiting: u64,
    pub(crate) locked: u64,
    /// The bytes that pruning would free as of the last day, or why it is not pruned.
    pub(crate) prunable: Result<u64, String>,
    /// Why the last attempt to erase purged versions from it failed.
    pub(crate) purge_obstacle: Option<String>,
}

impl VaultReport {
    pub(crate) const fn new(location: Location, added_at: SystemTime) -> Self {
        Self {
            location,
            state: VaultState::Pending(None),
            added_at,
            complete_at: None,
            behind_since: None,
            lack_of_space: None,
            skipped: Vec::new(),
            downloads: (false, None),
            size: 0,
            missing: (0, Vec::new()),
            damaged: 0,
            read_at: None,
            writers: Vec::new(),
            waiting: 0,
            locked: 0,
            prunable: Ok(0),
            purge_obstacle: None,
        }
    }

    /// Returns whether another member uses it.
    pub(crate) const fn is_shared(&self) -> bool {
        (!self.writers.is_empty() || self.locked > 0) && !matches!(self.state, VaultState::Failed(_))
    }

    /// Returns whether a member has uploaded anything within a period.
    pub(crate) fn has_heard_from(&self, device: &DeviceId, period: Duration, now: SystemTime) -> bool {
        let is_recent = |time: &SystemTime| now.duration_since(*time).unwrap_or_default() <= period;
        self.writers
            .iter()
            .any(|(id, _, time)| id == device && is_recent(time))
    }

    /// Returns whether a week has passed without a complete backup, or a day since a change that it lacks.
    pub(crate) fn is_stale(&self, now: SystemTime) -> bool {
        let age = now.duration_since(self.complete_at.unwrap_or(self.added_at));
        let behind = self.behind_since.and_then(|time| now.duration_since(time).ok());
        age.is_ok_and(|age| age > STALE_AFTER) || behind > Some(BEHIND_AFTER)
    }
}
