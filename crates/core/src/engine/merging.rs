//! Merges the contents of conflicting versions (docs/internals/merge.md, "Merging contents").
//!
//! **A merge is one Put whose base has all its parents, and is computed automatically only from their true common ancestor.**
//! The engine makes every decision; the caller reads bytes, runs programs and writes the result:
//!
//! 1. [`SyncEngine::poll_merge`](super::SyncEngine::poll_merge) returns a [`MergePlan`] when it is this device's turn.
//! 2. The caller reads [`MergePlan::contents`], and calls [`MergePlan::merge_lines`] or runs the file's program.
//! 3. [`SyncEngine::begin_merge`](super::SyncEngine::begin_merge) records the result as pending. Once that is durable, the
//!    caller writes the file.
//! 4. The scanner reports the file, and the engine publishes it with its parents and a [`MergeNote`].
//!
//! The bytes are in the folder before the ledger names them, so a crash leaves either the conflict or the whole merge.

mod ancestor;
mod plan;
pub(super) mod record;
mod renames;
mod rules;
pub(super) mod sources;

pub use self::ancestor::{Ancestor, common_ancestor};
pub(super) use self::plan::is_empty_file;
pub use self::plan::{MergeChange, MergePlan, MergeStep, Unmerge};
pub use self::record::{MergeRecord, merges_of};
pub use self::rules::{MergeDriver, MergeRules};
use crate::engine::io::InstallJob;
pub use crate::ledger::annotation::merge_note::{MergeKind, MergeNote};
use crate::rel_path::RelPath;
use crate::tree::Fingerprint;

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
    #[error("another device has locked the file; see: syncctl locks")]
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

/// An approved write of a [`MergeChange`].
#[derive(Debug, Clone)]
pub struct MergeWrite {
    /// The merged conflict copies. The job must not run if one no longer has this fingerprint on disk.
    pub copies: Vec<(RelPath, Fingerprint)>,
    /// Replaces the file. The caller runs it as a change by the user, and has the path scanned.
    pub job: InstallJob,
}
