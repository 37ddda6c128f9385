//! Finds running LibreOffice and OpenOffice processes.

use std::fs::{self, Metadata};
use std::path::Path;

use p2p_sync_platform::ext::MetadataExt as _;
use p2p_sync_platform::process::Process;

/// What the kernel calls each of them.
const PROGRAM: &str = "soffice.bin";
/// Bytes of a lock file that are read: names of a person, a user and a machine, a date, and a path.
const LOCK_FILE_MAX: u64 = 16 << 10;

/// Returns whether a lock file was written by such a program on this machine.
pub(super) fn is_of_here(lock_file: &Path, found: &Metadata) -> bool {
    if found.len() > LOCK_FILE_MAX {
        return false;
    }
    let text = fs::read(lock_file).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let host = p2p_sync_platform::process::host_name();
    // The last one is the directory with its user's settings.
    text.contains(&format!(",{host},")) && text.contains(",file:")
}

/// Returns whether one of them has a document open, or already ran when the lock file was written, in milliseconds since 1970: it
/// may be configured to keep no document open, and may just be saving.
pub(super) fn is_open_in_one(document: &Path, written_ms: u64, booted_ms: u64) -> bool {
    let document = fs::metadata(document)
        .map(|found| (found.dev(), found.ino()))
        .ok();
    Process::named(PROGRAM).any(|process| {
        let started_ms = process.started_ms().map(|since_boot| booted_ms + since_boot);
        started_ms.is_some_and(|started| started <= written_ms)
            || document.is_some_and(|document| process.has_open(document))
    })
}
