//! Determines whether a document is open, from its lock files and the running processes.
//!
//! A crashed program leaves its lock file behind, and LibreOffice reuses that file unchanged when it reopens
//! the document. So neither the existence nor the age of a lock file is conclusive.

mod libre_office;

use std::ffi::OsStr;
use std::fs::{self, Metadata};
use std::path::{Path, PathBuf};
use std::time::Duration;

use p2p_sync_core::rel_path::RelPath;
use p2p_sync_folder::clock;
use p2p_sync_folder::file_set::is_locked;
use p2p_sync_folder::lock_files::{self, lock_files_of};
use p2p_sync_folder::vfs::Root;
use p2p_sync_platform::ext::{MetadataExt as _, OsStrExt as _};

use self::libre_office::{is_of_here, is_open_in_one};

/// How long a lock file counts of whose program nothing can be seen, as on a network share. LibreOffice makes it anew with each
/// save.
const UNSEEN: Duration = Duration::from_hours(24);
/// How long LibreOffice may be without its record lock after it wrote the lock file, while it opens or saves the document.
const RELOCKING: Duration = Duration::from_secs(60);

/// What the lock files say about a document.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Look {
    /// There is none.
    Closed,
    /// There is one whose program does not have the document open, but may take it over.
    Left,
    /// A program has the document open.
    Open,
}

fn place(folder: &Path, path: &RelPath) -> PathBuf {
    folder.join(OsStr::from_bytes(path.as_bytes()))
}

/// Returns the document that a lock file belongs to.
pub(super) fn document_of(folder: &Path, lock_file: &RelPath) -> Option<RelPath> {
    let beside = || {
        let dir = lock_file.parent();
        let dir = dir.map_or_else(|| folder.to_owned(), |dir| place(folder, &dir));
        let entries = fs::read_dir(dir).into_iter().flatten().filter_map(Result::ok);
        let names = entries.map(|entry| entry.file_name());
        let paths = names.filter_map(|name| lock_file.with_file_name(name.as_bytes()).ok());
        paths.collect()
    };
    lock_files::document_of(lock_file, beside)
}

/// Looks whether a program has a document open.
pub(super) fn look(folder: &Path, document: &RelPath) -> Look {
    look_as(p2p_sync_platform::users::user_id(), folder, document)
}

fn look_as(user: u32, folder: &Path, document: &RelPath) -> Look {
    let looks = lock_files_of(document).into_iter().map(|lock_file| {
        let lock_file = place(folder, &lock_file);
        match fs::symlink_metadata(&lock_file) {
            Ok(found) if found.is_file() && is_live(&lock_file, &found, folder, document, user) => Look::Open,
            Ok(_) => Look::Left,
            Err(_) => Look::Closed,
        }
    });
    looks.max().unwrap_or(Look::Closed)
}

fn is_live(lock_file: &Path, found: &Metadata, folder: &Path, document: &RelPath, user: u32) -> bool {
    let now = clock::now();
    let booted_ms = now.wall_ms.saturating_sub(now.boot.as_millis());
    let written_ms = found.modified().map_or(0, clock::wall_ms);
    let age = Duration::from_millis(now.wall_ms.saturating_sub(written_ms));
    if is_of_here(lock_file, found) {
        if user == 0 || user == found.uid() {
            return is_open_in_one(&place(folder, document), written_ms, booted_ms);
        }
        // Another user's processes are hidden, but their record locks are not.
        if let Some(is_held) = Root::open(folder)
            .ok()
            .and_then(|root| is_locked(&root, document))
        {
            return is_held || age < RELOCKING;
        }
    }
    written_ms >= booted_ms && age < UNSEEN
}

#[cfg(test)]
mod tests {
    use std::fs::File;
    use std::time::SystemTime;

    use super::*;

    #[test]
    fn another_users_document_is_open_while_it_has_a_record_lock() {
        let dir = tempfile::tempdir().unwrap();
        let looks = || look_as(u32::MAX, dir.path(), &RelPath::parse("plan.odt").unwrap());
        let document = File::create(dir.path().join("plan.odt")).unwrap();
        let path = dir.path().join(".~lock.plan.odt#");
        let here = p2p_sync_platform::process::host_name();
        fs::write(&path, format!(",ben,{here},22.12.2026 10:00,file:///home/ben;")).unwrap();
        assert_eq!(looks(), Look::Open);
        File::open(&path)
            .unwrap()
            .set_modified(SystemTime::now() - 2 * RELOCKING)
            .unwrap();
        assert_eq!(looks(), Look::Left);
        rustix::fs::fcntl_lock(&document, rustix::fs::FlockOperation::LockExclusive).unwrap();
        assert_eq!(looks(), Look::Open);
    }

    #[test]
    fn a_lock_file_from_before_the_machine_started_or_of_a_program_that_is_gone_is_only_left() {
        let dir = tempfile::tempdir().unwrap();
        let document = RelPath::parse("plan.odt").unwrap();
        let looks = || look(dir.path(), &document);
        assert_eq!(looks(), Look::Closed);
        let path = dir.path().join(".~lock.plan.odt#");
        fs::write(&path, ",ben,elsewhere,22.12.2026 10:00,file:///home/ben;").unwrap();
        assert_eq!(looks(), Look::Open);
        let lock_file = File::options().write(true).open(&path).unwrap();
        lock_file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(looks(), Look::Left);
        // No LibreOffice that runs is older than this one.
        let here = p2p_sync_platform::process::host_name();
        fs::write(&path, format!(",ben,{here},22.12.2026 10:00,file:///home/ben;")).unwrap();
        lock_file.set_modified(SystemTime::UNIX_EPOCH).unwrap();
        assert_eq!(looks(), Look::Left);
        fs::write(dir.path().join("~$plan.odt"), "ben").unwrap();
        assert_eq!(looks(), Look::Open);
    }

    #[test]
    fn the_document_is_found_beside_its_lock_file() {
        let dir = tempfile::tempdir().unwrap();
        let rel = |text: &str| RelPath::parse(text).unwrap();
        fs::create_dir(dir.path().join("docs")).unwrap();
        for name in ["docs/Q1 budget.docx", "docs/~$ budget.docx"] {
            fs::write(dir.path().join(name), "").unwrap();
        }
        let found = document_of(dir.path(), &rel("docs/~$ budget.docx"));
        assert_eq!(found, Some(rel("docs/Q1 budget.docx")));
        assert_eq!(document_of(dir.path(), &rel("~$ budget.docx")), None);
    }
}
