//! The plans and results of content merges; [`merging`](crate::engine::merging) computes them.

use super::InstallJob;
use super::merge_rules::Method;
use crate::ids::Dot;
use crate::ledger::annotation::merge_note::MergeNote;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint, Node};

/// The reason why versions are not merged, or a merge is not undone.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MergeError {
    /// The path has no conflict between regular files.
    #[error("there is no conflict between regular files")]
    NoConflict,
    /// The rules do not merge this kind of file.
    #[error("this kind of file is not merged automatically")]
    UnsupportedKind,
    /// A version exceeds the size limit, or there are too many.
    #[error("the versions are too large or too many")]
    TooLarge,
    /// The ledger does not identify one common ancestor.
    #[error("the versions have no unambiguous common ancestor")]
    NoAncestor,
    /// Both sides changed the same or adjacent lines.
    #[error("the changes overlap")]
    Overlap,
    /// The parser or the merge program did not accept the versions.
    #[error("the parser or merge program rejected the changes")]
    Rejected,
    /// This device's role, its ignore rules or a lock policy forbid the change.
    #[error("this device may not change the file")]
    NotAllowed,
    /// Another device holds a lock on the file.
    #[error("another device has locked the file")]
    Locked,
    /// The file or its conflict is changing.
    #[error("the file is being changed or synced; try again")]
    Busy,
    /// A version could not be read, or the result could not be written.
    #[error("a version is not available")]
    Unavailable,
    /// The merge was undone before.
    #[error("the merge is already undone")]
    AlreadyUndone,
    /// Undoing a merge of the group's ignore rules would publish the files that one side excluded.
    #[error("the undo would drop ignore rules and publish the files they cover; edit the rules instead")]
    DropsIgnoreRules,
}

/// The versions to merge, and how.
#[derive(Debug, Clone)]
pub struct MergePlan {
    pub(in crate::engine) method: Method,
    pub(in crate::engine) note: MergeNote,
    pub(in crate::engine) file: Entry,
    pub(in crate::engine) steps: Vec<MergeStep>,
}

/// One conflict copy to merge into the result of the previous steps.
#[derive(Debug, Clone)]
pub struct MergeStep {
    /// The conflict copy.
    pub theirs: Entry,
    /// The common ancestor; `None` if there is none.
    pub base: Option<Entry>,
    pub(in crate::engine) is_ambiguous: bool,
}

/// New contents for a file, with the annotation to publish them with.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeChange {
    pub(in crate::engine) note: MergeNote,
    pub(in crate::engine) node: Node,
    pub(in crate::engine) mode: u32,
}

/// An approved write of a [`MergeChange`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeWrite {
    /// The merged conflict copies. The job must not run if one no longer has this fingerprint on disk.
    pub copies: Vec<(RelPath, Fingerprint)>,
    /// Replaces the file. The caller runs it as a change by the user, and has the path scanned.
    pub job: InstallJob,
}

/// A version with a [`MergeNote`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MergeRecord {
    /// The version; its device published the merge.
    pub dot: Dot,
    /// When it was published, in milliseconds since 1970.
    pub time_ms: u64,
    /// Its annotation.
    pub note: MergeNote,
    /// Whether a later version undid it. Only [`merges_of`](crate::engine::merging::merges_of) determines this.
    pub is_undone: bool,
}
