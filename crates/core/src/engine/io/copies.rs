//! Reports on which of this device's files other devices have (docs/internals/copies.md).

use std::collections::{BTreeMap, BTreeSet};

use crate::ids::DeviceId;
use crate::rel_path::RelPath;

/// What is known about another device's copy of a file, from worst to best.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CopyState {
    /// This device has not published the file yet.
    Unpublished,
    /// No member is connected.
    NobodyOnline,
    /// The device ignores or excludes the file.
    LeftOut,
    /// The device did not answer.
    NoAnswer,
    /// The device does not have this version, or is changing it.
    Missing,
    /// The device found its copy damaged.
    Damaged,
    /// The device has the file but was not asked to read it.
    Unverified,
    /// The device has read the file from its disk, and the hash matches.
    Verified,
}

impl CopyState {
    /// Returns whether the state may improve without a user's action.
    #[must_use]
    pub const fn is_transient(self) -> bool {
        !matches!(self, Self::LeftOut | Self::Unverified | Self::Verified)
    }

    /// Explains why a file in this state, the best among the members, may be the only copy.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::Unpublished => "it has local changes that are not synced yet",
            Self::NobodyOnline => "no other member is online to confirm that it has a copy",
            Self::LeftOut => "no other connected device has it, because they ignore or exclude it",
            Self::NoAnswer => "the other devices did not answer",
            Self::Missing => "no other connected device has it",
            Self::Damaged => "the other device's copy is damaged and not repaired yet",
            Self::Unverified => "the device that has it did not verify its copy",
            Self::Verified => "another device has verified its copy",
        }
    }
}

/// Whether members read their copies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyDepth {
    /// They answer from their records, so no copy is [`CopyState::Verified`].
    Records,
    /// They hash each file.
    Bytes,
}

/// The progress or result of a check for copies.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CopyReport {
    /// The number of files that another device has, verified or not.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// How many of them are [`CopyState::Unverified`].
    pub unverified: u64,
    /// The devices that have the unverified ones.
    pub unverified_on: BTreeSet<DeviceId>,
    /// The files that no connected device has, each with its best state.
    pub lacking: BTreeMap<RelPath, CopyState>,
    /// For a check of one file, the answer of each connected member.
    pub devices: BTreeMap<DeviceId, CopyState>,
}

impl CopyReport {
    /// Names some of the files that no connected device has, and says why; `None` if there are none.
    #[must_use]
    pub fn describe_lacking(&self) -> Option<String> {
        const NAMED: usize = 5;
        // Files that need the user's action come first.
        let worst = (self.lacking.values()).min_by_key(|state| (state.is_transient(), **state))?;
        let paths = self.lacking.iter().filter(|(_, state)| *state == worst);
        let names: Vec<String> = paths.take(NAMED).map(|(path, _)| path.to_string()).collect();
        let more = match self.lacking.len() - names.len() {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Some(format!("{}{more}: {}", names.join(", "), worst.reason()))
    }
}
