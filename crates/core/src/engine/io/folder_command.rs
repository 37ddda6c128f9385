//! Commands about the folder's files, with their arguments and reports.

use std::collections::{BTreeMap, BTreeSet};

use super::merges::MergeChange;
use super::{CopyDepth, FileAt};
use crate::ids::{Dot, GroupId};
use crate::ledger::SignedEvent;
use crate::rel_path::RelPath;
use crate::tree::{Entry, Fingerprint, Node};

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
    /// Download files and directories and keep them, also inside an exclusion. Exclusions below them stay.
    Include(Vec<RelPath>),
    /// Exclude files and directories and remove them from this device, provided that connected members have all of them.
    Exclude(ExcludeRequest),
    /// Remove files that are excluded already, as far as connected members have them.
    Trim(TrimRequest),
    /// Publish changes of entries that are not on this device.
    ChangeAbsent(AbsentChanges),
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

/// Paths to exclude, with facts about the disk that the scanner has not reported.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ExcludeRequest {
    /// The files and directories.
    pub dirs: Vec<RelPath>,
    /// Whether to exclude the folder itself instead, which is opt-in mode; `dirs` then has its entries.
    pub is_whole_folder: bool,
    /// Paths within them that differ from their installed rows.
    pub changed: Vec<RelPath>,
    /// Entries within them that match their installed rows. Ignored entries are removed only if they are listed here.
    pub verified: BTreeMap<RelPath, Fingerprint>,
    /// Files within them that a program has open for writing. They stay, and keep syncing.
    pub open: BTreeSet<RelPath>,
}

/// Cached files to remove. Those that are changed, locked, in conflict, in a repository or were fetched last stay.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TrimRequest {
    /// The files that no program has open, the least recently used first.
    pub candidates: Vec<RelPath>,
    /// The bytes to free.
    pub bytes: u64,
    /// Whether another download follows, so that the last one may go too.
    pub is_for_download: bool,
}

/// Changes that need no content on this device. The caller makes sure that a member syncs the paths and can get the contents.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AbsentChanges {
    /// In order.
    pub changes: Vec<AbsentChange>,
    /// Whether the caller has waited for [`LEASED`] paths for so long that the leases of offline devices have lapsed.
    pub has_waited: bool,
}

/// The reason for skipping a path that another device is changing; that ends by itself.
pub const LEASED: &str = "another device is changing it";

/// One of [`AbsentChanges`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AbsentChange {
    /// Create, replace or delete an entry.
    Set {
        /// Its path.
        path: RelPath,
        /// The entry that the user was shown. Any other one stays.
        seen: Option<Entry>,
        /// The new entry.
        entry: Option<Entry>,
    },
    /// Rename an entry to a free path, a directory with everything in it.
    Move {
        /// The old path.
        from: RelPath,
        /// The new path.
        to: RelPath,
    },
}

/// The result of [`FolderCommand::Exclude`] and [`FolderCommand::Trim`].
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
    /// The path is not in the group's folder.
    #[error("No such file or directory in the synced folder: {0}")]
    NoDirectory(RelPath),
    /// The limit on the number of exclusions is reached.
    #[error("Too many excluded directories")]
    TooMany,
}
