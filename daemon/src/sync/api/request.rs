//! The arguments and results of the event loop's requests.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use p2p_sync_core::access::{Role, Scopes};
use p2p_sync_core::engine::{LanDevice, PairCode, Remaining, WhyReport};
use p2p_sync_core::ids::{DeviceId, GroupId};
use p2p_sync_core::ledger::Person;
use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::in_use::Purpose;

/// Times that one invite may be redeemed: a classroom, not the internet.
pub(crate) const MAX_INVITE_USES: u32 = 1_000;

/// The terms of an invite.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct InviteTerms {
    /// Never owner.
    pub role: Role,
    /// `None`: never.
    pub expires: Option<SystemTime>,
    /// From 1 to [`MAX_INVITE_USES`].
    pub max_uses: u32,
    /// The paths that the new member may write.
    pub scopes: Scopes,
    /// The person whose devices it admits, if it names one.
    pub person: Option<Person>,
}

impl InviteTerms {
    /// Admits one device to the whole folder.
    pub(crate) fn single_use(role: Role, valid_for: Duration) -> Self {
        let expires = Some(SystemTime::now() + valid_for);
        Self {
            role,
            expires,
            max_uses: 1,
            scopes: Scopes::whole(),
            person: None,
        }
    }
}

/// The group that was joined.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Joined {
    /// The group.
    pub group: GroupId,
    /// This device's role in it.
    pub role: Role,
}

/// The state of a path, from the engine and from the scanner.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct WhyAnswer {
    /// The engine's.
    pub report: WhyReport,
    /// Why the scanner skips it; takes precedence over the engine's report.
    pub obstacle: Option<Obstacle>,
    /// Remaining entries of a directory that is to be removed.
    pub blockers: Vec<RelPath>,
}

/// The reason why the scanner skips a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// It is ignored by its name or a pattern.
    Ignored,
    /// It is unreadable, or of a kind that is not synced.
    Unreadable(String),
}

/// The content of the crash journal.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct JournalSummary {
    /// Whether the last run stopped cleanly; a first run counts as clean.
    pub last_stop_clean: bool,
    /// Paths that were in use when the last run crashed, and were looked at first; relative to the folder; `.` is all of it.
    pub recovered: Vec<PathBuf>,
    /// Paths in use now, relative to the folder.
    pub in_use: Vec<PathBuf>,
    /// The purposes of each of them.
    pub uses: BTreeMap<PathBuf, BTreeSet<Purpose>>,
    /// Installs begun and not finished.
    pub open_installs: u64,
    /// Bytes of the journal file.
    pub size_bytes: u64,
}

/// A step of a join by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum JoinStep {
    /// The digits can be typed there.
    Code {
        /// The device that was asked.
        asked: LanDevice,
        /// The digits.
        code: PairCode,
    },
    /// This device is in; the last step.
    Joined(Joined),
}

/// A device that was admitted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Approved {
    /// The device that was admitted.
    pub device: DeviceId,
    /// Its name.
    pub name: String,
    /// Its role.
    pub role: Role,
}

/// The state of a path that a user wants first.
#[derive(Debug)]
pub(crate) enum FetchState {
    Known(Remaining),
    Ignored,
    Unknown,
    Paused,
}

/// The published changes to undo.
#[derive(Debug)]
pub(crate) struct UndoTarget {
    /// Their author.
    pub(crate) device: DeviceId,
    /// The number of a listed change; `None` for the held ones.
    pub(crate) listed: Option<u64>,
    /// `None` for the whole folder.
    pub(crate) within: Option<RelPath>,
}
