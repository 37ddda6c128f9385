//! Commands about the folder's files, with their arguments and reports.

use std::collections::{BTreeMap, BTreeSet};

use super::merges::MergeChange;
use super::{CopyDepth, FileAt};
use crate::ids::{Dot, GroupId};
use crate::ledger::SignedEvent;
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Node};

/// A command about the folder's files. A refusal changes nothing, so its reply does not wait for the store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FolderCommand {
    /// Change nothing; the reply shows that the effects of all earlier inputs are durable.
    Flush,
    /// Pause until a time in milliseconds since 1970, replacing any other pause.
    PauseUntil(u64),
    /// Make the group's folder equal to this send-only one.
    Override,
    /// Delete exactly these ignored entries from the group, or return them to the given version. They stay as they are on this
    /// device. The engine does not track ignored files, so the caller checks that they still exist.
    Withdraw(BTreeMap<RelPath, Option<Dot>>),
    /// Accept or drop the [held entries](crate::engine::SyncEngine::held_entries). The reply has their paths, which is the
    /// origin for a conflict copy.
    DecideHeld {
        /// The path at and below which they are; `None`: all.
        within: Option<RelPath>,
        /// Whether to publish them.
        accept: bool,
    },
    /// Keep or discard the [leftovers](crate::engine::SyncEngine::leftovers). The reply counts the files that this has settled.
    ResolveLeftovers {
        /// Whether to publish them.
        keep: bool,
    },
    /// Make the [outdated files](crate::engine::SyncEngine::outdated_files) at and below a path writable; `None`: all. The reply
    /// has their paths.
    UnlockOutdated(Option<RelPath>),
    /// End the exclusion of directories, also that by opt-in mode, so that their files are downloaded. Exclusions below them stay.
    Include(Vec<RelPath>),
    /// Exclude directories and remove their files from this device, provided that connected members have all of them.
    Exclude(ExcludeRequest),
    /// Ask the connected members whether they have files.
    CheckCopies(CopyCheck),
    /// Scrub these files and directories, or the whole folder if there are none. The reply follows when every repair is complete
    /// or cannot proceed.
    Scrub(Vec<RelPath>),
    /// Publish the suspect bytes at a path as an edit, in place of the version that they differ from.
    AcceptDamage(RelPath),
    /// Record a merge as pending; the reply says how to write it. Send [`Input::MergeCancelled`](super::Input::MergeCancelled)
    /// if the file is not written.
    BeginMerge(MergeChange),
    /// Apply a page of the events of a group's vault, sorted by their hybrid clocks; an empty page ends the import. The reply
    /// counts the events that lack an earlier one. Any that the store lacks afterwards may be accepted later, so offer them again.
    ImportVault(GroupId, Vec<SignedEvent>),
}

/// The files that a [`FolderCommand::CheckCopies`] asks about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum CopyCheck {
    /// Whether some member has each synced file of this device.
    Folder(CopyDepth),
    /// What each member has of one file.
    File(RelPath, CopyDepth),
    /// Whether some member's records have each of these [synced files](crate::engine::SyncEngine::synced_file).
    Saves(Vec<(FileAt, u64)>),
    /// What each member has of the files that this device last withdrew at up to 100 paths. One that answers
    /// [`LeftOut`](super::CopyState::LeftOut) may still have one.
    Withdrawn(Vec<RelPath>),
}

/// What an override does to the group's entry at a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverrideOutcome {
    /// It is replaced with this device's.
    Replaced,
    /// The group had none, and gets this device's.
    Restored,
    /// It is deleted, because this device has none.
    Deleted,
    /// It stays, for this reason.
    Skipped(&'static str),
}

/// The outcomes of an override, by path.
pub type OverrideReport = BTreeMap<RelPath, OverrideOutcome>;

/// The result of a withdrawal.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WithdrawalReport {
    /// The number of files that were withdrawn.
    pub files: u64,
    /// The files that stay shared, and why.
    pub skipped: BTreeMap<RelPath, &'static str>,
}

/// Directories to exclude, with facts about the disk that the scanner has not reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExcludeRequest {
    /// The directories.
    pub dirs: Vec<RelPath>,
    /// Paths within them that differ from their installed rows.
    pub changed: Vec<RelPath>,
    /// Entries within them that match their installed rows. Ignored entries are removed only if they are listed here.
    pub verified: BTreeMap<RelPath, Fingerprint>,
    /// Files within them that a program has open for writing. They stay, and keep syncing.
    pub open: BTreeSet<RelPath>,
}

/// The result of [`FolderCommand::Exclude`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct EvictionReport {
    /// The files and links that were removed from this device.
    pub removed: Vec<(RelPath, Node, Fingerprint)>,
    /// The paths that prevented the exclusion, with the reasons. If there are any, nothing was removed.
    pub obstacles: BTreeMap<RelPath, &'static str>,
}

/// Why the set of excluded directories was not changed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SelectionError {
    /// The first scan has not ended.
    #[error("The initial scan is still in progress")]
    NotReady,
    /// Another directory is being excluded.
    #[error("Another directory is being excluded")]
    Busy,
    /// The path is not a directory of the group's folder.
    #[error("No such directory in the synced folder: {0}")]
    NoDirectory(RelPath),
    /// A directory cannot be included while one of its ancestors is excluded.
    #[error("{path} is inside the excluded directory {above}")]
    ExcludedAbove {
        /// The directory to include.
        path: RelPath,
        /// The excluded ancestor.
        above: RelPath,
    },
    /// The limit on the number of exclusions is reached.
    #[error("Too many excluded directories")]
    TooMany,
}
