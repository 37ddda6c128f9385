//! Plans how to take changes back: all since a time, one device's, or one burst (docs/internals/rewind.md).
//!
//! **After the steps of a [`Plan`], every path in the request has the entry that it would have without those changes, or the plan
//! names it with a [`Reason`].** The steps are ordinary edits, so a second plan can take them back, or finish them after a crash.
//!
//! [`Reversal`] reads the ledger once. [`Reversal::plan`] adds what only the caller knows ([`Facts`]), and may be repeated as it learns
//! more.

mod adjusting;
mod changes;
mod provenance;
mod repository;
mod restoring;
mod steps;
mod timeline;
mod trace;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

pub use self::changes::Reversal;
pub use self::provenance::Provenance;
pub use self::restoring::Disk;
pub use self::timeline::{Moment, Timeline};
use crate::ids::{ContentHash, ShortId};
use crate::rel_path::RelPath;
use crate::tree::Entry;

/// The changes to take back.
#[derive(Debug, Clone, Default)]
pub struct RewindRequest {
    /// A file or directory; `None` is the whole folder.
    pub path: Option<RelPath>,
    /// The name that `path` had at `since`, if it differs. That rename is not taken back.
    pub former_path: Option<RelPath>,
    /// Nothing before this is taken back.
    pub since: Moment,
    /// The events to take back, by log; `None` for all. Files that other events changed afterwards stay, and so
    /// does what is [no user's action](Provenance).
    pub events: Option<BTreeMap<ShortId, Range<u64>>>,
    /// Whether files that were created since stay.
    pub keep_new: bool,
    /// Entries that are missing from the disk, and whose deletion is held. They come back too.
    pub missing: BTreeSet<RelPath>,
    /// The time of `since`, if the user gave one. A file that a later start found with an earlier date is not taken back.
    pub time_ms: Option<u64>,
    /// Whether a file gets an earlier version if the right one is gone.
    pub allows_earlier: bool,
    /// The only kind of change to take back.
    pub only: Option<ChangeKind>,
    /// Paths that stay as they are, with everything below them.
    pub left_out: BTreeSet<RelPath>,
}

/// What happened to a path.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names have no further meaning")]
pub enum ChangeKind {
    Write,
    Move,
    Delete,
}

/// What the ledger does not say.
pub trait Facts {
    /// Returns why this device must not change a path.
    fn obstacle(&mut self, path: &RelPath, is_dir: bool) -> Option<Reason>;
    /// Returns why a content of at least one byte cannot be fetched: [`Reason::Gone`] or [`Reason::Offline`].
    fn absence(&mut self, content: ContentHash, size: u64) -> Option<Reason>;
}

/// Why a path stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[expect(missing_docs, reason = "the messages document the variants")]
pub enum Reason {
    #[error("it is a conflict copy")]
    ConflictCopy,
    #[error("it is ignored")]
    Ignored,
    #[error("it is withheld")]
    Withheld,
    #[error("it has changes that are not published")]
    Unpublished,
    #[error("older ignore rules could publish ignored files")]
    IgnoreRules,
    #[error("you left it out")]
    LeftOut,
    #[error("it was found later, but its date is before that time")]
    SavedBefore,
    #[error("a program has it open or locked; close that")]
    InUse,
    #[error("it requires a lock; lock it or its directory first")]
    NeedsLock,
    #[error("it holds a repository's history")]
    Repository,
    #[error("it was changed again since")]
    ChangedSince,
    #[error("it contains entries that stay")]
    NotEmpty,
    #[error("an entry that stays is in the way")]
    Blocked,
    #[error("no device has that version, or an earlier one")]
    Gone,
    #[error("that version is gone, but an earlier one is available")]
    OnlyEarlier,
    #[error("no connected device has that version")]
    Offline,
    /// A role, a lock or the disk forbids the change.
    #[error("{0}")]
    Refused(String),
}

impl Reason {
    /// Returns whether the path should have been changed.
    #[must_use]
    pub const fn is_failure(&self) -> bool {
        matches!(
            self,
            Self::InUse
                | Self::NeedsLock
                | Self::Blocked
                | Self::Gone
                | Self::OnlyEarlier
                | Self::Offline
                | Self::Refused(_)
        )
    }
}

/// One edit of the folder. Its paths are those after the earlier steps.
#[derive(Debug, Clone, PartialEq, Eq)]
#[expect(missing_docs, reason = "the fields have no further meaning")]
pub enum RewindStep {
    /// Renames an entry to a free path, a directory with everything in it.
    Move {
        from: RelPath,
        to: RelPath,
        is_dir: bool,
    },
    /// Removes a file, a link or an emptied directory.
    Remove { path: RelPath, was: Entry },
    /// Creates or replaces an entry. A directory replaces only a directory, and then only gets its mode.
    Put {
        path: RelPath,
        entry: Entry,
        was: Option<Entry>,
    },
}

impl RewindStep {
    /// Returns the path that it writes or removes.
    #[must_use]
    pub const fn path(&self) -> &RelPath {
        match self {
            Self::Move { to: path, .. } | Self::Remove { path, .. } | Self::Put { path, .. } => path,
        }
    }

    /// Returns the old path of a move.
    #[must_use]
    pub const fn moved_from(&self) -> Option<&RelPath> {
        match self {
            Self::Move { from, .. } => Some(from),
            Self::Remove { .. } | Self::Put { .. } => None,
        }
    }

    /// Returns whether it takes the content of a file or link out of the folder.
    #[must_use]
    pub fn replaces_file(&self) -> bool {
        match self {
            Self::Remove { was, .. } => !was.node.is_dir(),
            Self::Put { entry, was, .. } => was.as_ref().is_some_and(|was| was.node != entry.node),
            Self::Move { .. } => false,
        }
    }
}

/// The result of planning.
#[derive(Debug, Clone, Default)]
pub struct Plan {
    /// In order. Moves and the directories that they need come first, then removals, then the rest.
    pub steps: Vec<RewindStep>,
    /// The paths that stay as they are.
    pub left: BTreeMap<RelPath, Reason>,
    /// The files that get an earlier version, because the right one is gone.
    pub earlier: BTreeSet<RelPath>,
}

/// Returns the entries of a map that lie below a directory.
fn below<'m, T>(
    map: &'m BTreeMap<RelPath, T>,
    dir: &'m RelPath,
) -> impl Iterator<Item = (&'m RelPath, &'m T)> {
    let end = dir.below_range().1;
    let near = map
        .range(dir..)
        .take_while(move |(path, _)| path.as_bytes() < &end[..]);
    near.filter(move |(path, _)| path.is_below(dir))
}

fn is_dir(entry: Option<&Entry>) -> bool {
    entry.is_some_and(|entry| entry.node.is_dir())
}
