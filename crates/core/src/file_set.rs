//! File sets: files that a program uses as one unit, and that break when they are synced one by one
//! (docs/internals/file-sets.md).
//!
//! This module recognises the members of a set and gives each a [`Role`]. The scanner, the engine and the installer act on
//! roles; only [`sqlite`] and [`git`] know the programs' layouts.

pub mod git;
pub mod sqlite;

use crate::tree::Fingerprint;

/// The part that a file plays in its set.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// Belongs to the program on this device, such as a write-ahead log or a lock file. Never published, installed or removed.
    Companion,
    /// Immutable data that other members name. Installed before them, and removed last.
    Object,
    /// Names one object.
    Ref,
    /// Lists many refs. A [`Role::Ref`] with the same name overrides an entry.
    RefTable,
    /// Describes the next commit, and is valid only for the current branch.
    Index,
    /// Append-only lines. Concurrent versions are combined.
    Log,
    /// A cache or scratch file. Any one of its concurrent versions will do.
    Derived,
    /// Synced like a file outside the set.
    Plain,
    /// An immutable part of a stack of refs. Installed before the [`Role::StackList`], and removed after it.
    StackTable,
    /// Names the tables that together contain all refs and reflogs.
    StackList,
    /// Lists the commits whose parents are absent by design. Concurrent versions are united.
    Boundary,
}

/// The fingerprint of a [`Role::Companion`] that an older release published. The path counts as installed, whatever the disk has.
pub const WITHHELD: Fingerprint = Fingerprint {
    ino: u64::MAX,
    size: 0,
    mtime_ns: 0,
    ctime_ns: 0,
    mode: 0,
};

/// The reason of an install that waits for a local program. The engine retries it at short intervals.
pub const IN_USE: &str =
    "a program on this device has it open or locked; it cannot be changed until the program closes it";
