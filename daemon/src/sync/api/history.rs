//! Requests and responses about versions, conflicts and the quarantine.

use std::collections::{BTreeMap, BTreeSet};

use p2p_sync_core::access::Role;
use p2p_sync_core::engine::PeerStatus;
use p2p_sync_core::ids::{ContentHash, Dot, EventId, ShortId};
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_core::tree::Entry;
pub(crate) use p2p_sync_daemon_api::Pick;

/// Versions of a path, newest first.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct HistoryPage {
    /// The versions.
    pub versions: Vec<PathVersion>,
    /// Whether there are older ones.
    pub more: bool,
}

/// One version of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct PathVersion {
    /// Names it among the versions of its path.
    pub id: String,
    /// The author; `None` for a file that was replaced here and never published.
    pub author: Option<ShortId>,
    /// When it was written, milliseconds since 1970 by the author's clock, or when it was replaced.
    pub time_ms: u64,
    /// The entry; `None`: the path was removed.
    pub entry: Option<Entry>,
    /// Whether it is what the group wants at the path.
    pub current: bool,
    /// Whether it lost a conflict that is not settled.
    pub conflict: bool,
    /// The path from which the file was moved, or, for a deletion, to which.
    pub moved: Option<RelPath>,
    /// The place of its bytes on this device.
    pub at_hand: AtHand,
    /// The number of its event in the author's log; `None` for what was never published.
    pub seq: Option<u64>,
    /// The author's role in that event; `None`: none, or that was not asked.
    pub role_then: Option<Role>,
    /// Whether it counts nowhere, since its author had no right to it.
    pub void: bool,
}

impl PathVersion {
    /// Returns its item in the ledger, whose number ends its id.
    pub(crate) fn dot(&self) -> Option<Dot> {
        Some(Dot {
            device: self.author?,
            seq: self.seq?,
            item: self.id.rsplit('-').next()?.parse().ok()?,
        })
    }
}

/// The place of a version's bytes on this device.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AtHand {
    /// There are none to have.
    NotNeeded,
    /// In a file of the folder.
    Folder,
    /// Among what was replaced and is kept.
    Versions,
    /// Nowhere here.
    No,
}

/// A content and its size.
pub(crate) type Content = (ContentHash, u64);

/// Where a content is stored.
#[derive(Debug)]
pub(crate) enum Location {
    Here,
    /// On these members; `true` marks a paused one.
    Elsewhere(Vec<(PeerStatus, bool)>),
    Gone,
    Unknown,
}

impl Location {
    pub(crate) fn can_be_fetched(&self) -> bool {
        match self {
            Self::Here => true,
            Self::Elsewhere(holders) => holders.iter().any(|(_, is_paused)| !is_paused),
            Self::Gone | Self::Unknown => false,
        }
    }
}

#[derive(Debug)]
pub(crate) struct Locations {
    pub(crate) contents: BTreeMap<Content, Location>,
    /// The members that may have more than they confirmed.
    pub(crate) unanswered: Vec<PeerStatus>,
}

/// The newest version of a deleted file that this device stores.
#[derive(Debug)]
pub(crate) struct LastCopy {
    pub(crate) path: RelPath,
    pub(crate) version: String,
    pub(crate) size: u64,
}

#[derive(Debug)]
pub(crate) struct LastCopies {
    /// The latest deletions first.
    pub(crate) files: Vec<LastCopy>,
    pub(crate) unanswered: Vec<PeerStatus>,
}

/// A part of a version that is read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum VersionPart {
    /// The version; comes first.
    Version(Box<PathVersion>),
    /// Its next bytes.
    Data(Vec<u8>),
}

/// The progress of a restore; the counts are totals.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct RestoreStep {
    /// Paths that hold their former version again.
    pub restored: u64,
    /// Paths that held it anyway.
    pub unchanged: u64,
    /// Paths that could not be restored.
    pub failed: u64,
    /// The failed paths since the last step.
    pub problems: Vec<RestoreProblem>,
    /// The version, if one path was asked for.
    pub version: Option<PathVersion>,
    /// This is the last step.
    pub done: bool,
}

