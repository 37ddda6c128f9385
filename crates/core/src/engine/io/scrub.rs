//! The jobs and reports of scrubs, which read installed files again to find damage (docs/internals/scrubbing.md).
//!
//! The engine chooses the files in batches, and the shell hashes them. A mismatch is handled like any report of the scanner
//! (`folder/scrub/screen.rs`), so a scrub decides nothing that a rescan or a failed upload would not.
//!
//! A crash loses the scrubs that users started, and up to a minute of a scheduled one.

use crate::engine::io::Observed;
use crate::rel_path::RelPath;
use crate::tree::{Fingerprint, Installed};

pub(in crate::engine) const SCHEDULED: ScrubId = ScrubId(0);

/// What the folder's file system reveals about writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Timestamps {
    /// Every write updates the file's change time.
    Reliable,
    /// Some writes update no time: memory-mapped ones on tmpfs, or remote ones on a network share.
    Unreliable,
    /// There is no change time, so resetting the modification time hides a write.
    NoChangeTime,
}

/// Identifies a scrub within one run of the engine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScrubId(pub(in crate::engine) u64);

/// Files to hash. Return it in [`Input::ScrubChecked`](super::Input::ScrubChecked).
#[derive(Debug)]
pub struct ScrubJob {
    pub(in crate::engine) id: ScrubId,
    /// The files, with the state that they should have.
    pub files: Vec<(RelPath, Installed)>,
}

impl ScrubJob {
    /// Returns whether no user waits for the job, so that it should run at low priority.
    #[must_use]
    pub fn is_scheduled(&self) -> bool {
        self.id == SCHEDULED
    }
}

/// The result of hashing one file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Check {
    /// It has the recorded content.
    Intact,
    /// It has the recorded fingerprint, but another content.
    Differs(Observed),
    /// The disk cannot return its bytes. It has this fingerprint, with the recorded inode, size and modification time.
    Unreadable(Fingerprint),
    /// It was changed or removed since it was recorded.
    Changed,
    /// It cannot be checked, for this reason.
    Failed(String),
}

/// The result of a scrub.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ScrubReport {
    /// The number of files that were checked.
    pub files: u64,
    /// Their size.
    pub bytes: u64,
    /// The number of files that were skipped because they were being changed.
    pub skipped: u64,
    /// The number of files that could not be checked.
    pub failed: u64,
    /// Some of those, with the reasons.
    pub failures: Vec<(RelPath, String)>,
    /// The damage within the scrubbed paths, including that found earlier.
    pub damage: Vec<Damage>,
}

/// Why a request was refused.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ScrubError {
    /// There is nothing to compare the files with.
    #[error("Cannot scrub until this device is in a group and has its ledger")]
    NotReady,
    /// Nothing could be repaired.
    #[error("Cannot scrub while sync is paused")]
    Paused,
    /// The path has no installed entry.
    #[error("Cannot scrub {0}: it is not a synced file or directory on this device")]
    Unknown(RelPath),
    /// The file has no readable suspect bytes.
    #[error("Cannot accept {0}: it is unreadable or does not await repair")]
    NotDamaged(RelPath),
    /// The role is too low.
    #[error("Cannot accept {0}: this device has no write access to it")]
    NotAllowed(RelPath),
}

/// What is wrong with a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageKind {
    /// Its bytes changed although nothing wrote to it.
    Corrupt,
    /// The disk cannot return its bytes.
    Unreadable,
    /// Its bytes changed but its modification time did not. That may be corruption or an edit.
    Uncertain,
}

/// What was done about damage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DamageState {
    /// The suspect bytes are still at the path, and are not published.
    AwaitingRepair,
    /// The file was replaced by an intact version, and the suspect one is an old version on this device.
    Repaired,
    /// The suspect bytes are a conflict copy.
    KeptBoth,
    /// Only the change time shows a write. The bytes were taken for an edit, and the former ones are an old version.
    Published,
}

/// A damaged file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Damage {
    /// The file.
    pub path: RelPath,
    /// What is wrong.
    pub kind: DamageKind,
    /// What was done.
    pub state: DamageState,
    /// When it was found, in milliseconds since 1970.
    pub found_at_ms: u64,
}
