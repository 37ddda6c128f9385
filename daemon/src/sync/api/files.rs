//! Requests of the file browser: listings from the ledger, reading versions, and uploads.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use std::sync::Arc;
use std::time::SystemTime;

use p2p_sync_core::engine::LockReport;
use p2p_sync_core::ids::Dot;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Node;
use p2p_sync_daemon_api::backlog::{BacklogQuery, Backlogs};
pub(crate) use p2p_sync_daemon_api::files::{
    DeletePreview, Deleted, Listed, MAX_MATCHES, NameFilter, OpenVersion, RestorePreview, Upload,
    UploadRequest, Uploaded,
};
use p2p_sync_folder::ignore_rules::Rules;
use tokio::sync::oneshot;

use super::history::{Content, LastCopies, Locations, Pick};
use super::rewind::{RewindCommand, Rewound};
use super::{ControlError, ReplyTo};
use crate::sync::health::Report;

pub(crate) type UploadReply<T> = oneshot::Sender<Result<T, UploadError>>;

/// A directory of `None` is the whole folder.
#[derive(Debug)]
pub(crate) enum FilesCommand {
    /// List the children of a directory that may not be on this device.
    Missing(Option<RelPath>, ReplyTo<Vec<Listed>>),
    /// List up to [`MAX_MATCHES`] paths below a directory.
    Search(Option<RelPath>, NameFilter, ReplyTo<Vec<Listed>>),
    /// List the children that a directory had before a time.
    Before(Option<RelPath>, SystemTime, ReplyTo<Vec<Listed>>),
    /// Describe a path of the group's tree, now or before a time.
    Entry {
        path: RelPath,
        before: Option<SystemTime>,
        follows_renames: bool,
        reply: ReplyTo<Listed>,
    },
    /// List all children of a directory of the group's tree, now or before a time.
    Children(Option<RelPath>, Option<SystemTime>, ReplyTo<Vec<Listed>>),
    /// List deletions below a directory, newest first.
    Deleted {
        dir: Option<RelPath>,
        filter: NameFilter,
        skip: usize,
        limit: usize,
        reply: ReplyTo<Vec<Deleted>>,
    },
    /// List the ignored entries that are still shared.
    Withdrawable(WithdrawalScope, ReplyTo<Withdrawable>),

    /// Count the changes that the members of a report have not confirmed.
    Backlogs(Arc<Report>, BacklogQuery, ReplyTo<Backlogs>),
    /// Count the synced files on this device, and their bytes.
    LocalSize(ReplyTo<p2p_sync_daemon_api::folder::LocalSize>),
    /// List the first ignored files that the ledger has, and count all.
    IgnoredButRecorded(ReplyTo<(Vec<RelPath>, u64)>),
    /// Look up the SMB user who saved each version.
    SavedBy(Vec<Option<Dot>>, ReplyTo<Vec<Option<String>>>),
    /// Find the devices that store these contents.
    Locate(BTreeSet<Content>, ReplyTo<Locations>),
    /// Explain why a version could not be fetched.
    ExplainMissing(RelPath, Pick, ReplyTo<String>),
    LastCopies(ReplyTo<LastCopies>),
    Rewind(RewindCommand, ReplyTo<Rewound>),
    PreviewRestore(Option<RelPath>, SystemTime, ReplyTo<RestorePreview>),
    /// Open a version, or else the current one; one that is larger than so many bytes is described but not retrieved.
    Open(RelPath, Option<Pick>, u64, ReplyTo<OpenVersion>),
    BeginUpload(UploadRequest, UploadReply<Upload>),
    FinishUpload(Box<Upload>, UploadReply<Uploaded>),
    MakeDirectory(RelPath, UploadReply<()>),
    Rename(Vec<(RelPath, RelPath)>, UploadReply<()>),
    PreviewDelete(Vec<RelPath>, UploadReply<DeletePreview>),
    /// Delete paths if they still have the state of a preview.
    Delete(Vec<RelPath>, String, UploadReply<()>),
    WaitUntilPublished(RelPath, Node, ReplyTo<bool>),
}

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
