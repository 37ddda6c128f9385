//! Advisory file locks: on whole files, and on byte ranges.

pub use crate::sys::locks::{is_range_blocked, lock, try_lock, try_lock_range, unlock, unlock_ranges};

/// A range of bytes as start and length; length 0 has no end.
pub type Range = (i32, i32);
/// The whole file.
pub const WHOLE: Range = (0, 0);

/// The kind of a range lock.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockKind {
    /// Excludes writers.
    Shared,
    /// Excludes readers and writers.
    Exclusive,
}
