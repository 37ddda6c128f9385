//! The state of the folder's vault, as `status`, `doctor`, the metrics and the web UI show it.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use p2p_sync_core::rel_path::RelPath;

/// A backup older than this causes a warning.
const STALE_AFTER: Duration = Duration::from_secs(7 * 24 * 3600);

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
    pub(crate) location: PathBuf,
    pub(crate) state: VaultState,
    pub(crate) added_at: SystemTime,
    /// When the vault last held every current file.
    pub(crate) complete_at: Option<SystemTime>,
    /// The size of its objects; 0 until it has been online in this run.
    pub(crate) size: u64,
    /// The number of current files that it lacks, and the first of them.
    pub(crate) missing: (u64, Vec<RelPath>),
    /// The damaged or missing objects that no check has reported yet.
    pub(crate) damaged: u64,
}

impl VaultReport {
    /// Returns whether a week has passed without a complete backup.
    pub(crate) fn is_stale(&self, now: SystemTime) -> bool {
        let age = now.duration_since(self.complete_at.unwrap_or(self.added_at));
        age.is_ok_and(|age| age > STALE_AFTER)
    }
}
