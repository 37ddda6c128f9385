//! What the installer needs to know beyond its jobs.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{InstallAction, InstallJob};
use crate::ignore::IgnoreRules;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint};

/// A copy of a file that this device may not publish.
#[derive(Debug, Clone)]
pub struct LocalCopy {
    /// The path of the file.
    pub of: RelPath,
    /// Its content, mode and date.
    pub entry: Entry,
    /// The fingerprint that it must have.
    pub fingerprint: Fingerprint,
}

impl InstallJob {
    /// Returns the path whose entry the job replaces, removes or moves away.
    #[must_use]
    pub const fn vacated(&self) -> &RelPath {
        match &self.action {
            InstallAction::Move { from, .. } => from,
            _ => &self.path,
        }
    }
}

/// Facts about the directories of one [`Output::Install`](super::Output::Install).
#[derive(Debug, Clone, Default)]
pub struct InstallContext {
    /// The former paths of entries whose directory was renamed, by new path. Their local attributes must be preserved.
    pub origins: BTreeMap<RelPath, RelPath>,
    /// Directories whose permissions the group has not changed, so that the local ones stay.
    pub unchanged_modes: BTreeSet<RelPath>,
    /// Entries whose permissions the group has changed. That change must be applied or reported.
    pub changed_modes: BTreeSet<RelPath>,
    /// Files that a lock makes read-only, even in a folder whose write permissions are not synced.
    pub locked: BTreeSet<RelPath>,
    /// Files with the group's bytes whose local date or mode is reverted. A file with several hard links cannot have those of all
    /// its names, so it only loses permissions.
    pub reverted: BTreeSet<RelPath>,
    /// Files that were last saved here and are removed because they have moved. One that is open for writing must stay, so that its
    /// later saves follow too.
    pub moved_saves: BTreeSet<RelPath>,
    /// The copies to make before jobs replace or remove their files, by the first path to try. They are not recorded. If a copy
    /// fails, so does its file's job.
    pub local_copies: BTreeMap<RelPath, LocalCopy>,
    /// The inodes of the recorded directories above the jobs' paths; 0 matches any. If one is missing or has another inode, a user
    /// has renamed or deleted it, and jobs in it fail with [`Self::DIR_CHANGED`].
    pub dirs: BTreeMap<RelPath, u64>,
    /// The recorded entries at and below each directory that a job moves.
    pub moved_entries: BTreeMap<RelPath, BTreeMap<RelPath, Fingerprint>>,
    /// A directory is moved only if these rules ignore all of its other entries, under both names.
    pub rules: Option<Arc<dyn IgnoreRules>>,
}

impl InstallContext {
    /// The reason why a job waits until a change of its directory is published.
    pub const DIR_CHANGED: &str =
        "its directory was renamed or deleted on this device, and that is not synced yet";

    /// The value in [`Self::dirs`] that matches every directory.
    pub(in crate::engine) const ANY_INODE: u64 = 0;
}
