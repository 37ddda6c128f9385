//! Separates the problems of a scan that leave data unsent from those that do not.

use crate::file_set::is_unsent_database;

pub(super) const SPECIAL: &str = "Sockets, FIFOs and device files are not synced";
pub(super) const OTHER_FILE_SYSTEM: &str = "Another file system is mounted here; it is not synced";
pub(super) const OLD_WRITER: &str = "A device with an older release has this database open; the copy here may be incomplete until it is closed there";
/// Ends the problem of an unreadable file that still has its recorded size, time and mode.
pub(super) const UNCHANGED: &str = "; it looks unchanged since it was synced";

/// Returns whether a problem means that data which should be synced could not be read, or is in a mount. A busy database does
/// not count, since it is read as soon as its program allows.
#[must_use]
pub fn is_unread(problem: &str) -> bool {
    ![SPECIAL, OLD_WRITER].contains(&problem) && !problem.ends_with(UNCHANGED) && !is_unsent_database(problem)
}