/// A path that could not be restored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct RestoreProblem {
    /// The path that could not be restored.
    pub path: RelPath,
    /// Whether no connected device has the bytes.
    pub not_at_hand: bool,
    /// The reason, as text.
    pub reason: String,
}

/// A version in quarantine by its path and name; they are in order of these.
pub(crate) type QuarantinePlace = (RelPath, Dot);

/// A part of what is in quarantine.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct QuarantinePage {
    /// The versions.
    pub items: Vec<Quarantined>,
    /// After what the next part begins; `None`: there is none.
    pub next: Option<QuarantinePlace>,
}

/// A version in quarantine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Quarantined {
    /// Its path.
    pub path: RelPath,
    /// The version.
    pub version: PathVersion,
    /// Its event.
    pub event: EventId,
}

/// A version that stands at its path again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Accepted {
    /// The version that was published again; `None` if only entries below the path were.
    pub version: Option<PathVersion>,
    /// The number of held entries that were published.
    pub held: u64,
    /// Whether it stood there anyway.
    pub unchanged: bool,
}

/// Versions whose bytes were forgotten.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Dropped {
    /// The versions, newest first.
    pub versions: Vec<PathVersion>,
    /// Files removed.
    pub files: u64,
    /// Their bytes.
    pub bytes: u64,
    /// The number of held entries that were released instead.
    pub held: u64,
}

/// The conflicts that are wanted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum ConflictsWanted {
    /// That of a path, or of the file that is a copy of it.
    Of(RelPath),
    /// At most so many, of the paths after this one.
    After(Option<RelPath>, usize),
}

/// A part of the conflicts.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct ConflictPage {
    /// The conflicts, in order of their paths.
    pub conflicts: Vec<Conflict>,
    /// Whether there are more behind them.
    pub more: bool,
}

/// A path of which several versions stand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Conflict {
    /// The path.
    pub path: RelPath,
    /// The version that is the file, if there is one, then the copies, newest first.
    pub versions: Vec<ConflictVersion>,
}

/// One of these versions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConflictVersion {
    /// The version.
    pub version: PathVersion,
    /// The name of its copy; `None`: it is the file.
    pub copy: Option<RelPath>,
    /// Of a copy, the newest version that both it and the file came from.
    pub ancestor: Option<PathVersion>,
}

/// A user's decision about a conflict.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ConflictChoice {
    /// The path.
    pub path: RelPath,
    /// The ids of all versions that he has seen.
    pub seen: BTreeSet<String>,
    /// What the file becomes.
    pub file: NewFile,
    /// The versions whose copies go.
    pub give_up: BTreeSet<String>,
    /// Copies that become files of their own.
    pub own: Vec<OwnFile>,
}

/// What a file becomes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum NewFile {
    /// It stays as it is.
    Same,
    /// The copy with this version.
    Version(String),
    /// These bytes.
    Content(Vec<u8>),
}

/// A conflict copy that becomes a file of its own.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OwnFile {
    /// The id of its version.
    pub version: String,
    /// The path of the new file; if that is taken, it gets a number.
    pub path: RelPath,
}

/// Returns the name for a device's version of a file; `None` if no valid name exists.
pub(crate) type NameFor = Box<dyn Fn(&RelPath, ShortId) -> Option<RelPath> + Send + Sync>;

/// The result of undoing a merge.
#[derive(Debug)]
pub(crate) struct Unmerged {
    pub(crate) path: RelPath,
    pub(crate) is_restored: bool,
    pub(crate) files: Vec<RelPath>,
}

/// A merge in the words that clients use for it, for the log.
#[derive(Debug)]
pub(crate) struct MergeText {
    pub(crate) sentence: String,
    pub(crate) version: String,
}
