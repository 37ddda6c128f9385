//! Merges the contents of conflicting versions (docs/internals/merge.md, "Merging contents").
//!
//! **A merge is one Put whose base has all its parents, and is computed automatically only from their true common ancestor.**
//! The engine makes every decision; the caller reads bytes, runs programs and writes the result:
//!
//! 1. [`Output::Merge`](super::Output::Merge) has a [`MergePlan`] when it is this device's turn.
//! 2. The caller reads [`MergePlan::contents`], and calls [`MergePlan::merge_lines`] or runs the file's program.
//! 3. [`FolderCommand::BeginMerge`](super::FolderCommand::BeginMerge) records the result as pending. Once that is durable, the
//!    caller writes the file.
//! 4. The scanner reports the file, and the engine publishes it with its parents and a [`MergeNote`].
//!
//! The bytes are in the folder before the ledger names them, so a crash leaves either the conflict or the whole merge.

mod ancestor;
mod plan;
pub(super) mod record;
mod renames;
pub(super) mod sources;

pub use self::ancestor::{Ancestor, common_ancestor};
pub use self::plan::Unmerge;
pub(super) use self::plan::is_empty_file;
pub use self::record::merges_of;
pub use crate::engine::io::merge_rules::{MergeDriver, MergeRules};
pub use crate::engine::io::merges::{MergeChange, MergeError, MergePlan, MergeRecord, MergeStep, MergeWrite};
pub use crate::ledger::annotation::merge_note::{MergeKind, MergeNote};
