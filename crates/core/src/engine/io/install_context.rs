//! What the installer needs to know beyond its jobs.

use std::collections::{BTreeMap, BTreeSet};

use crate::rel_path::RelPath;

/// Facts about the directories of one [`Output::Install`](super::Output::Install).
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct InstallContext {
    /// The former paths of entries whose directory was renamed, by new path. Their local attributes must be preserved.
    pub origins: BTreeMap<RelPath, RelPath>,
    /// Directories whose permissions the group has not changed, so that the local ones stay.
    pub unchanged_modes: BTreeSet<RelPath>,
}
