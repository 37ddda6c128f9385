//! Finds running LibreOffice and OpenOffice processes.

use std::fs::{self, Metadata};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// What the kernel calls each of them.
const PROGRAM: &str = "soffice.bin\n";
/// The unit of start times in `/proc/PID/stat`, in milliseconds.
const TICK_MS: u64 = 10;
/// The place of the start time there, counted from the state, which follows the program's name.
const STARTED: usize = 19;
/// Bytes of a lock file that are read: names of a person, a user and a machine, a date, and a path.
const LOCK_FILE_MAX: u64 = 16 << 10;

/// Returns whether a lock file was written by such a program on this machine.
pub(super) fn is_of_here(lock_file: &Path, found: &Metadata) -> bool {
    if found.len() > LOCK_FILE_MAX {
        return false;
    }
    let text = fs::read(lock_file).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
    // The last one is the directory with its user's settings.
    text.contains(&format!(",{host},")) && text.contains(",file:")
}

/// Returns whether one of them has a document open, or already ran when the lock file was written, in milliseconds since 1970: it
/// may be configured to keep no document open, and may just be saving.
pub(super) fn is_open_in_one(document: &Path, written_ms: u64, booted_ms: u64) -> bool {
    let document = fs::metadata(document)
        .map(|found| (found.dev(), found.ino()))
        .ok();
    running().any(|process| {
        let started_ms = started_ticks(&process).map(|ticks| booted_ms + ticks * TICK_MS);
        started_ms.is_some_and(|started| started <= written_ms)
            || document.is_some_and(|document| has_open(&process, document))
    })
}

fn running() -> impl Iterator<Item = PathBuf> {
    let entries = fs::read_dir("/proc").into_iter().flatten().filter_map(Result::ok);
    let processes = entries.map(|entry| entry.path());
    processes.filter(|process| fs::read_to_string(process.join("comm")).is_ok_and(|name| name == PROGRAM))
}

fn started_ticks(process: &Path) -> Option<u64> {
    let stat = fs::read_to_string(process.join("stat")).ok()?;
    let (_, after_name) = stat.rsplit_once(") ")?;
    after_name.split(' ').nth(STARTED)?.parse().ok()
}

/// Returns whether a process has a file open, by its device and inode.
fn has_open(process: &Path, file: (u64, u64)) -> bool {
    let entries = fs::read_dir(process.join("fd")).into_iter().flatten();
    let mut open = entries.filter_map(|entry| fs::metadata(entry.ok()?.path()).ok());
    open.any(|found| (found.dev(), found.ino()) == file)
}

#[cfg(test)]
mod tests {
    use std::fs::File;

    use super::*;

    #[test]
    fn a_process_is_known_by_what_it_has_open_and_when_it_started() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("plan.odt");
        let open = File::create(&path).unwrap();
        let found = open.metadata().unwrap();
        let (me, file) = (Path::new("/proc/self"), (found.dev(), found.ino()));
        assert!(has_open(me, file));
        drop(open);
        assert!(!has_open(me, file));
        let now_ms = p2p_sync_folder::clock::now().boot.as_millis();
        let started_ms = started_ticks(me).unwrap() * TICK_MS;
        assert!(started_ms <= now_ms && now_ms - started_ms < 3_600_000);
    }
}
