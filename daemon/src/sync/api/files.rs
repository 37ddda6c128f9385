//! Requests of the file browser: listings from the ledger, reading versions, and uploads.

use std::collections::BTreeMap;
use std::io;

use std::sync::Arc;

use p2p_sync_core::engine::LockReport;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::rel_path::RelPath;
pub(crate) use p2p_sync_daemon_api::files::{
    DeletePreview, Deleted, Listed, MAX_MATCHES, NameFilter, OpenVersion, RestorePreview, Upload,
    UploadRequest, Uploaded,
};
use p2p_sync_folder::ignore_rules::Rules;

use super::ControlError;
use crate::sync::health::Report;

#[derive(Debug, thiserror::Error)]
pub(crate) enum UploadError {
    #[error(transparent)]
    Refused(#[from] ControlError),
    #[error("{0} is locked by another device")]
    Locked(RelPath, Box<LockReport>),
    #[error("{0} must be locked before it is changed")]
    NeedsLock(RelPath),
    #[error("{0} already exists")]
    Exists(RelPath),
    #[error(transparent)]
    Disk(#[from] io::Error),
}

/// Selects the ignored entries to withdraw.
#[derive(Debug)]
pub(crate) struct WithdrawalScope {
    pub(crate) rules: Arc<Rules>,
    /// `None` is the whole folder.
    pub(crate) paths: Option<Vec<RelPath>>,
    pub(crate) members: Arc<Report>,
    pub(crate) include_missing: bool,
}

/// The paths of a [`WithdrawalScope`], by topmost ignored entry.
pub(crate) type Withdrawable = BTreeMap<RelPath, IgnoredEntry>;

/// What can be withdrawn at and below an ignored entry.
#[derive(Debug, Default)]
pub(crate) struct IgnoredEntry {
    pub(crate) files: Vec<RelPath>,
    pub(crate) dirs: Vec<RelPath>,
    /// The number of files whose current content no other member has confirmed.
    pub(crate) undelivered: u64,
    /// Those whose changes can be cancelled, each with the version to return to.
    pub(crate) unsent: BTreeMap<RelPath, Option<Dot>>,
    pub(crate) unsent_dirs: Vec<RelPath>,
    /// The number of files that are no longer here.
    pub(crate) missing: u64,
    /// Whether it contains a git repository that another member has.
    pub(crate) has_shared_repository: bool,
    /// Whether the group has files in a `.git` directory there that this device never synced.
    pub(crate) lacks_commits: bool,
}
